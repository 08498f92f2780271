// Warns when a queue shortens the backoff that a job has asked for. The leader does that without telling the worker. The worker cannot tell
// from its own options either, because an operator may have overridden them, so it looks up the queue's policy.
import { duration } from '../../../base/number-text.ts'
import type { QueuePolicy } from '../../../model/queues/queue-policy.ts'
import { startCall } from '../../admin/admin-call.ts'
import { fetchQueue } from '../../admin/queues/fetch-queue.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import type { ConsumerRecord } from '../../common/records.ts'
import { retryOf } from '../../queues/job-retry.ts'

const EVENT = 'job-backoff-limited'
const POLICY_MAX_AGE_MS = 60_000

type Policies = ReadonlyMap<string, QueuePolicy>

export class JobBackoffCheck {
  readonly #context: ClientContext
  readonly #queue: string
  #cached: { readonly policies: Promise<Policies>; readonly untilMs: number } | null = null

  constructor(context: ClientContext, queue: string) {
    this.#context = context
    this.#queue = queue
  }

  /** Call when the attempt has failed, and the job will be retried. */
  start(record: ConsumerRecord, attempt: number): void {
    // The failure of a job must not wait for a warning, or fail because of one.
    this.#check(record, attempt).catch(() => {})
  }

  async #check(record: ConsumerRecord, attempt: number): Promise<void> {
    const { warnings } = this.#context
    const { topic } = record
    if (!warnings.isDue(EVENT, topic)) return
    const { backoffMs, backoffMaxMs } = retryOf(record)
    if ((backoffMs ?? backoffMaxMs) === undefined) return
    const policy = (await this.#policies()).get(topic)
    if (policy === undefined) return
    const limitMs = Math.max(policy.backoffMs, policy.backoffMaxMs)
    const doubledMs = (backoffMs ?? policy.backoffMs) * 2 ** Math.min(attempt - 1, 30)
    // Without a maximum of its own, a job has asked only for its first wait, so it is no surprise if the queue limits the doubled ones.
    const wantedMs = Math.min(doubledMs, backoffMaxMs ?? backoffMs!)
    if (wantedMs <= limitMs) return
    const detail = `A job asks for a backoff of ${duration(wantedMs)}, but queue ${this.#queue} shortens it to ${duration(limitMs)}. Raise retry.maxBackoff of its workers, or of its pinned policy.`
    warnings.warn(EVENT, topic, detail)
  }

  #policies(): Promise<Policies> {
    const nowMs = this.#context.environment.clock.monotonicMs()
    if (this.#cached === null || nowMs >= this.#cached.untilMs)
      this.#cached = { policies: this.#fetchPolicies(), untilMs: nowMs + POLICY_MAX_AGE_MS }
    return this.#cached.policies
  }

  async #fetchPolicies(): Promise<Policies> {
    try {
      const { response } = await fetchQueue(startCall(this.#context, {}, 'work'), this.#queue)
      return new Map(response.topics.map(({ topic, policy }) => [topic, policy]))
    } catch {
      // The worker reports an outage itself. The next failed job repeats the lookup.
      this.#cached = null
      return new Map()
    }
  }
}
