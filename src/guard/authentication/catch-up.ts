import { Sleeper } from '../../base/async/sleeper.ts'
import { ThresholdWaiters } from '../../base/async/threshold-waiters.ts'
import type { Clock } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import type { MetadataCache } from '../common/metadata-cache.ts'

/** Failed logins within this window share one controller request. Equals Kafka's connection.failed.authentication.delay.ms. */
const BATCH_DELAY_MS = 100
/**
 * Applies twice: to fetching the controller's commit offset, and to replaying metadata up to it. Both fit in the login timeout.
 */
const WAIT_MS = 1_500

export type FetchCommitOffset = (timeoutMs: number) => Promise<MetadataOffset>

/** Clients do not retry a failed login, so before rejecting one the node makes sure that its metadata is current. */
export class MetadataCatchUp {
  readonly #metadata: MetadataCache
  readonly #fetchCommitOffset: FetchCommitOffset
  readonly #sleeper: Sleeper
  readonly #waiters: ThresholdWaiters
  #nextCheck: Promise<boolean> | null = null

  constructor(clock: Clock, metadata: MetadataCache, fetchCommitOffset: FetchCommitOffset) {
    this.#metadata = metadata
    this.#fetchCommitOffset = fetchCommitOffset
    this.#sleeper = new Sleeper(clock)
    this.#waiters = new ThresholdWaiters(clock)
    metadata.onImage((image) => this.#waiters.reached(image.metadataOffset))
  }

  /** Resolves once the node has all metadata committed before this call. @throws VltavaError LOGIN_UNAVAILABLE */
  async run(): Promise<void> {
    this.#nextCheck ??= this.#check()
    if (await this.#nextCheck) return
    throw new VltavaError(
      'LOGIN_UNAVAILABLE',
      'The login fits no user that this node knows, but the node has lost touch with the controller and may have missed a change.',
    )
  }

  stop(): void {
    this.#sleeper.stop()
    this.#waiters.close()
  }

  async #check(): Promise<boolean> {
    await this.#sleeper.sleep(BATCH_DELAY_MS)
    this.#nextCheck = null
    try {
      const committed = await this.#fetchCommitOffset(WAIT_MS)
      if (!this.#sleeper.isStopped) await this.#waiters.when(committed, WAIT_MS)
      return (this.#metadata.image?.metadataOffset ?? -1) >= committed
    } catch (error) {
      if (error instanceof VltavaError) return false
      throw error
    }
  }
}
