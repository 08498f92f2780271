// Serves the three ways to read in Durable Streams, the HTTP protocol that `/streams` implements and whose reads `/records` shares. A
// reader gives an offset, and gets a page of data with the offset for its next request.
// - A catch-up read returns at once with the data that is there.
// - A long poll (`live=long-poll`) waits until there is data, or its time is up.
// - An event stream (`live=sse`) keeps sending pages as server-sent events.
//
// The last two are live reads. Their number is limited, so each needs a place (`LivePlaces`).
import { showValue } from '../../client/common/options.ts'
import { PAGE_BYTES, Reservation } from '../common/budgets.ts'
import { HttpError, type Reply, type ReplyHeaders } from '../common/reply.ts'
import { badRequest, type Call, isNotModified, parameter } from '../common/request.ts'
import {
  END_ID_SUFFIX,
  EVENT_STREAM_TYPE,
  EventStream,
  eventEncodingOf,
  incompleteCharacter,
} from './event-stream.ts'
import type { ReadContext } from './partition-cursor.ts'
import { bodyOf } from './response-body.ts'
import { joinData, LiveRead, LiveReads, NOW, type Page, type Source, START } from './source.ts'

/**
 * How long an event stream lasts. Its reader then reconnects, and so is authorized again. The random part spreads the reconnects of readers
 * that came together.
 */
const SSE_DURATION = { minMs: 50_000, maxMs: 60_000 } as const

/**
 * The size of one event, which is small so that more slow readers fit into the budget. Also the usual minimum of a read that fills up a
 * page.
 */
const PART_BYTES = PAGE_BYTES / 4

const READ_MIN_BYTES = 1024

/** How long a catch-up read fills its page. Tiny records, or a search in a long log, need many reads. */
const FILL_MAX_MS = 10_000

/** The protocol's cursor counts intervals of 20 seconds since 9 October 2024. */
const CURSOR = { epochMs: 1_728_432_000_000, intervalMs: 20_000, jitterMax: 180 } as const

export class ReadModes {
  readonly context: ReadContext
  readonly #liveReads: LiveReads
  #isClosed = false

  constructor(context: ReadContext) {
    this.context = context
    this.#liveReads = new LiveReads(context.environment.clock)
  }

  get liveReaderCount(): number {
    return this.#liveReads.open.size
  }

  /** @param open opens the source at an offset. It is `openRecords` (record-source.ts) or `openStream` (streams/stream-source.ts). */
  async serve(call: Call<string | null>, open: (offset: string) => Promise<Source>): Promise<Reply> {
    const mode = parameter(call.url, 'live')
    if (mode !== null && mode !== 'sse' && mode !== 'long-poll')
      throw badRequest(`The parameter "live" must be sse or long-poll, got ${showValue(mode)}.`)
    // An EventSource reconnects to its first URL, so its Last-Event-ID takes precedence over the offset in that URL.
    const eventId = (mode === 'sse' && call.request.headers.get('last-event-id')) || null
    // This reader has seen the event that announces the end of the stream. The status 204 stops an EventSource from reconnecting.
    if (eventId?.endsWith(END_ID_SUFFIX))
      return { status: 204, headers: { 'stream-closed': 'true' }, body: null }
    const offset = eventId ?? parameter(call.url, 'offset')
    if (mode !== null && offset === null)
      throw badRequest('A live read needs the parameter "offset": -1 for the beginning, or "now".')
    // The source reserves each page in `memory`, and the response's body frees it once it is sent. `resize(0)` frees it at once.
    const memory = new Reservation(call.budgets.pages, call.caller)
    const start = offset ?? START
    try {
      if (mode === null) {
        const source = await open(start)
        const page = await this.#fillPage(call.request, source, memory)
        const headers = {
          ...pageHeaders(page),
          ...(start !== NOW && { 'cache-control': 'private, no-cache' }),
        }
        return this.#pageReply(call.request, start, source, page, headers, memory)
      }
      const cursor = this.#nextCursor(parameter(call.url, 'cursor'))
      // This only refuses early if there is no place. `#openLive` takes it.
      call.budgets.liveReaders.requirePlace(call.caller)
      if (mode === 'sse') memory.readBytes = PART_BYTES
      const live = this.#openLive(call, await open(start), memory, mode)
      return await (mode === 'sse'
        ? this.#sendEvents(live, cursor)
        : this.#longPoll(call.request, start, live, cursor))
    } catch (thrown) {
      memory.resize(0)
      throw thrown
    }
  }

  /** Ends the live reads in an orderly way, so that their readers come back elsewhere. */
  close(): void {
    this.#isClosed = true
    for (const live of this.#liveReads.open) live.end()
  }

  /**
   * Reads until the page is full, because the protocol's clients may read only one page. The page stays short only at the end of the data,
   * before a gap where data is missing, or when the time is up.
   * @param memory the request's share of the memory budget for pages. Its `readBytes` is the size of the source's next read.
   */
  async #fillPage(request: Request, source: Source, memory: Reservation): Promise<Page> {
    const { clock } = this.context.environment
    const endMs = clock.monotonicMs() + FILL_MAX_MS
    const encoding = eventEncodingOf(source.contentType)
    const parts: Uint8Array[] = []
    let page = await source.next(memory)
    for (let bytes = 0; ; ) {
      if (page.data !== null) parts.push(page.data)
      bytes += page.data?.length ?? 0
      // The protocol's official client decodes each page of text by itself. So a page that would end within a UTF-8 character takes further
      // appends, up to twice its size.
      const isCut = encoding === 'text' && bytes > 0 && incompleteCharacter(parts.at(-1)!).length > 0
      const isFull = bytes >= (isCut ? 2 * PAGE_BYTES : PAGE_BYTES)
      if (page.isUpToDate || isFull || clock.monotonicMs() >= endMs || request.signal.aborted) break
      memory.readBytes = bytes >= PAGE_BYTES ? READ_MIN_BYTES : Math.max(PAGE_BYTES - bytes, PART_BYTES)
      try {
        page = await source.next(memory)
      } catch (thrown) {
        // The data before a gap must stay readable, and a reader with a low quota must get what it has paid for.
        const isGap = thrown instanceof HttpError && thrown.code !== 'BUSY'
        if (bytes > 0 && (isGap || clock.monotonicMs() >= endMs)) break
        throw thrown
      }
    }
    return { ...page, data: joinData(parts, encoding === 'json') }
  }

  async #longPoll(request: Request, offset: string, live: LiveRead, cursor: string): Promise<Reply> {
    const { signal } = request
    const { source, memory } = live
    const end = (): void => live.end()
    signal.addEventListener('abort', end)
    if (signal.aborted) end()
    try {
      const page = await new Promise<Page>((resolve, onError) => {
        // `live` reads one page at `start`, and another after each `wait`, when there may be new data. `isLast` means that the stream is
        // closed, the time is up, or `end` was called.
        const onPage = (next: Page, isLast: boolean): void => {
          if (next.data !== null || isLast) resolve(next)
          else {
            memory.resize(0)
            live.wait()
          }
        }
        live.start({ onPage, onError })
      })
      const headers = pageHeaders(page)
      if (!page.isClosed) headers['stream-cursor'] = cursor
      if (page.data !== null || !page.isUpToDate)
        return this.#pageReply(request, offset, source, page, headers, memory)
      memory.resize(0)
      return { status: 204, headers, body: null }
    } finally {
      signal.removeEventListener('abort', end)
      live.close()
    }
  }

  async #sendEvents(live: LiveRead, cursor: string): Promise<Reply> {
    const events = new EventStream(this.context, live, cursor)
    await events.open()
    const headers = {
      'content-type': EVENT_STREAM_TYPE,
      // Proxies must neither buffer nor compress the events (HTTP-13).
      'cache-control': 'private, no-cache, no-store, no-transform',
      'x-accel-buffering': 'no',
      ...(events.encoding === 'base64' && { 'stream-sse-data-encoding': 'base64' }),
    }
    return { status: 200, headers, body: events.body }
  }

  /** Takes the live reader's place only after its source is open, so that a request which the brokers refuse or throttle holds none. */
  #openLive(
    { budgets, caller }: Call<string | null>,
    source: Source,
    memory: Reservation,
    mode: string,
  ): LiveRead {
    const { environment, longPollMs } = this.context
    const { liveReaders } = budgets
    const { minMs, maxMs } = SSE_DURATION
    const durationMs = mode === 'sse' ? minMs + environment.random.below(maxMs - minMs) : longPollMs
    const freePlace = (): void => void liveReaders.readers.delete(live)
    liveReaders.requirePlace(caller)
    const live = new LiveRead(this.#liveReads, source, memory, this.#isClosed ? 0 : durationMs, freePlace)
    liveReaders.add(caller, live)
    return live
  }

  #pageReply(
    request: Request,
    offset: string,
    { contentType }: Source,
    page: Page,
    headers: ReplyHeaders,
    memory: Reservation,
  ): Reply {
    // The ETag must change with the data (HTTP-06). The offsets identify the stream and the leader epoch, and the size changes if records
    // are deleted from the page.
    const state = page.isClosed ? 'closed' : page.isUpToDate ? 'end' : 'more'
    if (offset !== NOW) headers['etag'] = `"${offset}:${page.nextOffset}:${page.data?.length ?? 0}:${state}"`
    if (offset !== NOW && isNotModified(request, headers['etag']!)) {
      memory.resize(0)
      return { status: 304, headers, body: null }
    }
    const { environment } = this.context
    const bytes = page.data ?? environment.cpu.encodeUtf8(eventEncodingOf(contentType) === 'json' ? '[]' : '')
    headers['content-type'] = contentType
    headers['content-length'] = String(bytes.length)
    return { status: 200, headers, body: bodyOf(bytes, memory, environment) }
  }

  /**
   * The protocol's cursor, which a live reader repeats in its next URL. It always differs from the cursor of this request, so that no cache
   * can answer the next request with this response.
   */
  #nextCursor(given: string | null): string {
    const { clock, random } = this.context.environment
    const interval = Math.max(0, Math.floor((clock.wallMs() - CURSOR.epochMs) / CURSOR.intervalMs))
    const previous = given !== null && /^\d{1,15}$/.test(given) ? Number(given) : -1
    return String(previous < interval ? interval : previous + 1 + random.below(CURSOR.jitterMax))
  }
}

function pageHeaders({ nextOffset, isUpToDate, isClosed }: Page): ReplyHeaders {
  return {
    'stream-next-offset': nextOffset,
    ...(isUpToDate && { 'stream-up-to-date': 'true' }),
    ...(isClosed && { 'stream-closed': 'true' }),
  }
}
