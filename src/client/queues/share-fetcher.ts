// Fetches jobs for a queue worker. A fetch *acquires* records: the leader locks them for this worker. So the worker asks for only as many
// records as its handler pool has free *slots*, and each fetch *reserves* the slots that it asks for. Fetches go to *targets*: the
// partitions of one priority at one leader.
// A target's `id` stands for its broker and priority. Its `key` changes with its partitions or their leader epochs.
//
// A fetch has no field for its kind. The kind follows from the arguments `maxRecords` and `maxWaitMs` of `#send`:
//
//   kind          maxRecords  maxWaitMs       purpose
//   acquiring     free slots  0               With several targets, these take turns. A fetch that waited would keep slots from the others.
//   parked        free slots  PARKED_WAIT_MS  The acquiring fetch if one target has all partitions (`hasSingleLeader`).
//   watch         0 or 1      PARKED_WAIT_MS  Waits at one of several targets that has no records. It reserves no slot.
//   probe         0           0               Fixes the start offset of a new partition, or shows that a failed one has recovered.
//   last attempt  1           0               Gets an *abandoned* record: one whose previous delivery may have crashed a worker.
//
// Without priorities, a watch acquires one record while there are more free slots than targets, which saves that job a round trip. The
// other fetches leave a slot for it, unless waiting records need that slot. A record that finds no slot is returned, and costs no attempt.
// With priorities, `PriorityTurns` divides the slots. A last attempt waits until the `LastAttemptGate` gives this worker its turn.
// The workers of one client share that gate. A turn first pauses all other jobs for a limited time (`pausesOthers`). The gate's `filter`
// says which abandoned records an ordinary fetch may acquire: those that are not on their last attempt, or none while a turn is needed.
//
// Without priorities, a fetch for records also grants a *window*, unless it is for a last attempt. That is a part of the free slots, which
// a distant leader fills by pushing further responses until the next fetch arrives.
//
// If the queue has a concurrency limit or a rate limit, a leader needs a *permit* from the coordinator for each job. It sets permits aside
// for the slots that its response leaves free. If other leaders fill those slots, a probe tells the leader so, and ends the watch.

import { AdaptiveTimeout } from '../../base/async/deadlines.ts'
import { fromWireError, type ResponseOf } from '../../formats/protocol/api.ts'
import { type CancelledJobs, shareFetch } from '../../formats/protocol/queues.ts'
import type { ReceivedMessage } from '../../io/net/connection.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { SHARE_FETCH_EXTRA_WAIT_MAX_MS, SHARE_PRIORITY_RATIO } from '../../model/limits.ts'
import type { AbandonedFilter } from '../../model/queues/share-state.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import { emptyResponsePauseMs } from '../consumer/fetch-rules.ts'
import { describePartition } from '../groups/owned-partition.ts'
import { type Delivery, EarlyCancellations } from './delivery.ts'
import type { HandlerPool } from './handler-pool.ts'
import type { GateMember, LastAttemptGate } from './last-attempt-gate.ts'
import type { QueueContext, Wait } from './queue-context.ts'
import type { QueueMembership } from './queue-membership.ts'
import {
  type FetchTarget,
  partitionsOf,
  type QueuePartition,
  type QueuePartitions,
} from './queue-partitions.ts'
import { LockLosses, ShareSession } from './share-session.ts'

const PARKED_WAIT_MS = 5_000
/** A running record keeps its whole response in memory, so responses are smaller than a consumer's. */
const FETCH_MAX_BYTES = 4 * 1024 * 1024
/** The acquiring fetches in flight to one target. With several, a slot that becomes free need not wait for the previous response. */
const ACQUIRING_FETCHES_MAX = 4
/** All fetches in flight to one target, including parked fetches for an outdated set of partitions, which cannot be cancelled. */
const FETCHES_MAX = 16
/** A fetch that is this late loses its slots, so that an unresponsive broker does not idle the consumer. */
const RESERVATION_MS = 1_000

type FetchResponse = ReceivedMessage<ResponseOf<typeof shareFetch>>

interface Fetch {
  readonly target: FetchTarget
  /** 0 for a probe, and for a watch that acquires nothing. */
  readonly maxRecords: number
  readonly windowRecords: number
  /** Above 0 for a watch or a parked fetch. */
  readonly maxWaitMs: number
  readonly abandoned: AbandonedFilter
  readonly sentAtMs: number
  /** `QueuePartitions.epochChangeCount` when the fetch was sent. */
  readonly epochChangeCount: number
  /** `maxRecords` at first. It is 0 for a watch, and once the fetch is late or outdated. */
  reservedSlots: number
  turn: PriorityTurn | null
}

/** The slots that a leader may still fill with pushes. */
interface OpenWindow {
  readonly openedAtMs: number
  slots: number
}

/** The state of one target, so a broker has one for each priority. Those share the broker's session. */
interface Leader {
  readonly session: ShareSession
  readonly fetches: Set<Fetch>
  /** Follows the time by which fetches outlast their `maxWaitMs`. */
  readonly extraWait: AdaptiveTimeout
  /** The key of the target that `hasMore` is about. */
  targetKey: string
  /** Whether another fetch is likely to get records at once. */
  hasMore: boolean
  /** Whether records remained even after a fetch for the free slots. */
  hasBacklog: boolean
  /** Whether an abandoned record waits there for its last attempt. */
  hasLastAttempts: boolean
  /** Whether the broker sets permits aside for this consumer. */
  expectsFetch: boolean
  /** Why a partition delivers none of its waiting records, according to the latest response. */
  blockage: Wait | null
  notBeforeMs: number
  /** `#acquiringFetchCount` at the last acquiring fetch that went to this broker, so that the brokers can be used in rotation. */
  lastUsed: number
}

interface Candidate {
  readonly leader: Leader
  readonly target: FetchTarget
}

export class ShareFetcher {
  readonly #context: QueueContext
  readonly #membership: QueueMembership
  readonly #partitions: QueuePartitions
  readonly #pool: HandlerPool
  readonly #gate: LastAttemptGate
  readonly #losses: LockLosses
  readonly #earlyCancellations = new EarlyCancellations()
  readonly #sessions = new Map<NodeId, ShareSession>()
  /** By the id of the target. */
  readonly #leaders = new Map<number, Leader>()
  readonly #windows = new Set<OpenWindow>()
  /** null if all topics have the same priority. */
  readonly #priorities: PriorityTurns | null
  readonly #gateMember: GateMember
  /** Set during this consumer's turn at the gate, from its fetch on. */
  #lastAttempt: { readonly leader: Leader; readonly fetch: Fetch; delivery?: Delivery | undefined } | null =
    null
  /** Set while a slot is free and records wait, but no handler starts. */
  #starved: { readonly sinceMs: number; readonly startedCount: number } | null = null
  #firstFetchAtMs: number | null = null
  #acquiringFetchCount = 0
  #isClosed = false

  constructor(
    context: QueueContext,
    membership: QueueMembership,
    partitions: QueuePartitions,
    pool: HandlerPool,
    gate: LastAttemptGate,
  ) {
    this.#context = context
    this.#membership = membership
    this.#partitions = partitions
    this.#pool = pool
    this.#gate = gate
    this.#losses = new LockLosses(context)
    this.#priorities = context.options.topics.some(({ priority }) => priority > 0)
      ? new PriorityTurns()
      : null
    this.#gateMember = { context, pool }
    gate.add(this.#gateMember)
  }

  get unconfirmedCount(): number {
    let count = 0
    for (const session of this.#sessions.values()) count += session.acknowledger.unconfirmedCount
    return count
  }

  get awaitsTurn(): boolean {
    return this.#lastAttempt === null && this.#gate.isWaiting(this.#gateMember)
  }

  /** What keeps records from the worker although no request has failed, the most specific reason first. */
  waits(): readonly Wait[] {
    const blockages: Wait[] = []
    const waits: Wait[] = []
    for (const { id, broker } of this.#partitions.targets) {
      const leader = this.#leaders.get(id)
      if (leader?.blockage) blockages.push(leader.blockage)
      const detail = `Broker ${broker.brokerId} is late with its response to a fetch. "vltava queue describe" shows what it waits for; otherwise check the network and the client's quota.`
      for (const { sentAtMs, maxWaitMs } of leader?.fetches ?? [])
        waits.push({ reason: 'partition', sinceMs: sentAtMs + maxWaitMs, detail })
    }
    if (this.#starved !== null) {
      const detail =
        this.unconfirmedCount > 0
          ? `Records wait, but the brokers have yet to confirm ${this.unconfirmedCount} acknowledgements. Check "vltava cluster health".`
          : `Records wait, but none arrives with a valid lock. Check "vltava queue describe", the client's quota and the option lockDuration.`
      waits.push({ reason: 'partition', sinceMs: this.#starved.sinceMs, detail })
    }
    return [...blockages, ...waits]
  }

  /** Sends the acknowledgements and renewals that are due, and ends the locks that are lost. */
  maintainSessions(nowMs: number, leadersChanged: boolean): void {
    for (const session of this.#sessions.values()) {
      if (session.connection.isOpen) {
        if (leadersChanged) session.checkLeaders(nowMs)
        session.maintain(nowMs)
      } else {
        this.#sessions.delete(session.brokerId)
        for (const [id, leader] of this.#leaders) if (leader.session === session) this.#leaders.delete(id)
        session.disconnected()
      }
    }
  }

  cancel(jobs: CancelledJobs): void {
    const isHeld = [...this.#sessions.values()].some((session) => session.cancel(jobs))
    if (isHeld) this.#context.wake()
    else this.#earlyCancellations.add(jobs)
  }

  renewDueLocks(): void {
    if (this.#isClosed) return
    const nowMs = this.#context.clock.monotonicMs()
    for (const session of this.#sessions.values()) session.maintainIfDue(nowMs)
  }

  /**
   * Asks the gate for this worker's turn if a leader has a last attempt, fetches that one record, and keeps the turn until it is
   * acknowledged. Call it before `fetch`, and also while the consumer closes, because other consumers may be waiting for the turn.
   */
  serveLastAttempts(nowMs: number): void {
    if (this.#lastAttempt !== null) {
      const { leader, fetch, delivery } = this.#lastAttempt
      // Until the acknowledgement has arrived, a crash would still make a dead letter of the record.
      const isHeld =
        delivery !== undefined &&
        (delivery.status === 'open' || delivery.node.isQueued || delivery.lock.unconfirmedCount > 0)
      const isInProgress = isHeld || leader.fetches.has(fetch)
      this.#gate.update(this.#gateMember, isInProgress, nowMs)
      if (isInProgress) return
      this.#lastAttempt = null
    }
    let next: Candidate | null = null
    for (const target of this.#partitions.targets) {
      const leader = this.#leaders.get(target.id)
      if (leader?.hasLastAttempts && (next === null || leader.lastUsed < next.leader.lastUsed))
        next = { leader, target }
    }
    if (!this.#gate.update(this.#gateMember, next !== null && this.#pool.freeSlots > 0, nowMs)) return
    const { leader, target } = next!
    if (!this.#canFetch(leader, nowMs)) return
    leader.lastUsed = ++this.#acquiringFetchCount
    // If the fetch fails, the broker gets no other turn until it responds again.
    leader.hasLastAttempts = false
    this.#lastAttempt = { leader, fetch: this.#send(leader, target, 1, 0, 'last-attempt') }
  }

  /**
   * Sends the fetches that are due. For each target, the first case that applies decides:
   * 1. It needs a probe, even while the worker is busy or paused.
   * 2. No slot is free. If its leader sets permits aside for this worker, a probe can tell it so.
   * 3. It may have records, or is the only target and has no fetch in flight. It becomes a candidate, if it can take another fetch.
   * 4. It has no fetch in flight, and gets a watch.
   *
   * Then one candidate gets a fetch for the free slots: the least recently used one, among those of the priority whose turn it is.
   */
  fetch(nowMs: number): void {
    const { targets, hasSingleLeader } = this.#partitions
    this.#trackStarvation(nowMs)
    const freeSlots = this.#gate.pausesOthers ? 0 : this.#pool.freeSlots - this.#reservedSlots(nowMs)
    const candidates: Candidate[] = []
    // The most urgent priority (the lowest number) that may have records, but can take no further fetch until a response arrives.
    let busyPriority = Number.POSITIVE_INFINITY
    for (const target of targets) {
      const leader = this.#leaderOf(target)
      if (leader === null || !this.#canFetch(leader, nowMs)) continue
      const current = [...leader.fetches].filter((one) => one.target.key === target.key)
      if (target.needsProbe) {
        // Send a probe, unless a fetch that does not wait is in flight.
        if (!current.some(({ maxWaitMs }) => maxWaitMs === 0)) this.#send(leader, target, 0, 0)
        continue
      }
      if (freeSlots <= 0) {
        // Nothing reports the records that arrive from now on, so a less urgent target must not get the next slot unasked.
        if (this.#priorities !== null && current.length === 0) leader.hasMore = true
        if (leader.expectsFetch && (this.#pool.freeSlots <= 0 || this.#gate.pausesOthers)) {
          leader.expectsFetch = false
          this.#send(leader, target, 0, 0)
        }
      } else if (leader.hasMore || (hasSingleLeader && current.length === 0)) {
        if (isLate(current)) continue
        if (canAcquire(current)) candidates.push({ leader, target })
        else busyPriority = Math.min(busyPriority, target.priority)
      } else if (current.length === 0) {
        const hasSpareSlot = this.#priorities === null && freeSlots > targets.length && !this.#hasBacklog()
        this.#send(leader, target, hasSpareSlot ? 1 : 0, PARKED_WAIT_MS).reservedSlots = 0
      }
    }
    if (candidates.length === 0) return
    if (this.#priorities === null) {
      const maxRecords = hasSingleLeader ? freeSlots : freeSlots - this.#slotsLeftToWatches()
      if (maxRecords > 0) this.#acquire(candidates, maxRecords)
    } else if (!this.#awaitsFirstProbes(nowMs)) {
      const waiting = targets.filter(
        ({ id }) => this.#leaders.get(id)?.hasMore || this.#leaders.get(id)?.expectsFetch,
      )
      // The records of these targets wait for a limit of the queue: their leaders expect a fetch, but have nothing to deliver yet.
      const held = waiting.filter(({ id }) => !this.#leaders.get(id)!.hasMore)
      if (waiting.every(({ priority }) => priority === waiting[0]!.priority)) this.#priorities.reset()
      const turn = this.#priorities.next(
        candidates.map(({ target }) => target.priority),
        busyPriority,
        freeSlots,
        held.map(({ priority }) => priority),
      )
      if (turn === null) return
      this.#acquire(
        candidates.filter(({ target }) => target.priority === turn.priority),
        turn.maxRecords,
      ).turn = turn
      if (turn.maxRecords < freeSlots) this.#context.wake()
    }
  }

  dialFailed({ brokerId }: BrokerView, error: VltavaError): void {
    const failed = this.#partitions.targets
      .filter(({ broker }) => broker.brokerId === brokerId)
      .flatMap(partitionsOf)
    if (failed.length > 0) this.#partitions.recordFailure(failed, brokerId, error)
  }

  endAcknowledgementDelays(): void {
    for (const session of this.#sessions.values()) session.acknowledger.endDelays()
  }

  /** Never rejects. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#gate.remove(this.#gateMember, this.#context.clock.monotonicMs())
    await Promise.all([...this.#sessions.values()].map((session) => session.close()))
  }

  #acquire(candidates: readonly Candidate[], maxRecords: number): Fetch {
    const { leader, target } = candidates.reduce((a, b) => (b.leader.lastUsed < a.leader.lastUsed ? b : a))
    leader.lastUsed = ++this.#acquiringFetchCount
    return this.#send(leader, target, maxRecords, this.#partitions.hasSingleLeader ? PARKED_WAIT_MS : 0)
  }

  /** Whether a new worker still waits for its first probes. Otherwise the topic whose leader responds first would get all of its slots. */
  #awaitsFirstProbes(nowMs: number): boolean {
    this.#firstFetchAtMs ??= nowMs
    const endMs = this.#firstFetchAtMs + RESERVATION_MS
    if (nowMs >= endMs || this.#partitions.haveAllStarted) return false
    this.#context.wakeAt(endMs)
    return true
  }

  /** Notes when a slot is free and records wait, but no handler starts. That also detects stalls whose cause no broker reports. */
  #trackStarvation(nowMs: number): void {
    const { startedCount, waitingCount, freeSlots } = this.#pool
    const wantsRecords = freeSlots + waitingCount > 0 && !this.#gate.pausesOthers
    // Without fetches, nothing would report the end of a blockage.
    if (!wantsRecords) for (const leader of this.#leaders.values()) leader.blockage = null
    const hasMore = ({ id }: FetchTarget): boolean => this.#leaders.get(id)?.hasMore === true
    if (!wantsRecords || !(waitingCount > 0 || this.#partitions.targets.some(hasMore))) this.#starved = null
    else if (this.#starved?.startedCount !== startedCount) this.#starved = { sinceMs: nowMs, startedCount }
  }

  /**
   * Counts the reserved slots, after ending the reservations of fetches that are late or outdated. If such a fetch brings records after
   * all, the pool returns the excess.
   */
  #reservedSlots(nowMs: number): number {
    const { targets, hasSingleLeader } = this.#partitions
    let reservedSlots = 0
    for (const { openedAtMs, slots } of this.#windows) {
      if (nowMs >= openedAtMs + RESERVATION_MS) continue
      this.#context.wakeAt(openedAtMs + RESERVATION_MS)
      reservedSlots += slots
    }
    for (const { fetches } of this.#leaders.values()) {
      for (const fetch of fetches) {
        if (fetch.reservedSlots === 0) continue
        // A last attempt that found its slot taken would need another turn.
        const endMs =
          fetch === this.#lastAttempt?.fetch
            ? Number.POSITIVE_INFINITY
            : fetch.sentAtMs + fetch.maxWaitMs + RESERVATION_MS
        // A parked fetch keeps its slots only while its target is the only one, and is unchanged.
        const isOutdated = fetch.maxWaitMs > 0 && !(hasSingleLeader && targets[0]!.key === fetch.target.key)
        if (isOutdated || nowMs >= endMs) fetch.reservedSlots = 0
        else this.#context.wakeAt(endMs)
        reservedSlots += fetch.reservedSlots
      }
    }
    return reservedSlots
  }

  #hasBacklog(): boolean {
    return this.#partitions.targets.some(({ id }) => this.#leaders.get(id)?.hasBacklog)
  }

  /** How many slots to keep free for the watches. Jobs often arrive at several leaders together, so their records may be on the way. */
  #slotsLeftToWatches(): number {
    if (this.#hasBacklog()) return 0
    let count = 0
    for (const { fetches } of this.#leaders.values())
      for (const { maxRecords, maxWaitMs } of fetches) if (maxWaitMs > 0) count += maxRecords
    return count < this.#pool.freeSlots ? count : 0
  }

  /** Returns null while connecting. */
  #openSession(broker: BrokerView): ShareSession | null {
    const { brokerId } = broker
    const connection = this.#context.client.connections.connectedTo(broker)
    if (connection === null) {
      this.#context.dial(broker)
      return null
    }
    const session = new ShareSession(
      this.#context,
      brokerId,
      connection,
      this.#membership.member,
      this.#losses,
    )
    this.#sessions.set(brokerId, session)
    return session
  }

  /** Returns null while connecting. */
  #leaderOf({ id, broker, key }: FetchTarget): Leader | null {
    let leader = this.#leaders.get(id)
    if (leader === undefined) {
      const session = this.#sessions.get(broker.brokerId) ?? this.#openSession(broker)
      if (session === null) return null
      const extraWait = new AdaptiveTimeout(this.#context.clock)
      leader = {
        session,
        extraWait,
        fetches: new Set(),
        targetKey: key,
        hasMore: true,
        hasBacklog: false,
        hasLastAttempts: false,
        expectsFetch: false,
        blockage: null,
        notBeforeMs: 0,
        lastUsed: 0,
      }
      this.#leaders.set(id, leader)
    }
    if (leader.targetKey !== key) leader.hasMore = true
    leader.targetKey = key
    return leader
  }

  #canFetch({ session, fetches, notBeforeMs }: Leader, nowMs: number): boolean {
    if (nowMs < notBeforeMs) this.#context.wakeAt(notBeforeMs)
    return nowMs >= notBeforeMs && fetches.size < FETCHES_MAX && !session.acknowledger.isBacklogged
  }

  /** The size of a fetch's window. The windows of all leaders together must leave slots for the next fetches, which end them. */
  #windowRecords(): number {
    return this.#priorities === null
      ? Math.max(0, Math.floor(this.#pool.freeSlots / (this.#partitions.targets.length + 1)))
      : 0
  }

  /** The free slots to tell the leader of. A watch reserves no slot, so it reports all of them. */
  #slotsToReport({ target, maxRecords, maxWaitMs }: Fetch): number | undefined {
    if (target.needsProbe) return undefined
    return maxWaitMs > 0 && !this.#partitions.hasSingleLeader ? Math.max(1, this.#pool.freeSlots) : maxRecords
  }

  /** The table at the top of this file says which kind of fetch `maxRecords` and `maxWaitMs` make. */
  #send(
    leader: Leader,
    target: FetchTarget,
    maxRecords: number,
    maxWaitMs: number,
    abandoned = this.#gate.filter,
  ): Fetch {
    const { client, clock, wake, wakeAt, fail } = this.#context
    const { groupId, memberId } = this.#membership.member
    const windowRecords = maxRecords === 0 || abandoned === 'last-attempt' ? 0 : this.#windowRecords()
    const fetch = {
      target,
      maxRecords,
      windowRecords,
      maxWaitMs,
      abandoned,
      sentAtMs: clock.monotonicMs(),
      epochChangeCount: this.#partitions.epochChangeCount,
      reservedSlots: maxRecords,
      turn: null,
    }
    const { requestTimeoutMs } = client.settings
    const marginMs = Math.floor(requestTimeoutMs / 2)
    const extraWaitMs = Math.min(leader.extraWait.atLeast(marginMs), SHARE_FETCH_EXTRA_WAIT_MAX_MS)
    const request = {
      groupId,
      memberId,
      topics: target.topics,
      maxRecords,
      maxBytes: FETCH_MAX_BYTES,
      abandoned,
      extraWaitMs,
      priority: target.priority || undefined,
      windowRecords: windowRecords || undefined,
      fetchesInFlight: this.#priorities === null ? leader.fetches.size : undefined,
      freeSlots: this.#slotsToReport(fetch),
      skipsErasures: this.#context.options.skipsErasures,
    }
    leader.fetches.add(fetch)
    if (maxRecords > 0) wakeAt(fetch.sentAtMs + maxWaitMs + RESERVATION_MS)
    const { connection } = leader.session
    const timeoutMs = maxWaitMs + Math.max(requestTimeoutMs, extraWaitMs + marginMs)
    client.connections.longPolls
      .send(connection, {
        lane: leader.hasMore || maxWaitMs === 0 ? 'backlog' : 'idle-worker',
        maxWaitMs,
        isWanted: () => !this.#isClosed,
        send: (waitMs) => connection.request(shareFetch, { ...request, maxWaitMs: waitMs }, { timeoutMs }),
      })
      .then(
        (response) => this.#handleResponse(leader, fetch, response),
        (thrown: unknown) => {
          leader.fetches.delete(fetch)
          this.#recordFailure(leader, partitionsOf(target), toVltavaError(thrown), fetch.sentAtMs + maxWaitMs)
        },
      )
      .then(wake, fail)
    return fetch
  }

  #handleResponse(leader: Leader, fetch: Fetch, response: FetchResponse): void {
    const { body, payload } = response
    const { session } = leader
    const { target, maxRecords, maxWaitMs, sentAtMs } = fetch
    leader.fetches.delete(fetch)
    leader.extraWait.recordSince(sentAtMs + maxWaitMs)
    if (this.#discardIfClosed(session, payload)) return
    const nowMs = this.#context.clock.monotonicMs()
    const { failed, recordCount } = this.#takeRecords(leader, fetch, response, nowMs)
    fetch.turn?.settle(recordCount)
    leader.expectsFetch = body.expectsFetch === true
    if (target.needsProbe) this.#partitions.recordProbe(target, failed, body.hasMore)
    // A response about an outdated set of partitions can show that records wait, but not that none do.
    if (body.hasMore || target.key === leader.targetKey) leader.hasMore = body.hasMore
    leader.hasBacklog = leader.hasMore && (leader.hasBacklog || (maxRecords > 0 && maxWaitMs === 0))
    if (body.hasLastAttempts || target.key === leader.targetKey)
      leader.hasLastAttempts = body.hasLastAttempts ?? false
    if (target.key === leader.targetKey) leader.blockage = toWait(body, target, nowMs)
    // Pause before the next fetch if this one came back early and empty, although it should have brought records or waited. A fetch that
    // merely finds a leader drained causes no pause, because the watch that follows must not miss the next record.
    const wereRecordsWaiting = body.hasMore || fetch.abandoned === 'last-attempt'
    const shouldHaveBroughtOrWaited = wereRecordsWaiting ? maxRecords > 0 : maxWaitMs > 0
    if (shouldHaveBroughtOrWaited && payload.length === 0 && nowMs - sentAtMs < PARKED_WAIT_MS)
      leader.notBeforeMs = nowMs + emptyResponsePauseMs(response, nowMs - sentAtMs)
    if (response.pushes === undefined) return
    const window = { openedAtMs: nowMs, slots: fetch.windowRecords - recordCount }
    this.#windows.add(window)
    response.pushes.listen(
      (push) => this.#handlePush(leader, fetch, window, push),
      () => {
        this.#windows.delete(window)
        this.#context.wake()
      },
    )
  }

  #handlePush(leader: Leader, fetch: Fetch, window: OpenWindow, push: FetchResponse): void {
    const { clock, wake, fail } = this.#context
    if (this.#discardIfClosed(leader.session, push.payload)) return
    try {
      window.slots -= this.#takeRecords(leader, fetch, push, clock.monotonicMs()).recordCount
      wake()
    } catch (error) {
      fail(error)
    }
  }

  #discardIfClosed(session: ShareSession, payload: Uint8Array): boolean {
    // Close the session again: a fetch that a quota delayed may have reopened it, and locked records.
    if (this.#isClosed && payload.length > 0) session.close().catch(this.#context.fail)
    return this.#isClosed || !session.connection.isOpen
  }

  #takeRecords(
    leader: Leader,
    fetch: Fetch,
    { body, payload }: FetchResponse,
    nowMs: number,
  ): { readonly failed: ReadonlySet<QueuePartition>; readonly recordCount: number } {
    const { session } = leader
    const { target, maxWaitMs, sentAtMs } = fetch
    const failed = new Set<QueuePartition>()
    let position = 0
    let recordCount = 0
    for (const result of body.partitions) {
      const batches = payload.subarray(position, position + result.batchesBytes)
      position += result.batchesBytes
      const partition = target.partitions.get(result.topicId)?.get(result.partition)
      // The locks of a deposed leader are worthless.
      if (partition?.leader !== session.brokerId) continue
      try {
        if (result.error !== null) throw fromWireError(result.error)
        // The client has learned of a new leader epoch since it sent this fetch, so the lock may already have ended. No handler starts on
        // its records until a renewal has succeeded.
        const isOvertaken = partition.lastEpochChange > fetch.epochChangeCount
        const lock = session.hold(partition, result, { batches, sentAtMs, nowMs, isOvertaken })
        this.#earlyCancellations.applyTo(lock)
        recordCount += lock.deliveries.length
        this.#offer(fetch, lock.deliveries)
      } catch (thrown) {
        if (!(thrown instanceof VltavaError)) throw thrown
        failed.add(partition)
        this.#recordFailure(leader, [partition], thrown, sentAtMs + maxWaitMs)
      }
    }
    return { failed, recordCount }
  }

  #offer(fetch: Fetch, deliveries: readonly Delivery[]): void {
    if (this.#lastAttempt?.fetch === fetch) {
      this.#lastAttempt.delivery ??= deliveries[0]
      this.#pool.offer(deliveries, () => true)
      return
    }
    if (fetch.abandoned !== 'none')
      for (const delivery of deliveries) delivery.mayBeAbandoned = delivery.attempt > 1
    // A late response must leave the slot that a last attempt has reserved.
    const last = this.#lastAttempt
    const keptSlots = last?.leader.fetches.has(last.fetch) ? 1 : 0
    this.#pool.offer(
      deliveries,
      ({ mayBeAbandoned }) => this.#gate.admits(mayBeAbandoned) && this.#pool.freeSlots > keptSlots,
    )
  }

  #recordFailure(
    { session }: Leader,
    failed: readonly QueuePartition[],
    error: VltavaError,
    dueMs: number,
  ): void {
    if (this.#isClosed) return
    // The coordinator may have dropped the group or its subscription during an outage.
    if (error.code === 'GROUP_ID_NOT_FOUND') this.#membership.heartbeatNow()
    this.#partitions.recordFailure(failed, session.brokerId, error, dueMs)
  }
}

/** Whether a fetch is so late that it has lost its reservation. Its broker gets no further acquiring fetch until it responds. */
function isLate(fetches: readonly Fetch[]): boolean {
  return fetches.some(
    ({ maxRecords, reservedSlots, maxWaitMs }) => maxRecords > 0 && reservedSlots === 0 && maxWaitMs === 0,
  )
}

function canAcquire(fetches: readonly Fetch[]): boolean {
  return fetches.filter(({ maxRecords }) => maxRecords > 0).length < ACQUIRING_FETCHES_MAX
}

function toWait(
  { blockage }: ResponseOf<typeof shareFetch>,
  target: FetchTarget,
  nowMs: number,
): Wait | null {
  const partition = blockage && target.partitions.get(blockage.topicId)?.get(blockage.partition)
  if (blockage === undefined || partition === undefined) return null
  const detail = `The worker gets none of the records that wait in ${describePartition(partition)}. ${blockage.detail}`
  return { reason: 'partition', sinceMs: nowMs - blockage.forMs, detail }
}

interface PriorityTurn {
  /** 0 is the most urgent. */
  readonly priority: number
  readonly maxRecords: number
  /** Call with the number of records that the turn's fetch has brought. */
  readonly settle: (recordCount: number) => void
}

/**
 * Decides which priority gets the worker's free handler slots: the most urgent one that has records. But every tenth slot goes to the other
 * priorities in turn, so that they do not starve (JOB-23). A slot counts only once a fetch has filled it.
 */
class PriorityTurns {
  /** How many urgent records went ahead of waiting ones. For every SHARE_PRIORITY_RATIO of them, the other priorities are owed one slot. */
  #overtakenCount = 0
  /** The less urgent priority that got the last owed slots. */
  #lastOther = 0

  /** Call while only one priority has records, so that an old debt does not delay the next urgent ones. */
  reset(): void {
    this.#overtakenCount = 0
  }

  /**
   * Chooses the priority of the next fetch. The slots that are owed go first, to the less urgent priorities in turn. Otherwise the most
   * urgent priority gets all free slots. If that one is `busy` and not `ready`, the result is null, and the slots wait for it.
   * `settle` keeps the account. Owed slots that their fetch did not fill are owed again. Urgent records add to the debt if others were
   * waiting. But records pay the debt off if they were fetched while a more urgent priority was `held`.
   * @param ready the priorities that have records and can be fetched now
   * @param busy the most urgent priority that can be fetched again after a response; Infinity if there is none
   * @param held the priorities whose records wait for the queue's concurrency limit or rate limit
   */
  next(
    ready: readonly number[],
    busy: number,
    freeSlots: number,
    held: readonly number[],
  ): PriorityTurn | null {
    const first = Math.min(busy, ...ready)
    const others = ready.filter((priority) => priority > first).sort((a, b) => a - b)
    const owedSlots = Math.min(freeSlots, Math.floor(this.#overtakenCount / SHARE_PRIORITY_RATIO))
    if (owedSlots > 0 && others.length > 0) {
      this.#lastOther = others.find((priority) => priority > this.#lastOther) ?? others[0]!
      this.#overtakenCount -= owedSlots * SHARE_PRIORITY_RATIO
      const settle = (recordCount: number): void => {
        this.#overtakenCount += (owedSlots - recordCount) * SHARE_PRIORITY_RATIO
      }
      return { priority: this.#lastOther, maxRecords: owedSlots, settle }
    }
    if (!ready.includes(first)) return null
    const settle = (recordCount: number): void => {
      if (held.some((priority) => priority < first))
        this.#overtakenCount = Math.max(0, this.#overtakenCount - recordCount * SHARE_PRIORITY_RATIO)
      else if (others.length > 0) this.#overtakenCount += recordCount
      // The other priorities wait for a limit of the queue, which the coordinator divides. One owed slot is enough to get them in line.
      else if (held.some((priority) => priority > first) && this.#overtakenCount < SHARE_PRIORITY_RATIO)
        this.#overtakenCount += recordCount
    }
    return { priority: first, maxRecords: freeSlots, settle }
  }
}
