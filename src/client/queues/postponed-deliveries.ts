// A codec can be unavailable for a while, for example if it depends on a schema registry. That is not the job's fault, so it must not cost
// an attempt. This file holds such records for a pause, and then returns them to the broker uncounted, so that any worker can try again.
// Returning them at once would spin, because the broker delivers a returned record first.
import type { VltavaError } from '../../model/errors.ts'
import { CODEC_PAUSE_MAX_MS, codecPauseMs, nextCodecOutage } from '../groups/codec-outage.ts'
import type { RetryState } from '../groups/group-context.ts'
import { type Delivery, RETURN } from './delivery.ts'
import type { QueueContext } from './queue-context.ts'

/**
 * Up to this many records wait without taking one of the worker's `concurrency` slots, which lets other records pass. The limit bounds the
 * memory, and the calls to the failing service.
 */
const WITHOUT_SLOT_MAX = 32

export class PostponedDeliveries {
  readonly #context: QueueContext
  readonly #deliveries: Delivery[] = []
  #outage: RetryState | null = null
  /**
   * The record that failed last. Its success ends the outage. That of another record does not, because its schema may just be cached. The
   * outage also ends if no record fails for a while after the pause.
   */
  #lastFailed: string | null = null
  #returnAtMs = Number.NEGATIVE_INFINITY

  constructor(context: QueueContext) {
    this.#context = context
  }

  get usedSlots(): number {
    return Math.max(0, this.#deliveries.length - WITHOUT_SLOT_MAX)
  }

  get outage(): RetryState | null {
    return this.#outage
  }

  add(delivery: Delivery, error: VltavaError): void {
    const nowMs = this.#context.clock.monotonicMs()
    this.#outage = nextCodecOutage(this.#context, this.#outage, error)
    this.#lastFailed = recordId(delivery)
    if (this.#deliveries.push(delivery) === 1) this.#returnAtMs = nowMs + codecPauseMs(this.#outage, nowMs)
  }

  onAccepted(delivery: Delivery): void {
    if (this.#outage === null || this.#deliveries.length > 0) return
    if (recordId(delivery) === this.#lastFailed) this.#outage = null
  }

  /** @param isDecoding whether the codec is running, and so may be about to fail again */
  run(nowMs: number, isDecoding: () => boolean): void {
    if (this.#outage === null) return
    const { wakeAt } = this.#context
    if (nowMs < this.#returnAtMs) {
      wakeAt(this.#returnAtMs)
      return
    }
    this.returnAll()
    // If the records do not fail here again, the codec works or another worker has them.
    const endsAtMs = this.#returnAtMs + CODEC_PAUSE_MAX_MS
    if (nowMs < endsAtMs) wakeAt(endsAtMs)
    else if (isDecoding()) wakeAt(nowMs + CODEC_PAUSE_MAX_MS)
    else this.#outage = null
  }

  returnAll(): void {
    for (const delivery of this.#deliveries.splice(0)) delivery.decide(RETURN)
  }
}

function recordId({ record: { topic, partition, offset } }: Delivery): string {
  return `${topic}/${partition}/${offset}`
}
