// Keeps track of the transactions that hold back a consumer's partitions, for `health()`. Fetch responses have only producer ids.
// Most transactions end within milliseconds, so only those that last are looked up by name.
import { WakeTimer } from '../../base/async/wake-timer.ts'
import type { OpenTransactionReport } from '../../formats/protocol/fetch.ts'
import type { TopicId } from '../../model/ids.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { findTransactionalIds } from '../reads/transactional-ids.ts'
import type { PartitionState } from './partition-state.ts'
import type { SubscriptionState } from './subscription-state.ts'

const LOOKUP_AFTER_MS = 1_000
/** An id that ACLs hide is never found, so the lookup is repeated only rarely. */
const LOOKUP_RETRY_MS = 10_000

export class OpenTransactionTracker {
  readonly #context: ClientContext
  readonly #topicId: TopicId
  readonly #subscription: SubscriptionState
  readonly #timer: WakeTimer

  constructor(context: ClientContext, topicId: TopicId, subscription: SubscriptionState) {
    this.#context = context
    this.#topicId = topicId
    this.#subscription = subscription
    this.#timer = new WakeTimer(context.environment.clock, () => this.#lookUpDueIds())
  }

  track({ fetch }: PartitionState, { producerId, firstOffset, ageMs }: OpenTransactionReport): void {
    const known = fetch.openTransaction
    if (known !== null && known.producerId === producerId && known.firstOffset === firstOffset) return
    const nowMs = this.#context.environment.clock.monotonicMs()
    const lookupAtMs = nowMs + Math.max(0, LOOKUP_AFTER_MS - ageMs)
    fetch.openTransaction = {
      transactionalId: null,
      producerId,
      firstOffset,
      startedAtMs: nowMs - ageMs,
      lookupAtMs,
    }
    this.#timer.arm(lookupAtMs)
  }

  close(): void {
    this.#timer.cancel()
  }

  #lookUpDueIds(): void {
    const { clock, log } = this.#context.environment
    const nowMs = clock.monotonicMs()
    const unnamed = [...this.#subscription.partitions()].flatMap(
      ({ partition, fetch: { openTransaction: open } }) =>
        open?.transactionalId === null
          ? [{ topicId: this.#topicId, partition, producerId: open.producerId, open }]
          : [],
    )
    const due = unnamed.filter(({ open }) => open.lookupAtMs <= nowMs)
    for (const { open } of due) open.lookupAtMs = nowMs + LOOKUP_RETRY_MS
    for (const { open } of unnamed) this.#timer.arm(open.lookupAtMs)
    findTransactionalIds(new Call(this.#context, Infinity), due).then(
      (ids) => {
        for (const [i, { open }] of due.entries()) open.transactionalId ??= ids[i] ?? null
      },
      (error: unknown) => log.debug('transaction-lookup-failed', { error }),
    )
  }
}
