// The server side of the in-memory object store: the objects and the faults. It outlives nodes and clusters.
import { assert } from '../../../base/assert.ts'
import type { Bytes } from '../../../base/bytes.ts'
import type { Random } from '../../../base/random.ts'
import type { NodeId } from '../../../model/ids.ts'
import { type StoreOperation, zeroPerOperation } from './store-checks.ts'

export interface StoreRequest {
  readonly operation: StoreOperation
  /** The prefix, for a listing. */
  readonly key: string
  /** null if the caller is not a node. */
  readonly nodeId: NodeId | null
}

export interface RequestPlan {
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

export interface StoreFaults {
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
