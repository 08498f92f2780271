// Periodically verifies every log in full, throttled, to find corruption while other replicas can still repair it rather than
// when a consumer reads the records (STO-10).
import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { TopicPartition } from '../../model/ids.ts'
import type { LogCorruptionTracker } from './log-corruption-tracker.ts'

/** Keeps the first pass from competing with the node's startup for the disk. */
const FIRST_PASS_DELAY_MS = 60_000
/** The pause after a pass that took longer than the interval. */
const PAUSE_BETWEEN_PASSES_MIN_MS = 100

export interface LogScrubSettings {
  /** `log.scrub.interval.ms`: from the start of one pass over all logs to that of the next; 0 turns the scrub off. */
  readonly intervalMs: number
  /** `log.scrub.bytes.per.second`: the read rate limit. 1 or more. */
  readonly bytesPerSecond: number
}

interface ScrubbedLog extends TopicPartition {
  readonly health: LogCorruptionTracker
}

interface LogScrubOptions {
  readonly clock: Clock
  readonly log: Log
  readonly settings: LogScrubSettings
  readonly logs: () => Iterable<ScrubbedLog>
}

export class LogScrub {
  readonly #options: LogScrubOptions
  readonly #stoppableSleep: InterruptibleSleep
  #completedPassCount = 0

  constructor(options: LogScrubOptions) {
    this.#options = options
    this.#stoppableSleep = new InterruptibleSleep(options.clock)
  }

  get completedPassCount(): number {
    return this.#completedPassCount
  }

  async run(): Promise<void> {
    const { clock, settings } = this.#options
    if (settings.intervalMs === 0) return
    await this.#stoppableSleep.sleep(Math.min(FIRST_PASS_DELAY_MS, settings.intervalMs))
    while (!this.#stoppableSleep.isStopped) {
      const startMs = clock.monotonicMs()
      await this.#scrubAllLogs()
      const elapsedMs = clock.monotonicMs() - startMs
      await this.#stoppableSleep.sleep(Math.max(PAUSE_BETWEEN_PASSES_MIN_MS, settings.intervalMs - elapsedMs))
    }
  }

  stop(): void {
    this.#stoppableSleep.stop()
  }

  async #scrubAllLogs(): Promise<void> {
    const { log, logs } = this.#options
    let bytes = 0
    let damagedLogs = 0
    for (const scrubbed of [...logs()]) {
      if (this.#stoppableSleep.isStopped) return
      try {
        await scrubbed.health.scrub(async (readBytes) => {
          bytes += readBytes
          await this.#throttle(readBytes)
        })
      } catch (error) {
        log.warn('scrub-failed', { topicId: scrubbed.topicId, partition: scrubbed.partition, error })
      }
      if (scrubbed.health.corruptRanges.length > 0) damagedLogs++
    }
    if (this.#stoppableSleep.isStopped) return
    this.#completedPassCount++
    log.info('scrub-passed', { bytes, damagedLogs })
  }

  async #throttle(bytes: number): Promise<void> {
    const pauseMs = (1_000 * bytes) / this.#options.settings.bytesPerSecond
    if (pauseMs > 0) await this.#stoppableSleep.sleep(pauseMs)
  }
}
