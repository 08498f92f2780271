import { Sleeper } from '../../base/async/sleeper.ts'
import { ThresholdWaiters } from '../../base/async/threshold-waiters.ts'
import type { Clock } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import type { KnownMetadata } from '../common/known-metadata.ts'

/** The refusals of this time share one question. Kafka delays a refusal as long (connection.failed.authentication.delay.ms). */
const BATCH_DELAY_MS = 100
/** For the answer, and again for the metadata. Both fit into the time of a login. */
const WAIT_MS = 1_500

/** Asks the active controller for the end of the committed metadata. */
export type FetchCommitOffset = (timeoutMs: number) => Promise<MetadataOffset>

/** Clients give up after a refused login. So a node first makes sure that it has not missed a new user or password. */
export class MetadataCatchUp {
  readonly #metadata: KnownMetadata
  readonly #fetchCommitOffset: FetchCommitOffset
  readonly #sleeper: Sleeper
  readonly #waiters: ThresholdWaiters
  #nextCheck: Promise<boolean> | null = null

  constructor(clock: Clock, metadata: KnownMetadata, askCommitted: FetchCommitOffset) {
    this.#metadata = metadata
    this.#fetchCommitOffset = askCommitted
    this.#sleeper = new Sleeper(clock)
    this.#waiters = new ThresholdWaiters(clock)
    metadata.onImage((image) => this.#waiters.reached(image.metadataOffset))
  }

  /** Resolves once the node knows all that was committed before this call. @throws VltavaError LOGIN_UNAVAILABLE */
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
