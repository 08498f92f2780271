// A broker's cache for what it reads from object stores: manifests, indexes and chunks of data objects. Cached values and loads in flight
// share one memory budget, and a load that does not fit waits in a queue. A load cannot be cancelled. It fills the cache even if the
// consumer's fetch has timed out, so that consumers advance with a slow store (OBJ-14).
import { deferred } from '../../../base/async/deferred.ts'
import type { Clock } from '../../../base/clock.ts'
import { VltavaError } from '../../../model/errors.ts'
import {
  REMOTE_LOADS_MAX,
  REMOTE_OLDER_MANIFESTS_MAX,
  REMOTE_QUEUED_LOADS_MAX,
  REMOTE_READER_IDLE_MS,
} from '../../../model/object-storage/object-limits.ts'

/** The heap that a key and its entry take. Without it, tiny objects would exceed the budget many times over. */
const KEY_OVERHEAD_BYTES = 512
/** The part of the limits for loads that read-ahead may use. The rest is kept for reads that somebody waits for. */
const READ_AHEAD_SHARE = 0.75

export interface Load<T> {
  /** The keys under which the one value is cached. None of them may be in the cache yet. */
  readonly keys: readonly string[]
  readonly sizeBytes: number
  readonly fetch: () => Promise<T>
  /** Corrects `sizeBytes` where that was an estimate. */
  readonly measure?: (value: T) => number
  /** Takes the value's buffer back for reuse. Called when the value leaves the cache, unless it is pinned then. */
  readonly recycle?: (value: T) => void
  /** Whether the value is a manifest other than a root. Their number grows with the history, so they have a limit of their own. */
  readonly isOlderManifest?: boolean
}

interface Entry {
  readonly isOlderManifest: boolean
  readonly keys: readonly string[]
  sizeBytes: number
  /** A promise during the load. */
  value: unknown
  usedAtMs: number
  pins: number
  readonly recycle: Load<unknown>['recycle']
}

export class ObjectCache {
  readonly #clock: Clock
  readonly #capacityBytes: number
  readonly #entries = new Map<string, Entry>()
  /** A loaded entry is in `#wanted`, or in `#consumed` once its reader has moved on. Both sets are in the order of the last use. */
  readonly #wanted = new Set<Entry>()
  readonly #consumed = new Set<Entry>()
  readonly #olderManifests = new Set<Entry>()
  readonly #queue: { readonly sizeBytes: number; readonly start: () => void }[] = []
  #loadedBytes = 0
  #loadingBytes = 0
  #loads = 0

  constructor(clock: Clock, capacityBytes: number) {
    this.#clock = clock
    this.#capacityBytes = capacityBytes
  }

  /** Includes the loads in flight. A single entry may exceed the capacity, so that any batch can be read. */
  get sizeBytes(): number {
    return this.#loadedBytes + this.#loadingBytes
  }

  has(key: string): boolean {
    return this.#entries.has(key)
  }

  /** All keys that were loaded together with this one, in their order. */
  keysOfEntry(key: string): readonly string[] {
    return this.#entries.get(key)?.keys ?? [key]
  }

  get<T>(key: string): T | Promise<T> | undefined {
    const entry = this.#entries.get(key)
    if (entry === undefined) return undefined
    if (this.#unlink(entry)) this.#markUsed(entry)
    return entry.value as T | Promise<T>
  }

  /** Keeps the value of a load from being recycled until the returned function is called. It can still be evicted. */
  pin(key: string): () => void {
    const entry = this.#entries.get(key)
    if (entry === undefined) return () => {}
    entry.pins++
    return () => void entry.pins--
  }

  mayReadAhead(sizeBytes: number): boolean {
    return this.#queue.length === 0 && this.#fits(sizeBytes, READ_AHEAD_SHARE)
  }

  /** A failure is not cached. */
  load<T>({ keys, sizeBytes, fetch, measure, recycle, isOlderManifest = false }: Load<T>): Promise<T> {
    if (this.#queue.length >= REMOTE_QUEUED_LOADS_MAX) {
      const message = `${REMOTE_QUEUED_LOADS_MAX} reads already wait for the object store; try again later.`
      return Promise.reject(new VltavaError('REMOTE_STORAGE_UNAVAILABLE', message))
    }
    const { promise, resolve, reject } = deferred<T>()
    const overheadBytes = keys.length * KEY_OVERHEAD_BYTES
    const entry: Entry = {
      keys,
      sizeBytes: sizeBytes + overheadBytes,
      value: promise,
      usedAtMs: 0,
      pins: 0,
      recycle: recycle as Entry['recycle'],
      isOlderManifest,
    }
    for (const key of keys) this.#entries.set(key, entry)
    const run = async (): Promise<void> => {
      const reservedBytes = entry.sizeBytes
      this.#loads++
      this.#loadingBytes += reservedBytes
      this.#evict()
      try {
        const value = await fetch()
        entry.value = value
        entry.sizeBytes = (measure?.(value) ?? sizeBytes) + overheadBytes
        this.#loadedBytes += entry.sizeBytes
        this.#markUsed(entry)
        resolve(value)
      } catch (error) {
        for (const key of keys) this.#entries.delete(key)
        reject(error)
      }
      this.#loads--
      this.#loadingBytes -= reservedBytes
      if (entry.sizeBytes > reservedBytes) this.#evict()
      this.#startLoads()
    }
    this.#queue.push({ sizeBytes: entry.sizeBytes, start: () => void run().catch(reject) })
    this.#startLoads()
    return promise
  }

  /**
   * Notes that a reader has finished with the entry, so that it is evicted before entries that were read ahead. Otherwise a fast reader
   * would push out the data of a slow one.
   */
  markConsumed(key: string): void {
    const entry = this.#entries.get(key)
    if (entry !== undefined && this.#unlink(entry)) this.#consumed.add(entry)
  }

  /** Leaves a load in flight alone. */
  delete(key: string): void {
    const entry = this.#entries.get(key)
    if (entry === undefined || !this.#unlink(entry)) return
    for (const each of entry.keys) this.#entries.delete(each)
    this.#loadedBytes -= entry.sizeBytes
    if (entry.pins === 0) entry.recycle?.(entry.value)
  }

  /** Loads take at most half of the capacity, so that their results stay until the readers come back for them. */
  #fits(sizeBytes: number, share: number): boolean {
    return (
      this.#loads < REMOTE_LOADS_MAX * share &&
      this.#loadingBytes + sizeBytes <= (this.#capacityBytes / 2) * share
    )
  }

  #startLoads(): void {
    while (this.#queue.length > 0 && (this.#loads === 0 || this.#fits(this.#queue[0]!.sizeBytes, 1)))
      this.#queue.shift()!.start()
  }

  /** Evicts consumed entries before wanted ones, unless a wanted one has been unused for so long that its reader has probably left. */
  #evict(): void {
    while (this.sizeBytes > this.#capacityBytes) {
      const [wanted] = this.#wanted
      const [consumed] = this.#consumed
      const isAbandoned =
        wanted !== undefined && this.#clock.monotonicMs() - wanted.usedAtMs > REMOTE_READER_IDLE_MS
      const victim = isAbandoned ? wanted : (consumed ?? wanted)
      if (victim === undefined) return
      this.delete(victim.keys[0]!)
    }
  }

  #unlink(entry: Entry): boolean {
    this.#olderManifests.delete(entry)
    return this.#wanted.delete(entry) || this.#consumed.delete(entry)
  }

  #markUsed(entry: Entry): void {
    entry.usedAtMs = this.#clock.monotonicMs()
    this.#wanted.add(entry)
    if (!entry.isOlderManifest || this.#olderManifests.add(entry).size <= REMOTE_OLDER_MANIFESTS_MAX) return
    const [leastRecent] = this.#olderManifests
    this.delete(leastRecent!.keys[0]!)
  }
}
