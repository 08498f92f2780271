// Ends the timers of a key before its erasure marker is appended, so that whatever they have published lies before the marker.
// A *timer* is a delayed record that waits in the timer topic. The *marker* is the tombstone that erases the key's earlier records.
//
// It takes at least two rounds if the key has timers. The first only learns how far each partition of the timer topic reaches, and the next
// ends the timers below that offset. In between, this leader checks that the erasure is no duplicate. So a request that arrives late,
// after a retry has completed the erasure, cannot end a timer that was written since.

import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { settledWithin } from '../../base/async/waiting.ts'
import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import { eraseTimers } from '../../formats/protocol/peer/erasure.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import { KEYS_PER_REQUEST_MAX } from '../../model/keys.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import { findCoordinatorTopic, TIMER_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import { PeerRequestBatcher } from '../cluster/peers.ts'
import type { AppendTarget } from './append-flow.ts'
import { type ItemRequest, ItemSearch, type ItemValidator } from './append-item.ts'
import { INDEX_WAIT_MAX_MS, type KeyContext, LOOKUPS_IN_FLIGHT_MAX, logChangedError } from './key-context.ts'

/**
 * The longest wait for a key's timers to end, unless half of the request's timeout is less. The other keys of the request wait too, so the
 * key is then refused and the client retries.
 */
const WAIT_MAX_MS = 5_000
/** The pause between further rounds, which are needed while a timer of the key is being published. */
const PAUSE_MS = 20
/** How long an erasure waits for the controller to confirm that the cluster has no timer topic. */
const METADATA_WAIT_MAX_MS = 500
/** The most requests in flight to each partition of the timer topic. Further erasures wait, and then share a request and its search. */
const REQUESTS_IN_FLIGHT_MAX = 2
/** The most bytes of keys in one `eraseTimers` request, whose header must hold them. */
const KEYS_MAX_BYTES = 256 * 1024

type Query = RequestOf<typeof eraseTimers>['items'][number] & { readonly deadlineMs: number }
/** The offset in the timer topic below which the next round ends the key's timers; null if the key needs no further round. */
type Answer = Offset | null | VltavaError

interface Erasure {
  readonly request: ItemRequest
  readonly search: ItemSearch
  /**
   * The partitions of the timer topic that may still have timers of the key. Each has the offset below which the next round ends those
   * timers, which is null in the first round.
   */
  readonly open: Map<PartitionIndex, Offset | null>
  error: VltavaError | null
}

export class TimerErasure {
  readonly #context: KeyContext
  readonly #queries: PeerRequestBatcher<Query, Answer, PartitionIndex>
  /** Lets concurrent erasures share one request for fresh metadata. It has no peer, items or results, hence the nulls. */
  readonly #metadataReads: PeerRequestBatcher<null, null, null>

  constructor(context: KeyContext) {
    this.#context = context
    this.#queries = new PeerRequestBatcher({
      send: (partition, queries) => this.#send(partition, queries),
      inFlightMax: REQUESTS_IN_FLIGHT_MAX,
      itemsMax: KEYS_PER_REQUEST_MAX,
      sizeLimit: { sizeOf: ({ key }) => key.length, maxBytes: KEYS_MAX_BYTES },
    })
    this.#metadataReads = new PeerRequestBatcher({
      send: (_, callers) => context.freshImage().then(() => callers),
      inFlightMax: 1,
      itemsMax: Number.POSITIVE_INFINITY,
    })
  }

  /**
   * Ends the timers of the keys in an erasure request, each of whose items is one marker. Resolves to a validator for the append that
   * follows, which also refuses the markers whose keys may still have timers.
   */
  async endTimers(target: AppendTarget, validate: ItemValidator): Promise<ItemValidator> {
    const { environment, tasks } = this.#context
    const { clock } = environment
    const nowMs = clock.monotonicMs()
    const deadlineMs = nowMs + Math.min(WAIT_MAX_MS, (target.deadlineMs - nowMs) / 2)
    const topic = await this.#findTimerTopic(deadlineMs)
    if (topic === null) return validate
    const { valid, errors } = this.#validErasures(target, validate, topic)
    let pending = valid
    for (let round = 0; pending.length > 0; round++) {
      if (round > 1) await tasks.sleep(PAUSE_MS)
      // Confirm the leadership before the check for duplicates, because a deposed leader could miss the marker of a retry.
      if (round > 0)
        await this.#context.leadership.confirm(target.role, target.deadlineMs - clock.monotonicMs())
      pending = await this.#withoutDuplicates(target, pending)
      const isAnswered = await this.#runRound(target, pending, deadlineMs)
      const isOver = !isAnswered || clock.monotonicMs() + PAUSE_MS >= deadlineMs || tasks.isStopped
      pending = pending.filter(({ open }) => open.size > 0)
      for (const { request, open, error } of pending)
        if (error !== null || isOver) errors.set(request, error ?? remainingError(open))
      pending = pending.filter(({ request }) => !errors.has(request))
    }
    return (context, role, request, batch) => {
      if (errors.has(request)) throw errors.get(request)
      return validate(context, role, request, batch)
    }
  }

  /**
   * If the timer topic seems to be missing, asks the controller. The first delayed send creates the topic, and can be acknowledged before
   * this broker has heard of it.
   */
  async #findTimerTopic(deadlineMs: number): Promise<TopicImage | null> {
    const { clock } = this.#context.environment
    if (this.#timerTopic === null) {
      const waitMs = Math.min(METADATA_WAIT_MAX_MS, deadlineMs - clock.monotonicMs())
      await settledWithin(clock, [this.#metadataReads.send(null, null)], Math.max(0, waitMs))
    }
    return this.#timerTopic
  }

  get #timerTopic(): TopicImage | null {
    return findCoordinatorTopic(this.#context.newestImage(), TIMER_COORDINATOR_TOPIC)
  }

  /**
   * Splits the items into valid erasures and errors. An invalid item stays refused, even if its topic gets a key index meanwhile, because
   * its timers were not ended.
   */
  #validErasures(
    { role, index, items, payload }: AppendTarget,
    validate: ItemValidator,
    timers: TopicImage,
  ): { readonly valid: Erasure[]; readonly errors: Map<ItemRequest, unknown> } {
    const valid: Erasure[] = []
    const errors = new Map<ItemRequest, unknown>()
    let end = 0
    for (const request of items) {
      end += request.batchBytes
      const batch = payload.subarray(end - request.batchBytes, end)
      try {
        const id = validate(this.#context, role, request, batch)
        if (index === null || !index.isOpen) throw new VltavaError('KEY_INDEX_LOADING')
        const search = new ItemSearch({ replica: role, index }, { request, batch, id, sendId: null })
        const open = new Map(timers.partitions.map(({ partition }) => [partition, null]))
        valid.push({ request, search, open, error: null })
      } catch (thrown) {
        errors.set(request, thrown)
      }
    }
    return { valid, errors }
  }

  /**
   * Drops the erasures that are repeats: the log already has a marker with the same key and id, which a search in the key index finds as
   * its `original`. The searches are repeated if the log has changed meanwhile.
   */
  async #withoutDuplicates(
    { index, deadlineMs }: AppendTarget,
    erasures: readonly Erasure[],
  ): Promise<Erasure[]> {
    const { indexes, lookup, environment } = this.#context
    const untilMs = Math.min(deadlineMs, environment.clock.monotonicMs() + INDEX_WAIT_MAX_MS)
    do {
      while (!index!.isCurrent) await indexes.whenAdvanced(index!, untilMs)
      await forEachConcurrently(erasures, LOOKUPS_IN_FLIGHT_MAX, ({ search }) => search.advance(lookup))
      if (erasures.every(({ search }) => search.finish()))
        return erasures.filter(({ search }) => search.original === null)
    } while (environment.clock.monotonicMs() < deadlineMs)
    throw logChangedError()
  }

  /** Resolves to whether every partition has answered by the deadline. */
  async #runRound(
    { role }: AppendTarget,
    erasures: readonly Erasure[],
    deadlineMs: number,
  ): Promise<boolean> {
    const { clock } = this.#context.environment
    const answers = erasures.flatMap((erasure) =>
      Array.from(erasure.open, async ([partition, endBelow]) => {
        const query = { topicId: role.topicId, key: erasure.request.key!, endBelow, deadlineMs }
        const answer = await this.#queries.send(partition, query)
        if (answer instanceof VltavaError) erasure.error ??= answer
        else if (answer === null) erasure.open.delete(partition)
        else erasure.open.set(partition, answer)
      }),
    )
    const answered = Promise.all(answers).then(() => true)
    const waited = settledWithin(clock, [answered], Math.max(0, deadlineMs - clock.monotonicMs()))
    return await Promise.race([answered, waited.then(() => false)])
  }

  async #send(partition: PartitionIndex, queries: readonly Query[]): Promise<readonly Answer[]> {
    const { environment, peers } = this.#context
    const deadlineMs = Math.max(...queries.map((query) => query.deadlineMs))
    const timeoutMs = Math.ceil(deadlineMs - environment.clock.monotonicMs())
    const items = queries.map(({ topicId, key, endBelow }) => ({ topicId, key, endBelow }))
    try {
      if (timeoutMs <= 0) throw new VltavaError('REQUEST_TIMED_OUT')
      const leader = { topicId: this.#timerTopic!.topicId, partition }
      const { body } = await peers.toLeader(leader, eraseTimers, { partition, items }, { timeoutMs })
      return body.remaining.map((isRemaining) => (isRemaining ? body.endOffset : null))
    } catch (cause) {
      if (!(cause instanceof VltavaError)) throw cause
      const detail = `This attempt did not erase the key: partition ${partition} of ${TIMERS_TOPIC} may hold its delayed records, and is not available. ${cause.message}`
      const error = new VltavaError('REQUEST_TIMED_OUT', detail, { cause })
      return queries.map(() => error)
    }
  }
}

function remainingError(open: Erasure['open']): VltavaError {
  const [partition] = open.keys()
  return new VltavaError(
    'REQUEST_TIMED_OUT',
    `This attempt did not erase the key: partition ${partition} of ${TIMERS_TOPIC} has not confirmed in time that the key's delayed records have ended. Its leader may be slow, one of them may be on its way to the topic, or an open transaction may replace one. Try again, and check "vltava cluster health" if this lasts.`,
  )
}
