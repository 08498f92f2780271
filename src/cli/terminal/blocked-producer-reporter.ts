import type { ProducerHealth } from '../../client/producer/producer.ts'
import { plural } from './output.ts'

const CHECK_INTERVAL_MS = 1_000
/** How long a producer may be stalled before the CLI says why. Consumers report an unreadable partition after the same delay. */
const REPORT_AFTER_BLOCKED_MS = 10_000

/** While a producer is stalled, prints the reason every REPORT_AFTER_BLOCKED_MS. */
export class BlockedProducerReporter {
  readonly #timer: NodeJS.Timeout
  #nextReportAfterMs = REPORT_AFTER_BLOCKED_MS

  constructor(producer: { health(): ProducerHealth }, printLine: (line: string) => void) {
    this.#timer = setInterval(() => this.#check(producer.health(), printLine), CHECK_INTERVAL_MS)
    this.#timer.unref()
  }

  end(): void {
    clearInterval(this.#timer)
  }

  #check(
    { waitingForMs, bufferedRecords, lastError }: ProducerHealth,
    printLine: (line: string) => void,
  ): void {
    if (waitingForMs < REPORT_AFTER_BLOCKED_MS) this.#nextReportAfterMs = REPORT_AFTER_BLOCKED_MS
    if (waitingForMs < this.#nextReportAfterMs) return
    this.#nextReportAfterMs += REPORT_AFTER_BLOCKED_MS
    const why = lastError === null ? 'no broker has answered yet' : `${lastError.code}: ${lastError.message}`
    const waiting = `${plural(bufferedRecords, 'record')} ${bufferedRecords === 1 ? 'waits' : 'wait'}`
    printLine(`${waiting}, the first for ${Math.round(waitingForMs / 1_000)} s: ${why}`)
  }
}
