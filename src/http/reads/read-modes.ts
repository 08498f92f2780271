// The three read modes of Durable Streams: catch-up, long poll and server-sent events.
import { showValue } from '../../client/common/options.ts'
import { type Budgets, Reservation } from '../common/budgets.ts'
import type { Reply, ReplyHeaders } from '../common/reply.ts'
import { badRequest, type Call, isNotModified, parameter } from '../common/request.ts'
import { EventStream, type EventStreamServices } from './event-stream.ts'
import { LiveRead, LiveReads } from './live-read.ts'
import { bodyOf } from './response-body.ts'
import { END_ID_SUFFIX, EVENT_STREAM_TYPE, eventEncodingOf } from './server-sent-events.ts'
import { NOW, type Page, type Source, START } from './source.ts'

/** Each new request is authorized again. The random part spreads readers that came together. */
const SSE_DURATION = { minMs: 50_000, maxMs: 60_000 } as const

/** A search for a key without an index can give empty pages. A catch-up read passes this many before it returns one. */
const EMPTY_PAGES_MAX = 16

/** The protocol's cursor counts intervals of 20 seconds since 9 October 2024. */
const CURSOR = { epochMs: 1_728_432_000_000, intervalMs: 20_000, jitterMax: 180 } as const

export interface ReadModesOptions extends EventStreamServices {
  readonly budgets: Budgets
  readonly longPollMs: number
}

type OpenSource = (offset: string) => Promise<Source>

export class ReadModes {
  readonly #options: ReadModesOptions
  readonly #liveReads: LiveReads
  readonly #freePlace = (): void => this.#options.budgets.liveReaders.give(1)
  #isClosed = false

  constructor(options: ReadModesOptions) {
    this.#options = options
    this.#liveReads = new LiveReads(options.environment.clock)
  }

  get liveReaderCount(): number {
    return this.#liveReads.open.size
  }

  async serve(call: Call<string | null>, open: OpenSource): Promise<Reply> {
    const mode = parameter(call.url, 'live')
    if (mode !== null && mode !== 'sse' && mode !== 'long-poll')
      throw badRequest(`The parameter "live" must be sse or long-poll, got ${showValue(mode)}.`)
    // An EventSource reconnects to its first URL.
    const eventId = (mode === 'sse' && call.request.headers.get('last-event-id')) || null
    if (eventId?.endsWith(END_ID_SUFFIX))
      return { status: 204, headers: { 'stream-closed': 'true' }, body: null }
    const offset = eventId ?? parameter(call.url, 'offset')
    if (mode !== null && offset === null)
      throw badRequest('A live read needs the parameter "offset": -1 for the beginning, or "now".')
    const memory = new Reservation(this.#options.budgets.pages)
    try {
      if (mode === null)
        return await this.#catchUp(call, await open(offset ?? START), offset ?? START, memory)
      const cursor = this.#nextCursor(parameter(call.url, 'cursor'))
      const live = await this.#openLive(() => open(offset!), memory, mode)
      return await (mode === 'sse' ? this.#sendEvents(live, cursor) : this.#longPoll(call, live, cursor))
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

  async #catchUp(
    { request }: Call<string | null>,
    source: Source,
    offset: string,
    memory: Reservation,
  ): Promise<Reply> {
    let page = await source.next(memory)
    for (let count = 1; page.data === null && !page.isUpToDate && count < EMPTY_PAGES_MAX; count++) {
      memory.resize(0)
      page = await source.next(memory)
    }
    const headers = pageHeaders(page)
    if (offset === NOW) return this.#pageReply(source, page, headers, memory)
    // Offsets name their stream and leader epoch. The size differs once records are deleted from the page (HTTP-06).
    const state = page.isClosed ? 'closed' : page.isUpToDate ? 'end' : 'more'
    headers['etag'] = `"${offset}:${page.nextOffset}:${page.data?.length ?? 0}:${state}"`
    headers['cache-control'] = 'private, no-cache'
    if (!isNotModified(request, headers['etag'])) return this.#pageReply(source, page, headers, memory)
    memory.resize(0)
    return { status: 304, headers, body: null }
  }

  async #longPoll(
    { request: { signal } }: Call<string | null>,
    live: LiveRead,
    cursor: string,
  ): Promise<Reply> {
    const { source, memory } = live
    const end = (): void => live.end()
    signal.addEventListener('abort', end)
    if (signal.aborted) end()
    try {
      const page = await new Promise<Page>((resolve, onError) => {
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
      if (page.data !== null || !page.isUpToDate) return this.#pageReply(source, page, headers, memory)
      memory.resize(0)
      return { status: 204, headers, body: null }
    } finally {
      signal.removeEventListener('abort', end)
      live.close()
    }
  }

  async #sendEvents(live: LiveRead, cursor: string): Promise<Reply> {
    const events = new EventStream(this.#options, live, cursor)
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

  async #openLive(open: () => Promise<Source>, memory: Reservation, mode: string): Promise<LiveRead> {
    const { budgets, environment, longPollMs } = this.#options
    budgets.liveReaders.takeNow(1)
    try {
      const { minMs, maxMs } = SSE_DURATION
      const durationMs = mode === 'sse' ? minMs + environment.random.below(maxMs - minMs) : longPollMs
      const source = await open()
      return new LiveRead(this.#liveReads, source, memory, this.#isClosed ? 0 : durationMs, this.#freePlace)
    } catch (thrown) {
      this.#freePlace()
      throw thrown
    }
  }

  #pageReply({ contentType }: Source, page: Page, headers: ReplyHeaders, memory: Reservation): Reply {
    const { environment } = this.#options
    const bytes = page.data ?? environment.cpu.encodeUtf8(eventEncodingOf(contentType) === 'json' ? '[]' : '')
    headers['content-type'] = contentType
    headers['content-length'] = String(bytes.length)
    return { status: 200, headers, body: bodyOf(bytes, memory, environment) }
  }

  /** Always differs from the reader's cursor, so that no cache can answer its next request with this response. */
  #nextCursor(given: string | null): string {
    const { clock, random } = this.#options.environment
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
