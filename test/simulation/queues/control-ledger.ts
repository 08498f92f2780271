// Checks the rules KEY-ORDER and LIMITS of queues that are ordered or limited.
import type { Offset } from '../../../src/model/ids.ts'
import { demand } from '../invariants/violation.ts'
import type { QueueControls } from '../run/simulation-plan.ts'
import { type Delivery, type Job, jobName } from './delivery-ledger.ts'

export interface ControlLedgerOptions {
  readonly controls: QueueControls
  /** A coordinator measures the rate with its own clock. */
  readonly wereClocksRight: () => boolean
  readonly onMark: (name: string) => void
}

type Sent = Pick<Delivery, 'leadership' | 'requestedMs' | 'sent'>

/** Stored times are whole milliseconds. */
const ROUNDING_MS = 2

export class ControlLedger {
  readonly #options: ControlLedgerOptions
  readonly #latestByKey = new Map<string, Sent & { readonly offset: Offset }>()
  /** By group: when its deliveries so far would have ended at exactly the rate. */
  readonly #paidUntilMs = new Map<string, number>()

  constructor(options: ControlLedgerOptions) {
    this.#options = options
  }

  checkOrder(job: Job, key: string, delivery: Sent): void {
    const { controls, onMark } = this.#options
    if (!controls.ordersByKey) return
    const name = `${job.group} ${job.topic} ${job.partition} ${key}`
    const latest = this.#latestByKey.get(name)
    if (latest === undefined || job.offset > latest.offset) {
      if (latest !== undefined && latest.leadership.leaderEpoch < delivery.leadership.leaderEpoch)
        onMark('key continued under another leader')
      this.#latestByKey.set(name, { ...delivery, offset: job.offset })
      return
    }
    // A deposed leader may still serve a fetch that began earlier. To its member that is a slow response.
    const isSlowResponse =
      delivery.leadership.leaderEpoch < latest.leadership.leaderEpoch &&
      delivery.requestedMs <= latest.sent.trueMs
    demand(
      job.offset === latest.offset || isSlowResponse,
      'KEY-ORDER',
      () => `${jobName(job)} is delivered after offset ${latest.offset}, which has the same key ${key}`,
    )
  }

  /** @param lockCount the group's locks at the current leaders, including this one */
  checkLimits(job: Job, atMs: number, lockCount: number): void {
    const { controls, wereClocksRight, onMark } = this.#options
    const { concurrencyLimit, ratePerSecond } = controls
    demand(
      concurrencyLimit === null || lockCount <= concurrencyLimit,
      'LIMITS',
      () => `${jobName(job)} makes ${lockCount} locks, with a limit of ${concurrencyLimit}`,
    )
    if (lockCount === concurrencyLimit) onMark('concurrency limit reached')
    if (ratePerSecond === null || !wereClocksRight()) return
    const intervalMs = 1_000 / ratePerSecond
    const burst = controls.burst ?? Math.ceil(ratePerSecond / 4)
    const paidUntilMs = Math.max(this.#paidUntilMs.get(job.group) ?? atMs, atMs) + intervalMs
    this.#paidUntilMs.set(job.group, paidUntilMs)
    const aheadCount = (paidUntilMs - atMs - ROUNDING_MS) / intervalMs
    demand(
      aheadCount <= burst,
      'LIMITS',
      () =>
        `${jobName(job)} is ${aheadCount.toFixed(1)} deliveries ahead of ${ratePerSecond} a second, with a burst of ${burst}`,
    )
    if (aheadCount > burst - 1) onMark('rate limit reached')
  }
}
