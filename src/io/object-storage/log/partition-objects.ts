// Finds, fetches and verifies the objects of one partition's log in the object store, without a cache. Manifests form a tree whose leaves
// are the *data objects* with the batches. Each data object has an `.index` object, which divides it into blocks with a checksum each, and
// which also holds the producer state at the object's end.
//
// A partition that was restored from a backup has objects in two places: the older ones in the backup's directory (its *source*), and the
// newer ones in its own. The leader epoch in an object's name tells which.

import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import {
  blockOffset,
  blockPosition,
  decodeIndex,
  endBlockFor,
  isIntactBlock,
  type ObjectIndex,
} from '../../../core/object-storage/data-object.ts'
import {
  decodeManifest,
  type Manifest,
  type ManifestEntry,
  type ManifestReference,
} from '../../../core/object-storage/manifest.ts'
import {
  damagedObjectError,
  type ObjectIdentity,
  unseal,
} from '../../../core/object-storage/object-encoding.ts'
import { indexNameOf, parseObjectName } from '../../../core/object-storage/object-names.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch } from '../../../model/ids.ts'
import { REMOTE_CHUNK_BYTES } from '../../../model/object-storage/object-limits.ts'
import type { ByteRange, ObjectStore, StreamedBody } from '../store/object-store.ts'

interface PartitionObjectsOptions {
  /** null on a broker without a store of its own, which can still read the source of a restore. */
  readonly store: ObjectStore | null
  /** Ends in `/`. */
  readonly directory: string
  /** Where a restored partition reads the objects whose names have a leader epoch below `leaderEpoch`. */
  readonly source?: {
    readonly store: ObjectStore
    readonly directory: string
    readonly leaderEpoch: LeaderEpoch
  } | null
}

interface ObjectLocation {
  readonly store: ObjectStore
  readonly key: string
}

/** Resolves the names in a partition's manifests to stores and keys. */
export class PartitionObjects {
  readonly directory: string
  readonly #options: PartitionObjectsOptions

  constructor(options: PartitionObjectsOptions) {
    this.directory = options.directory
    this.#options = options
  }

  isInSource(name: string): boolean {
    const { source } = this.#options
    if (!source) return false
    const parsed = parseObjectName(name)
    return parsed !== null && parsed.leaderEpoch < source.leaderEpoch
  }

  /** Where the object is read. */
  locate(name: string): ObjectLocation {
    if (!this.isInSource(name)) return this.locateOwn(name)
    const { store, directory } = this.#options.source!
    return { store, key: directory + name }
  }

  /** Where the object is written or copied to. Nothing is ever written to a source. */
  locateOwn(name: string): ObjectLocation {
    const { store } = this.#options
    if (store !== null) return { store, key: this.directory + name }
    throw new VltavaError(
      'REMOTE_STORAGE_UNAVAILABLE',
      'The partition has records in an object store, but this broker has none. Set remote.storage.url as on the other brokers.',
    )
  }

  identify(name: string): ObjectIdentity {
    const { store, key } = this.locate(name)
    return { name, location: `${store.url.replace(/\/$/, '')}/${key}` }
  }

  /** @throws VltavaError REMOTE_OBJECT_DAMAGED if the object is missing, and the errors of the store. */
  async get(name: string, range?: ByteRange): Promise<Uint8Array> {
    const { store, key } = this.locate(name)
    const bytes = await store.get(key, range)
    if (bytes === null) throw damagedObjectError(this.identify(name), 'is missing')
    return bytes
  }

  /** Writes to the partition's own directory. */
  put(name: string, body: Uint8Array | StreamedBody): Promise<void> {
    const { store, key } = this.locateOwn(name)
    return store.put(key, body)
  }
}

export interface ReadContext {
  readonly objects: PartitionObjects
  readonly cpu: ChecksumsAndCodecs
}

export interface IndexedObject {
  readonly entry: ManifestEntry
  readonly index: ObjectIndex
}

/** Consecutive blocks of a data object, which one GET fetches. */
interface BlockRun {
  readonly firstBlock: number
  readonly endBlock: number
}

/** The bytes are not verified yet. */
export interface Chunk extends BlockRun {
  readonly bytes: Uint8Array
}

export async function loadManifest(
  { objects, cpu }: ReadContext,
  expected: ManifestReference,
): Promise<Manifest> {
  return decodeManifest(objects.identify(expected.name), await objects.get(expected.name), { expected, cpu })
}

export async function loadIndex({ objects, cpu }: ReadContext, entry: ManifestEntry): Promise<ObjectIndex> {
  const name = indexNameOf(entry.name)
  const bytes = await objects.get(name, { position: 0, length: entry.indexBytes })
  return decodeIndex(objects.identify(name), bytes, { entry, cpu })
}

export async function loadProducerState(
  { objects, cpu }: ReadContext,
  entry: ManifestEntry,
): Promise<Uint8Array | null> {
  if (entry.producerStateBytes <= 0) return null
  const name = indexNameOf(entry.name)
  const bytes = await objects.get(name, { position: entry.indexBytes, length: entry.producerStateBytes })
  return unseal(objects.identify(name), bytes, cpu)
}

/** Fetches and verifies both sections of an `.index` object. */
export async function loadIndexObject(
  { objects, cpu }: ReadContext,
  entry: ManifestEntry,
): Promise<{ object: IndexedObject; bytes: Uint8Array }> {
  const { indexBytes, producerStateBytes } = entry
  const identity = objects.identify(indexNameOf(entry.name))
  const bytes = await objects.get(identity.name, { position: 0, length: indexBytes + producerStateBytes })
  const index = decodeIndex(identity, bytes.subarray(0, indexBytes), { entry, cpu })
  if (producerStateBytes > 0) unseal(identity, bytes.subarray(indexBytes), cpu)
  return { object: { entry, index }, bytes }
}

export async function loadChunk(
  { objects }: ReadContext,
  { entry, index }: IndexedObject,
  { into, ...run }: BlockRun & Pick<ByteRange, 'into'>,
): Promise<Chunk> {
  const position = blockPosition(index, run.firstBlock)
  const length = blockPosition(index, run.endBlock) - position
  return { ...run, bytes: await objects.get(entry.name, { position, length, into }) }
}

export function blockBytes(index: ObjectIndex, { bytes, firstBlock }: Chunk, block: number): Uint8Array {
  const start = blockPosition(index, firstBlock)
  return bytes.subarray(blockPosition(index, block) - start, blockPosition(index, block + 1) - start)
}

export function damagedBlockError(
  objects: PartitionObjects,
  { entry, index }: IndexedObject,
  block: number,
): Error {
  const offsets = `${blockOffset(index, block)} to ${blockOffset(index, block + 1) - 1}`
  return damagedObjectError(objects.identify(entry.name), `is damaged within the offsets ${offsets}`)
}

export async function* verifiedChunks(
  context: ReadContext,
  object: IndexedObject,
): AsyncGenerator<Uint8Array> {
  for (let firstBlock = 0; firstBlock < object.index.blocks.length; ) {
    const endBlock = endBlockFor(object.index, firstBlock, REMOTE_CHUNK_BYTES)
    const chunk = await loadChunk(context, object, { firstBlock, endBlock })
    verifyChunk(context, object, chunk)
    yield chunk.bytes
    firstBlock = endBlock
  }
}

function verifyChunk({ objects, cpu }: ReadContext, object: IndexedObject, chunk: Chunk): void {
  for (let block = chunk.firstBlock; block < chunk.endBlock; block++) {
    const bytes = blockBytes(object.index, chunk, block)
    if (!isIntactBlock(object.index, block, { bytes, cpu })) throw damagedBlockError(objects, object, block)
  }
}

/**
 * Yields the entries below a manifest in offset order, each manifest before its own entries. Only one path is in memory.
 * @param isWanted false skips an entry with everything below it.
 */
export async function* walkManifests(
  reference: ManifestReference | null,
  load: (reference: ManifestReference) => Manifest | Promise<Manifest>,
  isWanted: (entry: ManifestEntry) => boolean,
): AsyncGenerator<ManifestEntry> {
  if (reference === null) return
  for (const entry of (await load(reference)).entries) {
    if (!isWanted(entry)) continue
    yield entry
    if (entry.level > 0) yield* walkManifests(entry, load, isWanted)
  }
}
