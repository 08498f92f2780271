// Takes the history of every partition from its leader's files, and compares recovered logs and replicas with it.
//
// - PREFIX: a recovered log is a prefix of the committed one, plus abort markers
// - POINT: it has everything that was committed before the reported point
// - WHOLE-COPY: no member of an ISR lacks a record at the start of the log, unless a leader of the current history has deleted it
// - SBY-15: at rest, every replica and standby has the history that the recoveries left
import type { Partition } from '../../../src/broker/partition/partition.ts'
import { nextOffsetOf } from '../../../src/formats/record/batch-format.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import { type PartitionKey, partitionKey, partitionOfKey } from '../../../src/model/ids.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import type { RecoveryReport } from '../../../src/server/recovery/recover-directory.ts'
import { DATA_DIR, type RunningNodeView } from '../../../src/testing/simulation/simulated-cluster.ts'
import { storedBatches } from '../invariants/latest-records.ts'
import type { BufferedTail } from '../invariants/replica-log.ts'
import { demand } from '../invariants/violation.ts'
import { entriesOf, LogHistory, type StoredLog } from './log-history.ts'
import type { StandbyContext } from './standby-context.ts'

export class ClusterHistory {
  readonly #context: StandbyContext
  readonly #cpu = createNodeCpu()
  readonly #logs = new Map<PartitionKey, LogHistory>()
  /** `node/partition` for each leader since the last recovery. A deletion that it has begun may end after its leadership. */
  readonly #leaders = new Set<string>()

  constructor(context: StandbyContext) {
    this.#context = context
  }

  get logs(): readonly LogHistory[] {
    return [...this.#logs.values()]
  }

  logsOf(topic: string): readonly LogHistory[] {
    return this.logs.filter((log) => log.topic === topic)
  }

  endOffsetOf(key: PartitionKey): number {
    return this.#logs.get(key)?.endOffset ?? 0
  }

  /** Only leaders count, because a node that returns has the high watermarks of a lost history. */
  observe({ id, server: { broker }, fileSystem, dataDir }: RunningNodeView): void {
    for (const hosted of broker?.registry.hostedPartitions ?? []) {
      if (hosted.leader !== null) this.#leaders.add(`${id}/${hosted.key}`)
      else if (!this.#leaders.has(`${id}/${hosted.key}`)) continue
      const { key, topicId, partition, highWatermark, log } = hosted
      let history = this.#logs.get(key)
      if (history === undefined) {
        const topic = broker!.image.topics.get(topicId)
        if (topic === undefined) continue
        history = new LogHistory(topic.name, partition, topic.configs.get('cleanup.policy') === 'compact')
        this.#logs.set(key, history)
      }
      // The tiered topic keeps all its records.
      if (log.remoteRange === null)
        history.logStartOffset = Math.max(history.logStartOffset, log.firstReadableOffset)
      if (hosted.leader === null) continue
      this.#checkStarts(hosted, history)
      if (highWatermark <= history.endOffset) continue
      const range = { topicId, partition, dataDir, from: history.endOffset, to: highWatermark }
      for (const batch of storedBatches(fileSystem, range, log.bufferedTail))
        for (const entry of entriesOf(batch, this.#cpu)) history.add(entry, this.#context.world.kernel.nowMs)
    }
  }

  #checkStarts({ key, leader }: Partition, { name, logStartOffset }: LogHistory): void {
    for (const id of leader!.stateMachine.isr.isr) {
      const copy = this.#context.world.cluster.node(id).server?.broker?.registry.find(key)
      // A node that has just restarted may not know the objects yet.
      if (copy?.follower?.leaderEpoch !== leader!.leaderEpoch || copy.remote !== null) continue
      demand(
        copy.log.logStartOffset <= logStartOffset,
        'WHOLE-COPY',
        () => `${name}: node ${id} is in sync from ${copy.log.logStartOffset}, instead of ${logStartOffset}`,
      )
    }
  }

  /** Continues with the logs of a recovered node that has not started yet. @throws InvariantViolation */
  rewindTo(fileSystem: MemoryFileSystem, report: RecoveryReport, pointAtMs: number): void {
    const { world, onMark } = this.#context
    this.#leaders.clear()
    const starts = new Map(
      report.topics.flatMap(({ topicId, partitions }) =>
        partitions.map(
          ({ partition, startOffset }) => [partitionKey(topicId, partition), startOffset ?? 0] as const,
        ),
      ),
    )
    for (const [key, history] of this.#logs) {
      const stored = starts.has(key) ? this.#read(fileSystem, key, null) : { entries: [], endOffset: 0 }
      const kept = history.keptEndOffset(stored)
      const firstLostAtMs = history.committedAtMs(kept)
      world.log(`${history.name} keeps ${kept} of ${history.endOffset} offsets`)
      demand(
        firstLostAtMs >= pointAtMs || history.topic === TRANSACTIONS_TOPIC,
        'POINT',
        () =>
          `${history.name}@${kept} was committed ${pointAtMs - firstLostAtMs} ms before the reported point, and is lost`,
      )
      const logStartBefore = history.logStartOffset
      const lost = history.rewindTo(stored, world.kernel.nowMs)
      // The first segment may have deleted records of an earlier history below the log start.
      const entries = stored.entries.filter(({ offset }) => offset >= starts.get(key)!)
      history.checkCopy('PREFIX', 'the recovered node', entries, this.#requiredFrom(history, stored))
      // The recovery has undone the deletions after the point, so every later copy must have these records too.
      const startOffset = starts.get(key) ?? 0
      if (startOffset < history.logStartOffset) onMark('deletion undone by the recovery')
      history.logStartOffset = Math.min(history.logStartOffset, startOffset)
      if (lost > 0 && history.topic !== TRANSACTIONS_TOPIC) onMark('committed records lost')
      if (stored.endOffset > kept) onMark('transaction open at the point')
      if (logStartBefore > kept) onMark('leader had deleted beyond the point')
      if (lost > 0 && kept === 0 && history.topic !== TRANSACTIONS_TOPIC)
        onMark('partition newer than the point')
      if (!starts.has(key)) this.#logs.delete(key)
    }
  }

  /** null once every node has every log up to its end. */
  whyNotLevel(nodes: readonly RunningNodeView[]): string | null {
    for (const { id, server, fileSystem } of nodes)
      for (const [key, { name, endOffset }] of this.#logs) {
        const hosted = server.broker?.registry.find(key)
        if (hosted?.log.logEndOffset !== endOffset || hosted.highWatermark !== endOffset)
          return `node ${id} has ${hosted?.log.logEndOffset} offsets of ${name}, instead of ${endOffset}`
        if (filesOf(fileSystem, key).some((file) => file.endsWith('.swap')))
          return `node ${id} is replacing segments of ${name}`
      }
    return null
  }

  /** @throws InvariantViolation */
  checkReplicas(nodes: readonly RunningNodeView[]): void {
    for (const { id, server, fileSystem } of nodes)
      for (const [key, history] of this.#logs) {
        const { log } = server.broker!.registry.find(key)!
        const stored = this.#read(fileSystem, key, log.bufferedTail)
        // A batch is in the file a moment before the log's end passes it.
        const entries = stored.entries.filter(
          ({ offset }) => offset >= log.localLogStartOffset && offset < log.logEndOffset,
        )
        // Uploaded segments leave the disk a moment before the local start passes them.
        const from = log.remoteRange === null ? 0 : log.firstReadableOffset
        history.checkCopy('SBY-15', `node ${id}`, entries, from)
      }
  }

  /** The reads at the end of the run cover the records that are only in the object store. */
  #requiredFrom({ topic }: LogHistory, { entries, endOffset }: StoredLog): number {
    const isTiered = this.#context.plan.topics.some(
      ({ name, configs }) => name === topic && 'remote.storage.enable' in configs,
    )
    return isTiered ? (entries[0]?.offset ?? endOffset) : 0
  }

  #read(fileSystem: MemoryFileSystem, key: PartitionKey, tail: BufferedTail): StoredLog {
    const { topicId, partition } = partitionOfKey(key)
    const range = { topicId, partition, dataDir: DATA_DIR, from: 0, to: Number.POSITIVE_INFINITY }
    const batches = [...storedBatches(fileSystem, range, tail)]
    const names = filesOf(fileSystem, key)
    const lastBaseOffset = Number.parseInt(names.findLast((name) => name.endsWith('.log')) ?? '0', 10)
    return {
      entries: batches.flatMap((batch) => entriesOf(batch, this.#cpu)),
      endOffset: Math.max(lastBaseOffset, ...batches.map((batch) => nextOffsetOf(batch, 0))),
    }
  }
}

function filesOf(fileSystem: MemoryFileSystem, key: PartitionKey): readonly string[] {
  const { topicId, partition } = partitionOfKey(key)
  return fileSystem.peekNames(`${DATA_DIR}/topics/${topicId}/${partition}`)
}
