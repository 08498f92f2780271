// Reads the objects of one partition through the broker's cache. Manifests form a tree whose leaves are the data objects, and a range is
// the part of the log below one root manifest. The index of a data object divides it into blocks, each with a checksum. A chunk is a run of
// consecutive blocks that one GET fetches.
// A cached result is returned synchronously. Each step of a read (manifest, index, chunk) hands its result directly to the next step, so a
// read completes however small the cache is (OBJ-19).
import { andThen } from '../../../base/async/maybe-async.ts'
import {
  firstEndingAfter,
  type Manifest,
  type ManifestEntry,
  type ManifestReference,
  rootOf,
} from '../../../core/object-storage/manifest.ts'
import { damagedObjectError } from '../../../core/object-storage/object-encoding.ts'
import {
  blockPosition,
  endBlockFor,
  isIntactBlock,
  type ObjectIndex,
} from '../../../core/object-storage/object-index.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { MANIFEST_FAN_OUT } from '../../../model/object-storage/object-limits.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import { type ReadBuffers, sizeClassBytes } from '../../storage/segment/read-buffers.ts'
import type { ObjectCache } from './object-cache.ts'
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
} from './object-loads.ts'

/** Upper estimates of the heap that decoded manifests and indexes take. */
const MANIFEST_ENTRY_HEAP_BYTES = 400
const EPOCH_HEAP_BYTES = 100
const INDEX_HEAP_FACTOR = 4

export interface CachedChunk extends Chunk {
  /** Blocks are verified on first use, which spreads the work, and keeps the neighbours of a damaged block readable. */
  readonly verifiedBlocks: Set<number>
}

export interface CacheContext extends ReadContext {
  readonly buffers: ReadBuffers
}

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
