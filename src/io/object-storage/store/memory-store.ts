// The in-memory object store, for tests and the simulation. A MemoryBucket is the server side: it has the objects and the faults, decides
// the delay and the outcome of each request, and outlives nodes and clusters. A MemoryObjectStore is a client, and plays those outcomes out
// on the clock.
import { assert } from '../../../base/assert.ts'
import { queueMicrotask } from '../../../base/async/microtask.ts'
import type { Bytes } from '../../../base/bytes.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import { type Random, seededRandom } from '../../../base/random.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import {
  type ByteRange,
  bodyBytes,
  checkedPieces,
  checkKey,
  checkPrefix,
  closedError,
  type ListOptions,
  type ObjectInfo,
  type ObjectPage,
  type ObjectStore,
  refusalError,
  type StoreOperation,
  type StreamedBody,
  shortObjectError,
  unavailableError,
  zeroPerOperation,
} from './object-store.ts'
import { parseStoreUrl } from './store-url.ts'

interface StoreRequest {
  readonly operation: StoreOperation
  /** The prefix, for a listing. */
  readonly key: string
  /** null if the caller is not a node. */
  readonly nodeId: NodeId | null
}

interface RequestPlan {
  /**
   * Everything but `ok` rejects. `lost-response` takes effect before it does, and `late` takes effect `lateMs` afterwards.
   * `down` and `denied` have no effect.
   */
  readonly outcome: 'ok' | 'down' | 'denied' | 'lost-response' | 'late'
  /** The time until the response. The request takes effect halfway. */
  readonly delayMs: number
  readonly lateMs: number
  /** Holds back the effect until this resolves. Unless the outcome is `late`, the response waits too. */
  readonly until?: Promise<unknown>
}

interface StoreFaults {
  /** Fails every request. */
  outage: 'down' | 'denied' | null
  delayMs: number
  /** The upper bound of a random addition to `delayMs`. */
  jitterMs: number
  failPercent: number
  lostResponsePercent: number
  /** The share of requests that fail, and take effect up to `lateMaxMs` later. */
  latePercent: number
  lateMaxMs: number
}

const HEALTHY: Readonly<StoreFaults> = {
  outage: null,
  delayMs: 1,
  jitterMs: 0,
  failPercent: 0,
  lostResponsePercent: 0,
  latePercent: 0,
  lateMaxMs: 5_000,
}

export class MemoryBucket {
  /** May be changed at any time. */
  readonly faults: StoreFaults = { ...HEALTHY }
  readonly requests: Record<StoreOperation, number> = zeroPerOperation()
  /** The most entries in a page of a listing. */
  pageSize = 1_000
  /** Sees each request, and may override what `faults` would do to it. */
  intercept: ((request: StoreRequest) => Partial<RequestPlan> | undefined) | null = null
  /** Called after a write or a deletion has taken effect. null stands for no object. */
  onChange: ((key: string, bytes: Bytes | null, previous: Bytes | null) => void) | null = null
  readonly #objects = new Map<string, Bytes>()

  /** Sorted. */
  keys(prefix = ''): string[] {
    return [...this.#objects.keys()].filter((key) => key.startsWith(prefix)).sort()
  }

  /** The stored bytes themselves, without a request. */
  peek(key: string): Bytes | null {
    return this.#objects.get(key) ?? null
  }

  set(key: string, bytes: Bytes): void {
    const previous = this.peek(key)
    this.#objects.set(key, bytes)
    this.onChange?.(key, bytes, previous)
  }

  remove(key: string): void {
    const previous = this.peek(key)
    if (this.#objects.delete(key)) this.onChange?.(key, null, previous)
  }

  /** Damages one byte, by default the middle one. A second call repairs it. */
  flipBit(key: string, position?: number): void {
    const bytes = this.peek(key)
    assert(bytes !== null, 'only an object that exists can be damaged')
    bytes[position ?? bytes.length >> 1]! ^= 1
  }

  /** Ends all faults. Damage stays, and late requests still land. */
  heal(): void {
    Object.assign(this.faults, HEALTHY)
    this.intercept = null
  }

  /** Counts a request, and decides what happens to it. */
  plan(request: StoreRequest, random: Random): RequestPlan {
    this.requests[request.operation]++
    const { delayMs, jitterMs, lateMaxMs } = this.faults
    return {
      outcome: this.#outcome(random.below(10_000) / 100),
      delayMs: delayMs + random.below(Math.floor(jitterMs) + 1),
      lateMs: random.below(Math.floor(lateMaxMs) + 1),
      ...this.intercept?.(request),
    }
  }

  #outcome(percentile: number): RequestPlan['outcome'] {
    const { outage, failPercent, lostResponsePercent, latePercent } = this.faults
    if (outage !== null) return outage
    if (percentile < failPercent) return 'down'
    if (percentile < failPercent + lostResponsePercent) return 'lost-response'
    return percentile < failPercent + lostResponsePercent + latePercent ? 'late' : 'ok'
  }
}

/** The buckets that `memory://name` refers to. Clusters that get the same instance share them. */
export class MemoryBuckets {
  readonly #buckets = new Map<string, MemoryBucket>()

  /** Creates the bucket on first use. */
  get(name: string): MemoryBucket {
    const bucket = this.#buckets.get(name) ?? new MemoryBucket()
    this.#buckets.set(name, bucket)
    return bucket
  }
}

interface MemoryStoreOptions {
  /** Default `memory://store`. */
  readonly url?: string
  /** Default: buckets of its own. */
  readonly buckets?: MemoryBuckets
  /** Delivers the responses, so a paused or killed node gets none. Without a clock, requests take no time. */
  readonly clock?: Clock
  /** Runs the requests, so that they land even after their node was killed. Default: `clock`. */
  readonly bucketClock?: Clock
  readonly random?: Random
  readonly nodeId?: NodeId
}

const PROBLEMS = {
  down: 'the store is unreachable',
  denied: '403 AccessDenied',
  'lost-response': 'the connection broke',
  late: 'no response in time',
} as const

/** A client of a MemoryBucket. */
export class MemoryObjectStore implements ObjectStore {
  readonly url: string
  readonly bucket: MemoryBucket
  readonly #prefix: string
  readonly #options: MemoryStoreOptions
  readonly #random: Random
  /** The calls in flight by their `reject`, with the timer of the response once it is sent. */
  readonly #calls = new Map<(error: Error) => void, Timer | null>()
  #isClosed = false

  constructor(options: MemoryStoreOptions = {}) {
    const location = parseStoreUrl(options.url ?? 'memory://store')
    if (location.scheme !== 'memory')
      throw new VltavaError(
        'INVALID_CONFIG',
        `A simulation cannot reach ${location.url}; use memory://store.`,
      )
    this.url = location.url
    this.bucket = (options.buckets ?? new MemoryBuckets()).get(location.bucket)
    this.#prefix = location.prefix
    this.#options = options
    this.#random = options.random ?? seededRandom(1)
  }

  async put(key: string, body: Uint8Array | StreamedBody): Promise<void> {
    checkKey(key)
    const bytes = new Uint8Array(bodyBytes(body))
    let position = 0
    for await (const piece of checkedPieces(body, 'send')) {
      if (this.#isClosed) throw closedError(this.url)
      bytes.set(piece, position)
      position += piece.length
    }
    await this.#request('put', key, (path) => this.bucket.set(path, bytes))
  }

  async get(key: string, range?: ByteRange): Promise<Bytes | null> {
    checkKey(key)
    const end = range && range.position + range.length
    const bytes = await this.#request('get', key, (path) =>
      this.bucket.peek(path)?.slice(range?.position, end),
    )
    if (bytes === undefined) return null
    if (range !== undefined && bytes.length < range.length) throw shortObjectError(this.url, key, range)
    range?.into?.set(bytes)
    return range?.into ?? bytes
  }

  async head(key: string): Promise<ObjectInfo | null> {
    checkKey(key)
    const bytes = await this.#request('head', key, (path) => this.bucket.peek(path))
    return bytes === null ? null : { key, sizeBytes: bytes.length }
  }

  async delete(key: string): Promise<void> {
    checkKey(key)
    await this.#request('delete', key, (path) => this.bucket.remove(path))
  }

  async list(prefix: string, { token, shallow = false }: ListOptions = {}): Promise<ObjectPage> {
    checkPrefix(prefix)
    return await this.#request('list', prefix, (path) => {
      const entries = this.bucket.keys(path).map((key) => {
        const slash = shallow ? key.indexOf('/', path.length) : -1
        return key.slice(this.#prefix.length, slash < 0 ? undefined : slash + 1)
      })
      const left = [...new Set(entries)].filter((entry) => entry > (token ?? ''))
      const page = left.slice(0, this.bucket.pageSize)
      return {
        // Reversed, so that no caller comes to rely on an order that some stores lack.
        objects: page
          .filter((entry) => !entry.endsWith('/'))
          .map((key) => ({ key, sizeBytes: this.bucket.peek(this.#prefix + key)!.length }))
          .reverse(),
        directories: page.filter((entry) => entry.endsWith('/')),
        nextToken: left.length > page.length ? page.at(-1)! : null,
      }
    })
  }

  close(): void {
    this.#isClosed = true
    for (const [reject, timer] of this.#calls) {
      timer?.cancel()
      reject(closedError(this.url))
    }
    this.#calls.clear()
  }

  #request<Result>(
    operation: StoreOperation,
    key: string,
    effect: (path: string) => Result,
  ): Promise<Result> {
    if (this.#isClosed) return Promise.reject(closedError(this.url))
    const { clock, bucketClock = clock, nodeId = null } = this.#options
    const path = this.#prefix + key
    const { outcome, delayMs, lateMs, until } = this.bucket.plan(
      { operation, key: path, nodeId },
      this.#random,
    )
    // `arrive` schedules the moment at which the request reaches the bucket, and `respond` the one at which the caller learns the outcome.
    const arrive = (afterMs: number, run: () => void): void => {
      const release = (): void => void schedule(bucketClock, 0, run)
      if (until === undefined) schedule(bucketClock, afterMs, run)
      else until.then(release, release)
    }
    return new Promise((resolve, reject) => {
      this.#calls.set(reject, null)
      const respond = (afterMs: number, result?: Result): void => {
        if (this.#isClosed) return
        const timer = schedule(clock, afterMs, () => {
          this.#calls.delete(reject)
          const toError = outcome === 'denied' ? refusalError : unavailableError
          if (outcome === 'ok') resolve(result as Result)
          else reject(toError(this.url, `${operation} of ${key} failed: ${PROBLEMS[outcome]}.`))
        })
        this.#calls.set(reject, timer)
      }
      if (outcome === 'late') {
        respond(delayMs)
        arrive(delayMs + lateMs, () => effect(path))
        return
      }
      const hasEffect = outcome === 'ok' || outcome === 'lost-response'
      arrive(delayMs / 2, () => respond(delayMs / 2, hasEffect ? effect(path) : undefined))
    })
  }
}

function schedule(clock: Clock | undefined, delayMs: number, callback: () => void): Timer | null {
  if (clock !== undefined) return clock.setTimer(delayMs, callback)
  queueMicrotask(callback)
  return null
}
