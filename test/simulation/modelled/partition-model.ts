// Every record that a partition ever had below its high watermark, with the outcome of its transaction. The model shares no logic
// with the broker, and forgets nothing to retention or compaction.
import type { Offset } from '../../../src/model/ids.ts'
import type { ProducerIdAndEpoch } from '../../../src/model/transactions.ts'
import { demand } from '../invariants/violation.ts'

export type Outcome = 'open' | 'committed' | 'aborted'

/** The part of a transaction in one partition. */
export interface ModelTransaction extends ProducerIdAndEpoch {
  readonly offsets: Offset[]
  outcome: Outcome
  /** Infinity while the transaction is open. */
  markerOffset: Offset
}

export interface ModelRecord {
  readonly offset: Offset
  /** Unique among the records that the workload sends; empty in internal topics. */
  readonly id: string
  readonly key: string
  readonly isTombstone: boolean
  readonly transaction: ModelTransaction | null
}

export function outcomeOf({ transaction }: ModelRecord): Outcome {
  return transaction?.outcome ?? 'committed'
}

export class PartitionModel {
  readonly topic: string
  readonly partition: number
  readonly name: string
  readonly transactions: ModelTransaction[] = []
  /** The largest log start offset of any replica, counting deletions in progress. */
  logStartOffset = 0
  readonly isCompacted: boolean
  /** By offset; null for a marker. */
  readonly #log: (ModelRecord | null)[] = []
  readonly #openByProducer = new Map<number, ModelTransaction>()
  readonly #latestByKey = new Map<string, ModelRecord>()
  /** The offset of each key's last erasure marker. */
  readonly erasures = new Map<string, Offset>()

  constructor(options: {
    readonly topic: string
    readonly partition: number
    readonly isCompacted: boolean
  }) {
    this.topic = options.topic
    this.partition = options.partition
    this.name = `${options.topic}/${options.partition}`
    this.isCompacted = options.isCompacted
  }

  get endOffset(): Offset {
    return this.#log.length
  }

  records(from = 0, to = this.endOffset): readonly ModelRecord[] {
    return this.#log.slice(from, to).filter((record) => record !== null)
  }

  /** null for a marker, and beyond the end. */
  record(offset: Offset): ModelRecord | null {
    return this.#log[offset] ?? null
  }

  isErased({ key, offset }: ModelRecord): boolean {
    return offset < (this.erasures.get(key) ?? 0)
  }

  /** An erasure also takes the aborted records of its key that follow its marker, as far as a replica has them by then. */
  mayBeErased(record: ModelRecord): boolean {
    return this.isErased(record) || (outcomeOf(record) === 'aborted' && this.erasures.has(record.key))
  }

  /** Whether retention, a deletion or compaction may have removed the record. */
  mayBeRemoved(record: ModelRecord): boolean {
    return record.offset < this.logStartOffset || (this.isCompacted && this.#isSuperseded(record))
  }

  /** @param producer null outside of a transaction */
  addRecord(
    fields: Pick<ModelRecord, 'id' | 'key' | 'isTombstone'>,
    producer: ProducerIdAndEpoch | null,
  ): void {
    const transaction = producer === null ? null : this.#transactionOf(producer)
    const record = { ...fields, offset: this.endOffset, transaction }
    this.#log.push(record)
    if (transaction === null) this.#latestByKey.set(record.key, record)
    else transaction.offsets.push(record.offset)
  }

  /** @returns the transaction that the marker ends, if one was open */
  addMarker(producerId: number, commit: boolean): ModelTransaction | undefined {
    this.#log.push(null)
    const transaction = this.#openByProducer.get(producerId)
    if (transaction === undefined) return undefined
    this.#openByProducer.delete(producerId)
    transaction.outcome = commit ? 'committed' : 'aborted'
    transaction.markerOffset = this.endOffset - 1
    for (const offset of commit ? transaction.offsets : []) {
      const record = this.#log[offset]!
      if (!this.#isSuperseded(record)) this.#latestByKey.set(record.key, record)
    }
    return transaction
  }

  /**
   * A replica's last stable offset must not pass a record whose marker is not below the replica's high watermark.
   * @param localStartOffset the records below it are read from objects, which have their outcomes
   */
  checkLastStableOffset(
    who: string,
    lastStableOffset: Offset,
    highWatermark: Offset,
    localStartOffset = 0,
  ): void {
    for (const { offsets, outcome, markerOffset } of this.transactions) {
      // A follower may have copied the log after compaction removed the records of a finished transaction.
      if (markerOffset < highWatermark || (this.isCompacted && outcome !== 'open')) continue
      const first = offsets.find(
        (offset) =>
          offset >= Math.max(this.logStartOffset, localStartOffset) &&
          (outcome === 'open' || !this.mayBeErased(this.#log[offset]!)),
      )
      demand(
        first === undefined || lastStableOffset <= first,
        'STABLE-OFFSET',
        () =>
          `${this.name}: ${who} has the last stable offset ${lastStableOffset}, but the transaction at ${first} has no marker below its high watermark ${highWatermark}`,
      )
    }
  }

  /** A read_committed read from `from` to `to`, exclusive, must return the committed records that cleanup has to keep, and no others. */
  checkRead(
    who: string,
    read: { readonly from: Offset; readonly to: Offset; readonly offsets: readonly Offset[] },
  ): void {
    for (const offset of read.offsets) {
      const record = this.record(offset)
      const outcome = record === null ? 'no replicated record' : outcomeOf(record)
      demand(
        outcome === 'committed',
        'ABORTED-READ',
        () => `${this.name}: ${who} read offset ${offset}, which is ${outcome}`,
      )
    }
    const returned = new Set(read.offsets)
    for (const record of this.records(Math.max(read.from, this.logStartOffset), read.to)) {
      const outcome = outcomeOf(record)
      if (outcome === 'aborted' || returned.has(record.offset)) continue
      demand(
        outcome === 'committed' && this.isCompacted && (record.isTombstone || this.#isSuperseded(record)),
        'ATOMICITY',
        () => `${this.name}: ${who} skipped offset ${record.offset}, which is ${outcome}`,
      )
    }
  }

  /** A replica must store the last committed value of each key (TX-18), and no value whose tombstone it lacks (TX-20). */
  checkStored(who: string, offsets: ReadonlySet<Offset>): void {
    for (const record of this.records(this.logStartOffset)) {
      demand(
        this.erasures.size === 0 ||
          this.isCompacted ||
          offsets.has(record.offset) ||
          this.mayBeErased(record),
        'ERASURE',
        () => `${this.name}: ${who} lacks offset ${record.offset}, which was not erased`,
      )
      if (outcomeOf(record) !== 'committed' || record.isTombstone) continue
      const latest = this.#latestByKey.get(record.key)!
      demand(
        offsets.has(latest.offset) || (latest.isTombstone && !offsets.has(record.offset)),
        latest.isTombstone ? 'TX-20' : 'TX-18',
        () =>
          `${this.name}: ${who} lacks offset ${latest.offset}, the latest record of the key at ${record.offset}`,
      )
    }
  }

  #isSuperseded({ key, offset }: ModelRecord): boolean {
    return (this.#latestByKey.get(key)?.offset ?? -1) > offset
  }

  #transactionOf({ producerId, producerEpoch }: ProducerIdAndEpoch): ModelTransaction {
    const open = this.#openByProducer.get(producerId)
    if (open !== undefined) {
      // Native clients use one epoch for each transaction.
      demand(
        open.producerEpoch === producerEpoch,
        'ATOMICITY',
        () =>
          `${this.name}: producer ${producerId} wrote offset ${this.endOffset} in epoch ${producerEpoch}, into its transaction of epoch ${open.producerEpoch}`,
      )
      return open
    }
    const transaction: ModelTransaction = {
      producerId,
      producerEpoch,
      offsets: [],
      outcome: 'open',
      markerOffset: Number.POSITIVE_INFINITY,
    }
    this.#openByProducer.set(producerId, transaction)
    this.transactions.push(transaction)
    return transaction
  }
}
