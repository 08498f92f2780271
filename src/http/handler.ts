// `createHandler()`, which serves topics over HTTP inside a user's own server. This file checks the options, and converts the replies of
// the `Router`, which does the work, into web `Response` objects.
import { ASYNC_DISPOSE } from '../base/async/dispose.ts'
import type { Duration } from '../base/units.ts'
import type { Client } from '../client/client.ts'
import {
  booleanOption,
  customOption,
  integerOption,
  type Option,
  resolveOptions,
} from '../client/common/options.ts'
import { durationOption, toMs } from '../client/common/unit-options.ts'
import type { TopicFormat } from '../client/typed/codecs/topic-codecs.ts'
import type { Topic } from '../client/typed/topic.ts'
import { VltavaError } from '../model/errors.ts'
import { checkTopicName } from '../model/topic-name.ts'
import { LIVE_READERS_DEFAULT } from './common/budgets.ts'
import { isOrigin } from './common/origins.ts'
import { isStreamed, type StreamedBody } from './common/reply.ts'
import { resetSignalOf } from './common/request-body.ts'
import { withEventSourceRetry } from './reads/event-stream.ts'
import { type HeaderOptions, isStorableHeader, UNSTORABLE_HEADERS } from './record-routes.ts'
import { type AccessRequest, createSharedState, LONG_POLL_DEFAULT_MS, Router } from './router.ts'

const UTF8 = new TextEncoder()

type AnyTopic = Topic<unknown, unknown, never, never>

/** The options of `createHandler()`. `client`, `authorize`, and `topics` or `streams` are required. */
export interface HandlerOptions extends HeaderOptions {
  /** The client that serves all requests. The handler does not close it. */
  readonly client: Client
  /** Decides each request before its body is read. Only `true` allows it; any other result is a 403. */
  readonly authorize: (request: AccessRequest) => boolean | PromiseLike<boolean>
  /** The topics of `/records` and `/keys`. A typed topic refuses what its codecs cannot decode; a name takes any bytes. Default: none. */
  readonly topics?: readonly (string | AnyTopic)[] | undefined
  /** The names of the topics of `/streams`. Each needs a key index, and must hold nothing but streams. Default: none. */
  readonly streams?: readonly string[] | undefined
  /** The part of the path before `/v1`, such as `'/api'`. Default: none. */
  readonly basePath?: string | undefined
  /** The other origins whose pages may call the handler, such as `'https://shop.example.com'`. Default: none. */
  readonly allowedOrigins?: readonly string[] | undefined
  /** How long a long poll waits for data. `'100ms'` to `'5m'`, default `'20s'`. */
  readonly longPoll?: Duration | undefined
  /** Maximum long polls and event streams together. Further ones get a 503. 1 to 1,000,000, default 10,000. */
  readonly maxLiveReaders?: number | undefined
  /**
   * Whether the handler erases expired streams in the background, from its first request on. Set it to false in a handler that lives for
   * only one request, and let a gateway do it. Default true.
   */
  readonly eraseExpired?: boolean | undefined
}

/** Serves records, keys and streams over HTTP. It is a function, so any server or framework that has `Request` and `Response` can call it. */
export interface Handler extends AsyncDisposableHandler {
  /** Never rejects: an error is a response too. */
  (request: Request): Promise<Response>
  /** Ends the live reads, waits for the other requests, and stops erasing expired streams. Later requests get a 503. */
  close(): Promise<void>
}

interface AsyncDisposableHandler {
  /** Closes the handler at the end of an `await using` block. */
  [ASYNC_DISPOSE](): Promise<void>
}

/** Recognizes an object by a static method of its class. `instanceof` would fail for an object from another copy of the package. */
const hasStatic = (value: unknown, name: string): boolean =>
  typeof value === 'object' && value !== null && name in (value.constructor ?? {})

const listOption = <T>(allowed: string, check: (item: unknown) => boolean): Option<readonly T[]> =>
  customOption({ fallback: [], allowed, check: (value) => Array.isArray(value) && value.every(check) })

const HANDLER_OPTIONS = {
  client: {
    allowed: 'a client from createClient()',
    check: (value) => hasStatic(value, 'contextOf'),
  } as Option<Client>,
  authorize: {
    allowed: 'a function that returns whether a request is allowed',
    check: (value) => typeof value === 'function',
  } as Option<HandlerOptions['authorize']>,
  topics: listOption<string | AnyTopic>(
    'a list of names, or of topics from client.topic()',
    (item) => typeof item === 'string' || hasStatic(item, 'formatOf'),
  ),
  streams: listOption<string>('a list of topic names', (item) => typeof item === 'string'),
  basePath: customOption<string>({
    fallback: '',
    allowed: 'a path such as "/api"',
    check: (value) => typeof value === 'string' && /^(?:\/[^/?#\s]+)*\/?$/.test(value),
  }),
  allowedOrigins: listOption<string>(
    'a list of origins such as "https://shop.example.com", in lower case and without a path or wildcard',
    isOrigin,
  ),
  longPoll: durationOption({ min: '100ms', max: '5m', fallback: LONG_POLL_DEFAULT_MS }),
  maxLiveReaders: integerOption({ min: 1, max: 1_000_000, fallback: LIVE_READERS_DEFAULT }),
  eraseExpired: booleanOption(true),
  storedHeaders: listOption<string>(`a list of header names, except ${UNSTORABLE_HEADERS}`, isStorableHeader),
  idHeader: customOption<string>({
    fallback: 'Idempotency-Key',
    allowed: `a header name, except ${UNSTORABLE_HEADERS}`,
    check: isStorableHeader,
  }),
} as const

/**
 * Creates a function that takes a `Request` and returns a `Response`. It sends no request to the brokers before its first call.
 * @throws VltavaError INVALID_ARGUMENT for an invalid option; INVALID_TOPIC
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 * import { createHandler } from 'vltava/http'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * await using handler = createHandler({ client, topics: ['orders'], authorize: ({ access }) => access === 'read' })
 * const response = await handler(new Request('http://localhost/v1/topics/orders/records?key=ada'))
 * console.log(response.status, await response.json())
 * ```
 */
export function createHandler(options: HandlerOptions): Handler {
  const { topics, basePath, longPoll, maxLiveReaders, eraseExpired, ...rest } = resolveOptions(
    HANDLER_OPTIONS,
    options,
    {
      call: 'createHandler',
      required: ['client', 'authorize'],
    },
  )
  const formats = topics.map((topic): [string, TopicFormat | null] =>
    typeof topic === 'string'
      ? [topic, null]
      : [topic.name, (topic.constructor as typeof Topic).formatOf(topic)],
  )
  requireDistinctTopics([...formats.map(([name]) => name), ...rest.streams])
  const router = new Router({
    ...rest,
    shared: createSharedState(maxLiveReaders),
    basePath: basePath.replace(/\/$/, ''),
    topics: new Map(formats),
    longPollMs: toMs(longPoll),
    trustsOwnOrigin: true,
    isMounted: true,
  })
  const handle = async (request: Request): Promise<Response> => {
    // Access the request's signal now, before `authorize` can read a clone of the body. Deno would otherwise never abort it.
    resetSignalOf(request)
    if (eraseExpired) router.eraseExpiredStreams()
    const { status, headers, body } = withEventSourceRetry(request, await router.handle(request))
    return new Response(isStreamed(body) ? toWebStream(body) : body, { status, headers })
  }
  const close = (): Promise<void> => router.close()
  return Object.assign(handle, { close, [ASYNC_DISPOSE]: close })
}

/** The first pull starts the body. `write` always returns false, so each further chunk waits for a pull. */
function toWebStream(body: StreamedBody): ReadableStream<Uint8Array> {
  let hasStarted = false
  const pull = (controller: ReadableStreamDefaultController<Uint8Array>): void => {
    if (hasStarted) {
      body.resume()
      return
    }
    hasStarted = true
    const write = (chunk: string | Uint8Array): boolean => {
      // Other readers may share these bytes, and the server may detach the buffer of a chunk.
      controller.enqueue(typeof chunk === 'string' ? UTF8.encode(chunk) : new Uint8Array(chunk))
      return false
    }
    body.start({ write, end: () => controller.close(), fail: (error) => controller.error(error) })
  }
  return new ReadableStream({ pull, cancel: () => body.cancel() }, { highWaterMark: 0 })
}

/** A plain record would break the stream of its key, so no topic serves both. */
function requireDistinctTopics(names: readonly string[]): void {
  const refuse = (problem: string): VltavaError =>
    new VltavaError('INVALID_ARGUMENT', `createHandler: ${problem}.`)
  if (names.length === 0) throw refuse('list at least one topic in "topics" or "streams"')
  const repeated = names
    .map((name) => checkTopicName(name))
    .find((name, index) => names.indexOf(name) !== index)
  if (repeated !== undefined) throw refuse(`topic "${repeated}" is listed twice in "topics" and "streams"`)
}
