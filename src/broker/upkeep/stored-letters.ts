// Reads the letters in a replica's own segments, including those of aborted and open transactions, so that the copies of an erased key's
// records can be removed. A letter is a dead letter or its replay: a copy of another record, with headers that name that source. The result
// and the progress of a job name the job in the same way, and count as letters too.
import type { RecordCopy } from '../../formats/protocol/erasure.ts'
import { isControl, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { forEachBatch, RecordCursor } from '../../formats/record/batch-reader.ts'
import { decompressStoredBatch } from '../../formats/record/batch-validation.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { LOOKUP_KEY_MAX_BYTES } from '../../model/keys.ts'
import type { CopySource } from '../../model/queues/dead-letter-format.ts'
import { parseCopies } from '../../model/queues/result-source.ts'
import { hasWorkerTopicPrefix, isInternalTopicName } from '../../model/topic-name.ts'

/** Read or decompressed in one step: a few milliseconds of work. */
const CHUNK_BYTES = 256 * 1024
/**
 * `holdsLetters` starts its read of the log's end this far back, because the last record can be followed by the markers of a few
 * transactions.
 */
const PROBED_TAIL_OFFSETS = 4
const PROBE_BYTES = 16 * 1024

/** A letter of a letter has two sources, and appears once for each. */
export interface StoredLetter {
  readonly offset: Offset
  /** The offset after its batch. */
  readonly batchEndOffset: Offset
  /** The key of the source, shortened to one byte more than the longest key that can be erased. */
  readonly key: Uint8Array | null
  readonly source: CopySource
}

/** The facts about a topic that tell its letters from records that only carry the same headers. */
export interface LetterTopic {
  readonly name: string
  /**
   * A topic with a key index may hold the state of an application, and its keys can be erased directly. So a record counts as a letter
   * there only if that is certain.
   */
  readonly hasKeyIndex: boolean
}

interface LetterChunk {
  readonly letters: readonly StoredLetter[]
  readonly nextOffset: Offset
  readonly sizeBytes: number
}

/** The first offset that is in the segments and not deleted. */
export function firstLocalOffset(log: PartitionLog): Offset {
  return Math.max(log.firstReadableOffset, log.localLogStartOffset)
}

/**
 * Reads at least one batch. It passes over a corrupt range, whose repair changes `log.compaction.revision`.
 * @throws VltavaError as `log.read` does, and OFFSET_NOT_AVAILABLE if the log has shrunk
 */
export async function readLetters(
  log: PartitionLog,
  topic: LetterTopic,
  offset: Offset,
  maxBytes: number = CHUNK_BYTES,
): Promise<LetterChunk> {
  const corrupt = log.health.corruptRangeAt(offset)
  if (corrupt !== undefined) return { letters: [], nextOffset: corrupt.endOffset, sizeBytes: 0 }
  const parts = await log.read({ offset, endOffset: log.logEndOffset, maxBytes, atLeastOneBatch: true })
  if (parts.length === 0) throw new VltavaError('OFFSET_NOT_AVAILABLE')
  const chunk = { letters: [] as StoredLetter[], nextOffset: offset, sizeBytes: 0 }
  for (const part of parts)
    forEachBatch(part, (position, sizeBytes) => {
      if (chunk.sizeBytes >= maxBytes) return
      const batch = part.subarray(position, position + sizeBytes)
      chunk.nextOffset = nextOffsetOf(batch, 0)
      chunk.sizeBytes += sizeBytes
      const decompressed = decompressStoredBatch(batch, log.context.cpu)
      if (isControl(batch, 0) || decompressed instanceof VltavaError) return
      chunk.sizeBytes += decompressed?.length ?? 0
      for (const cursor = new RecordCursor(batch, decompressed); cursor.next(); ) {
        if (cursor.offset < offset) continue
        for (const { source, key: whole } of sourcesOfLetter(log, topic, cursor)) {
          const key = whole?.subarray(0, LOOKUP_KEY_MAX_BYTES + 1)
          const place = { offset: cursor.offset, batchEndOffset: chunk.nextOffset }
          chunk.letters.push({ ...place, key: key === undefined ? null : new Uint8Array(key), source })
        }
      }
    })
  log.context.readBuffers.recycle(parts)
  return chunk
}

export function sourcesOfLetter(log: PartitionLog, topic: LetterTopic, record: RecordCursor): RecordCopy[] {
  if (record.headersCount === 0) return []
  const stored = {
    topic: topic.name,
    key: record.key(),
    headers: record.headers(log.context.cpu),
  }
  return parseCopies(stored, topic.hasKeyIndex)
}

/**
 * Whether the topic has a default name for dead letters or retries, or the log has a letter among its first or last records. Any topic can
 * be chosen for dead letters, and reading all of every topic would cost too much. Throws as `readLetters` does.
 */
export async function holdsLetters(topic: LetterTopic, log: PartitionLog): Promise<boolean> {
  if (hasWorkerTopicPrefix(topic.name)) return true
  if (isInternalTopicName(topic.name)) return false
  const startOffset = firstLocalOffset(log)
  for (const offset of new Set([startOffset, Math.max(startOffset, log.logEndOffset - PROBED_TAIL_OFFSETS)]))
    if (await hasLetterNear(log, topic, offset)) return true
  return false
}

/**
 * Whether erased letters may have been removed from the log. Their removal leaves no erasure marker, and only raises `compactedBelow`, as a
 * compaction does. That is taken for a removal if the topic has a default name for dead letters or retries, if it is not a compacted topic,
 * or if an erasure has rewritten a segment since the log was opened.
 */
export function mayHaveLostLetters(topic: string, { compaction }: PartitionLog): boolean {
  if (compaction.compactedBelow === 0 || isInternalTopicName(topic)) return false
  return hasWorkerTopicPrefix(topic) || !compaction.isEnabled || compaction.erasureCount > 0
}

/**
 * Whether about PROBE_BYTES from the offset on have a letter. That can take several reads, because a read ends with its segment, and
 * removed letters leave empty batches.
 */
async function hasLetterNear(log: PartitionLog, topic: LetterTopic, startOffset: Offset): Promise<boolean> {
  let [offset, readBytes] = [startOffset, 0]
  while (offset < log.logEndOffset && readBytes < PROBE_BYTES) {
    const { letters, nextOffset, sizeBytes } = await readLetters(log, topic, offset, PROBE_BYTES)
    if (letters.length > 0) return true
    offset = nextOffset
    readBytes += sizeBytes
  }
  return false
}
