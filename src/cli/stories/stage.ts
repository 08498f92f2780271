// The in-process cluster of a demo scenario ("story"), with helpers to inject faults, wait and print narration.
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { type Log, type LogFields, silentLog } from '../../base/log.ts'
import type { Client } from '../../client/client.ts'
import { createClient } from '../../client/node.ts'
import type { NodeId } from '../../model/ids.ts'
import { createNodeEnvironment } from '../../server/node-environment.ts'
import {
  type RecoverOptions,
  type RecoveryReport,
  recoverDirectory,
} from '../../server/recovery/recover-directory.ts'
import { findRunningNodes } from '../../server/recovery/running-nodes.ts'
import { nodeName } from '../../testing/cluster/node-lifecycle.ts'
import { TestCluster } from '../../testing/cluster/test-cluster.ts'
import type { TestSettings } from '../../testing/cluster/test-settings.ts'
import { ClockExcludingEventLoopStalls } from './clock-excluding-event-loop-stalls.ts'
import { BROKERS } from './node-ids.ts'
import { formatTimelineRow } from './row.ts'
import { TopicInspector } from './topic-watch.ts'

const POLL_MS = 5

/** Long timeouts, so that a busy machine causes no unplanned failovers. Each scenario overrides those that it demonstrates. */
const LONG_TIMEOUTS: TestSettings = {
  'broker.session.timeout.ms': 600_000,
  'replica.lag.time.max.ms': 600_000,
  // A leader drops an unresponsive follower from the ISR after three times `replica.fetch.wait.max.ms`.
  'replica.fetch.wait.max.ms': 30_000,
  'broker.heartbeat.interval.ms': 100,
  'leader.imbalance.check.interval.seconds': 0,
  // A demo writes only a few kilobytes, and should also work on a nearly full disk.
  'log.disk.usage.max.percent': 100,
}

type PrintLines = (lines: readonly string[]) => void

export interface DemoClusterOptions {
  /** Broker settings for the timeouts that this scenario demonstrates. All other timeouts are very long. */
  readonly settings?: TestSettings
  /** Whether the cluster has a node for a standby, which the scenario adds and starts. */
  readonly hasStandby?: boolean
}

interface DemoClusterDependencies {
  readonly clock: ClockExcludingEventLoopStalls
  readonly print: PrintLines
  readonly unreachablePairs: ReadonlySet<string>
}

export class DemoScenarioCluster {
  readonly cluster: TestCluster
  readonly client: Client
  /** Describes the condition currently being waited for, for the timeout error. */
  awaitedCondition: string | null = null
  readonly #clock: ClockExcludingEventLoopStalls
  readonly #print: PrintLines
  readonly #unreachablePairs: ReadonlySet<string>
  readonly #downBrokers = new Set<NodeId>()
  readonly #externalClients: Client[] = []
  readonly #closeController = new AbortController()
  readonly #startMs = performance.now()
  #topic: TopicInspector | null = null
  /** The latest start, stop or recovery of a node. It may still be writing files, so `close` waits for it. */
  #pendingStartOrStop: Promise<unknown> = Promise.resolve()

  private constructor(cluster: TestCluster, { clock, print, unreachablePairs }: DemoClusterDependencies) {
    this.#clock = clock
    this.cluster = cluster
    this.client = cluster.client()
    this.#print = print
    this.#unreachablePairs = unreachablePairs
  }

  static async open(
    { settings = {}, hasStandby = false }: DemoClusterOptions,
    print: PrintLines,
  ): Promise<DemoScenarioCluster> {
    const unreachablePairs = new Set<string>()
    const clock = new ClockExcludingEventLoopStalls(createNodeEnvironment(silentLog).clock)
    const cluster = await TestCluster.start({
      clock,
      brokers: BROKERS.length,
      isControllerApart: true,
      hasStandby,
      sockets: true,
      storage: 'directory',
      // The stories show the segment files, which would lag behind a journal.
      settings: { ...LONG_TIMEOUTS, 'log.journal.bytes': 0, ...settings },
      log: unreachableBrokerRecordingLog(unreachablePairs, {}),
    }).catch((error: unknown) => {
      clock.stop()
      throw error
    })
    return new DemoScenarioCluster(cluster, { clock, print, unreachablePairs })
  }

  /** Creates the topic whose logs are printed with each narrated step. Broker 1 leads partition 0, broker 2 partition 1. */
  async createTopic(
    name: string,
    options: { readonly partitions?: number; readonly observer?: NodeId } = {},
  ): Promise<TopicInspector> {
    const { partitions = 1, observer } = options
    const { admin } = this.client
    // ifNotExists: on a slow machine the client may retry a request that has already created the topic.
    const { topicId } = await admin.createTopic({ name, partitions, ifNotExists: true })
    this.#topic = new TopicInspector(this.cluster, name, topicId)
    for (let partition = 0; partition < partitions; partition++) {
      // With this replica order, broker 2 becomes the leader if broker 1 fails.
      await admin.reassignPartitions([{ topic: name, partition, replicas: BROKERS }])
      await this.whenInSync()
      const election = { kind: 'replica', replica: BROKERS[partition]! } as const
      const [elected] = await admin.electLeaders({ topic: name, partitions: [partition], election })
      if (elected!.error !== null) throw elected!.error
      if (observer !== undefined) await admin.demoteReplica({ topic: name, partition, broker: observer })
    }
    return this.#topic
  }

  /** Prints one step of the timeline. Unless `cells` are given, its columns show the records in each broker's log. */
  narrate(text: string, cells?: readonly string[]): void {
    this.#closeController.signal.throwIfAborted()
    const topic = this.#topic!
    const logs =
      cells ??
      BROKERS.map((id) =>
        this.isDown(id)
          ? `(${topic.storedKeyRanges(id)})`
          : `${topic.storedKeyRanges(id)}${topic.actsAsLeader(id) ? '*' : ''}`,
      )
    this.#print(
      formatTimelineRow(`${((performance.now() - this.#startMs) / 1_000).toFixed(2)} s`, logs, text),
    )
  }

  isDown(id: NodeId): boolean {
    return this.#downBrokers.has(id)
  }

  /** Polls until `isMet` returns true. `condition` describes it in the error if the whole scenario times out. */
  async waitUntil(condition: string, isMet: () => boolean): Promise<void> {
    this.awaitedCondition = condition
    while (!isMet()) await this.sleep(POLL_MS)
    this.awaitedCondition = null
  }

  /** Waits until one of these brokers leads the demo's topic and the others have caught up. */
  whenInSync(ids: readonly NodeId[] = BROKERS): Promise<void> {
    return this.waitUntil(`brokers ${ids.join(', ')} agree`, () => this.#topic!.areInSync(ids))
  }

  /** Waits only to make a fault visible in the printed times. No check may depend on the duration. */
  sleep(ms: number): Promise<void> {
    return delay(ms, undefined, { signal: this.#closeController.signal })
  }

  hasReportedUnreachable(id: NodeId, other: NodeId): boolean {
    return this.#unreachablePairs.has(`${id} ${other}`)
  }

  /** Creates a client that bootstraps from this broker and is not affected by network partitions. */
  externalClient(id: NodeId): Client {
    const client = createClient({ bootstrap: this.cluster.server(id).url, log: null })
    this.#externalClients.push(client)
    return client
  }

  async takeDown(id: NodeId, how: 'crash' | 'stop'): Promise<void> {
    this.#closeController.signal.throwIfAborted()
    this.#pendingStartOrStop = how === 'crash' ? this.cluster.kill(id) : this.cluster.stopNode(id)
    await this.#pendingStartOrStop
    this.#downBrokers.add(id)
  }

  async restart(id: NodeId): Promise<void> {
    this.#closeController.signal.throwIfAborted()
    this.#pendingStartOrStop = this.cluster.restart(id)
    await this.#pendingStartOrStop
    this.#downBrokers.delete(id)
  }

  /** Does what `vltava cluster recover` does on a stopped node. */
  async recover(id: NodeId, options: Pick<RecoverOptions, 'apply' | 'latest'>): Promise<RecoveryReport> {
    this.#closeController.signal.throwIfAborted()
    const environment = createNodeEnvironment(silentLog)
    const recovering = recoverDirectory(environment, {
      ...options,
      path: join(this.cluster.directory!, nodeName(id)),
      findRunningNodes: (...cluster) => findRunningNodes(environment, ...cluster),
    })
    this.#pendingStartOrStop = recovering
    return await recovering
  }

  /** Stops all nodes and clients and deletes the files. A demo scenario that is still running fails at its next step. */
  async close(): Promise<void> {
    this.#closeController.abort()
    this.#clock.stop()
    await Promise.allSettled([
      this.#pendingStartOrStop,
      ...this.#externalClients.map((client) => client.close({ timeoutMs: 0 })),
    ])
    await this.cluster.stop()
  }
}

function unreachableBrokerRecordingLog(unreachablePairs: Set<string>, boundFields: LogFields): Log {
  return {
    ...silentLog,
    warn(event, fields) {
      if (event === 'broker-unreachable')
        unreachablePairs.add(`${String(boundFields['nodeId'])} ${String(fields?.['brokerId'])}`)
    },
    child: (fields) => unreachableBrokerRecordingLog(unreachablePairs, { ...boundFields, ...fields }),
  }
}
