// Changes the remote log of one partition (its part in the object store) during one leadership. Every change writes its objects, then its
// manifest, and then asks the controller to replace the version that it started from. So a crash at any step leaves only garbage (OBJ-03),
// and of two concurrent changes one fails.
//
// The metadata has the remote log's version and its `range`: its offsets, and the manifest that lists its objects. That manifest is null
// while there are no objects. To commit is to have the controller store a new range. Each object also has the state of the idempotent
// producers at its end.

import type { RateLimitedLog } from '../../../base/log.ts'
import type { AbortedTransaction } from '../../../core/log/aborted-transactions.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import { uploadTimeOf } from '../../../core/object-storage/tiering.ts'
import { fromWireError, type ResponseOf } from '../../../formats/protocol/api.ts'
import type { commitRemoteLog } from '../../../formats/protocol/peer/object-store.ts'
import {
  type ManifestContext,
  replaceObjects,
  updateRange,
  type WrittenObject,
} from '../../../io/object-storage/log/object-writer.ts'
import type { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { ProducerTracker } from '../../../io/object-storage/log/producer-tracker.ts'
import { isDamage } from '../../../io/object-storage/log/range-check.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch, Offset, TopicPartition } from '../../../model/ids.ts'
import type { OffsetRange } from '../../../model/object-storage/offset-ranges.ts'
import {
  emptyRange,
  type RemoteLog,
  type RemoteLogCommit,
  type RemoteRange,
  WRITER_ID_DIGITS,
} from '../../../model/object-storage/remote-log.ts'
import type { Partition } from '../../partition/partition.ts'
import type { Replica } from '../../partition/replica-read.ts'
import type { StoreContext } from '../common/store-context.ts'
import { partitionObjectsOf } from '../reads/object-stores.ts'

/** What the leaders of a broker's tiered partitions share. */
export interface TieringContext extends StoreContext {
  /** Resolves to the controller's decision, which this broker has then usually applied. Rejects if the outcome is unknown. */
  readonly commit: (commit: RemoteLogCommit) => Promise<CommitResult>
  readonly uploadCounters: UploadCounters
  readonly warnings: RateLimitedLog
}

export type CommitResult = ResponseOf<typeof commitRemoteLog>['partitions'][number]

export interface UploadCounters {
  uploadedBytes: number
  uploadedObjects: number
  repairedObjects: number
  /** Failed attempts to upload or to apply retention. */
  failures: number
}

/** The replica that may commit changes of the remote log. */
export interface ElectedLeader extends Replica, TopicPartition {
  /**
   * `loading`: the broker is elected, but does not serve yet, because its log is behind the objects or diverges from them. The high
   * watermark is then the end of the objects.
   */
  readonly kind: 'leader' | 'loading'
  readonly leaderEpoch: LeaderEpoch
  readonly highWatermark: Offset
}

/** The records with which a damaged data object or manifest is replaced. */
export interface Replacement extends OffsetRange {
  readonly name: string
  readonly read: (offset: Offset) => Promise<readonly Uint8Array[]>
  readonly aborted: readonly AbortedTransaction[]
  /** When the damaged data object was written, so that retention does not start anew; null for a manifest. */
  readonly writtenAtMs: number | null
}

/** The finished steps of an append, which a retry skips. They are valid only while the version stays. */
interface UnfinishedAppend {
  readonly version: number
  readonly object: WrittenObject
  range: RemoteRange | null
}

export class RemoteLogWriter {
  readonly #partition: Partition
  readonly #role: ElectedLeader
  readonly #context: TieringContext
  readonly #writerId: number
  #unfinished: UnfinishedAppend | null = null
  /** The highest version that the controller has reported. */
  #reportedVersion = 0
  /** The highest version for which something may have been written to the store. */
  #attemptedVersion = 0

  constructor(context: TieringContext, partition: Partition, role: ElectedLeader) {
    this.#partition = partition
    this.#role = role
    this.#context = context
    this.#writerId = context.environment.random.below(16 ** WRITER_ID_DIGITS)
  }

  get current(): RemoteLog {
    return this.#partition.remote?.remoteLog ?? { version: 0, range: emptyRange(0), source: null }
  }

  /** Whether the controller has reported a newer version than this broker's metadata has, so that any change would be refused. */
  get isStale(): boolean {
    return this.current.version < this.#reportedVersion
  }

  /** Whether a failed change may have left objects. The garbage collector keeps them for as long as they could still be committed. */
  get hasUncommittedObjects(): boolean {
    return this.#attemptedVersion > this.current.version
  }

  /** The first offset that is not in the store. */
  get nextOffset(): Offset {
    const { manifest, endOffset } = this.current.range
    return manifest === null ? Math.max(endOffset, this.#role.log.firstReadableOffset) : endOffset
  }

  get objects(): PartitionObjects {
    const { stores, newestImage } = this.#context
    return partitionObjectsOf(stores, newestImage(), this.#role.topicId, this.#role.partition)
  }

  /** Uploads and commits the next object below the last stable offset, and resolves to its size. */
  async append(maxBytes: number): Promise<number> {
    const { version, range } = this.current
    const write = this.#beginWrite(version)
    if (this.#unfinished?.version !== version)
      this.#unfinished = { version, object: await this.#uploadObject(write, maxBytes), range: null }
    const append = this.#unfinished
    // The first object can begin with a batch that is partly deleted.
    const startOffset = range.manifest === null ? this.#role.log.firstReadableOffset : range.startOffset
    this.#requireVersion(version)
    append.range ??= await updateRange(write, range, { append: [append.object], startOffset })
    await this.#commit(version, append.range, append.object.entry.baseOffset)
    this.#context.reader.forgetRoot(write.objects, range)
    this.#unfinished = null
    return append.object.entry.sizeBytes
  }

  /** Commits a new log start offset. It needs the store only if some objects stay. */
  async advanceStart(startOffset: Offset): Promise<void> {
    const { version, range } = this.current
    if (startOffset <= range.startOffset) return
    const trimmed =
      startOffset >= range.endOffset
        ? emptyRange(startOffset)
        : await updateRange(this.#beginWrite(version), range, { startOffset }).catch((error: unknown) => {
            if (!isDamage(error)) throw error
            // If a manifest is damaged, commit only the new start offset, and leave dropping the objects to the repair. Deleting records is
            // how an operator gets rid of lost objects, so it must work without the manifests.
            this.#context.damage.suspect(this.#role, startOffset)
            return { ...range, startOffset }
          })
    await this.#commit(version, trimmed, null)
  }

  /** Uploads and commits new objects in the place of damaged ones of this version. */
  async replace(version: number, replacements: readonly Replacement[]): Promise<void> {
    const { range } = this.current
    const write = this.#beginWrite(version)
    const written = new Map<string, readonly WrittenObject[]>()
    const states = new Map<Offset, Uint8Array>()
    for (const replacement of replacements) {
      const previous = states.get(replacement.startOffset) ?? (await this.#producerStateBefore(replacement))
      const { objects, state } = await this.#uploadAgain({ ...write, version }, replacement, previous)
      written.set(replacement.name, objects)
      states.set(replacement.endOffset, state)
    }
    await this.#commit(version, await replaceObjects(write, range, written), null)
  }

  /** Commits the same range again, which turns the uncommitted objects into garbage (OBJ-10). */
  abandon(): Promise<void> {
    return this.#commit(this.current.version, this.current.range, null)
  }

  /** From this call on, `hasUncommittedObjects` is true until the next version is committed. */
  #beginWrite(version: number): ManifestContext {
    const { environment, reader, probe } = this.#context
    this.#requireVersion(version)
    if (probe.problem !== null) throw new VltavaError('REMOTE_STORAGE_UNAVAILABLE', probe.problem)
    this.#attemptedVersion = version + 1
    const tag = { leaderEpoch: this.#role.leaderEpoch, version: version + 1, writerId: this.#writerId }
    return { environment, reader, objects: this.objects, tag }
  }

  async #uploadAgain(
    { objects, tag, version }: ManifestContext & { readonly version: number },
    { startOffset, endOffset, read, aborted, writtenAtMs }: Replacement,
    previous: Uint8Array | null,
  ): Promise<{ objects: WrittenObject[]; state: Uint8Array }> {
    const { uploader, clockCheck } = this.#context
    const written: WrittenObject[] = []
    let state = previous
    for (let baseOffset = startOffset; baseOffset < endOffset; baseOffset = written.at(-1)!.entry.endOffset) {
      const producers = this.#trackProducers(state)
      const object = await uploader.upload(this.#role, {
        objects,
        tag,
        baseOffset,
        endOffset,
        read,
        isBorrowed: true,
        abortedIn: () => aborted,
        writtenAtMs: writtenAtMs ?? uploadTimeOf(await clockCheck.now()),
        checkCancelled: () => this.#requireVersion(version),
        onBatch: (bytes, position) => producers.apply(bytes, position),
        producerState: (offset) => {
          state = producers.encode(offset)
          return state
        },
      })
      if (object.entry.baseOffset < baseOffset && baseOffset > this.current.range.startOffset)
        throw new VltavaError(
          'CORRUPT_MESSAGE',
          `No batch starts at offset ${baseOffset}, where an object ends.`,
        )
      written.push(object)
    }
    return { objects: written, state: state! }
  }

  #trackProducers(previous: Uint8Array | null): ProducerTracker {
    const { environment, settings, newestImage } = this.#context
    const { topicId, partition } = this.#role
    return new ProducerTracker({
      cpu: environment.cpu,
      directory: partitionDirectory(newestImage().clusterId!, topicId, partition),
      previous,
      wallMs: environment.clock.wallMs(),
      expirationMs: settings.producerIdExpirationMs,
    })
  }

  /**
   * The state of the idempotent producers at the start of the range, from the object before it. null if that object is absent or damaged,
   * or if compaction may have removed the marker of a transaction that is open in that state. Each producer then reenters the state with
   * its next batch.
   */
  async #producerStateBefore({ startOffset }: OffsetRange): Promise<Uint8Array | null> {
    const { reader } = this.#context
    const { range } = this.current
    if (startOffset <= range.startOffset || startOffset < this.#role.log.compaction.removedBelow) return null
    try {
      return await reader.producerState(
        this.objects,
        await reader.objectAt(this.objects, range, startOffset - 1),
      )
    } catch (error) {
      if (isDamage(error)) return null
      throw error
    }
  }

  async #uploadObject({ objects, tag }: ManifestContext, maxBytes: number): Promise<WrittenObject> {
    const { uploader, clockCheck } = this.#context
    const { bounds } = this.#role
    const { current, nextOffset } = this
    const producers = this.#trackProducers(await this.#producerStateAtEnd(objects, current.range))
    return await uploader.upload(this.#role, {
      objects,
      tag,
      baseOffset: nextOffset,
      endOffset: bounds.lastStableOffset,
      maxBytes,
      writtenAtMs: uploadTimeOf(await clockCheck.now()),
      checkCancelled: () => this.#requireVersion(current.version),
      onBatch: (bytes, position) => producers.apply(bytes, position),
      producerState: (endOffset) => producers.encode(endOffset),
    })
  }

  async #producerStateAtEnd(objects: PartitionObjects, range: RemoteRange): Promise<Uint8Array | null> {
    const { reader, environment } = this.#context
    const { topicId, partition, log } = this.#role
    // Start without a state if there is no object yet, or if compaction may have removed the marker of a transaction that is open at the
    // end of the objects. That transaction would otherwise stay open for ever.
    if (range.manifest === null || range.endOffset < log.compaction.removedBelow) return null
    const last = await reader.objectAt(objects, range, range.endOffset - 1)
    try {
      return await reader.producerState(objects, last)
    } catch (error) {
      if (!isDamage(error)) throw error
      this.#context.damage.suspect(this.#role, range.endOffset - 1)
      // Go on without the state, which each producer reenters with its next batch. Giving up would fill the disk for good.
      environment.log.error('remote-producer-state-lost', { topicId, partition, reason: error.message })
      return null
    }
  }

  /** @param appendedFrom the base offset of the appended object; null for any other change */
  async #commit(previousVersion: number, range: RemoteRange, appendedFrom: Offset | null): Promise<void> {
    this.#requireVersion(previousVersion)
    const { topicId, partition, leaderEpoch } = this.#role
    const commit = {
      topicId,
      partition,
      leaderEpoch,
      previousVersion,
      range,
      appendedFrom,
      writerId: this.#writerId,
    }
    const { error, version } = await this.#context.commit(commit)
    this.#reportedVersion = Math.max(this.#reportedVersion, version)
    if (error !== null) throw fromWireError(error)
  }

  #requireVersion(version: number): void {
    if (this.#role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    if (this.current.version !== version)
      throw new VltavaError('INVALID_UPDATE_VERSION', 'The remote log has changed meanwhile; try again.')
  }
}
