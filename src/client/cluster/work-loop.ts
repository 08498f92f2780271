// Schedules the send loop of a producer or the fetch loop of a consumer, and opens the connections that it needs.

import { WakeTimer } from '../../base/async/deadlines.ts'
import { queueMicrotask } from '../../base/async/microtask.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ClientContext } from './client-context.ts'
import type { BrokerView } from './cluster-view.ts'

interface Work {
  /**
   * One iteration of the loop: checks every partition and sends the requests that are ready.
   * @param metadataUpdated whether a metadata request completed or failed since the last iteration
   */
  readonly run: (nowMs: number, metadataUpdated: boolean) => void
  readonly onDialFailed: (broker: BrokerView, error: VltavaError) => void
}

/**
 * Runs once after each batch of events: new records, responses, metadata, a new connection, or a `wakeAt` timer. Each run checks
 * all state, so events need no individual handlers.
 */
export class WorkLoop {
  readonly #context: ClientContext
  readonly #work: Work
  readonly #timer: WakeTimer
  readonly #dialingBrokerIds = new Set<NodeId>()
  readonly #unsubscribeFromMetadata: () => void
  #isScheduled = false
  #metadataUpdated = false
  #isClosed = false

  constructor(context: ClientContext, work: Work) {
    this.#context = context
    this.#work = work
    this.#timer = new WakeTimer(context.environment.clock, () => this.wake())
    this.#unsubscribeFromMetadata = context.metadata.onUpdate(() => {
      this.#metadataUpdated = true
      this.wake()
    })
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Schedules an iteration of the loop in a microtask, so that synchronous events share one. */
  wake(): void {
    if (this.#isScheduled || this.#isClosed) return
    this.#isScheduled = true
    queueMicrotask(() => this.#run())
  }

  /** Schedules an iteration of the loop no later than this monotonic time. Infinity sets no timer. */
  wakeAt(dueMs: number): void {
    // A user callback may have closed the loop.
    if (!this.#isClosed) this.#timer.arm(dueMs)
  }

  /** Connects to the broker, then wakes the loop. Does nothing while already connecting to it. */
  dial(broker: BrokerView): void {
    const { brokerId } = broker
    if (this.#dialingBrokerIds.has(brokerId)) return
    this.#dialingBrokerIds.add(brokerId)
    this.#context.connections.dial(broker).then(
      () => {
        this.#dialingBrokerIds.delete(brokerId)
        this.wake()
      },
      (error: unknown) => {
        this.#dialingBrokerIds.delete(brokerId)
        if (this.#isClosed) return
        this.#work.onDialFailed(broker, toVltavaError(error))
        this.wake()
      },
    )
  }

  close(): void {
    this.#isClosed = true
    this.#timer.cancel()
    this.#unsubscribeFromMetadata()
  }

  #run(): void {
    this.#isScheduled = false
    if (this.#isClosed) return
    const metadataUpdated = this.#metadataUpdated
    this.#metadataUpdated = false
    this.#work.run(this.#context.environment.clock.monotonicMs(), metadataUpdated)
  }
}
