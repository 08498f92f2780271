// Decides when clients see a metadata image. A client that learns of a leader too early is rejected and backs off, so an image
// waits briefly for the role changes and new logs that it causes. It never waits for a slow disk or a large topic.
import { settledWithin } from '../../base/async/waiting.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../../core/metadata/cluster-image.ts'
import type { MetadataOffset } from '../../model/ids.ts'

/** The longest time that a metadata image is hidden from clients while local partitions apply it. */
const PUBLISH_WAIT_MAX_MS = 100
/** How long the response to an admin request may wait for the logs that it creates or deletes. */
const ADMIN_REQUEST_WAIT_MAX_MS = 1_000

/** Metadata images that clients do not see yet. They are published together, as the newest one. */
interface PendingImages {
  unfinishedImageCount: number
  /** Limits the delay of the publication; null for the first image after startup, which has no limit. */
  readonly timer: Timer | null
}

/** The role changes, log creations and log deletions caused by the metadata records in (previousImageOffset, imageOffset]. */
interface PartitionChanges {
  readonly previousImageOffset: MetadataOffset
  readonly imageOffset: MetadataOffset
  readonly done: Promise<void>
}

export class ImagePublisher {
  /** The image that clients see. */
  publishedImage: ClusterImage = EMPTY_IMAGE
  readonly #clock: Clock
  readonly #onPublished: (before: ClusterImage, after: ClusterImage) => void
  readonly #onFailure: (error: unknown) => void
  /** Unfinished partition changes, each kept for at most ADMIN_REQUEST_WAIT_MAX_MS. */
  readonly #unfinishedChanges = new Set<PartitionChanges>()
  #newestImage: ClusterImage = EMPTY_IMAGE
  #pendingImages: PendingImages | null = null
  #isStopped = false

  constructor(
    clock: Clock,
    onPublished: (before: ClusterImage, after: ClusterImage) => void,
    onFailure: (error: unknown) => void,
  ) {
    this.#clock = clock
    this.#onPublished = onPublished
    this.#onFailure = onFailure
  }

  get isNewestPublished(): boolean {
    return this.#pendingImages === null
  }

  /**
   * @param work the role changes and log operations that the image caused; they never reject. The first image after startup waits
   * for them without a time limit, because the broker must know the state of its logs before it serves.
   */
  add(image: ClusterImage, work: readonly Promise<void>[]): void {
    const before = this.#newestImage
    this.#newestImage = image
    // During startup, a later image is published together with the first one and must not delay it.
    if (before !== EMPTY_IMAGE && this.publishedImage === EMPTY_IMAGE) return
    this.#pendingImages ??= {
      unfinishedImageCount: 0,
      timer: before === EMPTY_IMAGE ? null : this.#clock.setTimer(PUBLISH_WAIT_MAX_MS, () => this.#publish()),
    }
    const pending = this.#pendingImages
    pending.unfinishedImageCount++
    const done = Promise.all(work)
    done.then(() => {
      if (--pending.unfinishedImageCount === 0 && this.#pendingImages === pending) this.#publish()
    }, this.#onFailure)
    if (work.length > 0 && before !== EMPTY_IMAGE) this.#trackPartitionChanges(before, image, done)
  }

  /** Resolves when the local partitions have applied the metadata at `offset`, or on timeout; null if nothing is pending. */
  pendingChangesFor(offset: MetadataOffset): Promise<void> | null {
    for (const { previousImageOffset, imageOffset, done } of this.#unfinishedChanges)
      if (previousImageOffset < offset && offset <= imageOffset) return done
    return null
  }

  stop(): void {
    this.#isStopped = true
    this.#pendingImages?.timer?.cancel()
  }

  #trackPartitionChanges(before: ClusterImage, after: ClusterImage, work: Promise<unknown>): void {
    const changes: PartitionChanges = {
      previousImageOffset: before.metadataOffset,
      imageOffset: after.metadataOffset,
      done: settledWithin(this.#clock, [work], ADMIN_REQUEST_WAIT_MAX_MS).then(() => {
        this.#unfinishedChanges.delete(changes)
      }),
    }
    this.#unfinishedChanges.add(changes)
  }

  #publish(): void {
    if (this.#isStopped) return
    this.#pendingImages?.timer?.cancel()
    this.#pendingImages = null
    const before = this.publishedImage
    this.publishedImage = this.#newestImage
    try {
      this.#onPublished(before, this.publishedImage)
    } catch (error) {
      this.#onFailure(error)
    }
  }
}
