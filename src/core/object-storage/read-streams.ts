// Decides how much to read ahead from the object store. A stream is a sequence of reads of which each begins where the previous one ended,
// as a consumer's do.
//
// A single read fetches only what it needs, and the read-ahead of a stream grows with what it has read. The streams share the cache, so
// with many of them each gets less. Otherwise they would evict each other's data before it is used (OBJ-13).
import type { Offset } from '../../model/ids.ts'
import {
  REMOTE_CHUNK_BYTES,
  REMOTE_READ_AHEAD_MAX_BYTES,
  REMOTE_READER_IDLE_MS,
  REMOTE_READERS_MAX,
} from '../../model/object-storage/object-limits.ts'

/** Bytes of read-ahead for each byte consumed. */
const READ_AHEAD_GROWTH = 8

export interface ReadStream {
  /** The partition's key prefix in the object store. */
  readonly directory: string
  /** The start, end and size of the latest read. */
  offset: Offset
  nextOffset: Offset
  readBytes: number
  /** The total size of the reads before the latest one. */
  consumedBytes: number
  usedAtMs: number
  /** The cache key of the chunk in which the latest read began. */
  chunkKey: string | null
}

export class ReadStreams {
  readonly #budgetBytes: number
  /** Least recently used first. */
  #streams: readonly ReadStream[] = []

  constructor(budgetBytes: number) {
    this.#budgetBytes = budgetBytes
  }

  /**
   * The most that a read should fetch before any read-ahead: one chunk, which is the unit of the cache, or less if the streams are too many
   * for that. Call it after `onRead`.
   */
  get demandBytes(): number {
    return Math.min(REMOTE_CHUNK_BYTES, this.#budgetBytes / this.#streams.length)
  }

  /** Returns the stream that this read continues or repeats, or a new one. */
  onRead(directory: string, offset: Offset, nowMs: number): ReadStream {
    const stream = this.#streams.findLast(
      (known) => known.offset <= offset && offset <= known.nextOffset && known.directory === directory,
    ) ?? {
      directory,
      offset,
      nextOffset: offset,
      readBytes: 0,
      consumedBytes: 0,
      usedAtMs: nowMs,
      chunkKey: null,
    }
    if (offset > stream.offset) stream.consumedBytes += stream.readBytes
    stream.offset = offset
    stream.usedAtMs = nowMs
    const others = this.#streams.filter(
      (other) => other !== stream && nowMs - other.usedAtMs < REMOTE_READER_IDLE_MS,
    )
    this.#streams = [...others.slice(1 - REMOTE_READERS_MAX), stream]
    return stream
  }

  readAheadBytes({ consumedBytes }: ReadStream): number {
    const sequential = this.#streams.filter((stream) => stream.consumedBytes > 0).length
    const shareBytes = this.#budgetBytes / Math.max(1, sequential)
    return Math.min(consumedBytes * READ_AHEAD_GROWTH, shareBytes, REMOTE_READ_AHEAD_MAX_BYTES)
  }
}
