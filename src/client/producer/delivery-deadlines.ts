// Extends delivery deadlines by the time lost to a slow network or a paused process. throttles.ts does so for quotas.
import { FREEZE_THRESHOLD_MS } from '../../base/async/process-freeze-detector.ts'
import type { ProduceResultHandlerOptions } from './produce-result-handler.ts'
import type { PartitionQueue } from './topic-queue.ts'

/** While records are buffered, the sender runs at least this often, so a longer gap reveals a process pause. */
const SENDER_LOOP_MAX_INTERVAL_MS = 1_000

export class DeliveryDeadlines {
  readonly #options: Pick<ProduceResultHandlerOptions, 'accumulator' | 'appender' | 'options'>
  #nextSenderLoopDueMs = Number.POSITIVE_INFINITY

  constructor(options: Pick<ProduceResultHandlerOptions, 'accumulator' | 'appender' | 'options'>) {
    this.#options = options
  }

  /** Extends all delivery deadlines if the sender loop runs late because the process was paused. Call before expiring records. */
  extendForProcessPause(nowMs: number): void {
    const frozenMs = nowMs - this.#nextSenderLoopDueMs
    if (frozenMs < FREEZE_THRESHOLD_MS) return
    const { accumulator, appender, options } = this.#options
    // Cap deadlines at one delivery timeout from now, since records enqueued after the pause lost no time to it.
    const latestMs = nowMs + options.deliveryTimeoutMs
    for (const { batches } of accumulator.nonEmptyQueues) {
      for (const batch of batches) batch.deadlineMs = Math.min(batch.deadlineMs + frozenMs, latestMs)
    }
    for (const topic of appender.topicsAwaitingMetadata()) topic.extendMetadataWait(frozenMs, nowMs)
  }

  /** Call at the end of each iteration of the sender loop. Returns when the next is due; Infinity if no records are buffered. */
  scheduleNextSenderLoop(nowMs: number): number {
    const isIdle = this.#options.accumulator.bufferedRecords === 0
    this.#nextSenderLoopDueMs = isIdle ? Number.POSITIVE_INFINITY : nowMs + SENDER_LOOP_MAX_INTERVAL_MS
    return this.#nextSenderLoopDueMs
  }

  /**
   * Restarts the delivery timeout of a partition's batches while a slow network delays them: a full buffer takes over two minutes
   * at 2 Mbit/s. Does nothing if the first batch has had an error.
   * @param fromMs when the broker last reported upload progress
   */
  restart({ batches }: PartitionQueue, fromMs: number): void {
    const deadlineMs = fromMs + this.#options.options.deliveryTimeoutMs
    const first = batches[0]
    if (first === undefined || deadlineMs <= first.deadlineMs || first.history.lastError !== null) return
    for (const batch of batches) batch.deadlineMs = Math.max(batch.deadlineMs, deadlineMs)
  }
}
