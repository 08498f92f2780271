// The rows of a table: the latest record of each key, as one read of the topic from its beginning has found them.
import { toByteString } from '../../base/bytes.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { find, itemsOf, type SortedMap, withItem, without } from './sorted-map.ts'
import type { ResolvedTableOptions } from './table-options.ts'
import type { Decoded, TableSource } from './table-source.ts'

/** A row, its node in the tree and its id take about this much of the heap. */
const ROW_OVERHEAD_BYTES = 200

export interface Row extends Pick<ConsumerRecord, 'partition' | 'offset' | 'leaderEpoch' | 'timestampMs'> {
  /** The key's bytes, one in each character. As for compaction, keys are equal if their bytes are. */
  readonly id: string
  readonly key: unknown
  /** Undefined if the record leaves its key absent. */
  readonly value: unknown
  readonly sizeBytes: number
  /** Why the record could not be decoded. */
  readonly error: VltavaError | null
}

/** A change of one key of a table. */
export interface TableChange<Value, Key = string> {
  /** The decoded key. */
  readonly key: Key
  /** The new value; undefined if the key was deleted. */
  readonly value: Value | undefined
  /** The value before; undefined if the key is new. */
  readonly previous: Value | undefined
}

export type AnyChange = TableChange<unknown, unknown>

export class TableRows {
  map: SortedMap<Row> = null
  readonly #topic: string
  readonly #maxBytes: number
  #sizeBytes = 0

  constructor(topic: string, maxBytes: number) {
    this.#topic = topic
    this.#maxBytes = maxBytes
  }

  /**
   * Adds a record while the table loads or reloads. Partitions arrive in any order, so if a key is in several, the later timestamp wins. A
   * record that cannot be decoded stays until `finishLoad`, because a later record may replace it.
   * @param keepsTombstones set if a key may be in several partitions. A tombstone then stays until `finishLoad` too, so that an older value
   * from another partition cannot bring its key back.
   */
  load(row: Row, keepsTombstones: boolean): void {
    const known = find(this.map, row.id)
    if (known !== undefined && known.partition !== row.partition && isLater(known, row)) return
    if (row.value !== undefined || row.error !== null || keepsTombstones) this.#put(row, known)
    else if (known !== undefined) this.#remove(known)
  }

  /** @throws VltavaError DECODE_FAILED */
  finishLoad(): void {
    for (const row of itemsOf(this.map)) if (row.value === undefined) this.apply(row)
  }

  /** @throws VltavaError DECODE_FAILED, BUFFER_FULL */
  apply(row: Row): AnyChange | null {
    if (row.error !== null) throw row.error
    const known = find(this.map, row.id)
    if (row.value !== undefined) return this.#put(row, known)
    return known === undefined ? null : this.#remove(known)
  }

  /** Removes the keys whose records retention has deleted. */
  expire(logStartOffsets: ReadonlyMap<PartitionIndex, Offset>): AnyChange[] {
    const changes: AnyChange[] = []
    for (const row of itemsOf(this.map))
      if (row.offset < (logStartOffsets.get(row.partition) ?? 0)) changes.push(this.#remove(row))
    return changes
  }

  changesSince(before: SortedMap<Row>): AnyChange[] {
    const changes: AnyChange[] = []
    for (const { id, key, value } of itemsOf(before))
      if (find(this.map, id) === undefined) changes.push({ key, value: undefined, previous: value })
    for (const { id, key, value, partition, offset, leaderEpoch } of itemsOf(this.map)) {
      const old = find(before, id)
      if (old?.partition !== partition || old.offset !== offset || old.leaderEpoch !== leaderEpoch)
        changes.push({ key, value, previous: old?.value })
    }
    return changes
  }

  #put(row: Row, known: Row | undefined): AnyChange {
    this.#sizeBytes += row.sizeBytes - (known?.sizeBytes ?? 0)
    this.map = withItem(this.map, row.id, row)
    if (this.#sizeBytes <= this.#maxBytes) return { key: row.key, value: row.value, previous: known?.value }
    const detail = `The table of "${this.#topic}" exceeds maxBytes (${this.#maxBytes}) at ${this.map.size} keys. Raise maxBytes, or load only some with the option keys.`
    throw new VltavaError('BUFFER_FULL', detail, { retriable: false })
  }

  #remove({ id, key, value, sizeBytes }: Row): AnyChange {
    this.#sizeBytes -= sizeBytes
    this.map = without(this.map, id)
    return { key, value: undefined, previous: value }
  }
}

function isLater(a: Row, b: Row): boolean {
  return (a.timestampMs - b.timestampMs || a.partition - b.partition) > 0
}

/**
 * Decodes records into the rows of a table, and leaves out records without a key. A tombstone is not decoded, so it can delete a key that
 * the codec refuses.
 */
export async function decodeRows(
  records: readonly ConsumerRecord[],
  source: TableSource,
  { onDecodeError }: ResolvedTableOptions,
): Promise<Row[]> {
  const rows: Row[] = []
  for (const record of records) {
    const { key, value, partition, offset, leaderEpoch, timestampMs } = record
    if (key === null) continue
    let decoded: Decoded | null = null
    let error: VltavaError | null = null
    try {
      // A codec may return a view of its input, which would keep the whole fetch response in memory.
      const decoding =
        value && source.decode({ ...record, key: new Uint8Array(key), value: new Uint8Array(value) })
      decoded = decoding !== null && 'then' in decoding ? await decoding : decoding
    } catch (thrown) {
      const failure = toVltavaError(thrown)
      if (failure.code !== 'DECODE_FAILED') throw failure
      if (onDecodeError === null) error = failure
      else await onDecodeError(failure, record)
    }
    const sizeBytes = ROW_OVERHEAD_BYTES + key.length + (value?.length ?? 0)
    rows.push({
      id: toByteString(key),
      key: decoded?.key,
      value: decoded?.value ?? undefined,
      partition,
      offset,
      leaderEpoch,
      timestampMs,
      sizeBytes,
      error,
    })
  }
  return rows
}
