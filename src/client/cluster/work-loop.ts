// The loop of a producer and of a consumer: when it runs, and the connections it needs.

import { queueMicrotask } from '../../base/async/microtask.ts'
import { WakeTimer } from '../../base/async/wake-timer.ts'
import type { Clock } from '../../base/clock.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { BrokerView } from './cluster-view.ts'
import type { Connections } from './connections.ts'
import type { MetadataCache } from './metadata-cache.ts'

export interface WorkLoopOptions {
  readonly clock: Clock
  readonly connections: Pick<Connections, 'dial'>
  readonly metadata: Pick<MetadataCache, 'onUpdate'>
  /**
   * Looks at every partition and sends what can be sent.
   * @param metadataUpdated whether metadata arrived, or a request for it failed, since the last run.
   */
  readonly run: (nowMs: number, metadataUpdated: boolean) => void
  /** Called before the run that follows a failed dial. */
  readonly onDialFailed: (broker: BrokerView, error: VltavaError) => void
}

/**
 * Runs once in each turn in which something happened: records, answers, metadata, a finished dial, or the time that
 * `wakeAt` named. Each run looks at everything, so no event needs a handler of its own.
 */
export class WorkLoop {
  readonly #options: WorkLoopOptions
  readonly #timer: WakeTimer
  readonly #dialing = new Set<NodeId>()
  readonly #stopListening: () => void
  #isScheduled = false
  #metadataUpdated = false
  #isClosed = false

  constructor(options: WorkLoopOptions) {
    this.#options = options
    this.#timer = new WakeTimer(options.clock, () => this.wake())
    this.#stopListening = options.metadata.onUpdate(() => {
      this.#metadataUpdated = true
      this.wake()
    })
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Runs at the end of this turn, so that all events of the turn share one run. */
  wake(): void {
    if (this.#isScheduled || this.#isClosed) return
    this.#isScheduled = true
    queueMicrotask(() => this.#run())
  }

  /** Runs at this monotonic time at the latest. Infinity sets no time. */
  wakeAt(dueMs: number): void {
    // A callback that ran in the loop may have closed it.
    if (!this.#isClosed) this.#timer.arm(dueMs)
  }

  /** Connects to the broker and runs then. Does nothing while an earlier dial of the broker goes on. */
  dial(broker: BrokerView): void {
    const { brokerId } = broker
    if (this.#dialing.has(brokerId)) return
    this.#dialing.add(brokerId)
    this.#options.connections.dial(broker).then(
      () => {
        this.#dialing.delete(brokerId)
        this.wake()
      },
      (error: unknown) => {
        this.#dialing.delete(brokerId)
        if (this.#isClosed) return
        this.#options.onDialFailed(broker, toVltavaError(error))
        this.wake()
      },
    )
  }

  close(): void {
    this.#isClosed = true
    this.#timer.cancel()
    this.#stopListening()
  }

  #run(): void {
    this.#isScheduled = false
    if (this.#isClosed) return
    const metadataUpdated = this.#metadataUpdated
    this.#metadataUpdated = false
    this.#options.run(this.#options.clock.monotonicMs(), metadataUpdated)
  }
}
