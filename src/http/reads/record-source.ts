// The source for reads of `/records`: the records of a topic, or of one key, as a JSON stream that never closes. The offset that a reader
// gets is a text with a position for each partition that it reads. Even one key may need several, because only a key index guarantees that
// a key is in one partition.
//
// A topic has a key index if its config `key.index` is true. START and NOW are the special offsets `-1` and `now`, for the beginning and
// the current end.
import { toBase64 } from '../../base/bytes.ts'
import { crc32c } from '../../base/crc32c.ts'
import type { TopicView } from '../../client/cluster/cluster-view.ts'
import { recordToJson } from '../../client/common/record-json.ts'
import type { ConsumerRecord } from '../../client/common/records.ts'
import { chosenPartitions } from '../../client/reads/key-filter.ts'
import type { EpochPosition } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import type { Reservation } from '../common/budgets.ts'
import { HttpError, hasCode } from '../common/reply.ts'
import { badRequest, type Call, JSON_TYPE, parameter, parseInteger } from '../common/request.ts'
import { recordSizeBytes } from './feeds.ts'
import { offsetGone, PartitionCursor, type ReadContext } from './partition-cursor.ts'
import { invalidOffset, NOW, type Page, padOffset, type Source, START } from './source.ts'

/** The most partitions of one request. Each costs a read of the log, and a dozen characters of the offset. */
const PARTITIONS_MAX = 64

/**
 * An offset has three parts: the sum of the positions, so that offsets sort as text; the scope, a checksum of the topic id, key and
 * partition that were asked for; and for each partition its number, its offset and its leader epoch plus 1.
 */
const OFFSET_PATTERN = /^\d{16}_(\d{1,10})((?:_\d{1,5}-\d{1,15}-\d{1,9}){0,64})$/

type Positions = ReadonlyMap<PartitionIndex, EpochPosition>

/** Checks the request's key, partition and offset against the topic, and returns a source with one cursor for each partition to read. */
export async function openRecords(
  context: ReadContext,
  { topic, key: keyText, url }: Call<string | null>,
  offset: string,
): Promise<Source> {
  const { cpu } = topic.context.environment
  const key = keyText === null ? null : cpu.encodeUtf8(keyText)
  const partitionText = parameter(url, 'partition')
  const named = partitionText === null ? null : [parseInteger(partitionText, 'The partition')]
  const given = offset === START || offset === NOW ? null : parseOffset(offset)
  const scopeOf = ({ topicId }: TopicView): number =>
    crc32c(cpu.encodeUtf8(JSON.stringify([topicId, keyText, partitionText])))
  const errorOf = (view: TopicView): HttpError | null => {
    if (named !== null && named[0]! >= view.partitions.length)
      return new HttpError(
        'NOT_FOUND',
        `Topic "${view.name}" has the partitions 0 to ${view.partitions.length - 1}.`,
      )
    return given === null || given.scope === scopeOf(view)
      ? null
      : offsetGone(
          'The offset belongs to another topic, key or partition, or the topic was created again or restored.',
        )
  }
  const cached = await topic.view()
  const view = errorOf(cached) === null ? cached : await topic.freshView()
  const error = errorOf(view)
  if (error !== null) throw error
  // This is the named partition, or else the key's partition in a topic with a key index, or else all partitions.
  const partitions =
    chosenPartitions({ from: 'beginning', partitions: named }, key === null ? undefined : [key], view) ??
    view.partitions.map(({ partition }) => partition)
  if (partitions.length > PARTITIONS_MAX)
    throw badRequest(
      `One request reads at most ${PARTITIONS_MAX} partitions, and topic "${view.name}" has ${partitions.length}. Add the parameter "partition".`,
    )
  // A reader that stops at the end waits for an open transaction, which would otherwise look like the end.
  const mustReachEnd = parameter(url, 'live') === null && offset !== NOW
  const cursors = partitions.map((partition) => {
    const position = offset === NOW ? 'end' : (given?.positions.get(partition) ?? 'beginning')
    return new PartitionCursor(
      context,
      { topic, topicId: view.topicId, partition, key, mustReachEnd },
      position,
    )
  })
  return new RecordSource(cursors, scopeOf(view))
}

function parseOffset(text: string): { readonly scope: number; readonly positions: Positions } {
  const parts = OFFSET_PATTERN.exec(text)
  if (parts === null) throw invalidOffset(text)
  const positions = new Map<PartitionIndex, EpochPosition>()
  for (const entry of parts[2]!.split('_').slice(1)) {
    const [partition, offset, epoch] = entry.split('-').map(Number)
    positions.set(partition!, { offset: offset!, leaderEpoch: epoch! - 1 })
  }
  return { scope: Number(parts[1]), positions }
}

class RecordSource implements Source {
  readonly contentType = JSON_TYPE
  readonly maxLiveMs = Number.POSITIVE_INFINITY
  readonly #cursors: readonly PartitionCursor[]
  readonly #scope: number

  constructor(cursors: readonly PartitionCursor[], scope: number) {
    this.#cursors = cursors
    this.#scope = scope
  }

  async next(memory: Reservation): Promise<Page> {
    const cursors = this.#cursors
    const { cpu } = cursors[0]!.address.topic.context.environment
    // The first partition changes from page to page, so that a busy one cannot starve the others. The same offset gives the same page.
    const first = crc32c(cpu.encodeUtf8(this.#offset())) % cursors.length
    const pages: (readonly ConsumerRecord[])[] = []
    let atEndCount = 0
    for (let i = 0, bytes = 0; i < cursors.length && bytes < memory.readBytes; i++) {
      const cursor = cursors[(first + i) % cursors.length]!
      // The cursor reserves memory for its records. The second argument tells it whether the response has no other partition.
      const { records, isAtEnd } = await cursor.next(memory, cursors.length === 1).catch(asGone)
      for (const record of records) bytes += recordSizeBytes(record)
      pages.push(records)
      if (isAtEnd) atEndCount++
    }
    const records = pages.flat().map((record) => recordToJson(record, { toBase64 }))
    return {
      data: records.length === 0 ? null : cpu.encodeUtf8(JSON.stringify(records)),
      nextOffset: this.#offset(),
      isUpToDate: atEndCount === cursors.length,
      isClosed: false,
    }
  }

  /** Calls the listener whenever there may be new records. Returns how many milliseconds the reader may wait for that. */
  follow(listener: () => void): number {
    return Math.min(...this.#cursors.map((cursor) => cursor.follow(listener)))
  }

  close(): void {
    for (const cursor of this.#cursors) cursor.close()
  }

  #offset(): string {
    let sum = 0
    let entries = ''
    for (const { position, address } of this.#cursors) {
      // A cursor that has not read yet may still be at 'beginning' or 'end', and then has no entry.
      if (typeof position === 'string') continue
      sum += position.offset
      entries += `_${address.partition}-${position.offset}-${position.leaderEpoch + 1}`
    }
    return `${padOffset(sum)}_${this.#scope}${entries}`
  }
}

function asGone(thrown: unknown): never {
  if (hasCode(thrown, 'OFFSET_OUT_OF_RANGE')) throw offsetGone('Records after the offset have been deleted.')
  if (hasCode(thrown, 'LOG_TRUNCATED')) throw offsetGone('The log has lost records before the offset.')
  throw thrown
}
