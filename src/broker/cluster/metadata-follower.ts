import type { TaskRun } from '../../base/async/task-monitor.ts'
import type { TaskScope } from '../../base/async/task-scope.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../../metadata/cluster-image.ts'
import { applyBatch } from '../../metadata/image-apply.ts'
import { metadataBatchSchema } from '../../metadata/metadata-records.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { MetadataOffset, TopicId } from '../../model/ids.ts'
import { fetchMetadata } from '../../protocol/broker-lifecycle.ts'
import { decodeWire } from '../../protocol/wire/codec.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { ControllerChannel } from './controller-channel.ts'
import { downloadSnapshot } from './snapshot-fetch.ts'

/** A metadata fetch parks at most this long, and times out after twice as long. */
const FETCH_WAIT_MS = 1_000
const FETCH_MAX_BYTES = 4 * 1024 * 1024
const RETRY_PAUSE_MS = 50

export interface MetadataFollowerOptions {
  readonly environment: BrokerEnvironment
  readonly tasks: TaskScope
  readonly controllerChannel: ControllerChannel
  readonly onImage: (change: ImageChange) => void
  /** Called with the offset that the active controller had committed at that time or later, before `onImage`. */
  readonly onFetched?: (committedOffset: MetadataOffset, requestedAtMs: number) => void
}

export interface ImageChange {
  readonly before: ClusterImage
  readonly after: ClusterImage
  readonly deletedTopics: readonly TopicId[]
}

type FetchedMetadata =
  | { readonly kind: 'entries'; readonly entries: readonly (Uint8Array | null)[] }
  | { readonly kind: 'snapshot'; readonly image: ClusterImage }

/** Follows the committed metadata log of the active controller and keeps this broker's image of the cluster. */
export class MetadataFollower {
  readonly #options: MetadataFollowerOptions
  #image: ClusterImage = EMPTY_IMAGE
  #imageConfirmedAtMs: number

  constructor(options: MetadataFollowerOptions) {
    this.#options = options
    this.#imageConfirmedAtMs = options.environment.clock.monotonicMs()
  }

  get image(): ClusterImage {
    return this.#image
  }

  /** Whether no active controller has confirmed the image recently: the quorum is lost or unreachable. */
  get isStale(): boolean {
    const { environment, controllerChannel } = this.#options
    // One fetch, and the time of an election.
    const staleAfterMs = FETCH_WAIT_MS + 2 * controllerChannel.roundTripTimeoutMs
    return environment.clock.monotonicMs() - this.#imageConfirmedAtMs > staleAfterMs
  }

  /** Without a controller it retries forever and keeps the current image. */
  start(): void {
    this.#options.tasks.spawn({ name: 'metadata-fetch', onError: 'fatal' }, (run) => this.#run(run))
  }

  async #run(run: TaskRun): Promise<void> {
    const { tasks } = this.#options
    while (!tasks.isStopped) {
      const fetched = await this.#fetch(this.#image.metadataOffset + 1, run)
      if (fetched !== null) run.recordSuccess()
      if (fetched === null) await tasks.sleep(RETRY_PAUSE_MS)
      else if (tasks.isStopped) return
      else if (fetched.kind === 'snapshot') this.#restore(fetched.image)
      else if (fetched.entries.length > 0) this.#apply(fetched.entries)
    }
  }

  async #fetch(fromOffset: MetadataOffset, run: TaskRun): Promise<FetchedMetadata | null> {
    const { controllerChannel, environment } = this.#options
    try {
      const request = { fromOffset, maxWaitMs: FETCH_WAIT_MS, maxBytes: FETCH_MAX_BYTES }
      const requestedAtMs = environment.clock.monotonicMs()
      const response = await controllerChannel.request(fetchMetadata, request, {
        timeoutMs: FETCH_WAIT_MS + controllerChannel.roundTripTimeoutMs,
      })
      this.#imageConfirmedAtMs = environment.clock.monotonicMs()
      this.#options.onFetched?.(response.committedOffset, requestedAtMs)
      if (response.snapshot === null) return { kind: 'entries', entries: response.entries }
      if (response.snapshot.metadataOffset < fromOffset) return null
      const image = await downloadSnapshot(controllerChannel, environment.cpu, response.snapshot)
      return { kind: 'snapshot', image }
    } catch (thrown) {
      run.recordFailure(thrown)
      const error = toVltavaError(thrown)
      environment.log.debug('metadata-fetch-failed', {
        fromOffset,
        code: error.code,
        reason: messageWithCauses(error),
      })
      return null
    }
  }

  /** Replaces the image with a snapshot, because the controller no longer has the log before it. */
  #restore(after: ClusterImage): void {
    const before = this.#image
    const deletedTopics = [...after.deletedTopics]
      .filter(([, deletedAt]) => deletedAt > before.metadataOffset)
      .map(([topicId]) => topicId)
    this.#image = after
    this.#options.environment.log.info('metadata-snapshot-loaded', {
      metadataOffset: after.metadataOffset,
      behind: after.metadataOffset - before.metadataOffset,
    })
    this.#options.onImage({ before, after, deletedTopics })
  }

  /** A record that cannot be applied means a bug or corruption. The process exits, because guessing could lose data. */
  #apply(entries: readonly (Uint8Array | null)[]): void {
    const before = this.#image
    const deletedTopics: TopicId[] = []
    let image = before
    try {
      for (const entry of entries) {
        const batch = entry === null ? [] : decodeWire(metadataBatchSchema, entry)
        image = applyBatch(image, batch, image.metadataOffset + 1)
        for (const record of batch) if (record.type === 'topic-deleted') deletedTopics.push(record.topicId)
      }
    } catch (thrown) {
      this.#options.tasks.cancel()
      this.#options.environment.process.fail('the metadata log cannot be applied', thrown)
      return
    }
    this.#image = image
    this.#options.onImage({ before, after: image, deletedTopics })
  }
}
