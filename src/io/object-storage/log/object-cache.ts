// A broker's cache for what it reads from object stores: manifests, indexes and chunks of data objects. ObjectCache holds the values of all
// partitions, and CachedObjects reads the objects of one partition through it.
//
// Cached values and loads in flight share one memory budget, and a load that does not fit waits in a queue. A load cannot be cancelled. It
// fills the cache even if the consumer's fetch has timed out, so that consumers advance with a slow store (OBJ-14).
import { andThen, deferred } from '../../../base/async/promises.ts'
import type { Clock } from '../../../base/clock.ts'
import {
  blockPosition,
  endBlockFor,
  isIntactBlock,
  type ObjectIndex,
} from '../../../core/object-storage/data-object.ts'
import {
  firstEndingAfter,
  type Manifest,
  type ManifestEntry,
  type ManifestReference,
  rootOf,
} from '../../../core/object-storage/manifest.ts'
import { damagedObjectError } from '../../../core/object-storage/object-encoding.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import {
  MANIFEST_FAN_OUT,
  REMOTE_LOADS_MAX,
  REMOTE_OLDER_MANIFESTS_MAX,
  REMOTE_QUEUED_LOADS_MAX,
  REMOTE_READER_IDLE_MS,
} from '../../../model/object-storage/object-limits.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import { type ReadBuffers, sizeClassBytes } from '../../storage/segment/read-buffers.ts'
import {
  blockBytes,
  type Chunk,
  damagedBlockError,
  type IndexedObject,
  loadChunk,
  loadIndex,
  loadManifest,
  type ReadContext,
  walkManifests,
} from './partition-objects.ts'

/** The heap that a key and its entry take. Without it, tiny objects would exceed the budget many times over. */
const KEY_OVERHEAD_BYTES = 512
/** The part of the limits for loads that read-ahead may use. The rest is kept for reads that somebody waits for. */
const READ_AHEAD_SHARE = 0.75

interface Load<T> {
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

  /** Queues a load, and enters its promise under its keys at once, so that other readers share it. A failure is not cached. */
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

  /** Takes the entry out of the order of eviction. Returns false if it was not in it, as during its load. */
  #unlink(entry: Entry): boolean {
    this.#olderManifests.delete(entry)
    return this.#wanted.delete(entry) || this.#consumed.delete(entry)
  }

  #markUsed(entry: Entry): void {
    entry.usedAtMs = this.#clock.monotonicMs()
    this.#wanted.add(entry)
    if (!entry.isOlderManifest) return
    this.#olderManifests.add(entry)
    if (this.#olderManifests.size <= REMOTE_OLDER_MANIFESTS_MAX) return
    const [leastRecent] = this.#olderManifests
    this.delete(leastRecent!.keys[0]!)
  }
}

/** Upper estimates of the heap that decoded manifests and indexes take. */
const MANIFEST_ENTRY_HEAP_BYTES = 400
const EPOCH_HEAP_BYTES = 100
const INDEX_HEAP_FACTOR = 4

export interface CachedChunk extends Chunk {
  /** Blocks are verified on first use, which spreads the work, and keeps the neighbours of a damaged block readable. */
  readonly verifiedBlocks: Set<number>
}

interface CacheContext extends ReadContext {
  readonly buffers: ReadBuffers
}

/**
 * Reads the objects of one partition through the cache. Manifests form a tree whose leaves are the data objects, and a range is
 * the part of the log below one root manifest. The index of a data object divides it into blocks, each with a checksum. A chunk is a run of
 * consecutive blocks that one GET fetches.
 * A cached result is returned synchronously. Each step of a read (manifest, index, chunk) hands its result directly to the next step, so a
 * read completes however small the cache is (OBJ-19).
 */
export class CachedObjects {
  readonly context: CacheContext
  readonly cache: ObjectCache
  readonly #counters: { fetchedBytes: number }

  constructor(context: CacheContext, cache: ObjectCache, counters: { fetchedBytes: number }) {
    this.context = context
    this.cache = cache
    this.#counters = counters
  }

  manifest(reference: ManifestReference): Manifest | Promise<Manifest> {
    const key = this.context.objects.directory + reference.name
    return (
      this.cache.get<Manifest>(key) ??
      this.cache.load({
        keys: [key],
        sizeBytes: Math.min(reference.objectCount, MANIFEST_FAN_OUT) * MANIFEST_ENTRY_HEAP_BYTES,
        fetch: () => loadManifest(this.context, reference),
        isOlderManifest: reference.level !== undefined,
        measure: ({ entries, epochs }) =>
          entries.length * MANIFEST_ENTRY_HEAP_BYTES + epochs.length * EPOCH_HEAP_BYTES,
      })
    )
  }

  /** @throws VltavaError OFFSET_NOT_AVAILABLE outside the range. Only the caller can know that an offset is outside the log. */
  objectAt(range: RemoteRange, offset: Offset): ManifestEntry | Promise<ManifestEntry> {
    const root = rootOf(range)
    if (root === null || offset < range.startOffset || offset >= range.endOffset)
      throw new VltavaError(
        'OFFSET_NOT_AVAILABLE',
        `Offset ${offset} is not in the object store, whose part of the log goes from ${range.startOffset} to ${range.endOffset}.`,
      )
    return this.#descend(root, offset)
  }

  /** Yields the data objects that `isWanted` accepts. `isWanted` must also accept the manifests above them, or they are skipped. */
  async *dataObjects(
    range: RemoteRange,
    isWanted: (entry: ManifestEntry) => boolean,
  ): AsyncGenerator<ManifestEntry> {
    for await (const entry of walkManifests(rootOf(range), (reference) => this.manifest(reference), isWanted))
      if (entry.level === 0) yield entry
  }

  /** Loads the index of a data object. */
  open(entry: ManifestEntry): IndexedObject | Promise<IndexedObject> {
    const key = this.context.objects.directory + entry.name
    const loaded =
      this.cache.get<ObjectIndex>(key) ??
      this.cache.load({
        keys: [key],
        sizeBytes: entry.indexBytes * INDEX_HEAP_FACTOR,
        fetch: () => loadIndex(this.context, entry),
      })
    return andThen(loaded, (index) => ({ entry, index }))
  }

  blockKey({ entry }: IndexedObject, block: number): string {
    return `${this.context.objects.directory}${entry.name}#${block}`
  }

  /**
   * Calls `use` with the chunk that contains the block. If that chunk is not cached, this fetches about `sizeBytes` from the block on, and
   * stops before the first block that the cache already has.
   * @param use must copy what it keeps, because a later load overwrites the chunk's buffer.
   */
  withChunk<T>(
    object: IndexedObject,
    { block, sizeBytes }: { readonly block: number; readonly sizeBytes: number },
    use: (chunk: CachedChunk) => T,
  ): T | Promise<T> {
    const chunk = this.#chunk(object, block, sizeBytes)
    if (!(chunk instanceof Promise)) return use(chunk)
    // Without the pin, another load could evict the chunk and reuse its buffer before the callback below runs.
    const unpin = this.cache.pin(this.blockKey(object, block))
    return chunk.then((loaded) => {
      unpin()
      return use(loaded)
    })
  }

  #chunk(object: IndexedObject, firstBlock: number, sizeBytes: number): CachedChunk | Promise<CachedChunk> {
    const cached = this.cache.get<CachedChunk>(this.blockKey(object, firstBlock))
    if (cached !== undefined) return cached
    const { index } = object
    const keys: string[] = []
    const limit = endBlockFor(index, firstBlock, sizeBytes)
    let endBlock = firstBlock
    for (; endBlock < limit; endBlock++) {
      const key = this.blockKey(object, endBlock)
      if (this.cache.has(key)) break
      keys.push(key)
    }
    const chunkBytes = blockPosition(index, endBlock) - blockPosition(index, firstBlock)
    return this.cache.load<CachedChunk>({
      keys,
      sizeBytes: sizeClassBytes(chunkBytes),
      recycle: this.#recycle,
      fetch: async () => {
        const into = this.context.buffers.takeView(chunkBytes)
        const chunk = await loadChunk(this.context, object, { firstBlock, endBlock, into })
        this.#counters.fetchedBytes += chunk.bytes.length
        return { ...chunk, verifiedBlocks: new Set<number>() }
      },
    })
  }

  /** null if the block is damaged. */
  intactBlock({ index }: IndexedObject, chunk: CachedChunk, block: number): Uint8Array | null {
    const bytes = blockBytes(index, chunk, block)
    if (!chunk.verifiedBlocks.has(block) && !isIntactBlock(index, block, { bytes, cpu: this.context.cpu }))
      return null
    chunk.verifiedBlocks.add(block)
    return bytes
  }

  /** @throws VltavaError REMOTE_OBJECT_DAMAGED. The next read fetches the block again, as it may have been damaged in transit. */
  requireBlock(object: IndexedObject, chunk: CachedChunk, block: number): Uint8Array {
    const bytes = this.intactBlock(object, chunk, block)
    if (bytes !== null) return bytes
    this.cache.delete(this.blockKey(object, block))
    throw damagedBlockError(this.context.objects, object, block)
  }

  /** Defined here because a closure inside `#chunk` would keep the object's index in memory for as long as the chunk is cached. */
  readonly #recycle = ({ bytes }: Chunk): void => this.context.buffers.recycle([bytes])

  /** Follows the manifests down to the data object that has the offset. Level 0 marks a data object. */
  #descend(reference: ManifestReference, offset: Offset): ManifestEntry | Promise<ManifestEntry> {
    return andThen(this.manifest(reference), ({ entries }) => {
      const entry = entries[firstEndingAfter(entries, offset)]
      if (entry === undefined || entry.baseOffset > offset)
        throw damagedObjectError(this.context.objects.identify(reference.name), `lacks offset ${offset}`)
      return entry.level === 0 ? entry : this.#descend(entry, offset)
    })
  }
}
