// Appends the records of a shard (a coordinator's in-memory state for one partition) to that partition, in one leader epoch. In-memory
// state runs ahead of the log and is never rolled back: a leader never truncates, and rejected appends are retried in order. Responses wait
// for `whenStored`, so no client sees state that a failover could lose.
//
// New records collect in the pending write, which is normally appended once the previous write is committed. If the replicas are far away,
// that would cost every request an extra round trip, so writes may then overlap: several are in flight at once.

import { AdaptiveTimeout, WakeTimer } from '../../base/async/deadlines.ts'
import { type Deferred, deferred } from '../../base/async/promises.ts'
import { ResponseTimes } from '../../base/pacing.ts'
import { type AssignedBatchHeaderFields, BatchBuilder } from '../../formats/record/batch-builder.ts'
import { writeBaseOffsetAndEpoch } from '../../formats/record/batch-format.ts'
import type { AppendResult } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { COORDINATOR_RECORDS_WAITING_MAX, MAX_MESSAGE_BYTES_DEFAULT } from '../../model/limits.ts'
import type { ProducerIdAndEpoch, TransactionMarker, TransactionVersion } from '../../model/transactions.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { type EncodedRecord, type ShardLoader, whenOffsetCommitted } from './shard-loader.ts'

const APPEND_RETRY_MS = 100
/** How long a lazy write waits for an append that it can share. */
const LAZY_WRITE_DELAY_MS = 20
/** The replicas count as distant, and writes may overlap, if even the fastest recent commit took this long. */
const DISTANT_REPLICAS_MIN_MS = 4
const WRITES_IN_FLIGHT_MAX = 16
/** The next write does not overlap a write with more records than this. That also bounds the records in flight. */
const OVERLAPPED_RECORDS_MAX = 1_000

/** What a write belongs to: a key of the coordinator, or the producer id of a transaction. */
type WriteKey = string | number

/** Appends one batch. It is called again after a failure. */
type Append = () => AppendResult

/** Records that are appended and replicated together. The next write fills while earlier ones are in flight. */
interface BufferedWrite<R> {
  readonly appends: Append[]
  batchedRecordCount: number
  /** The plain records that follow `appends`. */
  readonly records: R[]
  readonly createdAtMs: number
  readonly deadlineMs: number
  /** Resolves when the records are committed. Unlike `committed`, it rejects at the deadline. */
  readonly stored: Deferred<void>
  readonly committed: Deferred<boolean>
}

export class ShardWriter<R> {
  readonly #loader: ShardLoader
  readonly #commitTimeoutMs: number
  readonly #encode: (record: R) => EncodedRecord
  readonly #writeTimeoutTimer: WakeTimer
  readonly #lazyWriteTimer: WakeTimer
  readonly #commitTimeout: AdaptiveTimeout
  /** For each key with uncommitted records, the last write that includes some. */
  readonly #lastWriteByKey = new Map<WriteKey, BufferedWrite<R>>()
  /** The records of `writeLazily` that wait for a write to join. Empty while there is a pending write. */
  #lazyRecords: R[] = []
  #isStopped = false
  #pendingWrite: BufferedWrite<R> | null = null
  /** Oldest first. Only the last may not be in the log yet, so that a retry keeps the order. */
  readonly #inFlightWrites: BufferedWrite<R>[] = []
  readonly #commitTimes = new ResponseTimes()
  readonly #overlapTimer: WakeTimer
  /**
   * From when the next append may overlap the writes in flight. It is Infinity if that append must wait until they are committed, and null
   * while an append is scheduled or in progress.
   */
  #overlapAtMs: number | null = Number.POSITIVE_INFINITY
  /** Why an append has failed, or a write is overdue. `requireWritable` throws it until the next commit clears it. */
  #writesBlockedReason: string | null = null

  /**
   * @param commitTimeoutMs is extended while commits are slow. Otherwise every request would fail although its records are stored.
   * @param encode may be called as late as the append, so a record must not change after it was passed to the writer
   */
  constructor(loader: ShardLoader, commitTimeoutMs: number, encode: (record: R) => EncodedRecord) {
    const { clock } = loader.environment
    this.#loader = loader
    this.#commitTimeoutMs = commitTimeoutMs
    this.#encode = encode
    this.#commitTimeout = new AdaptiveTimeout(clock)
    this.#writeTimeoutTimer = new WakeTimer(clock, () => this.#failOverdueWrites())
    this.#lazyWriteTimer = new WakeTimer(clock, () => this.#openPendingWrite())
    this.#overlapTimer = new WakeTimer(clock, () => this.#appendWhenDue())
    loader.tasks.own({ cancel: () => this.stop() })
  }

  /** Throws NOT_COORDINATOR or COORDINATOR_NOT_AVAILABLE if new records could not be committed now. */
  requireWritable(): void {
    const { role } = this.#loader
    if (this.#hasEnded) throw replacedError()
    if (role.stateMachine.isBelowMinIsr)
      throw this.#unavailableError(`${role.describeIsr()}. Start the missing brokers.`)
    if (this.#writesBlockedReason !== null) throw this.#unavailableError(this.#writesBlockedReason)
    this.requireCapacity()
  }

  requireCapacity(): void {
    if (this.#pendingWrite === null) return
    const waiting = this.#pendingWrite.batchedRecordCount + this.#pendingWrite.records.length
    if (waiting >= COORDINATOR_RECORDS_WAITING_MAX)
      throw this.#unavailableError(`${waiting} records wait already; try again.`)
  }

  write(key: string, records: readonly R[]): void {
    if (records.length === 0) return
    const write = this.#pendingWrite ?? this.#openPendingWrite()
    for (const record of records) write.records.push(record)
    this.#lastWriteByKey.set(key, write)
  }

  /** Like `write`, in transactional batches. The caller must know that the log accepts them, since they are retried forever. */
  writeInTransaction(
    key: string,
    records: readonly R[],
    { producerId, producerEpoch }: ProducerIdAndEpoch,
  ): void {
    const write = this.#beginBatch([key, producerId])
    this.#addBatches(write, records, { producerId, producerEpoch, isTransactional: true })
  }

  /** Writes the marker that ends a transaction. `keys` are those whose state it changes. The caller must know that the log accepts it. */
  writeMarker(keys: Iterable<string>, marker: TransactionMarker, version: TransactionVersion): void {
    const write = this.#beginBatch([...keys, marker.producerId])
    write.batchedRecordCount++
    write.appends.push(() => this.#loader.role.appendMarker(marker, version))
  }

  /**
   * Resolves once an append that began after this call is committed, which proves that no other broker had taken over before.
   * @param noOp a record without effect, written only if no other record is waiting
   * @throws VltavaError as `whenStored`
   */
  confirmLeadership(noOp: R): Promise<void> {
    this.requireWritable()
    if (this.#pendingWrite === null) this.#openPendingWrite().records.push(noOp)
    return this.#pendingWrite!.stored.promise
  }

  hasUncommitted(key: WriteKey): boolean {
    return this.#lastWriteByKey.has(key)
  }

  /**
   * Writes records whose loss in a failover is harmless. They keep their order and share the next append, or get their own after
   * a short delay. `whenStored` and `whenCommitted` do not wait for them.
   */
  writeLazily(records: readonly R[]): void {
    if (records.length === 0 || this.#hasEnded) return
    const buffer = this.#pendingWrite?.records ?? this.#lazyRecords
    for (const record of records) buffer.push(record)
    if (this.#pendingWrite === null)
      this.#lazyWriteTimer.arm(this.#loader.environment.clock.monotonicMs() + LAZY_WRITE_DELAY_MS)
  }

  /**
   * Resolves when the records written so far for one key (null: all keys) are committed.
   * @throws VltavaError NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE; the records may still be committed later
   */
  whenStored(key: WriteKey | null): Promise<void> {
    const lastWrite =
      key === null ? (this.#pendingWrite ?? this.#inFlightWrites.at(-1)) : this.#lastWriteByKey.get(key)
    return lastWrite?.stored.promise ?? Promise.resolve()
  }

  /** Like `whenStored`, but without a timeout. Resolves to false if the leadership ends first. */
  whenCommitted(key: string): Promise<boolean> {
    if (this.#hasEnded) return Promise.resolve(false)
    return this.#lastWriteByKey.get(key)?.committed.promise ?? Promise.resolve(true)
  }

  stop(): void {
    this.#lazyWriteTimer.cancel()
    this.#overlapTimer.cancel()
    this.#isStopped = true
    this.#writeTimeoutTimer.cancel()
    const error = replacedError()
    for (const write of [...this.#inFlightWrites, this.#pendingWrite]) {
      write?.stored.reject(error)
      write?.committed.resolve(false)
    }
  }

  get #hasEnded(): boolean {
    return this.#loader.role.hasEnded || this.#isStopped
  }

  /** Readies the pending write for a batch of a transaction. The plain records before it are batched first, which keeps the order. */
  #beginBatch(keys: readonly WriteKey[]): BufferedWrite<R> {
    const write = this.#pendingWrite ?? this.#openPendingWrite()
    this.#batchPlainRecords(write)
    for (const key of keys) this.#lastWriteByKey.set(key, write)
    return write
  }

  /** Starts the pending write with the lazy records. Its append comes in a later turn, so the caller can still add records. */
  #openPendingWrite(): BufferedWrite<R> {
    const { environment } = this.#loader
    const createdAtMs = environment.clock.monotonicMs()
    const deadlineMs = createdAtMs + this.#commitTimeout.atLeast(this.#commitTimeoutMs)
    const write: BufferedWrite<R> = {
      appends: [],
      batchedRecordCount: 0,
      records: this.#lazyRecords,
      createdAtMs,
      deadlineMs,
      stored: deferred(),
      committed: deferred(),
    }
    this.#lazyRecords = []
    this.#lazyWriteTimer.cancel()
    // Avoid an unhandled rejection: no request awaits the records written when something expires.
    write.stored.promise.catch(() => {})
    this.#pendingWrite = write
    this.#writeTimeoutTimer.arm(deadlineMs)
    this.#appendWhenDue()
    return write
  }

  /** Appends the pending write at once if none is in flight, and otherwise from `#overlapAtMs` on. */
  #appendWhenDue(): void {
    const inFlightCount = this.#inFlightWrites.length
    if (this.#pendingWrite === null || this.#overlapAtMs === null || inFlightCount >= WRITES_IN_FLIGHT_MAX)
      return
    if (inFlightCount === 0 || this.#overlapAtMs <= this.#loader.environment.clock.monotonicMs())
      this.#scheduleAppend()
    else if (!this.#isStopped) this.#overlapTimer.arm(this.#overlapAtMs)
  }

  /** Appends the buffered records after pending I/O, so that requests already received share the append. */
  #scheduleAppend(): void {
    const { environment, tasks, topic } = this.#loader
    this.#overlapAtMs = null
    environment.clock.afterPendingIo(() => {
      if (tasks.isStopped) this.stop()
      else
        tasks.spawn({ name: `${topic.contents}-commit`, onError: 'fatal' }, () => this.#commitPendingWrite())
    })
  }

  /** Appends the pending write. It is then in flight until its commit, which ends all waits for it. */
  async #commitPendingWrite(): Promise<void> {
    const { role, environment } = this.#loader
    const write = this.#pendingWrite!
    const startedAtMs = environment.clock.monotonicMs()
    this.#inFlightWrites.push(write)
    this.#pendingWrite = null
    this.#batchPlainRecords(write)
    const endOffset = await this.#appendAll(write.appends)
    if (endOffset === null) return this.stop()
    this.#overlapAtMs = startedAtMs + this.#gapAfter(write)
    this.#appendWhenDue()
    if (!(await whenOffsetCommitted(role, endOffset))) return this.stop()
    this.#commitTimes.add(environment.clock.monotonicMs() - startedAtMs)
    this.#commitTimeout.recordSince(write.createdAtMs)
    this.#inFlightWrites.shift()
    this.#writesBlockedReason = null
    for (const [key, last] of this.#lastWriteByKey) if (last === write) this.#lastWriteByKey.delete(key)
    write.stored.resolve()
    write.committed.resolve(true)
    this.#appendWhenDue()
  }

  /**
   * How long after the start of this write the next one may overlap it. The gap follows from the recent commit times, and keeps the writes
   * from queueing up at the replicas. It is infinite if the next write must wait for the commit.
   */
  #gapAfter({ batchedRecordCount }: BufferedWrite<R>): number {
    const times = this.#commitTimes
    const mayOverlap =
      batchedRecordCount <= OVERLAPPED_RECORDS_MAX && times.isDistant(DISTANT_REPLICAS_MIN_MS)
    return mayOverlap ? times.gapMs(WRITES_IN_FLIGHT_MAX) : Number.POSITIVE_INFINITY
  }

  #batchPlainRecords(write: BufferedWrite<R>): void {
    this.#addBatches(write, write.records.splice(0), {})
  }

  #addBatches(write: BufferedWrite<R>, records: readonly R[], header: AssignedBatchHeaderFields): void {
    if (records.length === 0) return
    write.batchedRecordCount += records.length
    for (const batch of toBatches(records, header, this.#encode, this.#loader.environment))
      write.appends.push(() => {
        // Reset the offset and epoch that a failed append may have assigned.
        writeBaseOffsetAndEpoch(batch, 0, { baseOffset: 0, leaderEpoch: -1 })
        // The append has acks=all, and is not pipelined.
        return this.#loader.role.appendValidated(batch, -1, false)
      })
  }

  /**
   * Queues the batches together, so that they share a disk write. When a write fails, the log rejects all that are queued behind
   * it, so a retry keeps the order.
   * @returns the end offset of the last batch, or null once the leadership has ended
   */
  #appendAll(appends: readonly Append[]): Promise<Offset | null> {
    let writtenCount = 0
    const { tasks, topic } = this.#loader
    const onFailure = ({ message }: VltavaError): void => {
      this.#writesBlockedReason = message
    }
    const onError = { retry: VltavaError, backoff: APPEND_RETRY_MS, onFailure }
    return tasks.retry({ name: `${topic.contents}-append`, onError }, async () => {
      if (this.#hasEnded) return null
      const queued: AppendResult[] = []
      try {
        for (const append of appends.slice(writtenCount)) queued.push(append())
      } finally {
        // On a full disk a write is rolled back, and the high watermark would never reach its end offset.
        for (const { written } of queued) {
          await written
          writtenCount++
        }
      }
      return queued.at(-1)!.endOffset
    })
  }

  #failOverdueWrites(): void {
    const { environment, role } = this.#loader
    for (const write of [...this.#inFlightWrites, this.#pendingWrite]) {
      if (write === null) continue
      if (write.deadlineMs > environment.clock.monotonicMs()) this.#writeTimeoutTimer.arm(write.deadlineMs)
      else {
        this.#writesBlockedReason ??= `${role.describeAwaitedReplicas(role.log.logEndOffset)}.`
        write.stored.reject(this.#unavailableError(this.#writesBlockedReason))
      }
    }
  }

  #unavailableError(reason: string): VltavaError {
    const { role, topic } = this.#loader
    return new VltavaError(
      'COORDINATOR_NOT_AVAILABLE',
      `Partition ${role.partition} of ${topic.name} cannot store changes of ${topic.contents}: ${reason}`,
    )
  }
}

function replacedError(): VltavaError {
  return new VltavaError('NOT_COORDINATOR', 'The coordinator was replaced meanwhile; ask the new one.')
}

function* toBatches<R>(
  records: readonly R[],
  header: AssignedBatchHeaderFields,
  encode: (record: R) => EncodedRecord,
  { cpu, clock }: BrokerEnvironment,
): Generator<Uint8Array> {
  const timestampMs = Math.max(0, Math.floor(clock.wallMs()))
  const options = { cpu, maxBytes: MAX_MESSAGE_BYTES_DEFAULT, expectedBytes: 128 * (records.length + 1) }
  let builder = new BatchBuilder(options)
  for (const record of records) {
    const { key, value } = encode(record)
    while (!builder.tryAppend({ key, value, timestampMs })) {
      yield builder.build(header)
      builder = new BatchBuilder(options)
    }
  }
  yield builder.build(header)
}
