// The committed log of one partition by key, which is the plain scan of the rule SAME-AS-SCAN. It shares no logic with the key index.
import type { LeaderEpoch, Offset } from '../../../src/model/ids.ts'
import { demand } from '../invariants/violation.ts'
import { type Outcome, outcomeOf, type PartitionModel } from '../modelled/partition-model.ts'

/** A decoded version: the offset and leader epoch of a record. */
export interface Version {
  readonly offset: Offset
  readonly leaderEpoch: LeaderEpoch
}

export interface KeyRecord extends Version {
  readonly key: string
  /** Unique in the run; null for a tombstone. */
  readonly value: string | null
}

export interface Lookup {
  readonly key: string
  /** What the reader learned of the record; null if the key was absent. */
  readonly found: Partial<Omit<KeyRecord, 'key'>> | null
  /** The result must reflect all records below this offset. It may reflect later ones. */
  readonly seenBelow: Offset
  /** The replica had deleted the records below this offset before the lookup began. Default 0. */
  readonly deletedBelow?: Offset
  /** A table scans the log, so it can miss a value that compaction removes before it reaches the next one. */
  readonly isScan?: boolean
}

export interface FilteredRead {
  readonly keys: readonly string[]
  readonly from: Offset
  /** Exclusive. */
  readonly to: Offset
  readonly records: readonly Pick<KeyRecord, 'offset' | 'value'>[]
}

export class KeyLog {
  readonly model: PartitionModel
  /** No replica has compacted beyond this offset. */
  compactedBelow: Offset = 0
  readonly #byKey = new Map<string, KeyRecord[]>()

  constructor(model: PartitionModel) {
    this.model = model
  }

  add(record: KeyRecord): void {
    if (!this.#byKey.has(record.key)) this.#byKey.set(record.key, [])
    this.#byKey.get(record.key)!.push(record)
  }

  /** Including open and aborted records. */
  history(key: string): readonly KeyRecord[] {
    return this.#byKey.get(key) ?? []
  }

  isErased({ offset }: KeyRecord): boolean {
    return this.model.isErased(this.model.record(offset)!)
  }

  outcome({ offset }: KeyRecord): Outcome {
    return outcomeOf(this.model.record(offset)!)
  }

  /** The key's last record below the offset that is committed or open. */
  latest(key: string, below: Offset): KeyRecord | undefined {
    return this.history(key).findLast((record) => record.offset < below && this.outcome(record) !== 'aborted')
  }

  /** Whether a key with this latest record is absent on some replica. */
  mayBeAbsent(latest: KeyRecord | undefined): boolean {
    if (latest === undefined || latest.offset < this.model.logStartOffset) return true
    return latest.value === null && this.outcome(latest) === 'committed'
  }

  /** Whether retention, a deletion, an erasure or compaction may have removed the record from some replica. */
  mayBeRemoved(record: KeyRecord): boolean {
    if (record.offset < this.model.logStartOffset) return true
    if (this.model.mayBeErased(this.model.record(record.offset)!)) return true
    return record.value === null ? record.offset < this.compactedBelow : this.#mayBeReplaced(record)
  }

  checkLookup(who: string, { key, found, seenBelow, deletedBelow = 0, isScan = false }: Lookup): void {
    let oldest = this.latest(key, seenBelow)
    while (isScan && oldest !== undefined && (this.#mayBeReplaced(oldest) || this.isErased(oldest)))
      oldest = this.latest(key, oldest.offset)
    const candidates = this.history(key).filter(
      (record) => record.offset >= (oldest?.offset ?? 0) && this.outcome(record) === 'committed',
    )
    demand(
      found === null
        ? [oldest, ...candidates].some((record) => this.mayBeAbsent(record))
        : candidates.some((one) => one.value !== null && one.offset >= deletedBelow && matches(one, found)),
      'SAME-AS-SCAN',
      () =>
        `${this.model.name}: ${who} found ${JSON.stringify(found)} for ${key}, but from ${deletedBelow} to ${seenBelow} its latest record is ${this.describe(oldest)}`,
    )
  }

  checkFilteredRead(who: string, { keys, from, to, records }: FilteredRead): void {
    const scanned = keys
      .flatMap((key) => this.history(key))
      .filter(({ offset }) => offset >= from && offset < to)
    const subject = `${this.model.name}: ${who}, reading ${keys.join(', ')} from ${from} to ${to},`
    for (const [i, { offset, value }] of records.entries())
      demand(
        offset > (records[i - 1]?.offset ?? -1) &&
          scanned.some(
            (record) => matches(record, { offset, value }) && this.outcome(record) === 'committed',
          ),
        'SAME-AS-SCAN',
        () => `${subject} got ${value} at ${offset}, which is not their next committed record`,
      )
    const returned = new Set(records.map(({ offset }) => offset))
    for (const record of scanned)
      demand(
        returned.has(record.offset) || this.outcome(record) === 'aborted' || this.mayBeRemoved(record),
        'SAME-AS-SCAN',
        () => `${subject} skipped ${this.describe(record)}`,
      )
  }

  describe(record: KeyRecord | undefined): string {
    if (record === undefined) return 'none'
    return `${record.value ?? 'a tombstone'} at ${record.offset} in epoch ${record.leaderEpoch} (${this.outcome(record)})`
  }

  #mayBeReplaced({ key, offset }: KeyRecord): boolean {
    return (this.latest(key, this.compactedBelow)?.offset ?? -1) > offset
  }
}

export function matches(record: KeyRecord, fields: Partial<KeyRecord>): boolean {
  return Object.entries(fields).every(([name, value]) => record[name as keyof KeyRecord] === value)
}
