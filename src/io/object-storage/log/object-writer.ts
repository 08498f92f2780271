// Uploads a stretch of a partition's log as one data object and its index. A first pass over the source verifies the batches and finds the
// size and the checksum, which a PUT must know in advance. A small object is kept in memory during that pass. For a large one, the PUT
// reads the source again, so that the object is never in memory as a whole.

import { concatBytes } from '../../../base/bytes.ts'
import type { Clock } from '../../../base/clock.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Random } from '../../../base/random.ts'
import type { AbortedTransaction } from '../../../core/log/aborted-transactions.ts'
import type { EpochEntry } from '../../../core/log/epoch-history.ts'
import { BatchSelector, type ObjectBounds } from '../../../core/object-storage/batch-selector.ts'
import { IndexBuilder } from '../../../core/object-storage/index-builder.ts'
import type { ManifestEntry } from '../../../core/object-storage/manifest.ts'
import { seal } from '../../../core/object-storage/object-encoding.ts'
import { abortedOverlapping, type Block, encodeIndex } from '../../../core/object-storage/object-index.ts'
import { indexNameOf, newObjectName, type WriterTag } from '../../../core/object-storage/object-names.ts'
import { batchSizeOf } from '../../../formats/record/batch-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { OBJECT_BUFFER_MAX_BYTES } from '../../../model/object-storage/object-limits.ts'
import type { BodyChecksum, StreamedBody } from '../store/object-store.ts'
import { isRefusal } from '../store/store-checks.ts'
import type { PartitionObjects } from './partition-objects.ts'
import { loadIndexObject } from './range-files.ts'

export interface WriteContext {
  /** Where the partition's objects are in the store. */
  readonly objects: PartitionObjects
  /** What each object's name says about its writer: the leader epoch, and the version of the remote log that will include the object. */
  readonly tag: WriterTag
  readonly environment: { readonly cpu: ChecksumsAndCodecs; readonly clock: Clock; readonly random: Random }
}

export type UploadPass = 'scan' | 'checksum' | 'send'

/** Supplies the batches to upload, and what the index says about them. Any of the functions may throw to cancel the upload. */
export interface ObjectSource extends ObjectBounds {
  /** Whole batches, from the one that contains the offset. Their size determines how long the event loop is blocked. */
  read(offset: Offset): readonly Uint8Array[] | Promise<readonly Uint8Array[]>
  /** Called when the result of a `read` is no longer used. A pass may end without releasing its last one. */
  release?(batches: readonly Uint8Array[]): void
  /** Called once for each batch of the object, in order. */
  onBatch?(bytes: Uint8Array, position: number): void
  /** Called after the last `onBatch`, as is `producerState`. */
  abortedIn(
    baseOffset: Offset,
    endOffset: Offset,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]>
  producerState?(endOffset: Offset): Uint8Array | Promise<Uint8Array>
  throttle?(bytes: number, pass: UploadPass): void | Promise<void>
  /** Default: now. */
  readonly writtenAtMs?: number
}

type BatchSource = Omit<ObjectSource, 'abortedIn'>

export interface WrittenObject {
  readonly entry: ManifestEntry
  readonly epochs: readonly EpochEntry[]
}

/**
 * @throws VltavaError CORRUPT_MESSAGE if the source is damaged, OFFSET_NOT_AVAILABLE if it ends early or changes between the passes, and
 * the errors of the store. Whatever was stored by then is left to the garbage collection of unreferenced objects.
 */
export async function writeObject(context: WriteContext, source: ObjectSource): Promise<WrittenObject> {
  const { objects, tag } = context
  const { cpu, clock, random } = context.environment
  const {
    builder: { blocks, epochs, sizeBytes },
    buffered,
    checksum,
  } = await scanSource(context, source)
  const last = blocks.at(-1)
  if (last === undefined) throw noBatchError(source.baseOffset)
  const baseOffset = epochs[0]!.startOffset
  const { endOffset } = last
  const name = newObjectName('log', { ...tag, baseOffset }, random)
  const indexName = indexNameOf(name)

  const aborted = abortedOverlapping(await source.abortedIn(baseOffset, endOffset), baseOffset, endOffset)
  aborted.sort((a, b) => a.lastOffset - b.lastOffset)
  const index = encodeIndex(indexName, { baseOffset, blocks, aborted }, cpu)
  const state = await source.producerState?.(endOffset)
  const sealedState = state === undefined ? new Uint8Array(0) : seal(indexName, state, cpu)

  const { store, key } = objects.locateOwn(name)
  if (buffered !== null) await source.throttle?.(sizeBytes, 'send')
  await store.put(key, buffered ?? { ...streamedBody(context, source, last), checksum })
  await store.put(objects.locateOwn(indexName).key, concatBytes([index, sealedState]))
  const entry: ManifestEntry = {
    name,
    level: 0,
    baseOffset,
    endOffset,
    sizeBytes,
    objectCount: 1,
    maxTimestampMs: blocks.reduce((max, block) => Math.max(max, block.maxTimestampMs), -1),
    writtenAtMs: Math.floor(source.writtenAtMs ?? clock.wallMs()),
    indexBytes: index.length,
    producerStateBytes: sealedState.length,
  }
  return { entry, epochs }
}

/**
 * Writes a lost data object again under its own key. Its index has the checksum of the original, so the key never gets other bytes.
 * @returns false if the index is damaged too, the source has other bytes, or the store refuses them
 * @throws VltavaError REMOTE_STORAGE_UNAVAILABLE if another attempt may succeed
 */
export async function putBackObject(
  context: Omit<WriteContext, 'tag'>,
  entry: ManifestEntry,
  source: Pick<ObjectSource, 'read' | 'throttle'>,
): Promise<boolean> {
  const { objects, environment } = context
  const { baseOffset, endOffset } = entry
  try {
    const { object } = await loadIndexObject({ objects, cpu: environment.cpu }, entry)
    const whole = { ...source, baseOffset, endOffset, maxBytes: Number.POSITIVE_INFINITY }
    const { store, key } = objects.locateOwn(entry.name)
    await store.put(key, streamedBody(context, whole, object.index.blocks.at(-1)!))
    return true
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    if (error.code === 'REMOTE_STORAGE_UNAVAILABLE' && !isRefusal(error)) throw error
    return false
  }
}

async function scanSource(
  context: WriteContext,
  source: ObjectSource,
): Promise<{ builder: IndexBuilder; buffered: Uint8Array | null; checksum: string | null }> {
  const builder = new IndexBuilder(context.environment.cpu)
  let kept: Uint8Array[] | null = []
  let hash: BodyChecksum | null = null
  let checksum: string | null
  try {
    for await (const run of readRuns(context, source, 'scan')) {
      builder.add(run)
      for (let at = 0; at < run.length; at += batchSizeOf(run, at)) source.onBatch?.(run, at)
      if (kept !== null && builder.sizeBytes > OBJECT_BUFFER_MAX_BYTES) {
        hash = context.objects.locateOwn('').store.startChecksum?.() ?? null
        if (hash !== null) for (const earlier of kept) await hash.update(earlier)
        kept = null
      }
      // The source may overwrite the run after its release.
      kept?.push(new Uint8Array(run))
      if (hash !== null) await hash.update(run)
    }
  } finally {
    checksum = hash === null ? null : await hash.finish()
  }
  return { builder, buffered: kept === null ? null : concatBytes(kept), checksum }
}

function streamedBody(
  context: Pick<WriteContext, 'environment'>,
  source: BatchSource,
  last: Block,
): StreamedBody {
  return {
    sizeBytes: last.endPosition,
    async *pieces(purpose) {
      let position = 0
      let checksum = 0
      for await (const run of readRuns(context, source, purpose)) {
        position += run.length
        checksum = context.environment.cpu.crc32c(run, checksum)
        const isLast = position >= last.endPosition
        // If the source has changed since the first pass, withhold the last piece, so that the store cannot complete the PUT.
        if (isLast && (position !== last.endPosition || checksum !== last.checksum)) break
        yield run
        if (isLast) return
      }
      throw new VltavaError(
        'OFFSET_NOT_AVAILABLE',
        `The batches from offset ${source.baseOffset} changed during their upload; try again.`,
      )
    },
  }
}

/** Reads the object's batches from the source, and yields them as *runs*: buffers of consecutive whole batches. */
async function* readRuns(
  { environment }: Pick<WriteContext, 'environment'>,
  source: BatchSource,
  pass: UploadPass,
): AsyncGenerator<Uint8Array> {
  const selector = new BatchSelector(source, environment.cpu)
  while (!selector.isComplete) {
    const batches = await source.read(selector.nextOffset)
    const runs = batches.flatMap((bytes) => selector.select(bytes))
    if (runs.length === 0 && !selector.isComplete) throw noBatchError(selector.nextOffset)
    await source.throttle?.(
      runs.reduce((sum, run) => sum + run.length, 0),
      pass,
    )
    yield* runs
    source.release?.(batches)
    // Yield to the event loop. A source in memory would otherwise keep producers waiting for the whole object (OBJ-27).
    if (!selector.isComplete) await new Promise<void>((resolve) => environment.clock.afterPendingIo(resolve))
  }
}

function noBatchError(offset: Offset): VltavaError {
  return new VltavaError(
    'OFFSET_NOT_AVAILABLE',
    `The log has no whole batch to upload at offset ${offset}; try again.`,
  )
}
