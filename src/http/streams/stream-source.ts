// The source for reads of one HTTP stream, which is stored as the records of one key. Each record carries the stream's id and its count of
// appends so far (stream-state.ts). The reader checks both in each record. It thus notices if retention has deleted data, if the stream was
// replaced, or if a foreign record has its key, and reports that instead of skipping data.
//
// The *head* is the stream's latest record with its state. The *tail* is the position after its last append with data. A record without
// data, such as one that closes the stream, repeats the tail in `state.tail`.
import type { ConsumerRecord } from '../../client/common/records.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import type { Reservation } from '../common/budgets.ts'
import { HttpError, hasCode } from '../common/reply.ts'
import { eventEncodingOf } from '../reads/event-stream.ts'
import type { RecordPage } from '../reads/feeds.ts'
import { offsetGone, PartitionCursor, type ReadContext } from '../reads/partition-cursor.ts'
import { invalidOffset, joinData, NOW, type Page, type Source, START } from '../reads/source.ts'
import {
  formatOffset,
  hasEnded,
  type LoadedHead,
  notAStream,
  parseOffset,
  parseState,
  STATE_HEADER,
  type StreamOffset,
  type StreamState,
  streamNotFound,
  tailOf,
} from './stream-state.ts'
import type { StreamStore } from './stream-store.ts'

const OPEN_BRACKET = 0x5b
const CLOSE_BRACKET = 0x5d

export async function openStream(
  context: ReadContext,
  store: StreamStore,
  path: string,
  offset: string,
): Promise<Source> {
  const given = offset === START || offset === NOW ? undefined : parseOffset(offset)
  if (given === null) throw invalidOffset(offset)
  // This reads the stream's latest record linearizably, so no valid offset of a reader can be ahead of it (HTTP-04).
  const head = await store.require(path)
  const tail = tailOf(head)
  if (given !== undefined && given.id !== tail.id)
    throw offsetGone('The offset belongs to another stream, or to one that was deleted.')
  if (given !== undefined && (given.count > tail.count || given.leaderEpoch > head.leaderEpoch))
    throw offsetGone('The stream has lost the data before the offset.')
  await store.renew(path, head)
  const { topic } = store
  const { cpu, clock } = topic.context.environment
  const { topicId, partitions } = await topic.view()
  const key = cpu.encodeUtf8(path)
  // null means that the reader begins at the log start, and looks for the stream's first record.
  const start = offset === NOW || (offset === START && tail.count === 0) ? tail : (given ?? null)
  const cursor = new PartitionCursor(
    context,
    { topic, topicId, key, partition: partitionForKey(key, partitions.length), after: head.version },
    start === null ? 'beginning' : { offset: start.offset, leaderEpoch: start.leaderEpoch },
  )
  const { ttl, expiresAt = Number.POSITIVE_INFINITY } = head.state
  // A read renews the stream's TTL. A live read lasts at most half of the TTL, so that its reader keeps the stream alive by coming back.
  return new StreamSource(cursor, head, start, ttl === undefined ? expiresAt - clock.wallMs() : ttl * 500)
}

class StreamSource implements Source {
  readonly contentType: string
  readonly maxLiveMs: number
  readonly #cursor: PartitionCursor
  readonly #isJson: boolean
  /** The newest state that is known. */
  #latest: Pick<StreamState, 'id' | 'count' | 'closed'>
  /** After the last append that was read; null before the stream's first record. */
  #position: StreamOffset | null
  /** Set if the reader began at the end, so that its first page needs no read. */
  #isKnownAtEnd: boolean
  /** An error that follows the data of the last page. */
  #pendingError: HttpError | null = null

  constructor(cursor: PartitionCursor, head: LoadedHead, start: StreamOffset | null, maxLiveMs: number) {
    this.contentType = head.state.type
    this.maxLiveMs = maxLiveMs
    this.#cursor = cursor
    this.#isJson = eventEncodingOf(head.state.type) === 'json'
    this.#latest = head.state
    this.#position = start
    this.#isKnownAtEnd = start !== null && formatOffset(start) === formatOffset(tailOf(head))
    // The lookup of the head has shown that no record follows, so the reader needs no read of the log before it waits.
    if (this.#isKnownAtEnd) cursor.skipToEnd(head.committed)
  }

  /** If the stream breaks off within a page, this returns the data before that, and the next call throws the error. */
  async next(memory: Reservation): Promise<Page> {
    const values: Uint8Array[] = []
    let lead: Page['lead']
    let isAtEnd = this.#isKnownAtEnd
    this.#isKnownAtEnd = false
    for (let needsRead = !isAtEnd; needsRead && this.#pendingError === null; ) {
      const page = await this.#read(memory)
      isAtEnd = page.isAtEnd
      for (const record of page.records) {
        const outcome = this.#advance(record)
        if (outcome instanceof HttpError) this.#pendingError = outcome
        else if (outcome !== null) {
          if (values.length === 0) lead = outcome.lead
          values.push(record.value!)
        }
        if (this.#pendingError !== null) break
      }
      // If the log ends before the last append that the head has counted, that append was deleted.
      if (isAtEnd && (this.#position?.count ?? -1) < this.#latest.count) this.#pendingError ??= gapError()
      // Read on if there is no data yet. A read can return only a record without data, if the next record is large.
      needsRead = this.#position === null || (values.length === 0 && page.records.length > 0 && !isAtEnd)
    }
    if (this.#pendingError !== null && values.length === 0) throw this.#pendingError
    const position = this.#position!
    const isClosed = this.#latest.closed !== undefined && position.count === this.#latest.count
    return {
      data: joinData(values, this.#isJson),
      lead,
      nextOffset: formatOffset(position),
      isUpToDate: isClosed || (isAtEnd && this.#pendingError === null),
      isClosed,
    }
  }

  follow(listener: () => void): number {
    return this.#cursor.follow(listener)
  }

  close(): void {
    this.#cursor.close()
  }

  async #read(memory: Reservation): Promise<RecordPage> {
    try {
      return await this.#cursor.next(memory)
    } catch (thrown) {
      if (hasCode(thrown, 'LOG_TRUNCATED', 'TOKEN_TRUNCATED', 'INVALID_TOKEN'))
        throw offsetGone('The stream has lost the data before the offset.')
      if (!hasCode(thrown, 'OFFSET_OUT_OF_RANGE') || this.#cursor.position === 'beginning') throw thrown
      // Retention has passed the reader's offset, so go on at the log start. The deleted records may all have had other keys; the count of
      // the next append tells (HTTP-05).
      this.#cursor.position = 'beginning'
      return await this.#read(memory)
    }
  }

  /**
   * Checks the next record, and updates `#position` and `#latest`. Returns the state of a record that has data, null for one that has none
   * or is of an earlier stream, and an error if the stream does not go on.
   */
  #advance(record: ConsumerRecord): StreamState | HttpError | null {
    const { value, offset, leaderEpoch, timestampMs } = record
    const header = record.headers.findLast(({ key }) => key === STATE_HEADER)?.value
    const state = header
      ? parseState(this.#cursor.address.topic.context.environment.cpu.decodeUtf8(header))
      : null
    const { id } = this.#latest
    // Skip the records of an earlier stream at this path, which a plain tombstone leaves in the log.
    if (this.#position === null && state?.id !== id) return null
    if (value === null || (state !== null && hasEnded({ state, timestampMs }))) return streamNotFound()
    if (state?.id !== id) return notAStream(record)
    const hasData = state.tail === undefined && state.count > 0
    const expectedCount = (this.#position?.count ?? 0) + (hasData ? 1 : 0)
    if (state.count > expectedCount) return gapError()
    if (state.count < expectedCount || (hasData && this.#isJson && !isArrayText(value)))
      return notAStream(record)
    if (state.count >= this.#latest.count && this.#latest.closed === undefined) this.#latest = state
    if (hasData || this.#position === null) this.#position = tailOf({ state, offset, leaderEpoch })
    return hasData ? state : null
  }
}

function gapError(): HttpError {
  const message =
    'Data after the offset has been deleted, by retention, compaction or an administrator. Go on at the offset "now".'
  return new HttpError('OFFSET_GONE', message)
}

function isArrayText(bytes: Uint8Array): boolean {
  return bytes.length > 2 && bytes[0] === OPEN_BRACKET && bytes.at(-1) === CLOSE_BRACKET
}
