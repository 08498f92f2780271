// The committed history of one partition, which a recovery cuts short and continues. Unlike `PartitionModel`, it keeps the contents
// of the records and the times of their commits.
import type { ChecksumsAndCodecs } from '../../../src/base/cpu.ts'
import { readBatchHeader, readRecords } from '../../../src/formats/record/batch-reader.ts'
import { readMarker } from '../../../src/formats/record/special-batches.ts'
import type { Offset } from '../../../src/model/ids.ts'
import { PUBLISHED_TIMER_HEADERS } from '../../../src/model/timers.ts'
import { demand } from '../invariants/violation.ts'
import type { Outcome } from '../modelled/partition-model.ts'
import { recordId } from '../modelled/record-ids.ts'

export interface Entry {
  readonly offset: Offset
  readonly leaderEpoch: number
  /** null outside of a transaction. */
  readonly producer: { readonly id: number; readonly epoch: number } | null
  readonly marker: Exclude<Outcome, 'open'> | null
  /** Empty for a marker, and in internal topics. */
  readonly id: string
  /** One character for each byte. */
  readonly key: string
  readonly value: string | null
  /** Of a published timer. */
  readonly dueMs: number | null
}

/** A log as the files of one node have it. */
export interface StoredLog {
  readonly entries: readonly Entry[]
  readonly endOffset: Offset
}

const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1')

export function entriesOf(batch: Uint8Array, cpu: ChecksumsAndCodecs): Entry[] {
  const { leaderEpoch, isTransactional, producerId, producerEpoch } = readBatchHeader(batch, 0)
  const producer = isTransactional ? { id: producerId, epoch: producerEpoch } : null
  const marker = readMarker(batch, 0)
  return readRecords(batch, { cpu }).map((record) => {
    const due = record.headers.find(({ key }) => key === PUBLISHED_TIMER_HEADERS.due)?.value
    return {
      ...{ leaderEpoch, producer },
      offset: record.offset,
      marker: marker && (marker.commit ? 'committed' : 'aborted'),
      id: recordId(record),
      key: record.key === null ? '' : latin1(record.key),
      value: record.value && latin1(record.value),
      dueMs: due ? Number(latin1(due)) : null,
    }
  })
}

export class LogHistory {
  readonly topic: string
  readonly partition: number
  readonly name: string
  /** The largest log start offset of any leader. */
  logStartOffset = 0
  readonly #isCompacted: boolean
  readonly #entries: Entry[] = []
  readonly #committedAtMs: number[] = []

  constructor(topic: string, partition: number, isCompacted: boolean) {
    this.topic = topic
    this.partition = partition
    this.name = `${topic}/${partition}`
    this.#isCompacted = isCompacted
  }

  get endOffset(): Offset {
    return this.#entries.length
  }

  add(entry: Entry, nowMs: number): void {
    demand(
      entry.offset === this.endOffset,
      'INV-25',
      () => `${this.name}: the leader's log goes from ${this.endOffset} to ${entry.offset}`,
    )
    this.#entries.push(entry)
    this.#committedAtMs.push(nowMs)
  }

  /** The records with this outcome, in order. A record outside of a transaction counts as committed. */
  records(outcome: Outcome): Entry[] {
    const nextMarkers = new Map<number, Outcome>()
    return this.#entries
      .toReversed()
      .filter(({ producer, marker }) => {
        if (marker !== null) nextMarkers.set(producer!.id, marker)
        const found = producer === null ? 'committed' : (nextMarkers.get(producer.id) ?? 'open')
        return marker === null && found === outcome
      })
      .reverse()
  }

  /** Infinity if no record has this offset. */
  committedAtMs(offset: Offset): number {
    return this.#committedAtMs[offset] ?? Number.POSITIVE_INFINITY
  }

  /** The end of the part of a recovered log that precedes the recovery's abort markers, whose leader epoch is new. */
  keptEndOffset({ entries, endOffset }: StoredLog): Offset {
    const lastEpoch = this.#entries.at(-1)?.leaderEpoch ?? -1
    const first = entries.find(({ marker, leaderEpoch }) => marker === 'aborted' && leaderEpoch > lastEpoch)
    return first?.offset ?? endOffset
  }

  /** Goes on with the history of a recovered log. @returns the number of lost offsets @throws InvariantViolation */
  rewindTo(stored: StoredLog, nowMs: number): number {
    const kept = this.keptEndOffset(stored)
    const lost = this.endOffset - kept
    demand(
      lost >= 0,
      'PREFIX',
      () => `${this.name} keeps ${kept} offsets, of ${this.endOffset} committed ones`,
    )
    this.#entries.length = kept
    this.#committedAtMs.length = kept
    this.logStartOffset = Math.min(this.logStartOffset, kept)
    for (const entry of stored.entries.filter(({ offset }) => offset >= kept)) {
      demand(entry.marker === 'aborted', 'PREFIX', () => `${this.name}@${entry.offset} is no abort marker`)
      this.add(entry, nowMs)
    }
    return lost
  }

  /**
   * A copy has only entries of this history, and all that cleanup must keep.
   * @param from the copy need not have earlier records
   */
  checkCopy(invariant: string, who: string, copy: readonly Entry[], from = 0): void {
    const committed = new Set(this.records('committed'))
    for (const entry of copy) {
      let original = this.#entries[entry.offset]
      // Compaction turns the records of a committed transaction into plain ones.
      if (this.#isCompacted && entry.producer === null && committed.has(original!))
        original = { ...original!, producer: null }
      const [found, expected] = [entry, original].map((one) => JSON.stringify(one))
      demand(found === expected, invariant, () => `${this.name}: ${who} has ${found} instead of ${expected}`)
    }
    this.#checkKept(invariant, who, new Set(copy.map(({ offset }) => offset)), from)
  }

  /** A read_committed read of the whole log returns the committed records that cleanup must keep, and no others. */
  checkRead(invariant: string, read: ReadonlyMap<Offset, string>): void {
    const committed = new Map(this.records('committed').map(({ offset, id }) => [offset, id]))
    for (const [offset, id] of read)
      demand(
        committed.get(offset) === id,
        invariant,
        () =>
          `${this.name}: a reader gets "${id}" at ${offset}, instead of ${committed.get(offset) ?? 'nothing'}`,
      )
    this.#checkKept(invariant, 'a reader', new Set(read.keys()), 0)
  }

  #checkKept(invariant: string, who: string, offsets: ReadonlySet<Offset>, from: Offset): void {
    const committed = this.records('committed')
    const latestByKey = new Map(committed.map((record) => [record.key, record]))
    for (const record of committed) {
      if (record.offset < Math.max(from, this.logStartOffset)) continue
      const needed = this.#isCompacted ? latestByKey.get(record.key)! : record
      // A tombstone may go once no earlier value is left.
      const isDeleted =
        this.#isCompacted && needed.value === null && (record.value === null || !offsets.has(record.offset))
      demand(
        offsets.has(needed.offset) || isDeleted,
        invariant,
        () => `${this.name}: ${who} lacks ${JSON.stringify(needed)}, of ${this.endOffset} offsets`,
      )
    }
  }
}
