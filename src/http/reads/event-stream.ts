// The response to a read with `live=sse`. A `LiveRead` delivers a *page*, the data that is new since its last read, whenever its source may
// have changed. `EventStream` sends each page that has news as server-sent events, and a comment while there is none, to keep the
// connection open. It asks for the next page only once the last one has been sent.
//
// In the Durable Streams protocol, a page becomes a `data` event, if it has data, and a `control` event with the next offset and the
// `streamCursor`. Every line of data gets the prefix `data:`, so that stored data cannot forge an event (HTTP-07).
import { concatBytes, toBase64 } from '../../base/bytes.ts'
import { SMALL_PAGE_BYTES } from '../common/budgets.ts'
import { type BodyPart, type Failure, type Reply, toLoggedFailure } from '../common/reply.ts'
import { JSON_TYPE, mediaTypeOf } from '../common/request.ts'
import type { ReadContext } from './partition-cursor.ts'
import { type BodyListener, PacedBody } from './response-body.ts'
import type { LiveRead, Page, PageListener } from './source.ts'

/** How often a quiet stream sends something. It is below the idle timeouts of common proxies. */
const KEEP_ALIVE_MS = 15_000

/** Ends the id of the event that announces the end. Only a reader that has seen that event may be told not to reconnect (HTTP-08). */
export const END_ID_SUFFIX = '~end'

/** Browsers would wait three seconds before they reconnect. */
const RETRY_FIELD = 'retry:250\n'

export const EVENT_STREAM_TYPE = 'text/event-stream'

const KEEP_ALIVE_COMMENT = ':\n\n'

const UTF8 = new TextDecoder('utf-8', { ignoreBOM: true })

type EventEncoding = 'json' | 'text' | 'base64'

export class EventStream implements PageListener, BodyListener {
  /** The response's body. It calls `onSent` when a page has been sent, and `onEnd` when the response is over. */
  readonly body: PacedBody
  readonly encoding: EventEncoding
  readonly #context: ReadContext
  readonly #live: LiveRead
  /** A value that the reader repeats in its next URL, so that no cache answers that request. */
  readonly #cursor: string
  /** The promise of `open`, until the first page has been read. */
  #opening: { readonly resolve: () => void; readonly reject: (thrown: unknown) => void } | null = null
  #sentOffset = ''
  #isSentUpToDate = false
  #keepAliveAtMs: number
  #hasEnded = false

  constructor(context: ReadContext, live: LiveRead, cursor: string) {
    this.body = new PacedBody(live.memory, context.environment, this)
    this.encoding = eventEncodingOf(live.source.contentType)
    this.#context = context
    this.#live = live
    this.#cursor = cursor
    this.#keepAliveAtMs = context.environment.clock.monotonicMs() + KEEP_ALIVE_MS
  }

  /** Resolves once the first page has been read. The response starts only then, so that a wrong offset gets an ordinary error status. */
  open(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#opening = { resolve, reject }
      this.#live.start(this)
    })
  }

  /**
   * A page is news if it has data, or says that the stream is closed or the reader has caught up. An offset that has moved without data is
   * sent only if something must go out anyway: the first page, the last one, or a keep-alive.
   */
  onPage(page: Page, isLast: boolean): void {
    const nowMs = this.#context.environment.clock.monotonicMs()
    const mustSend = isLast || nowMs >= this.#keepAliveAtMs || this.#opening !== null
    const isNews =
      page.data !== null ||
      page.isClosed ||
      (page.isUpToDate && !this.#isSentUpToDate) ||
      (mustSend && page.nextOffset !== this.#sentOffset)
    const parts = isNews
      ? encodeParts(page, this.encoding, this.#cursor)
      : mustSend
        ? [KEEP_ALIVE_COMMENT]
        : []
    if (mustSend) this.#keepAliveAtMs = nowMs + KEEP_ALIVE_MS
    if (isNews) {
      this.#sentOffset = page.nextOffset
      this.#isSentUpToDate = page.isUpToDate
    }
    if (this.#opening !== null) parts[0] = RETRY_FIELD + (parts[0] as string)
    this.body.send(parts, isLast)
    this.#opening?.resolve()
    this.#opening = null
  }

  onError(thrown: unknown): void {
    if (this.#opening !== null) {
      this.body.cancel()
      this.#opening.reject(thrown)
    } else {
      // Once the reader has left, its client may be closed, which is no failure.
      const failure = this.#hasEnded ? null : toLoggedFailure(this.#context.log, thrown, false)
      this.body.send(failure === null ? [] : [encodeFailure(failure)], true)
    }
  }

  onSent(): void {
    this.#live.wait(this.#keepAliveAtMs)
  }

  onEnd(): void {
    this.#hasEnded = true
    this.#live.close()
  }
}

export function eventEncodingOf(contentType: string): EventEncoding {
  const type = mediaTypeOf(contentType)
  return type === JSON_TYPE ? 'json' : type?.startsWith('text/') ? 'text' : 'base64'
}

/** The bytes at the end that begin a UTF-8 character without completing it. */
export function incompleteCharacter(bytes: Uint8Array): readonly number[] {
  for (let count = 1; count <= Math.min(3, bytes.length); count++) {
    const byte = bytes[bytes.length - count]!
    if (byte >= 0x80 && byte < 0xc0) continue
    const needed = byte >= 0xf8 ? 0 : byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : byte >= 0xc0 ? 2 : 0
    return count < needed ? [...bytes.subarray(-count)] : []
  }
  return []
}

/** Both events have an id, so that a bare EventSource resumes exactly wherever the connection breaks. */
export function encodePage(page: Page, encoding: EventEncoding, cursor: string): string {
  const { nextOffset, isUpToDate, isClosed } = page
  const lines = dataLinesOf(page, encoding)
  const control = JSON.stringify({
    streamNextOffset: nextOffset,
    ...(isClosed ? { streamClosed: true } : { streamCursor: cursor }),
    ...(isUpToDate && { upToDate: true }),
  })
  const data = lines === '' ? '' : `event: data\n${lines}id:${nextOffset}\n\n`
  return `${data}event: control\ndata:${control}\nid:${nextOffset}${isClosed ? END_ID_SUFFIX : ''}\n\n`
}

/** Like `encodePage`, but a long single line of JSON goes out as its bytes. Decoding it to text would leave three copies as garbage. */
function encodeParts(page: Page, encoding: EventEncoding, cursor: string): BodyPart[] {
  const { data, nextOffset } = page
  const isLongJson = encoding === 'json' && data !== null && data.length > SMALL_PAGE_BYTES
  if (!isLongJson || data.includes(0x0a) || data.includes(0x0d)) return [encodePage(page, encoding, cursor)]
  const control = encodePage({ ...page, data: null }, encoding, cursor)
  return ['event: data\ndata:', data, `\nid:${nextOffset}\n\n${control}`]
}

function encodeFailure({ status, code, message }: Failure): string {
  return `event: error\ndata:${JSON.stringify({ status, code, message })}\n\n`
}

/**
 * An EventSource gives up for good at any error status. So one that reconnects gets, in place of a 503, a stream that ends at once.
 * The stream has no event, which leaves the reader's last event id as it is.
 */
export function withEventSourceRetry({ method, headers }: Request, reply: Reply): Reply {
  if (reply.status !== 503 || method !== 'GET') return reply
  if (!headers.has('last-event-id') || headers.get('accept') !== EVENT_STREAM_TYPE) return reply
  const body = `retry:${Number(reply.headers['retry-after']) * 1_000}\n:${reply.body as string}`
  return { status: 200, headers: { ...reply.headers, 'content-type': EVENT_STREAM_TYPE }, body }
}

function dataLinesOf({ data, lead, isClosed }: Page, encoding: EventEncoding): string {
  if (data === null) return ''
  if (encoding === 'base64') return `data:${toBase64(data)}\n`
  // A character that is split between two appends goes out whole, with the second (HTTP-07).
  const bytes = lead === undefined ? data : concatBytes([Uint8Array.from(lead), data])
  const length = bytes.length - (isClosed ? 0 : incompleteCharacter(bytes).length)
  if (length === 0) return ''
  const text = UTF8.decode(bytes.subarray(0, length))
  // A reader drops the first space after the colon.
  const lines = text.replace(/\r\n?|\n/g, '\ndata:').replaceAll('\ndata: ', '\ndata:  ')
  return `data:${text.startsWith(' ') ? ' ' : ''}${lines}\n`
}
