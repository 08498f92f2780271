// Routes and authorizes HTTP requests, and turns errors into responses. Below /v1/topics/{topic} there are three resources: /records and
// /keys/{key} (record-routes.ts), and /streams/{path} (streams/).
//
// A router reaches the brokers through one Vltava client, whose permissions apply. `createHandler` has one router, and the gateway has one
// for each token or password. Each request counts for a caller, and the callers share the limits on memory and concurrency fairly.
//
// A *stream* is an append-only sequence of messages under one path, in the Durable Streams protocol. A *live read* is a long poll or an
// event stream, which stays open for new records.

import { stackWithCauses } from '../base/errors.ts'
import { RateLimitedLog } from '../base/log.ts'
import type { Client } from '../client/client.ts'
import { requireOwnRequest } from '../client/common/environment.ts'
import { showValue } from '../client/common/options.ts'
import type { TopicFormat } from '../client/typed/codecs/topic-codecs.ts'
import { toVltavaError, VltavaError } from '../model/errors.ts'
import { LOOKUP_KEY_MAX_BYTES } from '../model/keys.ts'
import { checkTopicName, isInternalTopicName } from '../model/topic-name.ts'
import { Budgets, Reservation } from './common/budgets.ts'
import {
  addBrowserHeaders,
  type OriginPolicy,
  preflightReply,
  requireAllowedOrigin,
} from './common/origins.ts'
import { failureReply, HttpError, hasCode, type Reply, toLoggedFailure } from './common/reply.ts'
import {
  badRequest,
  decodeComponent,
  type Methods,
  parameter,
  requireMatch,
  requireSupportedInputs,
} from './common/request.ts'
import { tooLargeMessage } from './common/request-body.ts'
import { contextOf, ServedTopic, TopicViews } from './common/served-topic.ts'
import { FeedBuffer, Feeds } from './reads/feeds.ts'
import { ReadModes } from './reads/read-modes.ts'
import { type HeaderOptions, keyMethods, recordMethods } from './record-routes.ts'
import { StreamExpiry } from './streams/stream-expiry.ts'
import { streamMethods } from './streams/stream-routes.ts'
import { type HeadCache, StreamStore } from './streams/stream-store.ts'

export const LONG_POLL_DEFAULT_MS = 20_000

const ROUTE_PATTERN = /^\/v1\/topics\/([^/]+)\/(?:records\/?|(keys|streams)\/(.+))$/

/** What a request wants to do. */
export interface AccessRequest {
  /** The request, for its cookies or its `Authorization` header. To check a signature of the body, read `request.clone()`. */
  readonly request: Request
  /** The name of the topic. */
  readonly topic: string
  /** The decoded key, or the path of the stream. null for a write without a key, and for a read of all keys. */
  readonly key: string | null
  /** `'read'` for GET and HEAD, `'write'` for POST and PUT, and `'delete'` for DELETE. */
  readonly access: 'read' | 'write' | 'delete'
}

/** What all routers of a process share. */
interface SharedState {
  readonly budgets: Budgets
  /** Limits the memory of all *feeds*: caches of the latest records of a key or partition, from which live reads are served. */
  readonly feedBuffer: FeedBuffer
  /** The latest record of each recently written stream, which saves the next write a lookup. */
  readonly heads: HeadCache
}

export function createSharedState(maxLiveReaders: number): SharedState {
  return { budgets: new Budgets(maxLiveReaders), feedBuffer: new FeedBuffer(), heads: new Map() }
}

export interface RouterOptions extends OriginPolicy, HeaderOptions {
  readonly client: Client
  readonly shared: SharedState
  readonly basePath: string
  /** The topics of `/records` and `/keys`, each with its codecs if it has any. `'all'` is every topic that holds no streams. */
  readonly topics: ReadonlyMap<string, TopicFormat | null> | 'all'
  readonly streams: readonly string[]
  readonly authorize: (request: AccessRequest) => unknown
  readonly longPollMs: number
  /** Whether the router runs in a user's server, whose body parser may get a request first. Default false. */
  readonly isMounted?: boolean
  /** A router for the same streams, whose client has the permission to erase them. Default: the router itself. */
  readonly owner?: Router
  /** Where the router logs its warnings. Default: the client's log, with a rate limit. */
  readonly log?: RateLimitedLog
}

export class Router {
  readonly #options: RouterOptions
  /** The cached metadata of the topics that this router has used. */
  readonly #views: TopicViews
  readonly #feeds: Feeds
  /** Serves catch-up reads, long polls and event streams, for both `/records` and `/streams`. */
  readonly #reads: ReadModes
  readonly #log: RateLimitedLog
  readonly #topics = new Map<string, ServedTopic>()
  readonly #streams = new Map<string, { readonly store: StreamStore; readonly methods: Methods }>()
  readonly #recordMethods: Methods<string | null>
  readonly #keyMethods: Methods
  readonly #pending = new Set<Promise<Reply>>()
  #expiries: ReadonlyMap<string, StreamExpiry> | null = null
  #closing: Promise<void> | null = null

  constructor(options: RouterOptions) {
    const { client, shared, topics, streams, longPollMs, owner } = options
    const { budgets } = shared
    const { environment } = contextOf(client)
    this.#options = options
    this.#views = new TopicViews(client)
    this.#feeds = new Feeds(shared.feedBuffer)
    this.#log = options.log ?? new RateLimitedLog(environment)
    this.#reads = new ReadModes({
      environment,
      longPollMs,
      budgets,
      log: this.#log,
      feeds: this.#feeds,
      readsInFlight: new Map(),
    })
    this.#recordMethods = recordMethods(this.#reads, options)
    this.#keyMethods = keyMethods(options)
    for (const [name, format] of topics === 'all' ? [] : topics)
      this.#topics.set(name, new ServedTopic(client, this.#views, name, format))
    for (const name of streams) {
      const ownersStore = owner === undefined ? undefined : owner.#streams.get(name)!.store
      const store = new StreamStore(new ServedTopic(client, this.#views, name), shared.heads, ownersStore)
      this.#streams.set(name, { store, methods: streamMethods(store, this.#reads) })
    }
  }

  /** Whether no request is in progress and no live read is open. */
  get isIdle(): boolean {
    return this.#pending.size === 0 && this.#reads.liveReaderCount === 0
  }

  /**
   * Serves one request, and never rejects. Without a `caller`, the request counts for its Authorization header, its cookie, or else its
   * key.
   */
  async handle(request: Request, caller?: string): Promise<Reply> {
    const { method } = request
    const pending = this.#route(request, caller).catch((thrown: unknown) =>
      failureReply(toLoggedFailure(this.#log, thrown, method !== 'GET' && method !== 'HEAD')),
    )
    this.#pending.add(pending)
    const reply = await pending
    this.#pending.delete(pending)
    addBrowserHeaders(reply.headers, request, this.#options)
    return method === 'HEAD' ? { ...reply, body: null } : reply
  }

  /** Starts to erase expired streams, unless it has done so or is closed. Returns the work by topic. */
  eraseExpiredStreams(): ReadonlyMap<string, StreamExpiry> {
    this.#expiries ??= new Map([...this.#streams].map(([name, { store }]) => [name, new StreamExpiry(store)]))
    return this.#expiries
  }

  /** Refuses new requests, ends the live reads, and waits for the other requests. It leaves the client open. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    this.#expiries ??= new Map()
    this.#reads.close()
    await Promise.all([...this.#pending, ...[...this.#expiries.values()].map((expiry) => expiry.close())])
    this.#feeds.close()
  }

  async #route(request: Request, knownCaller: string | undefined): Promise<Reply> {
    const { method, headers } = request
    if (this.#closing !== null) throw new HttpError('BUSY', 'The server is stopping. Try again.')
    if (method === 'OPTIONS') return preflightReply()
    // In Cloudflare Workers, this throws if another HTTP request has opened the client's connections. Elsewhere it does nothing.
    requireOwnRequest(contextOf(this.#options.client))
    const url = new URL(request.url)
    requireAllowedOrigin(request, url, this.#options)
    const { topic, resource, key: givenKey, methods } = this.#resolve(url)
    const serve = methods.get(method)
    if (serve === undefined) {
      const allow = [...methods.keys()].join(', ')
      throw new HttpError('METHOD_NOT_ALLOWED', `This URL takes ${allow}.`, { allow })
    }
    if (givenKey !== null && topic.context.environment.cpu.encodeUtf8(givenKey).length > LOOKUP_KEY_MAX_BYTES)
      throw badRequest(`A key or path has at most ${LOOKUP_KEY_MAX_BYTES} bytes.`)
    const access = method === 'GET' || method === 'HEAD' ? 'read' : method === 'DELETE' ? 'delete' : 'write'
    await this.#authorize({ request, topic: topic.name, key: givenKey, access })
    // A topic's key schema may turn the given key into another one, under which the record is stored. The schema runs only for an
    // authorized caller, and the key that it makes is authorized too (HTTP-10).
    const key = givenKey === null ? null : await topic.storedKeyOf(givenKey)
    if (key !== givenKey) await this.#authorize({ request, topic: topic.name, key, access })
    requireSupportedInputs(request, url, resource)
    const { shared, isMounted = false } = this.#options
    const { budgets } = shared
    const caller =
      knownCaller ?? headers.get('authorization') ?? headers.get('cookie') ?? `${topic.name}/${key}`
    // This tracks what the request takes from the shared memory budget. `resize(0)` gives it all back.
    const memory = new Reservation(budgets.bodies, caller)
    try {
      const reply = await serve({ request, url, topic, key: key!, caller, budgets, memory, isMounted })
      // `requireMatch` fails a read whose If-Match header does not list the ETag of the reply.
      return access === 'read' ? requireMatch(request, reply) : reply
    } catch (thrown) {
      // Reword the brokers' error about the size. The body alone was within the limit, and their message speaks of batches.
      if (!hasCode(thrown, 'MESSAGE_TOO_LARGE', 'RECORD_TOO_LARGE') || !thrown.definite) throw thrown
      throw new VltavaError(thrown.code, tooLargeMessage(await topic.freshView().catch(() => topic.view())))
    } finally {
      memory.resize(0)
    }
  }

  /**
   * Finds the topic, the key and the handlers for a URL. The key is decoded here and nowhere else, so the key that is authorized is the key
   * that is used (HTTP-10).
   */
  #resolve(url: URL): {
    readonly topic: ServedTopic
    readonly resource: string
    readonly key: string | null
    readonly methods: Methods
  } {
    const { basePath, topics, client } = this.#options
    const { pathname } = url
    const parts = pathname.startsWith(basePath) ? ROUTE_PATTERN.exec(pathname.slice(basePath.length)) : null
    if (parts === null) {
      const message = `There is no such URL. Below ${basePath}/v1/topics/{topic} are /records, /keys/{key} and /streams/{path}.`
      throw new HttpError('NOT_FOUND', message)
    }
    const [, encodedName, resource = 'records', encodedKey] = parts
    const name = decodeComponent(encodedName!)
    const key = encodedKey === undefined ? parameter(url, 'key') : decodeComponent(encodedKey)
    const streams = this.#streams.get(name)
    if (resource === 'streams' && streams !== undefined) {
      // Paths below `__ds` belong to the subscriptions of Durable Streams, and name no stream.
      if (/^__ds(?:\/|$)/.test(key!))
        throw new HttpError('NOT_IMPLEMENTED', 'This server has Durable Streams without subscriptions.')
      return { topic: streams.store.topic, resource, key, methods: streams.methods }
    }
    const isServed = topics === 'all' ? streams === undefined && !isInternalTopicName(name) : topics.has(name)
    if (resource === 'streams' || !isServed) {
      const what = resource === 'streams' ? 'streams' : 'records or keys'
      const remedy = streams === undefined ? 'List the topic in its configuration.' : 'It holds streams.'
      throw new HttpError('NOT_FOUND', `This server has no ${what} in topic ${showValue(name)}. ${remedy}`)
    }
    const topic = this.#topics.get(name) ?? new ServedTopic(client, this.#views, checkTopicName(name))
    return { topic, resource, key, methods: resource === 'keys' ? this.#keyMethods : this.#recordMethods }
  }

  async #authorize(wanted: AccessRequest): Promise<void> {
    let verdict: unknown
    try {
      verdict = await this.#options.authorize(wanted)
    } catch (thrown) {
      this.#log.warn('http-authorize-failed', { detail: stackWithCauses(toVltavaError(thrown)) })
      throw new HttpError(
        'INTERNAL_ERROR',
        'The server could not authorize the request; its log has the details.',
      )
    }
    if (verdict === true) return
    const what = wanted.key === null ? 'topic' : `key ${showValue(wanted.key)} of topic`
    throw new HttpError('FORBIDDEN', `The request may not ${wanted.access} ${what} "${wanted.topic}".`)
  }
}
