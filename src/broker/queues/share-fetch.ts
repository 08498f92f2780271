// One share fetch, in either protocol: a member's request for jobs from several share partitions, its targets. It completes with the first
// records that it can acquire, or with the first error, and is parked until then. `tryComplete` decides that; a parked fetch is called
// again by its hosts' `FetchTurns.serve`. After `maxWaitMs` it is *expired*, and waits on only while a target is being prepared, up to the
// limit in `#onTimeout`.
//
// A partition delivers only after the coordinator has confirmed a recent write of its state, which is the partition's lease. Under a
// concurrency or rate limit it also needs permits from the coordinator, which it requests according to the members' free slots. A slot is a
// member's capacity to start one more job.
//
// A watching fetch (`maxRecords` 0) acquires nothing, and only waits until there are records. A push is a fetch that the broker repeats on
// the member's behalf. A last attempt is the final allowed delivery of a record whose previous worker was lost. A native client makes way
// for it by pausing its other work.
//
// A *host* is the object that serves one share partition. Its `turns` has the fetches that wait there, and its `controls` has the permits.
// Their `permitWait` says why records lack a permit: `request` if the coordinator has yet to be asked, and `turn` if a limit is reached.

import type { Clock, Timer } from '../../base/clock.ts'
import { lengthOf } from '../../core/queues/record-ranges.ts'
import type { AcquireMode } from '../../core/queues/response-batches.ts'
import type { AcquiredRecords } from '../../core/queues/share-partition.ts'
import { toWireError, type WireError, wireError } from '../../formats/protocol/api.ts'
import type { PendingResponse } from '../../io/net/pending-response.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicPartition } from '../../model/ids.ts'
import { SHARE_FETCH_WAIT_MAX_MS } from '../../model/limits.ts'
import type { AbandonedFilter } from '../../model/queues/share-state.ts'
import { toPartitionError } from '../common/partition-error.ts'
import {
  type FetchConnection,
  type ResponseMemoryReservation,
  retainedBytes,
} from '../fetch/response-memory-budget.ts'
import { isStoreUnavailable, toConsumerError } from '../object-storage/reads/remote-reads.ts'
import { fairShare, type MemberDemand, type ParkedShareFetch, type PartitionRotation } from './fetch-turns.ts'
import type { PartitionBlockage, ShareContext } from './share-context.ts'
import type { FetchWait, SharePartitionHost } from './share-partition-host.ts'

/**
 * However short its `maxWaitMs`, a fetch waits this long for the partition's state to load, and for a lease, permits or a read. After an
 * empty response, the member would only send the same fetch again.
 */
const PREPARATION_WAIT_MS = 1_000
/**
 * How long the slots that a response leaves free still count toward the demand for permits. The member reports when it fills them
 * elsewhere, so this limit only matters if it falls silent.
 */
const EXPECTED_MS = 8_000
/** The same limit after an empty response to a member that does not report its slots, such as Kafka's consumers. */
const EXPECTED_UNREPORTED_MS = 250

export interface ShareFetchPartition extends TopicPartition {
  /** Checked before records are acquired, because an ACL may be removed while the fetch is parked. */
  readonly authorize: () => WireError | null
}

export interface ShareFetchRequest {
  readonly partitions: readonly ShareFetchPartition[]
  readonly maxRecords: number
  readonly maxBytes: number
  readonly maxWaitMs: number
  /** How much longer to wait for records that only lack a lease or a read. Records acquired after the client's timeout lose an attempt. */
  readonly extraWaitMs: number
  /** Under a concurrency or rate limit, the partitions with the lowest value get permits first. Default 0. */
  readonly priority?: number | undefined
  /** How many more jobs the member could start. Only native members send it. */
  readonly freeSlots?: number | undefined
  /** Whether the response has whole stored batches, or copies with only the acquired records. */
  readonly mode: AcquireMode
  /** Which abandoned records the fetch may acquire: those whose lock expired, or whose worker lost its connection. Default: all. */
  readonly abandoned?: AbandonedFilter | undefined
  /** Whether the member has no use for erasure markers. */
  readonly skipsErasures?: boolean | undefined
  /**
   * Set on a fetch that the member has not sent. After a response, the broker can repeat the member's fetch on its behalf, and so send
   * further jobs without a round trip. Such a fetch ends when the member's own next fetch arrives.
   */
  readonly isPush?: boolean
}

export interface ShareFetchPartitionResult extends TopicPartition {
  readonly error: WireError | null
  readonly lockId: number
  readonly lockDurationMs: number
  readonly deliveryCountLimit: number
  readonly hasDeadLetterTopic: boolean
  readonly acquired: readonly AcquiredRecords[]
  readonly batches: readonly Uint8Array[]
}

export interface ShareFetchResult {
  /** Only the partitions with records or an error. */
  readonly partitions: readonly ShareFetchPartitionResult[]
  readonly hasMore: boolean
  /** Whether a partition has an abandoned record whose next delivery is the last one allowed. */
  readonly hasLastAttempts?: boolean
  /** Whether permits are set aside for the member's remaining slots, in the expectation that it will fetch again soon. */
  readonly expectsFetch?: boolean | undefined
  /** Why a partition delivers none of its waiting records. Of several such causes, this is the one that has lasted longest. */
  readonly blockage?: PartitionBlockage | undefined
}

export interface FetchTarget {
  readonly request: ShareFetchPartition
  readonly host: SharePartitionHost
  /** The number of the state write that must be confirmed before this session gets records. From the host's `attachSession`. */
  readonly sessionWrite: number
  /** The number of the first state write that begins after this fetch arrived. From the host's `onFetch`. */
  readonly fetchWrite: number
}

interface ShareFetchOptions {
  readonly connection: FetchConnection
  readonly response: PendingResponse | null
  readonly memberId: string
  readonly demand: MemberDemand
  readonly request: ShareFetchRequest
  readonly targets: readonly FetchTarget[]
  /** Chose the first target, so that the member's fetches begin with each partition in turn. A delivery moves it on. */
  readonly rotation: PartitionRotation
  /** The partitions that have no host. */
  readonly failed: ShareFetchPartitionResult[]
  /** `deliveryWrites` must resolve before the result is used. */
  readonly onComplete: (result: ShareFetchResult, deliveryWrites: readonly Promise<void>[]) => void
}

export class ShareFetch implements ParkedShareFetch {
  readonly isWatching: boolean
  readonly isPush: boolean
  /** Whether this fetch leaves alone the records of which other members have been notified. */
  readonly yieldsToNotified: boolean
  /** The member's free slots that this fetch stands for, in the demand for permits. */
  slotCount: number
  /** Whether `maxWaitMs` has passed. The fetch may still wait for a preparation: a load, a lease, permits or a read. */
  isExpired: boolean
  readonly #context: ShareContext
  readonly #clock: Clock
  readonly #options: ShareFetchOptions
  readonly #results: ShareFetchPartitionResult[]
  readonly #failedTargets = new Set<FetchTarget>()
  /** The writes that store this fetch's deliveries. The response waits for them, and a failed write turns its result into an error. */
  readonly #deliveryWrites: Promise<void>[] = []
  readonly #arrivedAtMs: number
  readonly #firstPosition: number
  #timer: Timer | null = null
  #endMemoryWait: (() => void) | null = null
  #acquiredCount = 0
  #isParked = false
  #isDone = false
  /** Whether it waits for the permits of its first partition, even if another has some. */
  #keepsOrder: boolean
  /** Releasing memory resumes other fetches synchronously, and they can lead back to this one. */
  #isAcquiring = false

  constructor(context: ShareContext, options: ShareFetchOptions) {
    const { request, failed } = options
    this.#context = context
    this.#clock = context.environment.clock
    this.#options = options
    this.#results = failed
    this.#arrivedAtMs = this.#clock.monotonicMs()
    this.#firstPosition = options.rotation.first
    // The member's fetches may pass over their first partition only for a limited time, so that it does get its turn.
    this.#keepsOrder = !options.rotation.mayPassOver(this.#arrivedAtMs)
    this.isExpired = request.maxWaitMs <= 0
    this.isWatching = request.maxRecords <= 0
    this.isPush = request.isPush === true
    // A watching fetch that does not wait asks for no permits. Any other fetch stands for at least one slot.
    this.slotCount =
      this.isWatching && this.isExpired ? 0 : Math.max(1, request.maxRecords, request.freeSlots ?? 0)
    // A native worker with spare slots watches with a fetch for one record.
    this.yieldsToNotified =
      this.isWatching || this.isPush || (request.mode === 'cut' && request.maxRecords === 1)
  }

  start(): void {
    const { request } = this.#options
    // A client that is over its quota gets no bytes.
    if (request.maxBytes <= 0) this.complete()
    if (this.tryComplete()) return
    this.#offerSlots(this.slotCount, (host) => host.turns.add(this))
    this.#isParked = true
    this.#options.demand.onParked()
    this.#recordBlockages()
    this.#armTimer(
      this.isExpired ? PREPARATION_WAIT_MS : Math.min(request.maxWaitMs, SHARE_FETCH_WAIT_MAX_MS),
    )
  }

  /**
   * Sorts the targets into failed, ready and still preparing, and acquires records from the ready ones. It completes the fetch if there is
   * a result or a last attempt to announce, or if the fetch has expired and nothing is being prepared. Returns whether the fetch is
   * complete.
   */
  tryComplete(): boolean {
    if (this.#isDone || this.#isAcquiring) return this.#isDone
    const { targets } = this.#options
    const ready: FetchTarget[] = []
    let isPreparing = false
    // The first target that has yet to request permits, if it comes before every ready target. With `#keepsOrder`, the fetch waits for it.
    // Otherwise the fetch passes over it, and acquires from the later ones.
    let requesting: SharePartitionHost | null = null
    for (const target of targets) {
      const { host, request, sessionWrite, fetchWrite } = target
      if (host.endError !== null) this.#fail(target, toWireError(host.endError))
      else if (!host.isConfirmed(sessionWrite)) isPreparing = true
      else if (ready.length === 0 && host.controls?.permitWait === 'request') requesting ??= host
      else if (this.#hasRecords(host)) {
        const denial = request.authorize()
        if (denial !== null) this.#fail(target, denial)
        // A watching fetch checks the lease too, so that it is renewed by the time that its member acquires.
        else if (host.checkLease(fetchWrite) || this.isWatching) ready.push(target)
        else isPreparing = true
      }
    }
    // That target matters only to a fetch that acquires, and only if the coordinator is likely to grant its permits at once.
    if (requesting !== null && (this.isWatching || !this.#expectsPermits())) requesting = null
    // An empty response would send the member to its less urgent topics, although no limit is reached.
    isPreparing ||= requesting !== null
    if (!this.isWatching && ready.length > 0 && (requesting === null || !this.#keepsOrder)) {
      this.#acquire(ready)
      if (this.#results.length > 0) this.#rotate(ready[0]!, requesting)
      isPreparing ||= this.#results.length === 0 && ready.some(({ host }) => this.#hasRecords(host))
    }
    // A watching fetch without a wait asks whether all of its partitions are usable, so it waits for each of them.
    const hasResult = this.#results.length > 0 || (this.isWatching && !this.isExpired && ready.length > 0)
    if (hasResult || this.#announcesLastAttempt() || (this.isExpired && !isPreparing)) this.complete()
    return this.#isDone
  }

  /** Call when the member has no slot left for the topics of this priority. */
  withdraw(priority: number | undefined): void {
    if (this.slotCount === 0 || priority !== this.#options.request.priority) return
    this.slotCount = 0
    this.complete()
  }

  /** Responds with what there is. */
  complete(): void {
    if (this.#isDone) return
    const { demand, targets, request, onComplete } = this.#options
    if (this.isWatching && request.maxWaitMs <= 0) this.#failUnconfirmed()
    this.#isDone = true
    const blockage = this.#recordBlockages()
    this.#timer?.cancel()
    this.#endMemoryWait?.()
    const expectsFetch = this.#expectMember()
    for (const { host } of targets) host.turns.remove(this)
    if (this.#isParked) demand.onUnparked(this.#clock.monotonicMs())
    // After a fetch that got nothing, the member should send a watching fetch instead, which reserves none of its slots.
    const mayRequestMore = this.#acquiredCount > 0 || this.slotCount === 0
    onComplete(
      {
        partitions: this.#results,
        blockage,
        hasLastAttempts: targets.some(offersLastAttempt),
        hasMore:
          targets.some(({ host }) => this.#hasRecords(host)) || (mayRequestMore && this.#expectsPermits()),
        expectsFetch: expectsFetch || undefined,
      },
      this.#deliveryWrites,
    )
  }

  /** Moves the rotation past the partition that was served, unless the fetch has passed over one that has yet to request its permits. */
  #rotate(served: FetchTarget, passedOver: SharePartitionHost | null): void {
    const { rotation, targets } = this.#options
    // A partition that waits for permits at a reached limit stays first, since it loses its place whenever the member is busy.
    const index = targets.findIndex((one) => one === served || one.host.controls?.permitWait === 'turn')
    if (passedOver === null)
      rotation.moveTo(this.#firstPosition + index + (targets[index] === served ? 1 : 0))
    else rotation.onPassedOver(this.#clock.monotonicMs())
    passedOver?.controls?.onPassedOver()
  }

  /** Whether records only lack permits that the coordinator is likely to grant at once. */
  #expectsPermits(): boolean {
    const { targets } = this.#options
    return (
      targets.some(({ host }) => host.controls?.permitWait === 'request' && host.stateError === null) &&
      !targets.some(({ host }) => host.controls?.permitWait === 'turn')
    )
  }

  /**
   * Tells the targets with a limit of the member's free slots, in place of those left by its last response. Calls `addTo` for every target,
   * to register the slots there: as a parked fetch in `start`, or as an expected member in `#expectMember`.
   */
  #offerSlots(slotCount: number, addTo: (host: SharePartitionHost) => void): void {
    const { targets, demand } = this.#options
    let leftCount = slotCount
    for (const { host } of targets) {
      if (host.controls?.isLimited) {
        // `onSlotsOffered` requests permits, and returns the slots that this partition's ready records leave for the later partitions. It
        // returns Infinity if a limit is reached, so that all of those request permits too.
        if (slotCount > 0) leftCount = host.controls.onSlotsOffered(leftCount)
        if (!this.isPush) host.turns.stopExpecting(demand)
        if (host.controls.readyCount > 0) host.onChange()
      }
      addTo(host)
    }
  }

  /** Lets the targets count the slots that this fetch leaves free until the member's next fetch. Returns whether any target does. */
  #expectMember(): boolean {
    const { demand, request } = this.#options
    const isReported = request.freeSlots !== undefined
    // No slot counts as free after a push, for a client over its quota, or if the member got records and does not report its slots.
    const isBusy = this.isPush || request.maxBytes <= 0 || (!isReported && this.#acquiredCount > 0)
    const slotCount = isBusy ? 0 : this.slotCount - this.#acquiredCount
    const waitMs = isReported || this.isWatching ? EXPECTED_MS : EXPECTED_UNREPORTED_MS
    let isExpected = false
    this.#offerSlots(slotCount, ({ controls, turns }) => {
      if (slotCount <= 0 || !controls?.isLimited || controls.readyCount === 0) return
      turns.expect(demand, slotCount, this.#clock.monotonicMs() + waitMs)
      isExpected = true
    })
    return isExpected
  }

  /** Lets each partition record why it holds back records, and returns the blockage that has lasted longest. */
  #recordBlockages(): PartitionBlockage | undefined {
    const wantsRecords = !this.isWatching && this.#results.every(({ error }) => error !== null)
    let longest: PartitionBlockage | undefined
    for (const target of this.#options.targets) {
      target.host.explain(() => this.#waitAt(target, wantsRecords))
      const { blockage } = target.host
      if (blockage !== null && blockage.forMs > (longest?.forMs ?? 0) && target.request.authorize() === null)
        longest = blockage
    }
    return longest
  }

  /** What this fetch waits for at one partition; null if the partition holds nothing back. */
  #waitAt({ host, sessionWrite, fetchWrite }: FetchTarget, wantsRecords: boolean): FetchWait | null {
    const { memberId, request } = this.#options
    if (!host.isConfirmed(sessionWrite)) return 'coordinator'
    if (host.isLoadingFor(memberId)) return 'read'
    // A quota holds up one client, and not the partition.
    if (!wantsRecords || request.maxBytes <= 0 || !this.#hasRecords(host)) return null
    if (!host.checkLease(fetchWrite)) return 'coordinator'
    return this.#endMemoryWait === null ? 'read' : 'memory'
  }

  #hasRecords(host: SharePartitionHost): boolean {
    return host.hasRecordsFor(this.#options.memberId, this.#options.request.abandoned)
  }

  /** A parked fetch ends for a last attempt that it may not acquire, so that its member can make way for it. */
  #announcesLastAttempt(): boolean {
    const { request, targets } = this.#options
    return !this.isExpired && request.abandoned === 'no-last-attempts' && targets.some(offersLastAttempt)
  }

  /** Reserves memory for the response, and acquires records within it. Without free memory, it tries again when there is some. */
  #acquire(ready: readonly FetchTarget[]): void {
    const { budget } = this.#context
    const { connection, request, response } = this.#options
    if (this.#endMemoryWait !== null) return
    const reservation = budget.reserve(connection, 'backlog', request.maxBytes)
    if (reservation.maxBytes === 0) {
      this.#endMemoryWait = budget.wait(connection, { priority: 'backlog', timeoutMs: 0 }, () => {
        this.#endMemoryWait = null
        this.tryComplete()
      })
      return
    }
    this.#isAcquiring = true
    try {
      this.#acquireWithin(reservation, ready)
    } finally {
      reservation.releaseWhenSent(response)
      this.#isAcquiring = false
    }
  }

  #acquireWithin(reservation: ResponseMemoryReservation, ready: readonly FetchTarget[]): void {
    const { memberId, request } = this.#options
    const { mode, skipsErasures } = request
    const nowMs = this.#clock.monotonicMs()
    const maxBytes = Math.min(request.maxBytes, reservation.maxBytes)
    const recordLimit = this.#recordLimit(ready, nowMs)
    let maxRecords = recordLimit
    let sizeBytes = 0
    let heldBytes = 0
    for (const target of ready) {
      if (maxRecords <= 0 || sizeBytes >= maxBytes) break
      const { host } = target
      const lockId = this.#context.newLockId()
      try {
        const { acquired, batches } = host.acquire(
          { memberId, lockId, maxRecords, nowMs, abandoned: request.abandoned },
          { mode, skipsErasures, maxBytes: maxBytes - sizeBytes, mayExceed: sizeBytes === 0 },
        )
        if (acquired.length === 0) continue
        for (const range of acquired) maxRecords -= lengthOf(range)
        for (const { length } of batches) sizeBytes += length
        heldBytes += retainedBytes(batches, 'cache')
        const { lockDurationMs, deliveryCountLimit, deadLetterTopic } = host.policy!
        const { topicId, partition } = host.id
        const policy = { lockDurationMs, deliveryCountLimit, hasDeadLetterTopic: deadLetterTopic !== null }
        this.#results.push({ topicId, partition, error: null, lockId, ...policy, acquired, batches })
        this.#persistLastResult(target, lockId)
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        // Kafka's clients retry without a pause, so an outage of the store is reported only after the wait (OBJ-15).
        if (this.isExpired || !isStoreUnavailable(error))
          this.#fail(target, toPartitionError(toConsumerError(error)))
      }
    }
    this.#acquiredCount += recordLimit - maxRecords
    this.#options.demand.onAcquired(recordLimit - maxRecords, nowMs)
    reservation.resize(heldBytes)
  }

  /** If the queue stores its deliveries, makes the response wait for the write of the result that was just added. */
  #persistLastResult({ host, request }: FetchTarget, lockId: number): void {
    const index = this.#results.length - 1
    const write = host.persistDelivery(lockId)?.then((error) => {
      if (error !== null) this.#results[index] = failedPartition(request, toWireError(error))
    })
    if (write !== undefined) this.#deliveryWrites.push(write)
  }

  /**
   * The most records that this fetch may take. In the mode `cut`, in which native members get only their own records, a small number of
   * waiting records is divided among the members.
   */
  #recordLimit(ready: readonly FetchTarget[], nowMs: number): number {
    const { demand, request } = this.#options
    const { maxRecords, mode } = request
    const { members } = ready[0]!.host.turns
    // Kafka's consumers are sent whole batches, so each smaller share would be another copy.
    if (mode !== 'cut' || maxRecords === 1 || members.size === 1) return maxRecords
    let waitingCount = 0
    // `burstCount` is the number of deliverable records, or Infinity if they would use up the partition's locks.
    for (const { host } of ready) waitingCount += host.burstCount
    if (waitingCount <= 1 || waitingCount >= maxRecords * members.size) return maxRecords
    return Math.min(maxRecords, fairShare(demand, members, waitingCount, nowMs))
  }

  #armTimer(delayMs: number): void {
    this.#timer = this.#clock.setTimer(delayMs, () => this.#onTimeout())
  }

  /**
   * Expires the fetch. If a target is still being prepared, the fetch waits until `PREPARATION_WAIT_MS` after its arrival, or for
   * `extraWaitMs` beyond `maxWaitMs` if records are there. Then it fails the targets that the coordinator has not confirmed.
   */
  #onTimeout(): void {
    const { request } = this.#options
    this.isExpired = true
    this.#keepsOrder = false
    if (this.tryComplete()) return
    // Keep waiting if records are there. A state write that is slower than the lease serves only the fetches that arrived before it began,
    // so the member's next fetch would have to start over.
    const extendedMs = this.#expectsRecords() ? request.maxWaitMs + request.extraWaitMs : 0
    const leftMs = this.#arrivedAtMs + Math.max(PREPARATION_WAIT_MS, extendedMs) - this.#clock.monotonicMs()
    if (leftMs >= 1) {
      this.#recordBlockages()
      this.#armTimer(Math.min(leftMs, PREPARATION_WAIT_MS))
      return
    }
    this.#failUnconfirmed()
    this.complete()
  }

  #expectsRecords(): boolean {
    const { targets } = this.#options
    return (
      !this.isWatching &&
      targets.some(
        ({ host, sessionWrite }) =>
          host.isConfirmed(sessionWrite) && host.stateError === null && this.#hasRecords(host),
      )
    )
  }

  /** Fails the targets that cannot deliver because the coordinator has not confirmed their state. */
  #failUnconfirmed(): void {
    const { targets } = this.#options
    for (const target of targets) {
      const { host, sessionWrite } = target
      const isBlocked =
        !host.isConfirmed(sessionWrite) || (host.stateError !== null && this.#hasRecords(host))
      const detail = `The coordinator has not confirmed the state of the group. ${host.stateError?.message ?? 'Try again.'}`
      if (isBlocked) this.#fail(target, wireError('COORDINATOR_NOT_AVAILABLE', detail))
    }
  }

  #fail(target: FetchTarget, error: WireError): void {
    if (this.#failedTargets.has(target)) return
    this.#failedTargets.add(target)
    this.#results.push(failedPartition(target.request, error))
  }
}

/**
 * Whether the partition can deliver a last attempt now. A client pauses all of its workers for a last attempt, which must not happen in
 * vain throughout an outage of the coordinator.
 */
function offersLastAttempt({ host, sessionWrite }: FetchTarget): boolean {
  return host.hasLastAttempts && host.stateError === null && host.isConfirmed(sessionWrite)
}

export function failedPartition(
  { topicId, partition }: ShareFetchPartition,
  error: WireError,
): ShareFetchPartitionResult {
  const policy = { lockDurationMs: 0, deliveryCountLimit: 0, hasDeadLetterTopic: false }
  return { topicId, partition, error, lockId: 0, ...policy, acquired: [], batches: [] }
}
