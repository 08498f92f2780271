// The HTTP endpoints with which orchestrators and load balancers check a node, and the rule for when a node is ready.
import type { HttpHandler, HttpRequest, HttpResponse } from '../io/net/transport.ts'
import type { ClusterId, NodeId } from '../model/ids.ts'
import { STALE_METADATA_WARNING } from '../model/stale-metadata.ts'

/** Identifies the responding node, so that a launcher can tell its own node from another one on the same port. */
interface NodeIdentity {
  readonly nodeId: NodeId
  readonly clusterId: ClusterId | null
  /** Identifies this node process; also stored in the data directory's lock file. */
  readonly runId: string
}

export interface HealthOptions {
  readonly identity: () => NodeIdentity
  readonly readiness: () => Readiness
  /** What keeps a ready node from being in sync; null if nothing does. */
  readonly outOfSyncReason: () => string | null
  readonly metrics: (request: HttpRequest) => Promise<HttpResponse>
  /** Why the node rejects writes; null if it accepts them. */
  readonly readOnlyReason: () => string | null
  readonly isMetadataStale?: () => boolean
  /**
   * Whether the broker serves as the leader of no partition, and has a replica that is *cut off*: its leader's lease has expired, so
   * another broker may lead by now.
   */
  readonly isCutOff?: () => boolean
  /** Whether the node is sidelined because its disk has stalled. */
  readonly isStalled?: () => boolean
  readonly warnings?: (() => readonly string[]) | undefined
}

/**
 * Serves these paths:
 * - /healthz: liveness.
 * - /readyz: the readiness of each role as JSON; 503 until the node is ready, while the broker is cut off and leads no partition, and
 *   while the node is sidelined with a stalled disk.
 * - /readyz/in-sync: the same, but also 503 until the node has its vote and is in its ISRs.
 * - /metrics: Prometheus.
 *
 * Read-only mode and stale metadata are reported but do not change the status. The node still serves reads, and a lost quorum would
 * otherwise take all brokers out of service at once.
 */
export function healthHandler(options: HealthOptions): HttpHandler {
  return (request) => {
    const { path } = request
    if (path === '/metrics') return options.metrics(request)
    const readOnly = options.readOnlyReason()
    const isStale = options.isMetadataStale?.() === true
    if (path === '/healthz') {
      const stale = isStale ? `stale: ${STALE_METADATA_WARNING}\n` : ''
      const body = `ok\n${stale}${readOnly === null ? '' : `read-only: ${readOnly}\n`}`
      return { status: 200, body, contentType: 'text/plain; charset=utf-8' }
    }
    if (path !== '/readyz' && path !== '/readyz/in-sync') return null
    const warnings = options.warnings?.() ?? []
    const serving = options.readiness()
    const cutOff =
      options.isCutOff?.() === true ? 'the broker is cut off, and cannot confirm who leads' : null
    const stalled = options.isStalled?.() === true ? 'the disk has stalled' : null
    const reason =
      serving.reason ?? cutOff ?? stalled ?? (path === '/readyz' ? null : options.outOfSyncReason())
    const readiness = { ...serving, ready: reason === null, reason }
    const report = {
      ...(isStale && { stale: STALE_METADATA_WARNING }),
      ...readiness,
      readOnly,
      ...options.identity(),
      ...(warnings.length > 0 && { warnings }),
    }
    const body = `${JSON.stringify(report)}\n`
    return { status: readiness.ready ? 200 : 503, body, contentType: 'application/json' }
  }
}

/** A broker's startup steps, in order. */
export interface BrokerReadiness {
  /** The broker has registered with the controller since it started. */
  readonly registered: boolean
  /** The broker has applied the metadata up to its own registration, and has opened its logs. */
  readonly caughtUp: boolean
  /** The controller has unfenced the broker, and the broker's own metadata shows it. */
  readonly unfenced: boolean
}

export interface Readiness {
  readonly ready: boolean
  readonly reason: string | null
  readonly broker: BrokerReadiness | null
  readonly controller: { readonly leaderKnown: boolean } | null
}

/** A combined node is ready when its broker is, because unfencing requires a controller quorum. */
export function computeReadiness(
  node: Pick<Readiness, 'broker' | 'controller'> & {
    readonly isStopping: boolean
    readonly isBootstrapAdminPending?: boolean
  },
): Readiness {
  const { broker, controller } = node
  const adminReason =
    node.isBootstrapAdminPending === true ? 'the bootstrap admin user does not exist yet' : null
  const reason = node.isStopping
    ? 'the node is stopping'
    : (notReadyReason(broker, controller) ?? adminReason)
  return { ready: reason === null, reason, broker, controller }
}

function notReadyReason(broker: Readiness['broker'], controller: Readiness['controller']): string | null {
  if (broker !== null) {
    // Ignore `caughtUp`: an unfenced broker has caught up, and opening a new replica's log later must not make it unready.
    if (broker.registered && broker.unfenced) return null
    if (!broker.registered) return 'the broker is not registered yet'
    if (!broker.caughtUp) return 'the broker has not caught up with the metadata yet'
    return 'the broker is not unfenced yet'
  }
  if (controller === null) return 'the node is starting'
  return controller.leaderKnown ? null : 'the controller quorum has no leader'
}
