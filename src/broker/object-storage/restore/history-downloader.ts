// A restore can leave a topic's records in the object store, where they are read in place. This file downloads such records to the
// replicas, once an operator has asked for it. Each replica extends its own log backwards, while the partition serves clients. When all
// replicas report the earlier log start, the leader commits to the metadata that the download is finished.
import { NEVER, type TaskLoop, type TaskRun } from '../../../base/async/task-scope.ts'
import { byteSize } from '../../../base/display.ts'
import { RateLimitedLog } from '../../../base/log.ts'
import { type Backoff, backoffDelayMs } from '../../../base/pacing.ts'
import { lacksRemoteEpochs } from '../../../core/log/remote-part.ts'
import { type ClusterImage, hostsOf, type TopicImage } from '../../../core/metadata/cluster-image.ts'
import {
  type InPlacePartition,
  type InPlaceTopic,
  inPlaceTopics,
} from '../../../core/metadata/object-storage/in-place-history.ts'
import { downloadableBytes } from '../../../core/metadata/object-storage/restore-step.ts'
import { UNKNOWN } from '../../../core/replication/isr.ts'
import { baseOffsetOf, batchSizeOf, nextOffsetOf } from '../../../formats/record/batch-format.ts'
import type { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { RELATIVE_OFFSET_MAX } from '../../../io/storage/segment/segment-indexes.ts'
import { VltavaError } from '../../../model/errors.ts'
import { type Offset, partitionKey, type TopicId } from '../../../model/ids.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import { RESTORE_STEP_ENTRIES_MAX } from '../../../model/object-storage/restore-state.ts'
import type { Partition } from '../../partition/partition.ts'
import type { StoreContext } from '../common/store-context.ts'
import { partitionObjectsOf } from '../reads/object-stores.ts'
import { restoredBatches } from '../reads/remote-history.ts'
import { commitInPlaceChange } from './restore-access.ts'

const CHECK_INTERVAL_MS = 250
const BACKOFF: Backoff = { baseMs: CHECK_INTERVAL_MS, maxMs: 10_000 }
/** Small objects are joined into segments of about this size. It is also the most work that a restart repeats. */
const SEGMENT_TARGET_BYTES = 64 * 1024 * 1024

export interface LocalDownload {
  readonly topic: TopicImage
  readonly remainingBytes: number
  readonly problem: string | null
}

interface Failure {
  readonly problem: string
  readonly count: number
  readonly retryAtMs: number
}

export class HistoryDownloader {
  readonly #context: StoreContext
  readonly #loop: TaskLoop
  readonly #log: RateLimitedLog
  readonly #failures = new Map<TopicId, Failure>()
  #cached: { readonly topics: ClusterImage['topics']; readonly inPlace: readonly InPlaceTopic[] } | null =
    null
  #isChecking = false

  constructor(context: StoreContext) {
    this.#context = context
    this.#log = new RateLimitedLog(context.environment)
    this.#loop = context.tasks.whenWoken({ name: 'history-download', onError: 'fatal' }, async (run) => {
      const hasProgressed = await this.#takeTurn(run)
      this.#isChecking = this.#wanted.length > 0
      if (!this.#isChecking) return NEVER
      return hasProgressed ? 0 : CHECK_INTERVAL_MS
    })
  }

  onImage(): void {
    if (!this.#isChecking && this.#wanted.length > 0) this.#loop.wake()
  }

  /** The topics of the whole cluster that are read in place. A cluster that has never restored anything pays nothing for this. */
  get inPlaceTopics(): readonly InPlaceTopic[] {
    const image = this.#context.image()
    if (image.restores.size === 0) return []
    if (this.#cached?.topics !== image.topics)
      this.#cached = { topics: image.topics, inPlace: inPlaceTopics(image) }
    return this.#cached.inPlace
  }

  get downloads(): LocalDownload[] {
    return this.#wanted.map((wanted) => ({
      topic: wanted.topic,
      remainingBytes: this.#remainingBytes(wanted),
      problem: this.#failures.get(wanted.topic.topicId)?.problem ?? null,
    }))
  }

  get #wanted(): InPlaceTopic[] {
    return this.inPlaceTopics.filter(({ state }) => state === 'downloading')
  }

  /**
   * Downloads the next segments of one topic. It advances only one, so that this topic has the free space that it was checked against.
   * Resolves to whether anything was downloaded.
   */
  async #takeTurn(run: TaskRun): Promise<boolean> {
    const wanted = this.#wanted
    const wantedIds = new Set(wanted.map(({ topic }) => topic.topicId))
    for (const topicId of this.#failures.keys()) if (!wantedIds.has(topicId)) this.#failures.delete(topicId)
    const { clock } = this.#context.environment
    for (const download of wanted) {
      const { topicId, name } = download.topic
      const failure = this.#failures.get(topicId)
      if (clock.monotonicMs() < (failure?.retryAtMs ?? 0)) continue
      try {
        const hasProgressed = await this.#advance(download)
        this.#failures.delete(topicId)
        if (hasProgressed) return true
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        if (this.#context.tasks.isStopped) return false
        const count = (failure?.count ?? 0) + 1
        const retryAtMs = clock.monotonicMs() + backoffDelayMs(BACKOFF, count)
        this.#failures.set(topicId, { problem: error.message, count, retryAtMs })
        run.recordFailure(error)
        this.#log.warn('history-download-stalled', { topic: name, reason: error.message })
      }
    }
    return false
  }

  /** Gives each partition one more segment. A damaged object of one partition does not hold up the others. */
  async #advance(download: InPlaceTopic): Promise<boolean> {
    const { topic, partitions } = download
    await this.#commitFinished(download)
    const neededBytes = this.#remainingBytes(download)
    const freeBytes = downloadableBytes(this.#context.directory.spareBytes ?? Number.POSITIVE_INFINITY)
    if (neededBytes > freeBytes)
      throw new VltavaError(
        'DISK_FULL',
        `The records need ${byteSize(neededBytes)}, and the disk can spare ${byteSize(freeBytes)}. Add disk space, or move replicas to other brokers.`,
      )
    let hasProgressed = false
    let failure: VltavaError | null = null
    for (const { partition } of partitions) {
      const replica = this.#context.registry.find(partitionKey(topic.topicId, partition))
      if (replica === null || !this.#isWanted(replica)) continue
      const startOffset = replica.log.localLogStartOffset
      try {
        await this.#prependSegment(replica)
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        failure ??= new VltavaError(error.code, `Partition ${partition}: ${error.message}`)
      }
      hasProgressed ||= replica.log.localLogStartOffset < startOffset
    }
    if (failure !== null && !hasProgressed) throw failure
    return hasProgressed
  }

  /** Downloads the records just before the replica's local log, and puts them in front of it as one segment. */
  async #prependSegment(replica: Partition): Promise<void> {
    const { stores, reader, environment, image } = this.#context
    const { log, topicId, partition } = replica
    const { remoteRange: range, localLogStartOffset: endOffset } = log
    // Skip a replica that has all records already, or that does not know the leader epochs of the objects yet.
    if (range === null || endOffset <= range.startOffset || lacksRemoteEpochs(log)) return
    if (log.hasGap)
      throw new VltavaError(
        'CORRUPT_MESSAGE',
        'Records between the object store and the local log are missing.',
      )
    const objects = partitionObjectsOf(stores, image(), topicId, partition)
    const maxBytes = Math.min(SEGMENT_TARGET_BYTES, log.settings.segmentBytes)
    const fromOffset = await this.#segmentStart(objects, range, { endOffset, maxBytes })
    // Transaction markers become empty batches, because a log that has never appended a marker would not hide one from consumers.
    const runs = restoredBatches(
      { reader, objects, range, cpu: environment.cpu, withoutMarkers: true },
      fromOffset,
    )
    // The log can start inside its first batch.
    const first = await runs.next()
    if (first.done === true) return
    await log.prependHistory({
      baseOffset: baseOffsetOf(first.value, 0),
      endOffset,
      batches: batchesBelow(endOffset, first.value, runs),
      onPrepended: () => replica.historyPrepended(),
    })
  }

  /** The first offset of the next segment to prepend. It goes back from `endOffset` by whole objects, at least one. */
  async #segmentStart(
    objects: PartitionObjects,
    range: RemoteRange,
    { endOffset, maxBytes }: { readonly endOffset: Offset; readonly maxBytes: number },
  ): Promise<Offset> {
    let offset = endOffset
    for (let sizeBytes = 0; offset > range.startOffset; ) {
      const object = await this.#context.reader.objectAt(objects, range, offset - 1)
      sizeBytes += object.sizeBytes
      const isFull = sizeBytes > maxBytes || endOffset - object.baseOffset > RELATIVE_OFFSET_MAX
      if (isFull && offset < endOffset) break
      offset = object.baseOffset
    }
    return Math.max(offset, range.startOffset)
  }

  async #commitFinished({ topic: { topicId }, partitions }: InPlaceTopic): Promise<void> {
    const finished = partitions
      .filter((partition) => this.#isOnAllReplicas(topicId, partition))
      .slice(0, RESTORE_STEP_ENTRIES_MAX)
      .map(({ partition, leaderEpoch }) => ({ topicId, partition, leaderEpoch }))
    if (finished.length > 0)
      await commitInPlaceChange(this.#context, { type: 'finish', partitions: finished })
  }

  /**
   * Whether this broker leads the partition, and every replica has all restored records, as has every standby (a node that copies all
   * partitions without being a replica). An early log start alone does not prove that, because an empty log can have one too. So each must
   * also have fsynced up to the end of the restored records. A partition that still has a `source` reads from its backup, and is not
   * finished.
   */
  #isOnAllReplicas(
    topicId: TopicId,
    { partition, leaderEpoch, replicas, remoteLog }: InPlacePartition,
  ): boolean {
    const { registry, nodeId, image } = this.#context
    const leader = registry.find(partitionKey(topicId, partition))?.leader
    const { startOffset, endOffset } = remoteLog.range
    if (leader?.leaderEpoch !== leaderEpoch || remoteLog.source !== null) return false
    const { log, stateMachine } = leader
    if (log.health.corruptRanges.length > 0) return false
    return hostsOf(image(), { replicas }).every((brokerId) => {
      const start =
        brokerId === nodeId ? log.localLogStartOffset : stateMachine.followerLogStartOffset(brokerId)
      return start !== UNKNOWN && start <= startOffset && stateMachine.hasFlushed(brokerId, endOffset)
    })
  }

  #isWanted({ remote, isClosed }: Partition): boolean {
    return remote?.remoteLog.inPlace === 'downloading' && !isClosed && !this.#context.tasks.isStopped
  }

  #remainingBytes({ topic, partitions }: InPlaceTopic): number {
    let bytes = 0
    for (const { partition, remoteLog } of partitions) {
      const { startOffset, endOffset, sizeBytes } = remoteLog.range
      const log = this.#context.registry.find(partitionKey(topic.topicId, partition))?.log
      const missing = Math.min(endOffset, log?.localLogStartOffset ?? 0) - startOffset
      if (missing > 0) bytes += Math.ceil((sizeBytes * missing) / (endOffset - startOffset))
    }
    return bytes
  }
}

/** Yields the batches below `endOffset`, which is the start of the local log and so at a batch boundary. The objects may go further. */
async function* batchesBelow(
  endOffset: Offset,
  first: Uint8Array,
  rest: AsyncIterator<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  for (let run: Uint8Array | undefined = first; run !== undefined; run = (await rest.next()).value) {
    let at = 0
    let offset = 0
    for (; at < run.length && offset < endOffset; at += batchSizeOf(run, at)) offset = nextOffsetOf(run, at)
    yield run.subarray(0, at)
    if (offset >= endOffset) return
  }
}
