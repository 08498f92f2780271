// How a stream of the Durable Streams protocol is stored (docs/reference/http.md), and what a PUT (create) or a POST (append or close) does
// to it; no I/O. A stream is one key of an indexed topic, and each write to it is one record. A header of each record carries the stream's
// whole state, so the latest record, the *head*, is all that a writer needs. One conditional append commits data and state together, and
// gateways need to share nothing.
//
// Some records have no data: they only create or close the stream, renew its TTL, or mark it as expired. The *tail* of a stream is the
// position after its last data.
//
// A writer that wants retries to be harmless names itself as a *producer*, with an id, an epoch and a sequence number. As in Kafka, a
// repeated sequence number stores nothing, and a higher epoch fences the lower ones.
import { isNonNegativeInteger, showValue } from '../../client/common/options.ts'
import type { ConsumerRecord } from '../../client/common/records.ts'
import type { EpochPosition } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import { HttpError, type ReplyHeaders } from '../common/reply.ts'
import { badRequest, mediaTypeOf } from '../common/request.ts'
import { padOffset } from '../reads/source.ts'

export const STATE_HEADER = 'vltava-stream'

const FORMAT_VERSION = 1

/**
 * The longest state that is accepted, which is twice what a gateway can write. Each later record repeats the state, so a larger one might
 * leave no room for the record that ends the stream.
 */
const STATE_MAX_CHARACTERS = 12_000

/**
 * A read renews a TTL only once this fraction of it has passed since the last record. To make up for that, a stream lives that much longer.
 */
const RENEWAL_FRACTION = 0.1

const OFFSET_PATTERN = /^(\d{16})_(\d{1,9})_(\d{1,15})_([\w-]{12})$/

export type ProducerState = readonly [id: string, epoch: number, sequence: number]

export interface StreamState {
  /** Random. It tells this stream from every other, also from an earlier one at the same path (HTTP-06). */
  readonly id: string
  readonly type: string
  /** The number of appends with data so far. Only a jump in this count shows a reader that deleted records held data (HTTP-05). */
  readonly count: number
  /** In a record without data: the stream's end, which that record does not move. */
  readonly tail?: readonly [Offset, LeaderEpoch] | undefined
  /** In a text stream: the bytes before this record that begin a character without completing it. */
  readonly lead?: readonly number[] | undefined
  /** In seconds. */
  readonly ttl?: number | undefined
  /** In milliseconds since 1970. */
  readonly expiresAt?: number | undefined
  /** The last Stream-Seq. */
  readonly seq?: string | undefined
  readonly producers?: readonly ProducerState[] | undefined
  /** The id of the producer that closed the stream, or true if none did. */
  readonly closed?: string | true | undefined
  /**
   * Set only in the record that precedes the erasure of an expired stream: the time of the expiry. The stream has ended only if this
   * record's timestamp, which comes from the leader's clock, has reached that time.
   */
  readonly endsAt?: number | undefined
}

/** The latest record of a stream, without its data. */
export interface StreamHead extends Pick<ConsumerRecord, 'offset' | 'leaderEpoch' | 'timestampMs'> {
  readonly state: StreamState
  readonly version: string
  /** The `lead` of the next record. */
  readonly nextLead: readonly number[] | undefined
}

/** A head that a get has returned. The stream has no later record below `committed`. */
export type LoadedHead = StreamHead & { readonly committed: EpochPosition }

/** The position after an append. */
export interface StreamOffset {
  readonly offset: Offset
  readonly leaderEpoch: LeaderEpoch
  readonly count: number
  readonly id: string
}

export function formatState(state: StreamState): string {
  return JSON.stringify({ v: FORMAT_VERSION, ...state })
}

export const isStreamId = (text: string): boolean => /^[\w-]{12}$/.test(text)
const isText = (value: unknown): value is string => typeof value === 'string'
const isIntegers = (value: unknown, maxLength: number): value is number[] =>
  Array.isArray(value) && value.length <= maxLength && value.every(isNonNegativeInteger)
const isProducer = (value: unknown): boolean =>
  Array.isArray(value) && value.length === 3 && isText(value[0]) && isIntegers(value.slice(1), 2)

const OPTIONAL_FIELDS: readonly (readonly [keyof StreamState, (value: unknown) => boolean])[] = [
  ['tail', (value) => isIntegers(value, 2) && value.length === 2],
  ['lead', (value) => isIntegers(value, 3)],
  ['ttl', isNonNegativeInteger],
  ['expiresAt', isNonNegativeInteger],
  ['seq', isText],
  ['producers', (value) => Array.isArray(value) && value.every(isProducer)],
  ['closed', (value) => value === true || isText(value)],
  ['endsAt', isNonNegativeInteger],
]

/** Returns null for a record that no gateway of this format has written. Any producer can set the header, so all of it is checked. */
export function parseState(header: string | undefined): StreamState | null {
  if (header === undefined || header.length > STATE_MAX_CHARACTERS) return null
  try {
    const { v, ...fields } = JSON.parse(header) as Record<string, unknown>
    const { id, type, count } = fields
    const isValid =
      v === FORMAT_VERSION &&
      isText(id) &&
      isStreamId(id) &&
      isText(type) &&
      mediaTypeOf(type) !== null &&
      isNonNegativeInteger(count) &&
      OPTIONAL_FIELDS.every(([name, check]) => fields[name] === undefined || check(fields[name]))
    return isValid ? (fields as unknown as StreamState) : null
  } catch {
    return null
  }
}

export function notAStream({ offset, partition }: ConsumerRecord): HttpError {
  const message = `The record at offset ${offset} of partition ${partition} has this path as its key, but is no part of a stream. Write to this topic only through /streams. DELETE removes the stream.`
  return new HttpError('NOT_A_STREAM', message)
}

export function streamNotFound(): HttpError {
  return new HttpError(
    'NOT_FOUND',
    'The stream does not exist: it was never created with PUT, was deleted, or has expired.',
  )
}

export function tailOf({
  state,
  offset,
  leaderEpoch,
}: Pick<StreamHead, 'state' | 'offset' | 'leaderEpoch'>): StreamOffset {
  const [tailOffset, tailEpoch] = state.tail ?? [offset + 1, leaderEpoch]
  return { offset: tailOffset, leaderEpoch: tailEpoch, count: state.count, id: state.id }
}

export function formatOffset({ offset, leaderEpoch, count, id }: StreamOffset): string {
  return `${padOffset(offset)}_${leaderEpoch}_${count}_${id}`
}

export function parseOffset(text: string): StreamOffset | null {
  const parts = OFFSET_PATTERN.exec(text)
  if (parts === null || !Number.isSafeInteger(Number(parts[1]))) return null
  return { offset: Number(parts[1]), leaderEpoch: Number(parts[2]), count: Number(parts[3]), id: parts[4]! }
}

/** The state of a record that follows `head` and has no data. */
export function stateWithoutData(head: StreamHead): StreamState {
  const { offset, leaderEpoch } = tailOf(head)
  return { ...head.state, tail: [offset, leaderEpoch], lead: head.nextLead, endsAt: undefined }
}

/** Whether this is the last record of a stream that has expired. */
export function hasEnded({ state, timestampMs }: Pick<StreamHead, 'state' | 'timestampMs'>): boolean {
  return state.endsAt !== undefined && timestampMs >= state.endsAt
}

/** When the stream expires unless it is used before; infinite if it never does, and 0 if it has ended. */
export function expiryMsOf({ state, timestampMs }: Pick<StreamHead, 'state' | 'timestampMs'>): number {
  if (state.endsAt !== undefined) return hasEnded({ state, timestampMs }) ? 0 : state.endsAt
  if (state.ttl === undefined) return state.expiresAt ?? Number.POSITIVE_INFINITY
  return timestampMs + Math.round(state.ttl * 1000 * (1 + RENEWAL_FRACTION))
}

export function needsRenewal({ state, timestampMs }: StreamHead, nowMs: number): boolean {
  if (state.ttl === undefined) return false
  return state.endsAt !== undefined || nowMs - timestampMs >= state.ttl * 1000 * RENEWAL_FRACTION
}

/**
 * The most producers of one stream, since every record carries the state of all of them. A further producer is refused, because forgetting
 * an old one would let its fenced epochs write again.
 */
const PRODUCERS_MAX = 16

export interface NewRecord {
  readonly state: StreamState
  readonly data: Uint8Array | null
}

/** A record to append, a refusal, or 'done' if the stream is already as the request wants it. */
export type Decision = NewRecord | HttpError | 'done'

export type Expiry = Pick<StreamState, 'ttl' | 'expiresAt'>

export interface CreateRequest extends Expiry, Pick<StreamState, 'id' | 'type'> {
  readonly data: Uint8Array | null
  readonly closes: boolean
}

/** An append may repeat the stream's expiry, but cannot change it. */
export interface AppendRequest extends Expiry {
  /** null only closes the stream. */
  readonly body: { readonly data: Uint8Array; readonly type: string } | null
  readonly closes: boolean
  readonly seq: string | null
  readonly producer: ProducerState | null
}

export function decideCreate(head: StreamHead | null, { data, closes, ...config }: CreateRequest): Decision {
  if (head === null)
    return { data, state: { ...config, count: data === null ? 0 : 1, closed: closes || undefined } }
  const { type, ttl, expiresAt, closed } = head.state
  const conflict = (difference: string): HttpError =>
    new HttpError(
      'STREAM_CONFLICT',
      `The stream exists already, and ${difference}. Delete it, or choose another path.`,
    )
  if (mediaTypeOf(type) !== mediaTypeOf(config.type)) return conflict(`has the content type ${type}`)
  if (ttl !== config.ttl || expiresAt !== config.expiresAt) return conflict('has another expiry')
  if ((closed !== undefined) !== closes) return conflict(closes ? 'is open' : 'is closed')
  return 'done'
}

/**
 * A producer is the tuple [id, epoch, sequence]. `seq` is unrelated: it is the header Stream-Seq, a text that must ascend across all
 * writers. `state.closed` is the id of the producer that closed the stream, or true.
 *
 * The checks come in this order: a fenced producer, a closed stream, the content type, the expiry, the producer's sequence, Stream-Seq.
 */
export function decideAppend(head: StreamHead | null, request: AppendRequest): Decision {
  if (head === null) return streamNotFound()
  const { state } = head
  const { body, closes, seq, producer, ttl = state.ttl, expiresAt = state.expiresAt } = request
  const known = producer === null ? undefined : state.producers?.find(([id]) => id === producer[0])
  if (known !== undefined && producer![1] < known[1]) {
    const message = `Producer ${showValue(known[0])} has the newer epoch ${known[1]}.`
    return new HttpError('STALE_PRODUCER_EPOCH', message, { 'producer-epoch': String(known[1]) })
  }
  if (state.closed !== undefined) {
    // A closed stream accepts only a repetition of the request that closed it. Without a producer, any close without data counts as one.
    const isRepeat =
      producer === null
        ? body === null
        : state.closed === producer[0] && producer.every((part, i) => part === known?.[i])
    return isRepeat ? 'done' : new HttpError('STREAM_CLOSED', 'The stream is closed.', tailHeaders(head))
  }
  if (body !== null && mediaTypeOf(body.type) !== mediaTypeOf(state.type))
    return new HttpError(
      'STREAM_CONFLICT',
      `The stream has the content type ${state.type}, not ${body.type}.`,
    )
  if (ttl !== state.ttl || expiresAt !== state.expiresAt)
    return new HttpError('STREAM_CONFLICT', 'The stream has another expiry, and a POST cannot change it.')
  const verdict = producer === null ? null : checkProducer(producer, known, state.producers?.length ?? 0)
  if (verdict !== null) return verdict
  // Header values have one character for each byte, so this compares bytes.
  if (seq !== null && state.seq !== undefined && seq <= state.seq)
    return new HttpError(
      'SEQUENCE_CONFLICT',
      `Stream-Seq must sort after ${showValue(state.seq)}, got ${showValue(seq)}.`,
    )
  const others = state.producers?.filter((other) => other !== known)
  return {
    data: body?.data ?? null,
    state: {
      ...stateWithoutData(head),
      ...(body !== null && { tail: undefined, count: state.count + 1 }),
      seq: seq ?? state.seq,
      producers: producer === null ? others : [...(others ?? []), producer],
      closed: closes ? (producer?.[0] ?? true) : undefined,
    },
  }
}

/** Returns null if the request is the producer's next one, and `done` if it repeats an earlier one. */
function checkProducer(
  [id, epoch, sequence]: ProducerState,
  known: ProducerState | undefined,
  producerCount: number,
): HttpError | 'done' | null {
  if (known === undefined && producerCount >= PRODUCERS_MAX) {
    const message = `The stream has ${PRODUCERS_MAX} producers, so ${showValue(id)} is refused. Use one of their ids with a higher Producer-Epoch.`
    return new HttpError('TOO_MANY_PRODUCERS', message)
  }
  if (known !== undefined && epoch > known[1])
    return sequence === 0
      ? null
      : badRequest(`A new Producer-Epoch must start at Producer-Seq 0, got ${sequence}.`)
  const expected = (known?.[2] ?? -1) + 1
  if (sequence <= expected) return sequence === expected ? null : 'done'
  const headers = { 'producer-expected-seq': String(expected), 'producer-received-seq': String(sequence) }
  return new HttpError('SEQUENCE_CONFLICT', `The next Producer-Seq is ${expected}, got ${sequence}.`, headers)
}

export function tailHeaders(head: StreamHead): ReplyHeaders {
  return {
    'stream-next-offset': formatOffset(tailOf(head)),
    ...(head.state.closed !== undefined && { 'stream-closed': 'true' }),
  }
}
