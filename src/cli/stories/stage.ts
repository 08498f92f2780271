// A "story" is a narrated scenario of `vltava demo`, which shows one replication failure on real brokers and checks the outcome. This file
// has the stage on which it plays: an in-process cluster, with helpers to inject faults, wait, look into the nodes and narrate.

import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { type Clock, clampTimerDelayMs, type Timer } from '../../base/clock.ts'
import { type Log, type LogFields, silentLog } from '../../base/log.ts'
import type { Client } from '../../client/client.ts'
import { createClient } from '../../client/node.ts'
import type { PartitionImage } from '../../core/metadata/cluster-image.ts'
import { forEachBatch, readRecords } from '../../formats/record/batch-reader.ts'
import { fileErrorCodeOf } from '../../io/storage/files/file-system.ts'
import { VltavaError } from '../../model/errors.ts'
import { type NodeId, partitionKey, type TopicId } from '../../model/ids.ts'
import { createNodeEnvironment } from '../../server/node-environment.ts'
import type { NodeServer } from '../../server/node-server.ts'
import { findRunningNodes } from '../../server/recovery/other-nodes.ts'
import {
  type RecoverOptions,
  type RecoveryReport,
  recoverDirectory,
} from '../../server/recovery/recover-directory.ts'
import { nodeName } from '../../testing/cluster/node-lifecycle.ts'
import { TestCluster } from '../../testing/cluster/test-cluster.ts'
import type { TestSettings } from '../../testing/cluster/test-settings.ts'
import { readReplicaLog } from '../chaos/chaos-checks.ts'
import { BROKERS, CONTROLLER, formatKeyRanges, recordKeyText } from './labels.ts'

/** An assertion printed at the end of a demo. It passes if `actual` and `expected` are deeply equal. */
export interface DemoAssertion {
  readonly claim: string
  readonly actual: unknown
  readonly expected: unknown
}

export interface DemoTimeline {
  readonly legend: readonly string[]
  readonly columns: readonly string[]
}

export interface DemoScenario extends DemoClusterOptions {
  readonly name: string
  readonly summary: string
  /** For a scenario that gives `narrate` its own cells. By default, the columns show the log of each broker. */
  readonly timeline?: DemoTimeline
  readonly run: (stage: DemoScenarioCluster) => Promise<readonly DemoAssertion[]>
  /** How users can reproduce the story on a local cluster. */
  readonly manualSteps: {
    readonly purpose: string
    /** POSIX shell commands. They can assume a running local cluster with a topic named after the story. */
    readonly commands: readonly string[]
    readonly topicOptions?: string
  }
}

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

interface DemoClusterOptions {
  /** Broker settings for the timeouts that this scenario demonstrates. All other timeouts are very long. */
  readonly settings?: TestSettings
  /** Whether the cluster has a node for a standby, which the scenario adds and starts. */
  readonly hasStandby?: boolean
}

export class DemoScenarioCluster {
  readonly cluster: TestCluster
  readonly client: Client
  /** Describes the condition currently being waited for, for the timeout error. */
  awaitedCondition: string | null = null
  readonly #clock: ClockExcludingEventLoopStalls
  readonly #print: PrintLines
  /** Has "3 1" once node 3 has logged that it cannot reach broker 1. */
  readonly #unreachablePairs: ReadonlySet<string>
  readonly #downBrokers = new Set<NodeId>()
  readonly #externalClients: Client[] = []
  readonly #closeController = new AbortController()
  readonly #startMs = performance.now()
  #topic: TopicInspector | null = null
  /** The latest start, stop or recovery of a node. It may still be writing files, so `close` waits for it. */
  #pendingStartOrStop: Promise<unknown> = Promise.resolve()

  private constructor(
    cluster: TestCluster,
    clock: ClockExcludingEventLoopStalls,
    print: PrintLines,
    unreachablePairs: ReadonlySet<string>,
  ) {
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
    return new DemoScenarioCluster(cluster, clock, print, unreachablePairs)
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

  /**
   * Prints one step of the timeline. Unless `cells` are given, its columns show the records in each broker's log, in parentheses if the
   * broker is down, and with a * if it acts as a leader.
   */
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

  /** Rejects when the stage closes. A story may use it to poll, or to make a fault visible, but no check may depend on the duration. */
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

type Broker = NonNullable<NodeServer['broker']>

/**
 * Inspects a topic directly in the nodes' files and memory. Unlike a client, this also shows uncommitted records, and brokers that are down
 * or cut off.
 */
export class TopicInspector {
  readonly name: string
  readonly #cluster: TestCluster
  readonly #topicId: TopicId
  readonly #cpu = createNodeEnvironment(silentLog).cpu

  constructor(cluster: TestCluster, name: string, topicId: TopicId) {
    this.name = name
    this.#cluster = cluster
    this.#topicId = topicId
  }

  get partitions(): readonly PartitionImage[] {
    return this.#cluster.server(CONTROLLER).controller!.image.topics.get(this.#topicId)!.partitions
  }

  /** The metadata of partition 0, the only partition in most demos. */
  get firstPartition(): PartitionImage {
    return this.partitions[0]!
  }

  /** The ISR as a phrase, such as "1, 2 and 3". */
  get isrText(): string {
    return this.firstPartition.isr
      .toSorted((a, b) => a - b)
      .join(', ')
      .replace(/, (?=\d+$)/, ' and ')
  }

  /** The record keys in a broker's segment files, as ranges such as "1-70". */
  storedKeyRanges(id: NodeId): string {
    return formatKeyRanges(this.partitions.flatMap(({ partition }) => this.storedRecordKeys(id, partition)))
  }

  get keyRangesPerBroker(): readonly string[] {
    return BROKERS.map((id) => this.storedKeyRanges(id))
  }

  readSegmentFiles(id: NodeId, partition = 0): Buffer {
    try {
      return readReplicaLog(join(this.#cluster.directory!, nodeName(id)), {
        topicId: this.#topicId,
        partition,
      })
    } catch (error) {
      if (fileErrorCodeOf(error) === 'ENOENT') return Buffer.alloc(0)
      throw error
    }
  }

  /** Whether the broker believes that it is a leader, even if it has been replaced. */
  actsAsLeader(id: NodeId): boolean {
    return this.partitions.some(({ partition }) => this.#replica(id, partition)?.leader != null)
  }

  /** The broker's metrics for this topic, counted since the broker last started. */
  counters(id: NodeId): ReturnType<Broker['counters']['topic']> {
    return this.#cluster.server(id).broker!.counters.topic(this.#topicId)
  }

  /** Whether these brokers have applied the latest metadata, are in the ISR or observers, and have caught up with the leader. */
  areInSync(ids: readonly NodeId[]): boolean {
    return this.partitions.every(({ partition, leader, leaderEpoch, partitionEpoch, isr, observers }) => {
      if (leader === null || !ids.includes(leader)) return false
      const endOffset = this.#replica(leader, partition)?.log.logEndOffset
      return ids.every((id) => {
        const replica = this.#replica(id, partition)
        const { appliedImage } = this.#cluster.server(id).broker!.registry
        return (
          replica !== null &&
          (isr.includes(id) || observers.includes(id)) &&
          appliedImage.topics.get(this.#topicId)?.partitions[partition]?.partitionEpoch === partitionEpoch &&
          (replica.leader ?? replica.follower)?.leaderEpoch === leaderEpoch &&
          replica.log.logEndOffset === endOffset
        )
      })
    })
  }

  /** Whether the broker's high watermark has reached its log end, so that it serves all its records. */
  servesWholeLog(id: NodeId): boolean {
    return this.partitions.every(({ partition }) => {
      const replica = this.#replica(id, partition)
      return (
        replica !== null &&
        replica.follower?.stateMachine.matchesLeader !== false &&
        replica.highWatermark === replica.log.logEndOffset
      )
    })
  }

  storedRecordKeys(id: NodeId, partition: number): readonly string[] {
    const bytes = this.readSegmentFiles(id, partition)
    const keys: string[] = []
    try {
      forEachBatch(bytes, (position, sizeBytes) => {
        keys.push(
          ...readRecords(bytes.subarray(position, position + sizeBytes), { cpu: this.#cpu }).map(
            recordKeyText,
          ),
        )
      })
    } catch (error) {
      // Ignore a partial last batch: the broker may be writing it right now.
      if (!(error instanceof VltavaError && error.code === 'CORRUPT_MESSAGE')) throw error
    }
    return keys
  }

  #replica(id: NodeId, partition: number): ReturnType<Broker['registry']['find']> {
    return this.#cluster.server(id).broker!.registry.find(partitionKey(this.#topicId, partition))
  }
}

/** A longer gap between two clock reads is an event loop stall, and advances the clock by only this much. */
const ADVANCE_PER_READ_MAX_MS = 50
const TICK_INTERVAL_MS = ADVANCE_PER_READ_MAX_MS / 2

/**
 * A clock that does not count event loop stalls. All nodes of a demo share one thread, so after a stall each would see the others time out
 * and start unplanned failovers.
 */
export class ClockExcludingEventLoopStalls implements Clock {
  readonly #realClock: Clock
  #elapsedMs = 0
  #lastReadMs: number
  /** Reads the clock regularly, so that idle time is not mistaken for a stall. */
  #periodicReadTimer: Timer | null = null

  constructor(realClock: Clock) {
    this.#realClock = realClock
    this.#lastReadMs = realClock.monotonicMs()
    this.#tick()
  }

  monotonicMs(): number {
    const nowMs = this.#realClock.monotonicMs()
    const passedMs = nowMs - this.#lastReadMs
    this.#elapsedMs +=
      this.#periodicReadTimer === null ? passedMs : Math.min(passedMs, ADVANCE_PER_READ_MAX_MS)
    this.#lastReadMs = nowMs
    return this.#elapsedMs
  }

  wallMs(): number {
    return this.#realClock.wallMs()
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const dueMs = this.monotonicMs() + clampTimerDelayMs(delayMs)
    const fire = (): void => {
      const leftMs = dueMs - this.monotonicMs()
      if (leftMs > 0) timer = this.#realClock.setTimer(leftMs, fire)
      else callback()
    }
    let timer = this.#realClock.setTimer(delayMs, fire)
    return { cancel: () => timer.cancel() }
  }

  afterPendingIo(callback: () => void): Timer {
    return this.#realClock.afterPendingIo(callback)
  }

  /** Stops filtering out event loop stalls, so that the remaining timers do not delay process exit. */
  stop(): void {
    this.#periodicReadTimer?.cancel()
    this.#periodicReadTimer = null
  }

  #tick(): void {
    this.monotonicMs()
    this.#periodicReadTimer = this.#realClock.setTimer(TICK_INTERVAL_MS, () => this.#tick())
  }
}

const LINE_WIDTH = 100
const TIME_COLUMN_WIDTH = 7
const LOG_COLUMN_WIDTH = 8

/** Formats one row of a story's timeline: the time, each broker's log, and the narration. */
export function formatTimelineRow(time: string, logs: readonly string[], text: string): readonly string[] {
  const cells = `${time.padStart(TIME_COLUMN_WIDTH)}  ${logs.map((log) => `${log.padEnd(LOG_COLUMN_WIDTH)}  `).join('')}`
  const lines: string[] = []
  let line = cells
  for (const word of text.split(' ')) {
    if (line.length > cells.length && line.length + word.length > LINE_WIDTH) {
      lines.push(line.trimEnd())
      line = ' '.repeat(cells.length)
    }
    line += `${word} `
  }
  return [...lines, line.trimEnd()]
}
