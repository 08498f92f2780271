// Decides what a PUT (create) or a POST (append or close) does to a stream of the Durable Streams protocol; no I/O. A stream is one key of
// a topic, and its head is that key's latest record, which carries the stream's whole state (stream-state.ts).
//
// A writer that wants retries to be harmless names itself as a producer, with an id, an epoch and a sequence number. As in Kafka, a
// repeated sequence number stores nothing, and a higher epoch fences the lower ones.
import { showValue } from '../../client/common/options.ts'
import { HttpError, type ReplyHeaders } from '../common/reply.ts'
import { badRequest, mediaTypeOf } from '../common/request.ts'
import {
  formatOffset,
  type ProducerState,
  type StreamHead,
  type StreamState,
  stateWithoutData,
  streamNotFound,
  tailOf,
} from './stream-state.ts'

/**
 * The most producers of one stream, since every record carries the state of all of them. A further producer is refused, because forgetting
 * an old one would let its fenced epochs write again.
 */
export const PRODUCERS_MAX = 16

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

/** Returns null if the request is the producer's next one. */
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
