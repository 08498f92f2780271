// Runs the client's health check inside a broker, so that the metric `vltava_problems` has exactly the problems that `vltava cluster
// health` prints. Normally only one broker checks, the reporter, which is the unfenced broker with the lowest id. A check runs only when
// the metrics are scraped. Its client opens no connection, but borrows those of the broker (`peerPool`).
import { settledWithin } from '../../base/async/waiting.ts'
import { silentLog } from '../../base/log.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { checkHealth } from '../../client/admin/health/check-health.ts'
import type { ClusterHealth, ClusterProblem } from '../../client/admin/health/health-report.ts'
import {
  type ConnectionPool,
  closeClientContext,
  createClientContext,
} from '../../client/cluster/client-context.ts'
import { LongPolls } from '../../client/cluster/long-polls.ts'
import { resolveCreateClientOptions } from '../../client/common/client-options.ts'
import { isStandbyNode } from '../../core/metadata/cluster-image.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { describePermissions } from '../../formats/protocol/security.ts'
import type { Connection } from '../../io/net/connection.ts'
import { VltavaError } from '../../model/errors.ts'
import { isClusterReporter } from './cluster-metrics.ts'

/** Scrapes that follow each other this closely share a check. */
const CHECK_INTERVAL_MIN_MS = 5_000
/**
 * How long a scrape waits for a check. A check takes longer only while a node is silent. The scrape then gets the previous result, and so
 * stays within Prometheus's timeout.
 */
const SCRAPE_WAIT_MS = 2_000
/** An older result is not reported. Prometheus itself treats a sample of this age as stale. */
const RESULT_AGE_MAX_MS = 5 * 60_000
/** A placeholder for the client's bootstrap address. It leads to this broker, and is used until the check has metadata. */
const OWN_URL = 'ws://self:1'

const CHECK_IS_LATE: ClusterProblem = {
  code: 'problems-unchecked',
  severity: 'unknown',
  message: 'The health check waits for a node',
  advice: 'Check again.',
  command: null,
}

/** ACLs do not apply to peers, so the check's question about its own permissions is answered here. */
const PEER_PERMISSIONS: ResponseOf<typeof describePermissions> = {
  principal: '',
  isEnforced: false,
  isAuthorizerOn: false,
  cluster: ['describe'],
  mayCreateTopics: false,
  topics: [],
  groups: [],
  deletableThroughCluster: [],
}

interface CheckResult {
  readonly health: ClusterHealth
  readonly atMs: number
  readonly tookMs: number
}

export class HealthMonitor {
  readonly #broker: BrokerNode
  #latest: CheckResult | null = null
  #running: Promise<void> | null = null

  constructor(broker: BrokerNode) {
    this.#broker = broker
  }

  /** Checks only when it is called. Returns null if another broker reports the cluster, or if there is no recent result. */
  async read(): Promise<ClusterHealth | null> {
    const broker = this.#broker
    const { clock, log } = broker.environment
    // Without a controller, the reporter may be dead and stay unfenced, so every broker reports. A standby, which only copies the
    // cluster from afar, does not, because it would report a cut link as the loss of the cluster.
    const isOrphaned = broker.isMetadataStale && !isStandbyNode(broker.image, broker.nodeId)
    const shouldReport = !broker.isStopped && (isOrphaned || (broker.isReady && isClusterReporter(broker)))
    if (!shouldReport) {
      this.#latest = null
      return null
    }
    const ageMs = (): number => clock.monotonicMs() - (this.#latest?.atMs ?? Number.NEGATIVE_INFINITY)
    if (ageMs() >= CHECK_INTERVAL_MIN_MS) {
      this.#running ??= this.#check()
        .catch((error: unknown) => {
          this.#latest = null
          if (!broker.isStopped) log.error('problems-not-measured', { error })
        })
        .finally(() => {
          this.#running = null
        })
      await settledWithin(clock, [this.#running], SCRAPE_WAIT_MS)
    }
    if (ageMs() >= RESULT_AGE_MAX_MS) return null
    const { health, tookMs } = this.#latest!
    // If the last check was fast and this one is late, it may have met a new fault, so the old result must not claim good health. If checks
    // are always slow, a late one means nothing.
    return this.#running !== null && tookMs < SCRAPE_WAIT_MS
      ? {
          ...health,
          status: health.status === 'healthy' ? 'unknown' : health.status,
          problems: [...health.problems, CHECK_IS_LATE],
        }
      : health
  }

  async #check(): Promise<void> {
    const { clock, random, cpu } = this.#broker.environment
    const { bootstrap, settings } = resolveCreateClientOptions({ bootstrap: OWN_URL })
    const transport = { connect: () => Promise.reject(new VltavaError('CONNECTION_FAILED')) }
    const environment = { clock, random, cpu, log: silentLog, hashing: null, transport }
    const client = createClientContext({ bootstrap, settings, environment }, peerPool(this.#broker))
    // Ends with the broker, whose process the timers of a check would keep alive.
    const scope = this.#broker.tasks.child()
    scope.own({ cancel: () => void closeClientContext(client) })
    try {
      const startMs = clock.monotonicMs()
      const health = await checkHealth(client, {})
      const atMs = clock.monotonicMs()
      this.#latest = { health, atMs, tookMs: atMs - startMs }
    } finally {
      scope.cancel()
    }
  }
}

/** Lends the broker's connections to its peers, so that the check needs no credentials, and no address that only clients reach. */
function peerPool(broker: BrokerNode): ConnectionPool {
  return {
    longPolls: new LongPolls(),
    async dial({ brokerId }) {
      const peer = await broker.peers.connect(brokerId ?? broker.nodeId)
      const lent: Pick<Connection, 'request'> = {
        async request(api, body, options) {
          const payload = new Uint8Array(0)
          if (api.key === describePermissions.key) return { body: PEER_PERMISSIONS as never, payload }
          // A combined node gives a peer's request to its own controller, even if that is not the active one.
          return api.servedBy === 'controller through any broker'
            ? { body: await broker.forward(api, body), payload }
            : await peer.request(api, body, options)
        },
      }
      return lent as Connection
    },
    connectedTo: () => null,
    recoveryCountOf: () => 0,
    isBackingOff: () => false,
    close: () => Promise.resolve(),
  }
}
