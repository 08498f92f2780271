// Counts the client operations of a chaos test, for the progress line and the summary.
import type { HistoryEvent, TopicPartitionKey } from '../../core/history-checker/history.ts'

export class ChaosStatistics {
  operations = 0
  /** Counts of sent values by outcome: acknowledged, `indefinite` (possibly appended) and `failed` (not appended). */
  acknowledged = 0
  indefinite = 0
  failed = 0
  /** The number of records read, including repeated reads. */
  read = 0
  /** The longest time during which no send was acknowledged. */
  worstGapMs = 0
  readonly #lastAckAtMsByPartition = new Map<TopicPartitionKey, number>()
  #ackGapStartMs: number | null = null

  add({ type, operation, timeMs }: HistoryEvent): void {
    if (type === 'invoke') return
    this.operations++
    if (!('steps' in operation)) return
    for (const [f, key] of operation.steps) {
      if (f === 'poll') {
        for (const seen of Object.values(key ?? {})) this.read += seen.length
      } else if (type === 'ok') {
        this.acknowledged++
        this.#lastAckAtMsByPartition.set(key, timeMs)
        this.#recordAckGap(timeMs)
      } else if (type === 'info') {
        this.indefinite++
      } else {
        this.failed++
      }
    }
  }

  lastAcknowledgedAtMs(key: TopicPartitionKey): number | null {
    return this.#lastAckAtMsByPartition.get(key) ?? null
  }

  startAckGapTimer(nowMs: number): void {
    this.#ackGapStartMs = nowMs
  }

  stopAckGapTimer(nowMs: number): void {
    this.#recordAckGap(nowMs)
    this.#ackGapStartMs = null
  }

  #recordAckGap(nowMs: number): void {
    if (this.#ackGapStartMs === null) return
    this.worstGapMs = Math.max(this.worstGapMs, nowMs - this.#ackGapStartMs)
    this.#ackGapStartMs = nowMs
  }
}
