// Reads a partition's data objects in the object store when their index or manifest is lost. It finds them by listing the partition's
// directory, since a name has the object's base offset and leader epoch. Nothing vouches for their bytes, nor that they were ever
// committed, so the caller must check the checksum and the leader epoch of every batch.

import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { AbortedTransaction } from '../../../core/log/aborted-transactions.ts'
import { decodeIndexAlone } from '../../../core/object-storage/data-object.ts'
import { indexNameOf, parseObjectName } from '../../../core/object-storage/object-names.ts'
import { batchSizeOf, HEADER_BYTES, nextOffsetOf } from '../../../formats/record/batch-format.ts'
import type { Offset } from '../../../model/ids.ts'
import type { ObjectPage } from '../store/object-store.ts'
import type { PartitionObjects } from './partition-objects.ts'
import { asDamage } from './range-check.ts'

const READ_BYTES = 1024 * 1024
/** More than any batch, so that a corrupt length cannot exhaust the memory. */
const BATCH_BYTES_MAX = 128 * READ_BYTES
/** How many objects that start at or before its offset a read tries. Failed uploads leave objects that overlap the committed ones. */
const CANDIDATES_MAX = 16
/** Bounds a listing to about 30 MB of memory. */
const LISTED_OBJECTS_MAX = 200_000

interface UnindexedObject {
  readonly name: string
  readonly baseOffset: Offset
  readonly sizeBytes: number
}

export async function listDataObjects(
  objects: PartitionObjects,
  isWanted: (name: string) => boolean,
): Promise<UnindexedObject[]> {
  const { store, key: directory } = objects.locateOwn('')
  const listed: UnindexedObject[] = []
  let token: string | null = null
  do {
    const page: ObjectPage = await store.list(directory, { token })
    for (const { key, sizeBytes } of page.objects) {
      const name = key.slice(directory.length)
      const parsed = name.endsWith('.log') ? parseObjectName(name) : null
      if (parsed !== null && isWanted(name)) listed.push({ name, baseOffset: parsed.baseOffset, sizeBytes })
    }
    token = page.nextToken
  } while (token !== null && listed.length < LISTED_OBJECTS_MAX)
  return listed
}

export class UnindexedObjects {
  readonly #objects: PartitionObjects
  readonly #candidates: readonly UnindexedObject[]
  /** Where the last read of each object ended, so that sequential reads fetch nothing twice. */
  readonly #cursors = new Map<string, { readonly position: number; readonly offset: Offset }>()

  constructor(objects: PartitionObjects, candidates: readonly UnindexedObject[]) {
    this.#objects = objects
    const epochOf = ({ name }: UnindexedObject): number => parseObjectName(name)!.leaderEpoch
    // If two objects start at the same offset, the earlier leader's was never committed, or has been replaced. Reads try it later.
    this.#candidates = candidates.toSorted((a, b) => a.baseOffset - b.baseOffset || epochOf(a) - epochOf(b))
  }

  /** For each object that seems to have the offset, whole batches from the one that contains it. */
  async *copiesOf(offset: Offset): AsyncGenerator<Uint8Array> {
    for (const object of this.#candidatesFor(offset)) {
      const batches = await this.#read(object, offset).catch(asDamage)
      if (batches instanceof Uint8Array) yield batches
    }
  }

  /** The aborted transactions of an object that ends at this offset; null if there is no intact index of one. */
  async abortedAtEnd(
    endOffset: Offset,
    cpu: ChecksumsAndCodecs,
  ): Promise<readonly AbortedTransaction[] | null> {
    for (const object of this.#candidatesFor(endOffset - 1)) {
      const identity = this.#objects.identify(indexNameOf(object.name))
      const index = await this.#objects
        .get(identity.name)
        .then((bytes) => decodeIndexAlone(identity, bytes, cpu))
        .catch(asDamage)
      if ('blocks' in index && index.blocks.at(-1)?.endOffset === endOffset) return index.aborted
    }
    return null
  }

  #candidatesFor(offset: Offset): UnindexedObject[] {
    const end = this.#candidates.findLastIndex(({ baseOffset }) => baseOffset <= offset) + 1
    return this.#candidates.slice(Math.max(0, end - CANDIDATES_MAX), end).reverse()
  }

  async #read(object: UnindexedObject, offset: Offset): Promise<Uint8Array | null> {
    const cursor = this.#cursors.get(object.name)
    let position = cursor !== undefined && cursor.offset <= offset ? cursor.position : 0
    for (;;) {
      const bytes = await this.#batchesAt(object, position)
      if (bytes.length === 0) return null
      position += bytes.length
      let start: number | null = null
      for (let at = 0; at < bytes.length; at += batchSizeOf(bytes, at)) {
        if (nextOffsetOf(bytes, at) > offset) start ??= at
        if (at + batchSizeOf(bytes, at) === bytes.length)
          this.#cursors.set(object.name, { position, offset: nextOffsetOf(bytes, at) })
      }
      if (start !== null) return bytes.subarray(start)
    }
  }

  /** Empty at the end of the object, and at a batch with an impossible length. */
  async #batchesAt({ name, sizeBytes }: UnindexedObject, position: number): Promise<Uint8Array> {
    const leftBytes = sizeBytes - position
    if (leftBytes < HEADER_BYTES) return new Uint8Array(0)
    const bytes = await this.#objects.get(name, { position, length: Math.min(leftBytes, READ_BYTES) })
    const length = batchSizeOf(bytes, 0)
    if (length > bytes.length && length <= Math.min(leftBytes, BATCH_BYTES_MAX))
      return await this.#objects.get(name, { position, length })
    let end = 0
    while (end + HEADER_BYTES <= bytes.length) {
      const batchBytes = batchSizeOf(bytes, end)
      if (batchBytes < HEADER_BYTES || end + batchBytes > bytes.length) break
      end += batchBytes
    }
    return bytes.subarray(0, end)
  }
}
