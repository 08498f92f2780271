// Fetches and verifies the parts of a partition's log in the object store, without a cache. Manifests form a tree whose leaves are the data
// objects. Each data object has an `.index` object, which divides it into blocks with a checksum each, and which also holds the producer
// state at the object's end.
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import {
  decodeManifest,
  type Manifest,
  type ManifestEntry,
  type ManifestReference,
} from '../../../core/object-storage/manifest.ts'
import { damagedObjectError, unseal } from '../../../core/object-storage/object-encoding.ts'
import {
  blockOffset,
  blockPosition,
  decodeIndex,
  isIntactBlock,
  type ObjectIndex,
} from '../../../core/object-storage/object-index.ts'
import { indexNameOf } from '../../../core/object-storage/object-names.ts'
import type { ByteRange } from '../store/object-store.ts'
import type { PartitionObjects } from './partition-objects.ts'

export interface ReadContext {
  readonly objects: PartitionObjects
  readonly cpu: ChecksumsAndCodecs
}

export interface IndexedObject {
  readonly entry: ManifestEntry
  readonly index: ObjectIndex
}

/** Consecutive blocks of a data object, which one GET fetches. */
export interface BlockRun {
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

export function verifyChunk({ objects, cpu }: ReadContext, object: IndexedObject, chunk: Chunk): void {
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
