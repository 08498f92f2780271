// Moves the delivery deadlines of batches for time in which no broker could have taken them: while a slow link was carrying the
// bytes ahead of them, and while the process was frozen. throttles.ts does the same for quotas.
import { FROZEN_FROM_MS } from '../../base/async/freeze-watch.ts'
import type { BatchOutcomesOptions } from './batch-outcomes.ts'
import type { PartitionQueue } from './topic-queue.ts'

/** While records wait, the sender runs at least this often, so that a longer gap shows a freeze. */
const RUN_INTERVAL_MS = 1_000

export class DeliveryDeadlines {
  readonly #options: Pick<BatchOutcomesOptions, 'accumulator' | 'intake' | 'options'>
  #nextRunMs = Number.POSITIVE_INFINITY

  constructor(options: Pick<BatchOutcomesOptions, 'accumulator' | 'intake' | 'options'>) {
    this.#options = options
  }

  /** Call it at the start of each run of the sender, before any record expires. */
  excuseFreeze(nowMs: number): void {
    const frozenMs = nowMs - this.#nextRunMs
    if (frozenMs < FROZEN_FROM_MS) return
    const { accumulator, intake, options } = this.#options
    // A record that came after the freeze keeps its deadline.
    const latestMs = nowMs + options.deliveryTimeoutMs
    for (const { batches } of accumulator.active) {
      for (const batch of batches) batch.deadlineMs = Math.min(batch.deadlineMs + frozenMs, latestMs)
    }
    for (const topic of intake.unresolved()) topic.postponeWaiting(frozenMs, nowMs)
  }

  /** Call it at the end of each run. @returns when the next run is due; infinite while no record waits */
  planNextRun(nowMs: number): number {
    const isIdle = this.#options.accumulator.bufferedRecords === 0
    this.#nextRunMs = isIdle ? Number.POSITIVE_INFINITY : nowMs + RUN_INTERVAL_MS
    return this.#nextRunMs
  }

  /**
   * Starts the delivery timeout anew for a queue that waits for a slow link: a full buffer takes over two minutes at 2 Mbit/s. A
   * queue whose first batch has failed has more trouble than that, and keeps its deadlines.
   * @param fromMs when the broker last reported progress with the upload
   */
  restart({ batches }: PartitionQueue, fromMs: number): void {
    const deadlineMs = fromMs + this.#options.options.deliveryTimeoutMs
    const first = batches[0]
    if (first === undefined || deadlineMs <= first.deadlineMs || first.history.lastError !== null) return
    for (const batch of batches) batch.deadlineMs = Math.max(batch.deadlineMs, deadlineMs)
  }
}
