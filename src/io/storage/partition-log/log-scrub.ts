// Periodically verifies every log in full, throttled, to find corruption while other replicas can still repair it rather than
// when a consumer reads the records (STO-10).
import { InterruptibleSleep } from '../../../base/async/waiting.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import type { TopicPartition } from '../../../model/ids.ts'
import type { LogCorruptionTracker } from './log-corruption.ts'

/** Keeps the first pass from competing with the node's startup for the disk. */
const FIRST_PASS_DELAY_MS = 60_000
/** The pause after a pass that took longer than the interval. */
const PAUSE_BETWEEN_PASSES_MIN_MS = 100
/** A log that could not be read is tried again after this time, so that a transient error does not stay reported until the next pass. */
const UNREADABLE_RETRY_MS = 60_000

export interface LogScrubSettings {
  /** `log.scrub.interval.ms`: from the start of one pass over all logs to that of the next; 0 turns the scrub off. */
  readonly intervalMs: number
  /** `log.scrub.bytes.per.second`: the read rate limit. 1 or more. */
  readonly bytesPerSecond: number
}

interface ScrubbedLog extends TopicPartition {
  readonly health: LogCorruptionTracker
}

export class LogScrub {
  readonly #clock: Clock
  readonly #log: Log
  readonly #settings: LogScrubSettings
  readonly #logs: () => Iterable<ScrubbedLog>
  readonly #sleeper: InterruptibleSleep
  readonly #unreadableLogs = new Map<ScrubbedLog, unknown>()
  #completedPassCount = 0

  constructor(clock: Clock, log: Log, settings: LogScrubSettings, logs: () => Iterable<ScrubbedLog>) {
    this.#clock = clock
    this.#log = log
    this.#settings = settings
    this.#logs = logs
    this.#sleeper = new InterruptibleSleep(clock)
  }

  get completedPassCount(): number {
    return this.#completedPassCount
  }

  /** The logs whose last scrub failed with an error, which says nothing about their records. */
  get unreadableLogs(): ReadonlyMap<TopicPartition, unknown> {
    if (this.#unreadableLogs.size > 0) {
      const open = new Set(this.#logs())
      for (const log of this.#unreadableLogs.keys()) if (!open.has(log)) this.#unreadableLogs.delete(log)
    }
    return this.#unreadableLogs
  }

  async run(): Promise<void> {
    const clock = this.#clock
    const { intervalMs } = this.#settings
    if (intervalMs === 0) return
    await this.#sleeper.sleep(Math.min(FIRST_PASS_DELAY_MS, intervalMs))
    while (!this.#sleeper.isStopped) {
      const startMs = clock.monotonicMs()
      await this.#scrubAllLogs()
      const leftMs = (): number => startMs + intervalMs - clock.monotonicMs()
      while (this.unreadableLogs.size > 0 && leftMs() > UNREADABLE_RETRY_MS && !this.#sleeper.isStopped) {
        await this.#sleeper.sleep(UNREADABLE_RETRY_MS)
        for (const scrubbed of [...this.#unreadableLogs.keys()])
          if (!this.#sleeper.isStopped) await this.#scrub(scrubbed)
      }
      await this.#sleeper.sleep(Math.max(PAUSE_BETWEEN_PASSES_MIN_MS, leftMs()))
    }
  }

  stop(): void {
    this.#sleeper.stop()
  }

  async #scrubAllLogs(): Promise<void> {
    let bytes = 0
    let damagedLogs = 0
    for (const scrubbed of [...this.#logs()]) {
      if (this.#sleeper.isStopped) return
      bytes += await this.#scrub(scrubbed)
      if (scrubbed.health.corruptRanges.length > 0) damagedLogs++
    }
    if (this.#sleeper.isStopped) return
    this.#completedPassCount++
    this.#log.info('scrub-passed', { bytes, damagedLogs })
  }

  /** Returns the bytes that it read. */
  async #scrub(scrubbed: ScrubbedLog): Promise<number> {
    let bytes = 0
    try {
      await scrubbed.health.scrub(async (readBytes) => {
        bytes += readBytes
        await this.#throttle(readBytes)
      })
      this.#unreadableLogs.delete(scrubbed)
    } catch (error) {
      this.#log.warn('scrub-failed', {
        topicId: scrubbed.topicId,
        partition: scrubbed.partition,
        error,
      })
      this.#unreadableLogs.set(scrubbed, error)
    }
    return bytes
  }

  async #throttle(bytes: number): Promise<void> {
    const pauseMs = (1_000 * bytes) / this.#settings.bytesPerSecond
    if (pauseMs > 0) await this.#sleeper.sleep(pauseMs)
  }
}
