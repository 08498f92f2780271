// Feeds the partition models from the files of the first replica whose high watermark passes a batch, and compares every replica
// with them.
import { toBase64Url } from '../../../src/base/bytes.ts'
import type { Partition } from '../../../src/broker/partition/partition.ts'
import { type RecordView, readBatchHeader, readRecords } from '../../../src/formats/record/batch-reader.ts'
import { readMarker } from '../../../src/formats/record/special-batches.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import { TRANSACTION_STATES, type TransactionState } from '../../../src/model/transactions.ts'
import type { RunningNodeView } from '../../../src/testing/simulation/simulated-cluster.ts'
import { storedBatches } from '../invariants/latest-records.ts'
import { demand } from '../invariants/violation.ts'
import { SCRATCH } from '../transactions/transaction-plan.ts'
import { type ModelTransaction, type Outcome, outcomeOf, PartitionModel } from './partition-model.ts'
import { recordId } from './record-ids.ts'

/** In a value of `__transaction_state`: after the version, producer id, producer epoch and timeout. */
const STATE_POSITION = 16

export interface Replica {
  readonly node: RunningNodeView
  readonly partition: Partition
  readonly model: PartitionModel
}

/** A replica as it was after the previous event. */
interface SeenReplica extends Replica {
  readonly endOffsetAtStart: number
  logEndOffset: number
  openTransactions: number
  lastStableOffset: number
  compactedBelow: number
}

interface StoredState {
  readonly state: TransactionState
  readonly nodeId: number
  readonly leaderEpoch: number
}

export interface LogObserverOptions {
  readonly onMark: (name: string) => void
  readonly onMarkerAppended?: (leaderId: number) => void
  /** Called for each committed batch, in order. Its bytes are valid only during the call. */
  readonly onBatch?: ((replica: Replica, batch: Uint8Array) => void) | undefined
  /** Called once the model has the record. Its bytes are valid only during the call. */
  readonly onRecord?: (model: PartitionModel, record: RecordView) => void
}

export class LogObserver {
  readonly #options: LogObserverOptions
  readonly #cpu = createNodeCpu()
  /** By topic id and partition. */
  readonly #models = new Map<string, PartitionModel>()
  readonly #seen = new WeakMap<Partition, SeenReplica>()
  /** By record key in `__transaction_state`. */
  readonly #states = new Map<string, StoredState>()
  /** By producer id and epoch, which identify a native client's transaction. */
  readonly #outcomes = new Map<string, Outcome>()

  constructor(options: LogObserverOptions) {
    this.#options = options
  }

  /** Without the topic that gets deleted, whose transactions may never get a marker. */
  get models(): readonly PartitionModel[] {
    return [...this.#models.values()].filter(({ topic }) => topic !== SCRATCH)
  }

  /** undefined until a broker hosts the partition. */
  model(topic: string, partition: number): PartitionModel | undefined {
    return this.models.find(({ name }) => name === `${topic}/${partition}`)
  }

  replicas(nodes: readonly RunningNodeView[]): readonly Replica[] {
    return nodes.flatMap(({ server }) =>
      [...(server.broker?.registry.hostedPartitions ?? [])].flatMap(
        (partition) => this.#seen.get(partition) ?? [],
      ),
    )
  }

  /** Call it after each event in which the node may have changed. @throws InvariantViolation */
  observe(node: RunningNodeView): void {
    for (const partition of node.server.broker?.registry.hostedPartitions ?? []) {
      const seen = this.#seen.get(partition) ?? this.#register(node, partition)
      if (seen === null) continue
      const { model } = seen
      const { log, highWatermark } = partition
      if (highWatermark > model.endOffset)
        for (const batch of batchesOf(seen, model.endOffset)) this.#addBatch(seen, batch)
      const startOffset = log.remoteRange === null ? log.firstReadableOffset : log.logStartOffset
      model.logStartOffset = Math.max(model.logStartOffset, startOffset)
      const lastStableOffset = log.transactions.lastStableOffset(highWatermark)
      // A follower that starts its log again, as from the store, empties it first, and serves no reads meanwhile.
      const isEmptied = partition.follower?.stateMachine.isTruncating === true
      if (lastStableOffset !== seen.lastStableOffset && !isEmptied)
        model.checkLastStableOffset(
          `node ${node.id}`,
          lastStableOffset,
          highWatermark,
          log.firstReadableOffset,
        )
      seen.lastStableOffset = lastStableOffset
      this.#markRareCases(seen)
    }
  }

  /** The first sign of an unfinished transaction; null without one. */
  whyUnfinished(nodes: readonly RunningNodeView[]): string | null {
    for (const { state, nodeId } of this.#states.values())
      if (state === 'ongoing' || state.startsWith('prepare'))
        return `a transaction that node ${nodeId} stored is in the state ${state}`
    for (const { node, partition, model } of this.replicas(nodes)) {
      const open = model.transactions.find(({ outcome }) => outcome === 'open')
      if (open !== undefined) return `${model.name}: the transaction at ${open.offsets[0]} has no marker`
      const { log, highWatermark } = partition
      const lastStableOffset = log.transactions.lastStableOffset(highWatermark)
      if (lastStableOffset !== highWatermark)
        return `${model.name}: node ${node.id} has the last stable offset ${lastStableOffset} and the high watermark ${highWatermark}`
    }
    return null
  }

  /** Checks what compaction has left in the files of a cluster at rest. @throws InvariantViolation */
  checkFiles(nodes: readonly RunningNodeView[]): void {
    for (const replica of this.replicas(nodes)) {
      const { model, node, partition } = replica
      // A tiered log is never compacted, and its older records are not in the files.
      if (partition.log.remoteRange !== null) continue
      const records = [...batchesOf(replica, 0)].flatMap((batch) => readRecords(batch, { cpu: this.#cpu }))
      const stored = new Set(records.map(({ offset }) => offset))
      model.checkStored(`node ${node.id}`, stored)
      if (
        model.transactions.some(
          ({ markerOffset }) => markerOffset >= model.logStartOffset && !stored.has(markerOffset),
        )
      )
        this.#options.onMark('TX-20 marker compacted away')
    }
  }

  #register(node: RunningNodeView, partition: Partition): SeenReplica | null {
    const topic = node.server.broker!.image.topics.get(partition.topicId)
    if (topic === undefined) return null
    const isCompacted = topic.configs.get('cleanup.policy')?.includes('compact') ?? false
    const model =
      this.#models.get(partition.key) ??
      new PartitionModel({ topic: topic.name, partition: partition.partition, isCompacted })
    this.#models.set(partition.key, model)
    const { logEndOffset, compaction, transactions } = partition.log
    const seen = {
      ...{ node, partition, model, logEndOffset },
      endOffsetAtStart: logEndOffset,
      openTransactions: transactions.openTransactions().length,
      lastStableOffset: 0,
      compactedBelow: compaction.compactedBelow,
    }
    this.#seen.set(partition, seen)
    return seen
  }

  #addBatch(replica: Replica, batch: Uint8Array): void {
    const { model, node } = replica
    const header = readBatchHeader(batch, 0)
    demand(
      header.baseOffset === model.endOffset,
      'INV-25',
      () => `${model.name}: the log of node ${node.id} goes from ${model.endOffset} to ${header.baseOffset}`,
    )
    this.#options.onBatch?.(replica, batch)
    const marker = readMarker(batch, 0)
    if (marker !== null) {
      const ended = model.addMarker(marker.producerId, marker.commit)
      if (ended !== undefined) this.#checkOutcome(model, ended)
      else if (marker.commit) this.#options.onMark('TX-06 commit marker repeated')
      return
    }
    for (const record of readRecords(batch, { cpu: this.#cpu })) {
      const { value } = record
      const key = record.key === null ? '' : toBase64Url(record.key)
      model.addRecord(
        { id: recordId(record), key, isTombstone: value === null },
        header.isTransactional ? header : null,
      )
      if (record.headers.some((one) => one.key === 'vltava-erased')) model.erasures.set(key, record.offset)
      this.#options.onRecord?.(model, record)
      if (model.topic !== TRANSACTIONS_TOPIC) continue
      const state = value === null ? 'empty' : TRANSACTION_STATES[value[STATE_POSITION]!]!
      this.#setState(key, { state, nodeId: node.id, leaderEpoch: header.leaderEpoch })
    }
  }

  /** Covers the offsets of a transaction too, which have no record ids. */
  #checkOutcome(model: PartitionModel, { producerId, producerEpoch, outcome }: ModelTransaction): void {
    const name = `producer ${producerId} in epoch ${producerEpoch}`
    const elsewhere = this.#outcomes.get(name) ?? outcome
    demand(
      elsewhere === outcome,
      'ATOMICITY',
      () => `the transaction of ${name} is ${outcome} in ${model.name} and ${elsewhere} elsewhere`,
    )
    this.#outcomes.set(name, outcome)
  }

  #setState(key: string, next: StoredState): void {
    const previous = this.#states.get(key)
    this.#states.set(key, next)
    if (!previous?.state.startsWith('prepare') || previous.leaderEpoch === next.leaderEpoch) return
    this.#options.onMark(
      `TX-07 completed by ${previous.nodeId === next.nodeId ? 'a re-elected' : 'another'} coordinator`,
    )
  }

  #markRareCases(seen: SeenReplica): void {
    const { logEndOffset, compaction, transactions } = seen.partition.log
    if (logEndOffset !== seen.logEndOffset) {
      const open = transactions.openTransactions().length
      if (logEndOffset < seen.logEndOffset && open > seen.openTransactions)
        this.#options.onMark('TX-22 marker truncated')
      if (seen.partition.leader !== null && open < seen.openTransactions)
        this.#options.onMarkerAppended?.(seen.node.id)
      seen.logEndOffset = logEndOffset
      seen.openTransactions = open
    }
    const { compactedBelow } = compaction
    if (compactedBelow === seen.compactedBelow) return
    const recovered = seen.model.records(seen.compactedBelow, Math.min(compactedBelow, seen.endOffsetAtStart))
    if (recovered.some((record) => outcomeOf(record) === 'aborted'))
      this.#options.onMark('TX-18 aborted records compacted after a restart')
    if (seen.openTransactions > 0) this.#options.onMark('TX-18 compacted with a transaction open')
    seen.compactedBelow = compactedBelow
  }
}

function batchesOf({ node, partition: replica }: Replica, from: number): Iterable<Uint8Array> {
  const { topicId, partition, highWatermark, log } = replica
  return storedBatches(
    node.fileSystem,
    { topicId, partition, dataDir: node.dataDir, from, to: highWatermark },
    log.bufferedTail,
  )
}
