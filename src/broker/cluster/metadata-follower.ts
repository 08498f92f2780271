// Keeps this broker's *image*, the cluster's metadata in memory, up to date. It fetches the committed entries of the metadata log
// from the active controller and applies them, or downloads a snapshot if the controller no longer has those entries.
//
// Each fetch names the latest metadata that this broker has seen, in this run or an earlier one. A controller whose log lacks that metadata
// refuses the fetch, which is called a *conflict* here.
import type { TaskRun } from '../../base/async/task-scope.ts'
import { messageWithCauses } from '../../base/errors.ts'
import { type ClusterImage, EMPTY_IMAGE, isSoleVoter } from '../../core/metadata/cluster-image.ts'
import { applyBatch } from '../../core/metadata/image-apply.ts'
import { metadataBatchSchema } from '../../core/metadata/metadata-records.ts'
import { fetchMetadata } from '../../formats/protocol/peer/broker-lifecycle.ts'
import { decodeWire } from '../../formats/protocol/wire/codec.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { MetadataOffset, TopicId } from '../../model/ids.ts'
import type { MetadataPosition } from '../../model/metadata-lineage.ts'
import type { BrokerContext } from './broker-context.ts'
import type { LeaseKeeper } from './lease-keeper.ts'
import { downloadSnapshot } from './snapshot-fetch.ts'

/** The controller holds a metadata fetch for at most this long while it has no new entries. */
const FETCH_WAIT_MS = 1_000
const FETCH_MAX_BYTES = 4 * 1024 * 1024
const RETRY_PAUSE_MS = 50
/** The pause after a conflict is longer, because a conflict lasts until another controller is active. */
const CONFLICT_PAUSE_MS = 500

export interface ImageChange {
  readonly before: ClusterImage
  readonly after: ClusterImage
  readonly deletedTopics: readonly TopicId[]
}

type FetchedMetadata = { readonly committed: MetadataPosition | undefined } & (
  | {
      readonly kind: 'entries'
      readonly firstOffset: MetadataOffset
      readonly entries: readonly (Uint8Array | null)[]
    }
  | { readonly kind: 'snapshot'; readonly image: ClusterImage }
)

export class MetadataFollower {
  readonly #context: BrokerContext
  readonly #lease: LeaseKeeper
  /** Leads to `#onImageFetched` in broker-node.ts, which gives the image to the partitions. */
  readonly #onImage: (change: ImageChange) => void
  #image: ClusterImage = EMPTY_IMAGE
  /**
   * How many of the last applied entries were empty. An empty entry (null) marks a change of the Raft leader, and has no records. A
   * controller on an old copy of its disk may have lost such entries, and used their offsets for records. Each fetch therefore reports this
   * count, and the response then starts at those records, at a `firstOffset` below the requested offset.
   */
  #emptyEntries = 0
  #imageConfirmedAtMs: number
  #conflict: string | null = null

  constructor(context: BrokerContext, lease: LeaseKeeper, onImage: (change: ImageChange) => void) {
    this.#context = context
    this.#lease = lease
    this.#onImage = onImage
    this.#imageConfirmedAtMs = context.environment.clock.monotonicMs()
  }

  get image(): ClusterImage {
    return this.#image
  }

  /** Why the active controller refuses this broker's fetches, with the remedy; null if there is no conflict. */
  get conflict(): string | null {
    return this.#conflict
  }

  /** Whether no active controller has confirmed the image recently: the quorum is lost or unreachable. */
  get isStale(): boolean {
    const { environment, controllerChannel } = this.#context
    // The limit allows for one fetch and one election of a controller.
    const staleAfterMs = FETCH_WAIT_MS + 2 * controllerChannel.roundTripTimeoutMs
    return environment.clock.monotonicMs() - this.#imageConfirmedAtMs > staleAfterMs
  }

  /** Starts fetching. While no controller responds, the follower keeps its current image and retries forever. */
  start(): void {
    this.#context.tasks.spawn({ name: 'metadata-fetch', onError: 'fatal' }, (run) => this.#run(run))
  }

  async #run(run: TaskRun): Promise<void> {
    const { tasks, metadataCheckpoint, nodeId } = this.#context
    while (!tasks.isStopped) {
      const fetched = await this.#fetch(this.#image.metadataOffset + 1, run)
      if (fetched !== null) run.recordSuccess()
      if (fetched === null) await tasks.sleep(this.#conflict === null ? RETRY_PAUSE_MS : CONFLICT_PAUSE_MS)
      else if (tasks.isStopped) return
      else if (fetched.kind === 'snapshot') this.#restore(fetched.image)
      else if (fetched.entries.length > 0) this.#apply(fetched.firstOffset, fetched.entries)
      // The quorum's only voter needs no checkpoint, because no other controller's log can conflict with its own.
      if (!isSoleVoter(this.#image, nodeId)) metadataCheckpoint.update(fetched?.committed ?? null)
    }
  }

  /** Resolves to null if the fetch failed, or offered only a snapshot that is no newer than the image. */
  async #fetch(fromOffset: MetadataOffset, run: TaskRun): Promise<FetchedMetadata | null> {
    const { controllerChannel, environment, metadataCheckpoint } = this.#context
    try {
      const requestedAtMs = environment.clock.monotonicMs()
      const applied = metadataCheckpoint.position ?? undefined
      const emptyEntries = this.#emptyEntries || undefined
      const request = {
        fromOffset,
        applied,
        emptyEntries,
        maxWaitMs: FETCH_WAIT_MS,
        maxBytes: FETCH_MAX_BYTES,
      }
      const response = await controllerChannel.request(fetchMetadata, request, {
        timeoutMs: FETCH_WAIT_MS + controllerChannel.roundTripTimeoutMs,
      })
      this.#imageConfirmedAtMs = environment.clock.monotonicMs()
      // The offset covers all that the controller had committed at `requestedAtMs`.
      this.#lease.onMetadataFetched(response.committedOffset, requestedAtMs)
      this.#conflict = null
      const { committed, entries, firstOffset = fromOffset } = response
      if (response.snapshot === null) return { kind: 'entries', firstOffset, entries, committed }
      if (response.snapshot.metadataOffset < fromOffset) return null
      const image = await downloadSnapshot(controllerChannel, environment.cpu, response.snapshot)
      return { kind: 'snapshot', image, committed }
    } catch (thrown) {
      run.recordFailure(thrown)
      const error = toVltavaError(thrown)
      if (error.code === 'INCONSISTENT_CLUSTER_ID' && error.message !== this.#conflict) {
        this.#conflict = error.message
        environment.log.error('metadata-conflict', { ...metadataCheckpoint.position, reason: error.message })
      }
      environment.log.debug('metadata-fetch-failed', {
        fromOffset,
        code: error.code,
        reason: messageWithCauses(error),
      })
      return null
    }
  }

  /**
   * Replaces the image with a snapshot, because the controller no longer has the log before it. The topics that count as newly deleted are
   * those deleted after the last applied entry with records, since the offsets of the empty entries may have been used again.
   */
  #restore(after: ClusterImage): void {
    const before = this.#image
    const deletedTopics = [...after.deletedTopics]
      .filter(([, deletedAt]) => deletedAt > before.metadataOffset - this.#emptyEntries)
      .map(([topicId]) => topicId)
    this.#image = after
    this.#emptyEntries = 0
    this.#context.environment.log.info('metadata-snapshot-loaded', {
      metadataOffset: after.metadataOffset,
      behind: after.metadataOffset - before.metadataOffset,
    })
    this.#onImage({ before, after, deletedTopics })
  }

  /**
   * Applies the entries to the image, and calls `onImage`. A record that cannot be applied means a bug or corruption. The process then
   * exits, because guessing could lose data.
   */
  #apply(firstOffset: MetadataOffset, entries: readonly (Uint8Array | null)[]): void {
    const before = this.#image
    const deletedTopics: TopicId[] = []
    let image: ClusterImage = { ...before, metadataOffset: firstOffset - 1 }
    try {
      for (const entry of entries) {
        const batch = entry === null ? [] : decodeWire(metadataBatchSchema, entry)
        image = applyBatch(image, batch, image.metadataOffset + 1)
        this.#emptyEntries = entry === null ? this.#emptyEntries + 1 : 0
        for (const record of batch) if (record.type === 'topic-deleted') deletedTopics.push(record.topicId)
      }
    } catch (thrown) {
      this.#context.tasks.cancel()
      this.#context.environment.process.fail('the metadata log cannot be applied', thrown)
      return
    }
    this.#image = image
    this.#onImage({ before, after: image, deletedTopics })
  }
}
