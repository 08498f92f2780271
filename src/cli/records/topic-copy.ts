// What `vltava consume --json | vltava produce --input json` needs to copy a topic, as to get more partitions. A key must end up in the
// partition in which its later records will arrive, or its order is lost and a tombstone misses its value. If the new topic (the "copy")
// has a key index:
// - Records that are being erased in the source must not live on in the copy.
// - With --keep-ids, the copy must remember the ids with which records were appended, so that it still recognizes a repeated append.
//
// A *key index* lets brokers look up a topic's records by key and by id. An *erasure* removes all earlier records of a key. In the log it
// is a *marker*: a tombstone with a special header. In the input, `record` is null for a line that could not be parsed, and `sourceTopic`
// is the topic from which `consume --json` has printed the record.

import { isUtf8 } from 'node:buffer'
import type { Client } from '../../client/client.ts'
import type { OnSettled, ProducerRecord, Receipt } from '../../client/common/records.ts'
import type { Producer } from '../../client/producer/producer.ts'
import { bytes } from '../../client/typed/codecs/codec.ts'
import type { Topic } from '../../client/typed/topic.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { APPEND_TIMEOUT_MAX_MS, ID_HEADER, isErasure } from '../../model/keys.ts'
import { UsageError } from '../terminal/terminal.ts'
import { toBytes } from './append-run.ts'
import { type InputRecord, type InputRecords, locationOf } from './record-reader.ts'

/** What decides the partition of a record with a key: the key's hash, or the partition that the record had in its source. */
export type Placement = 'key' | 'source'

interface Copy {
  readonly client: Client
  readonly topic: string
  readonly partitionsCount: number
  /** undefined to choose by the number of partitions that the source has. */
  readonly placement: Placement | undefined
  readonly onNote: (note: string) => void
}

/**
 * Sets the partition of each record in the copy. A record with a key goes where `copy.placement` says. If that is not given, records keep
 * their partitions until a key turns up whose hash disagrees; `placementFrom` then decides for that source topic.
 */
export async function* placedInCopy(input: InputRecords, copy: Copy): InputRecords {
  const { partitionsCount } = copy
  const placements = new Map<string, Placement>()
  for await (const records of input) {
    const placed: InputRecord[] = []
    for (const read of records) {
      const { record, sourceTopic } = read
      // It begins as the partition in the source. Undefined leaves the choice to the producer, which hashes the key.
      let partition = record?.partition
      if (!record?.key) {
        // Records without a key that shared a partition go on sharing one, and so keep their order.
        if (partition !== undefined && sourceTopic !== undefined) partition %= partitionsCount
      } else if (copy.placement === 'key') partition = undefined
      else if (copy.placement === undefined && sourceTopic !== undefined && partition !== undefined) {
        const hashed = partitionForKey(record.key as Uint8Array, partitionsCount)
        if (hashed !== partition && !placements.has(sourceTopic))
          placements.set(sourceTopic, await placementFrom(sourceTopic, read, copy))
        if (placements.get(sourceTopic) === 'key') partition = hashed
      }
      placed.push(partition === record?.partition ? read : { ...read, record: { ...record!, partition } })
    }
    yield placed
  }
}

/**
 * For a source with a key that is not where the copy would put it. With as many partitions as the copy, the source's writers have a
 * partitioner of their own, which the copy must follow.
 */
async function placementFrom(source: string, read: InputRecord, copy: Copy): Promise<Placement> {
  const { client, topic, partitionsCount, onNote } = copy
  // A source with the name of the copy was in another cluster, or has been deleted.
  const described = source === topic ? null : await client.admin.describeTopic(source).catch(() => null)
  if (described === null)
    throw new UsageError(
      `${locationOf(read)}: its key was in partition ${read.record!.partition} of ${source}, but belongs in another of the ${partitionsCount} partitions of ${topic}. If the source had another number of partitions, add --partition key. If its writers choose the partitions, add --partition source`,
    )
  if (described.partitions.length === partitionsCount) return 'source'
  onNote(
    `Topic ${source} has ${described.partitions.length} partitions and ${topic} has ${partitionsCount}, so each key goes to the partition of its hash.`,
  )
  return 'key'
}

/** Passes the input through, and calls back at the first record that has an id. */
export async function* noticingIds(input: InputRecords, onFirstId: () => void): InputRecords {
  let hasSeenId = false
  for await (const records of input) {
    if (!hasSeenId && records.some(({ record }) => record !== null && idOf(record) !== null)) {
      hasSeenId = true
      onFirstId()
    }
    yield records
  }
}

/**
 * Passes the input through, but throws at an erasure's marker if the copy already has records of that key. They were read from the source
 * before the key was erased there. The copy does not repeat the erasure, because the marker is recognized by a header, which whoever may
 * write to the source can forge.
 */
export async function* refusingPendingErasures(
  input: InputRecords,
  hasRecords: (key: Uint8Array) => Promise<boolean>,
): InputRecords {
  for await (const records of input) {
    let start = 0
    for (const [i, { record, line }] of records.entries()) {
      if (!record || !isErasure(record)) continue
      yield records.slice(start, i)
      start = i
      const key = toBytes(record.key ?? null)
      if (key !== null && (await hasRecords(key)))
        throw new VltavaError(
          'POLICY_VIOLATION',
          `Line ${line} is the erasure of a key whose records the copy already has. The key was erased while the source was being read. Delete the copy, and make it again.`,
        )
    }
    yield records.slice(start)
  }
}

/** Whether the topic has any value of the key. Tombstones do not count, because compaction can leave the marker of an earlier erasure. */
export async function hasHistory(client: Client, topic: string, key: Uint8Array): Promise<boolean> {
  const copy = client.topic(topic, { key: bytes(), value: bytes(), tombstones: true })
  for await (const { value } of copy.records({ keys: [key], follow: false })) if (value !== null) return true
  return false
}

/** With --keep-ids, at most this many records and bytes are in flight. The sender then waits for all of them. */
const WINDOW_RECORDS_MAX = 1_000
const WINDOW_MAX_BYTES = 8 * 1024 * 1024

/** What the next record of a key waits for. Appends and plain records travel separately, and could overtake each other. */
interface KeyOrder {
  /** The key's last append. The producer itself keeps plain records in order. */
  readonly beforePlain: Promise<void>
  /** All earlier records of the key. */
  readonly beforeAppend: Promise<unknown>
}

/**
 * Sends each record that has an id header with `Topic.append`, because a broker remembers only the ids of appends. The other records go
 * through the producer. The records of each key stay in order.
 */
export class IdKeepingSender {
  readonly #topic: Topic<Uint8Array | null, Uint8Array>
  readonly #producer: Producer
  readonly #timeoutMs: number
  readonly #orderByKey = new Map<string, KeyOrder>()
  readonly #window: Promise<void>[] = []
  #windowBytes = 0
  #discardError: VltavaError | null = null

  constructor(client: Client, topic: string, producer: Producer, timeoutMs: number) {
    this.#topic = client.topic(topic, { key: bytes(), value: bytes(), tombstones: true })
    this.#producer = producer
    this.#timeoutMs = Math.min(timeoutMs, APPEND_TIMEOUT_MAX_MS)
  }

  /** Resolves when the next record may follow. */
  async enqueue(record: ProducerRecord, sizeBytes: number, onSettled: OnSettled): Promise<void> {
    const id = idOf(record)
    const key = Buffer.from(record.key ?? id ?? '').toString('latin1')
    const { beforePlain = Promise.resolve(), beforeAppend = Promise.resolve() } =
      this.#orderByKey.get(key) ?? {}
    const sending =
      id === null
        ? beforePlain.then(() => this.#producer.send(record))
        : beforeAppend.then(() => this.#append(record, id))
    const settled = sending.then(
      (receipt) => onSettled(null, receipt),
      (thrown: unknown) => onSettled(toVltavaError(thrown), null),
    )
    this.#orderByKey.set(key, {
      beforePlain: id === null ? beforePlain : settled,
      beforeAppend: Promise.all([beforeAppend, settled]),
    })
    this.#windowBytes += sizeBytes
    if (this.#window.push(settled) >= WINDOW_RECORDS_MAX || this.#windowBytes >= WINDOW_MAX_BYTES)
      await this.flush()
  }

  async flush(): Promise<void> {
    await Promise.all(this.#window.splice(0))
    this.#orderByKey.clear()
    this.#windowBytes = 0
  }

  /** Fails the appends that have not begun. Each would otherwise wait for its own timeout, one after the other. */
  discard(error: VltavaError): void {
    this.#discardError = error
  }

  async #append(record: ProducerRecord, id: string): Promise<Receipt> {
    if (this.#discardError !== null) throw this.#discardError
    const { key = null, value, headers: given = [], dependsOn } = record
    const others = given.filter((header) => header.key !== ID_HEADER)
    const headers = Object.fromEntries(
      others.flatMap((header) => (header.value === null ? [] : [[header.key, header.value] as const])),
    )
    if (Object.keys(headers).length < others.length)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'A record with an id needs exactly one value for each header. Send it without --keep-ids.',
      )
    const receipt = await this.#topic.append(toBytes(key), [toBytes(value)], {
      id,
      headers,
      dependsOn,
      timeout: this.#timeoutMs,
    })
    // A forwarded or replayed record repeats the id of its original, so its append counts as a duplicate. It belongs in the copy all the
    // same.
    return receipt.duplicate ? await this.#producer.send(record) : receipt
  }
}

function idOf({ headers }: Pick<ProducerRecord, 'headers'>): string | null {
  const id = Buffer.from(headers?.findLast(({ key }) => key === ID_HEADER)?.value ?? '')
  return id.length > 0 && isUtf8(id) ? id.toString() : null
}
