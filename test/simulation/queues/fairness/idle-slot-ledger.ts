// Checks the rule IDLE-SLOT: no job waits for long while a worker has a slot and the limits allow it. It sees only what the
// application sees: sends, and the starts and ends of handlers.
import { demand } from '../../invariants/violation.ts'
import type { QueueControls } from '../../run/simulation-plan.ts'

/** Spare permits return within a second, and a write takes a few milliseconds. */
const WAIT_MAX_MS = 2_000

export interface ObservedWorker {
  readonly topics: readonly string[]
  concurrency: number
  runningCount: number
}

export interface ObservedJob {
  readonly topic: string
  readonly key: string | null
}

export class IdleSlotLedger {
  readonly workers: ObservedWorker[] = []
  readonly #controls: QueueControls
  readonly #nowMs: () => number
  readonly #keys = new Map<string, { readonly topic: string; waitingCount: number; runningCount: number }>()
  /** By topic: since when one of its jobs could have started. */
  readonly #startableSinceMs = new Map<string, number>()
  /** When the starts so far would have ended at exactly the rate. */
  #paidUntilMs = 0

  constructor(controls: QueueControls, nowMs: () => number) {
    this.#controls = controls
    this.#nowMs = nowMs
  }

  onSent(job: ObservedJob): void {
    this.#countsOf(job).waitingCount++
  }

  onStart(job: ObservedJob, worker: ObservedWorker): void {
    const { ratePerSecond, concurrencyLimit } = this.#controls
    this.#countsOf(job).waitingCount--
    this.#countsOf(job).runningCount++
    worker.runningCount++
    demand(
      worker.runningCount <= worker.concurrency &&
        this.#runningCount <= (concurrencyLimit ?? this.#runningCount),
      'LIMITS',
      () => `a job of ${job.topic} makes ${this.#runningCount} running ones, at ${JSON.stringify(worker)}`,
    )
    if (ratePerSecond !== null)
      this.#paidUntilMs = Math.max(this.#paidUntilMs, this.#nowMs()) + 1_000 / ratePerSecond
    this.#startableSinceMs.delete(job.topic)
    this.check()
  }

  onEnd(job: ObservedJob, worker: ObservedWorker): void {
    this.#countsOf(job).runningCount--
    worker.runningCount--
  }

  /** @throws InvariantViolation */
  check(): void {
    const nowMs = this.#nowMs()
    const startable = this.#limitsAllow(nowMs) ? this.#topicsWithSlots() : new Set<string>()
    for (const topic of this.#startableSinceMs.keys())
      if (!startable.has(topic)) this.#startableSinceMs.delete(topic)
    for (const topic of startable) {
      const sinceMs = this.#startableSinceMs.get(topic) ?? nowMs
      this.#startableSinceMs.set(topic, sinceMs)
      demand(
        nowMs - sinceMs <= WAIT_MAX_MS,
        'IDLE-SLOT',
        () =>
          `no job of ${topic} has started for ${Math.round(nowMs - sinceMs)} ms, although one is ready, a worker has a slot and the limits allow it`,
      )
    }
  }

  get #runningCount(): number {
    return this.workers.reduce((sum, { runningCount }) => sum + runningCount, 0)
  }

  /** The coordinator's bucket can lag behind this one, so the rate counts as reached until it is full or holds three seconds' share. */
  #limitsAllow(nowMs: number): boolean {
    const { concurrencyLimit, ratePerSecond, burst = 0 } = this.#controls
    const creditMs = ratePerSecond === null ? 0 : Math.max(0, (1_000 * burst) / ratePerSecond - 3_000)
    return (
      nowMs >= this.#paidUntilMs - creditMs &&
      (concurrencyLimit === null || this.#runningCount < concurrencyLimit)
    )
  }

  #topicsWithSlots(): Set<string> {
    const served = this.workers.flatMap(({ topics, runningCount, concurrency }) =>
      runningCount < concurrency ? topics : [],
    )
    const ready = [...this.#keys.values()].filter(
      ({ waitingCount, runningCount }) =>
        waitingCount > 0 && (runningCount === 0 || !this.#controls.ordersByKey),
    )
    return new Set(served.filter((name) => ready.some(({ topic }) => topic === name)))
  }

  #countsOf({ topic, key }: ObservedJob): { waitingCount: number; runningCount: number } {
    const name = `${topic} ${key}`
    const counts = this.#keys.get(name) ?? { topic, waitingCount: 0, runningCount: 0 }
    this.#keys.set(name, counts)
    return counts
  }
}
