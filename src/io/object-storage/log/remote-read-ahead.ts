// Read-ahead for a consumer that reads a partition sequentially from the object store. It starts the GETs for the window, which is the next
// `windowBytes` after the reader's position, in parallel and across the borders of objects. Nothing waits for these GETs, and their errors
// are dropped: the read that needs the data fetches it again, and reports its own error.
//
// The index of an object divides it into blocks. A chunk is a run of blocks that one GET fetches, and the cache has one key for each block.
import { andThen } from '../../../base/async/maybe-async.ts'
import { firstEndingAfter } from '../../../core/object-storage/manifest.ts'
import { blockPosition } from '../../../core/object-storage/object-index.ts'
import type { ReadStream } from '../../../core/object-storage/read-streams.ts'
import type { Offset } from '../../../model/ids.ts'
import {
  REMOTE_CHUNK_BYTES,
  REMOTE_READ_AHEAD_MAX_OBJECTS,
} from '../../../model/object-storage/object-limits.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import type { CachedObjects } from './cached-objects.ts'
import type { IndexedObject } from './object-loads.ts'

/** A small window is still fetched in this many chunks, so that some are in flight while one is consumed. */
const CHUNKS_PER_WINDOW_MIN = 4

export class RemoteReadAhead {
  readonly #objects: CachedObjects
  readonly #stream: ReadStream
  readonly #windowBytes: number

  constructor(objects: CachedObjects, stream: ReadStream, windowBytes: number) {
    this.#objects = objects
    this.#stream = stream
    this.#windowBytes = windowBytes
  }

  /** @param current the object that is being read at `offset` */
  start(range: RemoteRange, current: IndexedObject, offset: Offset): void {
    const objects = this.#objects
    const block = firstEndingAfter(current.index.blocks, offset)
    let windowEnd = blockPosition(current.index, block) + this.#windowBytes
    this.#fetchBlocks(current, block, windowEnd)
    let { entry } = current
    for (let count = 0; count < REMOTE_READ_AHEAD_MAX_OBJECTS; count++) {
      windowEnd -= entry.sizeBytes
      // Indexes are fetched half a window early, or the pipeline would drain for a round trip at every border.
      if (
        windowEnd <= -this.#windowBytes / 2 ||
        entry.endOffset >= range.endOffset ||
        !objects.cache.mayReadAhead(0)
      )
        return
      const next = objects.objectAt(range, entry.endOffset)
      this.#watch(next)
      if (next instanceof Promise) return
      entry = next
      const endPosition = windowEnd
      this.#watch(andThen(objects.open(entry), (object) => this.#fetchBlocks(object, 0, endPosition)))
    }
  }

  #fetchBlocks(object: IndexedObject, firstBlock: number, endPosition: number): void {
    const objects = this.#objects
    const { blocks } = object.index
    const chunkBytes = Math.min(REMOTE_CHUNK_BYTES, this.#windowBytes / CHUNKS_PER_WINDOW_MIN)
    for (let block = firstBlock; block < blocks.length && blocks[block]!.endPosition <= endPosition; ) {
      const key = objects.blockKey(object, block)
      // Unlike `has`, this counts as a use. The window of a slow reader would otherwise look abandoned.
      if (objects.cache.get(key) === undefined) {
        if (!objects.cache.mayReadAhead(chunkBytes)) return
        this.#watch(objects.withChunk(object, { block, sizeBytes: chunkBytes }, () => {}))
      }
      const keys = objects.cache.keysOfEntry(key)
      block += keys.length - keys.indexOf(key)
    }
  }

  /**
   * If a GET fails, this resets the bytes that the reader has consumed, from which the size of its window follows. That closes the window,
   * so that a store in trouble does not get a burst of requests for each read.
   */
  #watch(result: unknown): void {
    if (!(result instanceof Promise)) return
    result.catch(() => {
      this.#stream.consumedBytes = 0
    })
  }
}
