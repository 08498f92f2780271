import { InterruptibleSleep, ThresholdWaiters } from '../../base/async/waiting.ts'
import type { Clock } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import type { MetadataCache } from '../common/metadata-cache.ts'

/** Failed logins within this window share one controller request. Equals Kafka's connection.failed.authentication.delay.ms. */
const FAILED_LOGIN_BATCH_DELAY_MS = 100
/** Applies to fetching the controller's commit offset, and again to replaying up to it. Both must fit in the login timeout. */
const CATCH_UP_TIMEOUT_MS = 1_500

export type FetchCommitOffset = (timeoutMs: number) => Promise<MetadataOffset>

/** Clients do not retry a failed login, so before rejecting one the node makes sure that its metadata is current. */
export class MetadataCatchUp {
  readonly #metadata: MetadataCache
  readonly #fetchCommitOffset: FetchCommitOffset
  readonly #batchDelaySleep: InterruptibleSleep
  readonly #metadataOffsetWaiters: ThresholdWaiters
  #pendingCatchUp: Promise<boolean> | null = null

  constructor(clock: Clock, metadata: MetadataCache, fetchCommitOffset: FetchCommitOffset) {
    this.#metadata = metadata
    this.#fetchCommitOffset = fetchCommitOffset
    this.#batchDelaySleep = new InterruptibleSleep(clock)
    this.#metadataOffsetWaiters = new ThresholdWaiters(clock)
    metadata.onImage((image) => this.#metadataOffsetWaiters.advanceTo(image.metadataOffset))
  }

  /** Resolves once the node has all metadata committed before this call, or rejects with LOGIN_UNAVAILABLE. */
  async run(): Promise<void> {
    this.#pendingCatchUp ??= this.#catchUpWithController()
    if (await this.#pendingCatchUp) return
    throw new VltavaError(
      'LOGIN_UNAVAILABLE',
      'The login fits no user that this node knows, but the node has lost touch with the controller and may have missed a change.',
    )
  }

  stop(): void {
    this.#batchDelaySleep.stop()
    this.#metadataOffsetWaiters.close()
  }

  async #catchUpWithController(): Promise<boolean> {
    await this.#batchDelaySleep.sleep(FAILED_LOGIN_BATCH_DELAY_MS)
    this.#pendingCatchUp = null
    try {
      const committed = await this.#fetchCommitOffset(CATCH_UP_TIMEOUT_MS)
      await this.#metadataOffsetWaiters.waitUntilReached(committed, CATCH_UP_TIMEOUT_MS)
      return (this.#metadata.image?.metadataOffset ?? -1) >= committed
    } catch (error) {
      if (error instanceof VltavaError) return false
      throw error
    }
  }
}
