// The three read modes of Durable Streams: catch-up, long poll and server-sent events.
import type { ClientEnvironment } from '../../client/common/client-options.ts'
import { showValue } from '../../client/common/options.ts'
import { type Budgets, Reservation } from '../common/budgets.ts'
import type { Failure, Reply, ReplyHeaders } from '../common/reply.ts'
import { badRequest, type Call, isNotModified, parameter } from '../common/request.ts'
import { LiveRead } from './live-read.ts'
import { bodyOf, streamBody } from './response-body.ts'
import {
  END_ID_SUFFIX,
  encodeFailure,
  encodePage,
  eventEncodingOf,
  KEEP_ALIVE_COMMENT,
  RETRY_FIELD,
} from './server-sent-events.ts'
import { NOW, type Page, type Source, START } from './source.ts'

/** Each new request is authorized again. The random part spreads readers that came together. */
const SSE_DURATION = { minMs: 50_000, maxMs: 60_000 } as const

/** Below the idle timeouts of common proxies. */
const KEEP_ALIVE_MS = 15_000

/** A search for a key without an index can give empty pages. A catch-up read passes this many before it returns one. */
const EMPTY_PAGES_MAX = 16

/** The protocol's cursor counts intervals of 20 seconds since 9 October 2024. */
const CURSOR = { epochMs: 1_728_432_000_000, intervalMs: 20_000, jitterMax: 180 } as const

export interface ReadModesOptions {
  readonly environment: ClientEnvironment
  readonly budgets: Budgets
  readonly longPollMs: number
  /** For an error after the response has begun. */
  readonly reportFailure: (thrown: unknown) => Failure
}

type OpenSource = (offset: string) => Promise<Source>

export class ReadModes {
  readonly #options: ReadModesOptions
  readonly #liveReads = new Set<LiveRead>()
  #isClosed = false

  constructor(options: ReadModesOptions) {
    this.#options = options
  }

  get liveReaderCount(): number {
    return this.#liveReads.size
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
      return await (mode === 'sse'
        ? this.#sendEvents(call, open, offset!, memory)
        : this.#longPoll(call, open, offset!, memory))
    } catch (thrown) {
      memory.resize(0)
      throw thrown
    }
  }

  /** Ends the live reads in an orderly way, so that their readers come back elsewhere. */
  close(): void {
    this.#isClosed = true
    for (const live of this.#liveReads) live.end()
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
    { request, url }: Call<string | null>,
    open: OpenSource,
    offset: string,
    memory: Reservation,
  ): Promise<Reply> {
    const cursor = parameter(url, 'cursor')
    const { source, live, finish } = await this.#startLive(open, offset, this.#options.longPollMs)
    const end = (): void => live.end()
    request.signal.addEventListener('abort', end)
    if (request.signal.aborted) end()
    try {
      const page = await live.next(memory)
      const headers = pageHeaders(page)
      if (!page.isClosed) headers['stream-cursor'] = this.#nextCursor(cursor)
      if (page.data !== null || !page.isUpToDate) return this.#pageReply(source, page, headers, memory)
      memory.resize(0)
      return { status: 204, headers, body: null }
    } finally {
      request.signal.removeEventListener('abort', end)
      finish()
    }
  }

  async #sendEvents(
    { url }: Call<string | null>,
    open: OpenSource,
    offset: string,
    memory: Reservation,
  ): Promise<Reply> {
    const { environment, reportFailure } = this.#options
    const { cpu, clock, random } = environment
    const cursor = this.#nextCursor(parameter(url, 'cursor'))
    const durationMs = SSE_DURATION.minMs + random.below(SSE_DURATION.maxMs - SSE_DURATION.minMs)
    const { source, live, finish } = await this.#startLive(open, offset, durationMs)
    const encoding = eventEncodingOf(source.contentType)
    let last: Omit<Page, 'data'> | null = null
    let isOver = false
    const readEvents = async (): Promise<string> => {
      const page = await live.next(memory, last?.isUpToDate ? KEEP_ALIVE_MS : 0)
      const { nextOffset, isUpToDate, isClosed } = page
      const isNews = nextOffset !== last?.nextOffset || isUpToDate !== last.isUpToDate || isClosed
      last = { nextOffset, isUpToDate, isClosed }
      return isNews ? encodePage(page, encoding, cursor) : KEEP_ALIVE_COMMENT
    }
    const next = async (): Promise<Uint8Array | null> => {
      if (isOver || last!.isClosed || live.hasEnded) return null
      const events = await readEvents().catch((thrown: unknown) => {
        // Once the reader has left, the client may be closed under this read.
        if (isOver) return ''
        isOver = true
        return encodeFailure(reportFailure(thrown))
      })
      return cpu.encodeUtf8(events)
    }
    // The first page comes before the status, so that a wrong offset is an ordinary error.
    const first = await readEvents().catch((thrown: unknown) => {
      finish()
      throw thrown
    })
    const headers = {
      'content-type': 'text/event-stream',
      // Proxies must neither buffer nor compress the events (HTTP-13).
      'cache-control': 'private, no-cache, no-store, no-transform',
      'x-accel-buffering': 'no',
      ...(encoding === 'base64' && { 'stream-sse-data-encoding': 'base64' }),
    }
    const onEnd = (): void => {
      isOver = true
      finish()
    }
    const body = streamBody(cpu.encodeUtf8(RETRY_FIELD + first), { next, onEnd }, memory, clock)
    return { status: 200, headers, body }
  }

  async #startLive(
    open: OpenSource,
    offset: string,
    durationMs: number,
  ): Promise<{ readonly source: Source; readonly live: LiveRead; readonly finish: () => void }> {
    const { budgets, environment } = this.#options
    budgets.liveReaders.takeNow(1)
    const source = await open(offset).catch((thrown: unknown) => {
      budgets.liveReaders.give(1)
      throw thrown
    })
    const live = new LiveRead(source, environment.clock, this.#isClosed ? 0 : durationMs)
    this.#liveReads.add(live)
    const finish = (): void => {
      live.end()
      source.close()
      this.#liveReads.delete(live)
      budgets.liveReaders.give(1)
    }
    return { source, live, finish }
  }

  #pageReply({ contentType }: Source, page: Page, headers: ReplyHeaders, memory: Reservation): Reply {
    const { cpu, clock } = this.#options.environment
    const bytes = page.data ?? cpu.encodeUtf8(eventEncodingOf(contentType) === 'json' ? '[]' : '')
    headers['content-type'] = contentType
    headers['content-length'] = String(bytes.length)
    return { status: 200, headers, body: bodyOf(bytes, memory, clock) }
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
