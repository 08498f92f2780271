// The follower's side of replication: one loop that fetches all partitions which this broker follows from one leader. It asks each
// FollowerRole what to fetch, sends one request, gives each role its part of the response, waits for the writes, and fetches again.
// The requests belong to a *fetch session*, in which the leader remembers every partition, so a request lists only those that changed.
//
// Usually one fetch is in flight, and it waits at the leader until there are records. If a partition must be listed meanwhile, a second
// fetch makes the leader respond to the first. The next fetch reports an fsync. If that fetch has left already, a notification reports it.
//
// A distant leader also *pushes* further responses between two fetches, which ContinuedFetches applies in order. Each fetch grants a
// *window* of bytes for them. The leader can let the window *stand*: it keeps pushing for a while, and no fetch needs to be in flight.

import { AssertionError } from '../../base/assert.ts'
import { CoalescedTask, queueMicrotask } from '../../base/async/microtask.ts'
import { type Deferred, deferred } from '../../base/async/promises.ts'
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import type { Timer } from '../../base/clock.ts'
import { type ReceiveBuffers, UNPOOLED_BUFFERS } from '../../base/receive-buffers.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import {
  FetchSessionReader,
  needsNewFetchOffset,
  type SessionRequest,
} from '../../formats/protocol/fetch-session-reader.ts'
import {
  flushNotification,
  HIGH_WATERMARK_DELAY_MAX_MS,
  replicaFetch,
  STANDING_WINDOW_MS,
} from '../../formats/protocol/peer/replication.ts'
import type { Connection, ReceivedMessage } from '../../io/net/connection.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { BrokerEpoch, NodeId, Offset, PartitionKey } from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import type { FollowerDisk } from '../partition/follower-checks.ts'
import {
  buildFetchState,
  type FetchState,
  type FollowerRole,
  isSameFetchState,
  type LogOperation,
  LogOperations,
  toFetchResponse,
} from '../partition/follower-role.ts'
import type { LeaderFetcher, Partition } from '../partition/partition.ts'
import type { LeaderLiveness } from '../partition/replica-read.ts'
import { ContinuedFetches, StandingWindow } from './pushed-responses.ts'
import type { PartitionReplica, ReassignmentThrottle } from './reassignment-throttle.ts'

/** The timeout of a fetch, on top of its `maxWaitMs`. */
const FETCH_TIMEOUT_MARGIN_MS = 5_000
const FETCH_RETRY_BACKOFF_MS = 50
/** A sessionless fetch that overlaps another waits at most this long, so that one fetch soon covers all partitions again. */
const CONCURRENT_FETCH_WAIT_MAX_MS = 50
/** How long the next fetch waits for the logs to apply a response. One slow log must not hold up the others. */
const LOG_WRITE_WAIT_MAX_MS = 50
const FETCH_SESSION_ID = 1
const NO_BYTES = new Uint8Array(0)
/** A fetch requests at most this fraction of the size that the link's measured speed allows, so that it does not delay heartbeats. */
const FETCH_SIZE_LIMIT_FRACTION = 0.5
/** If the fetcher has sent nothing for this long, on top of `maxWaitMs`, it sends a keepalive notification. */
const KEEPALIVE_MARGIN_MS = 250
/** A fetch response is overdue once the fetch's `maxWaitMs` plus this time have passed. */
const RESPONSE_OVERDUE_AFTER_MS = 500
/**
 * A leader may briefly delay telling its followers of a new high watermark, which would slow down consumers that read from a follower. For
 * this long after such a read, the fetcher asks the leader not to delay it.
 */
const PROMPT_HIGH_WATERMARKS_MS = 60_000

interface FetchInFlight {
  readonly connection: Connection
  readonly request: SessionRequest<FetchState>
  readonly brokerEpoch: BrokerEpoch
  readonly maxWaitMs: number
  readonly maxBytes: number
  readonly sentAtMs: number
  /** For how long a standing window has held the fetch back. */
  readonly heldMs: number
}

type FetchResponse = ReceivedMessage<ResponseOf<typeof replicaFetch>>

export class ReplicaFetcher implements LeaderFetcher, LeaderLiveness {
  readonly #context: BrokerContext
  readonly #leaderId: NodeId
  /** Limits the replication traffic of reassignments. Shared by the fetchers of all leaders. */
  readonly #throttle: ReassignmentThrottle
  readonly #receiveBuffers: ReceiveBuffers
  /**
   * The follower's half of the fetch session. It knows what the leader remembers, and so which partitions a request must list. A partition
   * is *active* while the leader has a valid fetch offset for it. `markForSending` asks for a request if the partition's fetch state (its
   * offset and limits) has changed, and `markForResending` even if it has not. `markMaybeChanged` only has the next request check it.
   */
  readonly #sessionReader = new FetchSessionReader<FetchState>({ id: FETCH_SESSION_ID, isSameFetchState })
  readonly #followerRoles = new Map<PartitionKey, FollowerRole>()
  /** The partitions whose last response said that commits wait for this follower. The throttle must not hold them back. */
  readonly #awaited = new Set<PartitionKey>()
  readonly #continued = new ContinuedFetches({
    move: (parts) => this.#receiveBuffers.move(parts),
    waitingMaxBytes: () => this.#context.settings.replicaFetchResponseMaxBytes,
    // Removing and adding the partition makes the session ignore its responses until a request has listed it again.
    onAbandoned: (key) => {
      this.#sessionReader.remove(key)
      this.#sessionReader.add(key)
    },
    onAppended: (key, flushedOffset) => this.reportFlush(key, flushedOffset),
  })
  /** At most two, oldest first. */
  readonly #fetchesInFlight: FetchInFlight[] = []
  readonly #window: StandingWindow
  readonly #sleeper: InterruptibleSleep
  /** The connection and broker epoch of the session. If either changes, a new session starts. */
  #session: { readonly connection: Connection; readonly brokerEpoch: BrokerEpoch } | null = null
  #isConnecting = false
  /** How many fetch responses are still being written to the logs; the next fetch waits for them. */
  #responsesBeingApplied = 0
  #backoffTimer: Timer | null = null
  #lastResponseAtMs: number
  #lastSentAtMs: number
  /** When the oldest fetch without a response was sent; null if there is none. */
  #awaitingResponseSinceMs: number | null = null
  #connectionLostAtMs: number | null = null
  /** The fsyncs to report after the current synchronous work, which may flush many logs. */
  readonly #unreportedFlushes = new Map<
    PartitionKey,
    { readonly role: FollowerRole; readonly flushedOffset: Offset }
  >()
  readonly #flushReport = new CoalescedTask(() => this.#sendFlushReport())
  /** Roughly when a consumer last read from one of these followers; null if none has for a long time. */
  #consumerReadAtMs: number | null = null
  /**
   * Set when a consumer begins to read while a fetch that allows late high watermarks waits at the leader. It causes a second fetch, which
   * withdraws that permission.
   */
  #mustRevokeDelay = false
  /** Lets consumers wait for the delayed high watermarks. It lasts from the first consumer read until the next response. */
  #highWatermarkWait: { readonly done: Deferred<void>; readonly timer: Timer } | null = null

  constructor(context: BrokerContext, leaderId: NodeId, throttle: ReassignmentThrottle) {
    const { clock, listenerCapacity } = context.environment
    this.#context = context
    this.#leaderId = leaderId
    this.#throttle = throttle
    this.#receiveBuffers = listenerCapacity?.receiveBuffers ?? UNPOOLED_BUFFERS
    this.#lastResponseAtMs = clock.monotonicMs()
    this.#lastSentAtMs = this.#lastResponseAtMs
    this.#window = new StandingWindow(clock, () => this.maybeSendFetch())
    this.#sleeper = new InterruptibleSleep(clock)
  }

  get isIdle(): boolean {
    return this.#followerRoles.size === 0
  }

  isFetching(partition: Partition): boolean {
    return this.#followerRoles.has(partition.key)
  }

  add(partition: Partition, role: FollowerRole): void {
    this.#followerRoles.set(partition.key, role)
    this.#sessionReader.add(partition.key)
    role.replica.setLeaderLiveness(this)
    this.maybeSendFetch()
  }

  remove(key: PartitionKey): void {
    this.#followerRoles.delete(key)
    this.#sessionReader.remove(key)
    this.#continued.delete(key)
    this.#awaited.delete(key)
    this.#unreportedFlushes.delete(key)
  }

  stop(): void {
    // The session must forget the partitions too, so that a late response starts no write.
    for (const key of this.#followerRoles.keys()) this.remove(key)
    this.#backoffTimer?.cancel()
    this.#sleeper.stop()
    this.#window.end()
    this.#endHighWatermarkWait()
  }

  /** Call when the partition's fetch state may have changed, so that the next request checks whether to list it. */
  markChanged(partition: Partition): void {
    if (this.#sleeper.isStopped) return
    this.#sessionReader.markMaybeChanged(partition.key)
    if (this.#continued.has(partition.key)) this.#continued.check(partition.key)
    // A standby may have kept records that the leader has deleted. Once it no longer needs them, only the next response removes them.
    // The fetch state may be the one that the leader has already answered, so an idle partition would get no response.
    else if (partition.follower?.logChanges.hasReleasedRecords)
      this.#sessionReader.markForResending(partition.key)
    else return
    this.maybeSendFetch()
  }

  // The loop: fetch, apply the response, and report the fsync.

  /** Sends a fetch, unless two are in flight or there is nothing new to send. Safe to call at any time. */
  maybeSendFetch(): void {
    if (this.#isFetchDue()) this.#connectAndFetch().catch((error: unknown) => this.#failProcess(error))
  }

  /**
   * A fetch is due if the leader needs a new one for the partitions of the session, or if a partition must be listed. If none is due but a
   * partition is backing off, this sets a timer for the end of that backoff.
   */
  #isFetchDue(): boolean {
    if (this.#sleeper.isStopped || this.#isConnecting || this.#fetchesInFlight.length >= 2) return false
    const leaderNeedsFetch = !this.#isLeaderServing || this.#mustRevokeDelay
    if (leaderNeedsFetch && this.#sessionReader.hasActivePartitions) return true
    if (!this.#sessionReader.hasPartitionsToSend) return false
    if (this.#hasChangedPartitions()) return true
    this.#fetchAfterBackoff()
    // Check again for fetchable partitions: no timer was set for a backoff that expired just now.
    return this.#hasChangedPartitions()
  }

  /** Whether the leader has a fetch or a standing window, with which it can send new records. */
  get #isLeaderServing(): boolean {
    return this.#fetchesInFlight.length > 0 || this.#window.isStanding
  }

  #hasChangedPartitions(): boolean {
    const reader = this.#sessionReader
    return reader.hasPartitionsToSend && reader.pruneUnchangedPartitions(this.#fetchStateLookup())
  }

  /** Reads the dynamic configs once for all partitions of a request. */
  #fetchStateLookup(): (key: PartitionKey) => FetchState | null {
    const { settings } = this.#context
    const throttle = this.#throttle
    const maxBytes = Math.min(settings.replicaFetchMaxBytes, settings.replicaFetchResponseMaxBytes)
    return (key) => {
      if (this.#continued.has(key)) {
        if (this.#continued.isApplying(key)) return null
        // The leader is pushing this partition. Return the state with which it was last listed, so that it counts as unchanged: listing it
        // again would discard the pushes in transit.
        if (this.#sessionReader.isFetchOffsetSent(key)) return this.#continued.listed(key)
      }
      const role = this.#followerRoles.get(key)!
      const replica = this.#toPartitionReplica(role)
      if (!throttle.appliesTo(replica) || this.#awaited.has(key)) return buildFetchState(role, maxBytes)
      // Leave out a throttled partition, so that it does not delay the others.
      return throttle.waitMs(replica) > 0
        ? null
        : buildFetchState(role, throttle.limitBytes(replica, maxBytes))
    }
  }

  #toPartitionReplica({ topicId, partition }: FollowerRole): PartitionReplica {
    return { topicId, partition, replicaId: this.#context.nodeId }
  }

  /** Sets a timer for the earliest end of a partition's backoff or throttle delay. */
  #fetchAfterBackoff(): void {
    let shortestMs = Number.POSITIVE_INFINITY
    for (const key of this.#sessionReader.partitionsToSend) {
      const role = this.#followerRoles.get(key)!
      const delayMs = Math.max(role.remainingBackoffMs, this.#throttle.waitMs(this.#toPartitionReplica(role)))
      if (delayMs > 0) shortestMs = Math.min(shortestMs, delayMs)
    }
    if (!Number.isFinite(shortestMs)) return
    this.#backoffTimer?.cancel()
    this.#backoffTimer = this.#context.environment.clock.setTimer(Math.ceil(shortestMs), () =>
      this.maybeSendFetch(),
    )
  }

  async #connectAndFetch(): Promise<void> {
    const { environment, peers } = this.#context
    let connection: Connection | null = null
    this.#isConnecting = true
    this.#awaitingResponseSinceMs ??= environment.clock.monotonicMs()
    try {
      connection = await peers.connect(this.#leaderId)
      this.#connectionLostAtMs = null
      this.#isConnecting = false
      // Build the request only after connecting: meanwhile logs may be flushed, and this broker may stop following a partition.
      if ((await this.#fetchWhileDue(connection)) === 'idle') return
    } catch (thrown) {
      if (thrown instanceof AssertionError) throw thrown
      const { code, message } = toVltavaError(thrown)
      if (code === 'CONNECTION_LOST' || code === 'CONNECTION_FAILED')
        this.#connectionLostAtMs ??= environment.clock.monotonicMs()
      environment.log.debug('replica-fetch-failed', { leaderId: this.#leaderId, code, reason: message })
      await this.#sleeper.sleep(FETCH_RETRY_BACKOFF_MS)
    } finally {
      if (connection === null) this.#isConnecting = false
    }
    this.maybeSendFetch()
  }

  /** The fetch loop. A second fetch in flight has a loop of its own. */
  async #fetchWhileDue(connection: Connection): Promise<'idle' | 'disconnected'> {
    do {
      const prepared = this.#prepareFetch(connection)
      if (prepared === null) {
        if (this.#fetchesInFlight.length === 0) this.#awaitingResponseSinceMs = null
        break
      }
      // Partitions that are still to be listed get a second fetch.
      this.maybeSendFetch()
      let operations: readonly LogOperation[]
      try {
        const response = await this.#sendFetch(prepared)
        this.#lastResponseAtMs = this.#context.environment.clock.monotonicMs()
        operations = this.#handleResponse(prepared.request, response.body, response.payload)
        this.#listenToPushes(prepared, response)
      } catch (error) {
        this.#sessionReader.requestFailed(prepared.request)
        throw error
      } finally {
        if (this.#fetchesInFlight[0] === prepared) this.#fetchesInFlight.shift()
        else this.#fetchesInFlight.pop()
      }
      this.#awaitingResponseSinceMs = this.#fetchesInFlight.at(0)?.sentAtMs ?? null
      this.#endHighWatermarkWait()
      if (operations.length > 0) {
        this.#responsesBeingApplied++
        await this.#whenApplied(operations)
        this.#responsesBeingApplied--
      }
      if (!connection.isOpen) return 'disconnected'
      this.#window.onApplied(prepared)
    } while (this.#isFetchDue())
    return 'idle'
  }

  /** Builds the next request, and counts it as in flight. Returns null if there is nothing to send, or no broker epoch to send it with. */
  #prepareFetch(connection: Connection): FetchInFlight | null {
    const brokerEpoch = this.#context.brokerEpoch()
    if (this.#sleeper.isStopped || brokerEpoch === null) return null
    const session = this.#session
    if (session?.connection !== connection || session.brokerEpoch !== brokerEpoch) {
      this.#sessionReader.reset()
      this.#session = { connection, brokerEpoch }
    }
    const request = this.#sessionReader.nextRequest(this.#fetchStateLookup())
    for (const { key } of request.updates) this.#continued.delete(key)
    // Consumers wait for a response with the delayed high watermarks. Without an earlier fetch to complete, it must be that of this one.
    const isUrgent = this.#mustRevokeDelay && this.#fetchesInFlight.length === 0
    this.#mustRevokeDelay = false
    // An empty fetch outside a session would return at once and cause a busy loop.
    if (request.updates.length === 0 && (request.session === null || request.session.epoch === 0)) {
      this.#sessionReader.requestFailed(request)
      return null
    }
    const sentAtMs = this.#context.environment.clock.monotonicMs()
    const heldMs = this.#window.onFetch(sentAtMs)
    // The time in which a fetch was held back counts as part of its wait, so that a silent leader is noticed no later.
    const waitedMs = Math.min(Math.floor(heldMs), this.#standingMs)
    const maxWaitMs = isUrgent ? 0 : this.#maxWaitMs(request, waitedMs)
    const linkBytes = Math.ceil(
      FETCH_SIZE_LIMIT_FRACTION * (connection.transferMonitor?.nextFetchMaxBytes ?? Number.POSITIVE_INFINITY),
    )
    const maxBytes = Math.min(this.#context.settings.replicaFetchResponseMaxBytes, linkBytes)
    const prepared: FetchInFlight = {
      connection,
      request,
      brokerEpoch,
      maxWaitMs,
      maxBytes,
      sentAtMs,
      heldMs,
    }
    this.#fetchesInFlight.push(prepared)
    this.#lastSentAtMs = sentAtMs
    this.#awaitingResponseSinceMs = Math.min(this.#awaitingResponseSinceMs ?? sentAtMs, sentAtMs - waitedMs)
    return prepared
  }

  #maxWaitMs({ session }: SessionRequest<FetchState>, waitedMs: number): number {
    const waitMs = this.#context.settings.replicaFetchWaitMaxMs - waitedMs
    const isConcurrent = session === null && this.#fetchesInFlight.length > 0
    return isConcurrent ? Math.min(waitMs, CONCURRENT_FETCH_WAIT_MAX_MS) : waitMs
  }

  #sendFetch(prepared: FetchInFlight): Promise<FetchResponse> {
    const { connection, request, brokerEpoch, maxWaitMs, maxBytes, heldMs } = prepared
    const { session, forgotten } = request
    const { diskFull, diskFault } = this.#disk()
    const allowsLateHighWatermarks = this.#consumerReadAtMs === null
    const partitions = request.updates.map(({ fetchState }) => fetchState.body)
    return connection.request(
      replicaFetch,
      {
        brokerEpoch,
        maxWaitMs,
        maxBytes,
        partitions,
        session,
        forgotten,
        diskFull,
        allowsLateHighWatermarks,
        windowBytes: maxBytes,
        fetchesInFlight: this.#fetchesInFlight.length - 1,
        heldUs: heldMs > 0 ? Math.floor(1_000 * heldMs) : undefined,
        diskFault,
      },
      { timeoutMs: maxWaitMs + FETCH_TIMEOUT_MARGIN_MS },
    )
  }

  /** Dispatches a response to its partitions. Returns the log operations that must finish before they fetch again. */
  #handleResponse(
    request: SessionRequest<FetchState>,
    body: ResponseOf<typeof replicaFetch>,
    payload: Uint8Array,
  ): readonly LogOperation[] {
    const { counters } = this.#context
    const { sessionId, about, partitions } = body
    const states = this.#sessionReader.handleResponse(request, {
      sessionId,
      about,
      needsNewOffset: partitions.map(needsNewFetchOffset),
    })
    const operations = new LogOperations()
    let end = 0
    for (let i = 0; i < partitions.length; i++) {
      const response = partitions[i]!
      const start = end
      end += response.batchesBytes
      const matched = states?.[i] ?? null
      if (matched === null) continue
      const { key, fetchState } = matched
      const { role } = fetchState
      if (response.arrivals !== undefined) role.onLeaderArrivals(response.arrivals)
      if (response.isAwaited) this.#awaited.add(key)
      else if (this.#awaited.size > 0) this.#awaited.delete(key)
      const batches = start === end ? NO_BYTES : payload.subarray(start, end)
      if (batches.length > 0) {
        counters.topic(role.topicId).replicationBytesIn += batches.length
        this.#throttle.charge(this.#toPartitionReplica(role), batches.length)
      }
      // `continuesAt` means that the leader has itself advanced the fetch offset past these batches, so that it can push the next ones.
      // Both ways lead to `handleResponse` in partition/follower-role.ts, which appends the batches to the log.
      if (response.continuesAt !== undefined || this.#continued.has(key))
        this.#continued.receive(key, fetchState, { response, batches }, operations)
      else operations.apply(key, fetchState, toFetchResponse(response, batches))
    }
    this.#continued.enforceLimit()
    this.#receiveBuffers.handOver(payload, payload.length)
    return operations.started
  }

  /** Resolves when all operations have finished, or after LOG_WRITE_WAIT_MAX_MS. */
  #whenApplied(operations: readonly LogOperation[]): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#context.environment.clock.setTimer(LOG_WRITE_WAIT_MAX_MS, resolve)
      let pendingCount = operations.length
      for (const operation of operations) {
        const onDone = (): void => {
          this.#fetchAfterLogOperation(operation)
          if (--pendingCount > 0) return
          timer.cancel()
          resolve()
        }
        operation.done.then(onDone, (error: unknown) => this.#failProcess(error))
      }
    })
  }

  /**
   * Call when the logs have applied a response. Each partition goes on with its next pushed response, or is marked for the next request.
   */
  #fetchAfterLogOperation({ partitions }: LogOperation): void {
    const next = new LogOperations()
    for (const { key, role, truncatedBefore } of partitions) {
      const records = role.logChanges.truncatedRecords - truncatedBefore
      if (records > 0) this.#context.counters.topic(role.topicId).truncatedRecords += records
      if (this.#continued.has(key)) this.#continued.onApplied(key, role, next)
      // After a forced recovery, the follower stays out of the ISR until it has checked that its last batch equals the leader's. Only a
      // response starts that check, and the leader sends none for an idle partition unless a request lists it again.
      else if (role.stateMachine.awaitsComparison) this.#sessionReader.markForResending(key)
      else this.#sessionReader.markForSending(key)
    }
    this.#continueAfter(next.started)
  }

  /** Fetches again after log operations that the fetch loop does not await, such as the appends of pushed responses. */
  #continueAfter(operations: readonly LogOperation[]): void {
    for (const operation of operations)
      operation.done
        .then(() => this.#fetchAfterLogOperation(operation))
        .catch((error: unknown) => this.#failProcess(error))
    // Do not fetch while a response is still being written to the logs: the fetch that follows it will include these partitions.
    if (this.#responsesBeingApplied === 0) this.maybeSendFetch()
  }

  /**
   * Reports an fsync to the leader. That takes a notification if the partition's fetch offset has been sent already, or if the leader is
   * pushing the partition. Otherwise the next fetch reports it.
   */
  reportFlush(key: PartitionKey, flushedOffset: Offset): void {
    this.#sessionReader.markMaybeChanged(key)
    if (!this.#sessionReader.isFetchOffsetSent(key) && !this.#continued.has(key)) return
    this.#unreportedFlushes.set(key, { role: this.#followerRoles.get(key)!, flushedOffset })
    this.#flushReport.schedule()
  }

  #sendFlushReport(): void {
    const partitions = Array.from(this.#unreportedFlushes, ([key, { role, flushedOffset }]) => {
      const { topicId, partition, leaderEpoch } = role
      const logEndOffset = this.#continued.takeEndOffsetToReport(key)
      return { topicId, partition, leaderEpoch, flushedOffset, logEndOffset }
    })
    this.#unreportedFlushes.clear()
    if (this.#session === null) return
    const { connection, brokerEpoch } = this.#session
    if (!connection.isOpen || brokerEpoch !== this.#context.brokerEpoch()) return
    const { diskFull, diskFault } = this.#disk()
    for (let start = 0; start < partitions.length; start += PARTITIONS_PER_REQUEST_MAX) {
      const part = partitions.slice(start, start + PARTITIONS_PER_REQUEST_MAX)
      connection.notify(flushNotification, { brokerEpoch, partitions: part, diskFull, diskFault })
    }
  }

  // The pushes of a distant leader.

  get #standingMs(): number {
    return Math.min(STANDING_WINDOW_MS, Math.floor(this.#context.settings.replicaFetchWaitMaxMs / 2))
  }

  #listenToPushes(fetch: FetchInFlight, { body, payload, pushes }: FetchResponse): void {
    if (pushes === undefined) return
    // A second fetch in flight ends the window as soon as it arrives.
    if (body.windowStands && this.#fetchesInFlight.length === 1 && !this.#sleeper.isStopped) {
      this.#window.begin(fetch, fetch.maxBytes, this.#standingMs)
      this.#window.onReceived(fetch, payload.length)
    }
    pushes.listen(
      (push) => this.#handlePush(fetch, push),
      () => this.#onPushesEnded(fetch),
    )
  }

  #handlePush(fetch: FetchInFlight, { body, payload }: FetchResponse): void {
    try {
      this.#window.onReceived(fetch, payload.length)
      this.#continueAfter(this.#handleResponse(fetch.request, body, payload))
    } catch (error) {
      this.#failProcess(error)
    }
  }

  #onPushesEnded(fetch: FetchInFlight): void {
    if (!this.#window.end(fetch)) return
    const { clock } = this.#context.environment
    if (!fetch.connection.isOpen) this.#connectionLostAtMs ??= clock.monotonicMs()
    // The connection may be in the middle of closing.
    queueMicrotask(() => this.#continueAfter([]))
  }

  // Consumers that read from these followers.

  /** The first consumer read sends a fetch at once. The leader then responds to the waiting one, with the delayed high watermarks. */
  onConsumerRead(): void {
    // A read can still arrive after `stop`, and nothing would cancel its timer.
    if (this.isIdle) return
    const isFirst = this.#consumerReadAtMs === null
    this.#consumerReadAtMs = this.#lastSentAtMs
    if (!isFirst || !this.#isLeaderServing || !this.#sessionReader.isOpen) return
    this.#mustRevokeDelay = true
    const { clock } = this.#context.environment
    this.#highWatermarkWait ??= {
      done: deferred(),
      timer: clock.setTimer(HIGH_WATERMARK_DELAY_MAX_MS, () => this.#endHighWatermarkWait()),
    }
    this.maybeSendFetch()
  }

  get delayedHighWatermarks(): Promise<void> | null {
    return this.#highWatermarkWait?.done.promise ?? null
  }

  #endHighWatermarkWait(): void {
    this.#highWatermarkWait?.timer.cancel()
    this.#highWatermarkWait?.done.resolve()
    this.#highWatermarkWait = null
  }

  // Signs of life, in both directions.

  /**
   * Call several times a second. Sends the leader a keepalive while a slow disk or a large response keeps this broker from
   * fetching. An unreachable leader gets none, so that it stops waiting for this follower.
   * @returns whether the connection is lost, or a fetch response is overdue
   */
  checkLeader(isReachable: boolean): boolean {
    const { environment, settings } = this.#context
    const nowMs = environment.clock.monotonicMs()
    const waitMaxMs = settings.replicaFetchWaitMaxMs
    if (isReachable && nowMs - this.#lastSentAtMs > waitMaxMs + KEEPALIVE_MARGIN_MS) this.sendKeepalive()
    if (this.#lastSentAtMs - (this.#consumerReadAtMs ?? 0) > PROMPT_HIGH_WATERMARKS_MS)
      this.#consumerReadAtMs = null
    if (this.#connectionLostAtMs !== null) return true
    const sinceMs = this.#awaitingResponseSinceMs
    return sinceMs !== null && nowMs - sinceMs > waitMaxMs + RESPONSE_OVERDUE_AFTER_MS
  }

  /** Tells the leader that this broker is alive, and in what state its disk is. */
  sendKeepalive(): void {
    if (!this.#session?.connection.isOpen) return
    const { connection, brokerEpoch } = this.#session
    const { diskFull, diskFault } = this.#disk()
    this.#lastSentAtMs = this.#context.environment.clock.monotonicMs()
    connection.notify(flushNotification, { brokerEpoch, partitions: [], diskFull, diskFault })
  }

  /** When the leader last responded; initially, when this fetcher was created. */
  get heardAtMs(): number {
    return this.#lastResponseAtMs
  }

  get connectionLostAtMs(): number | null {
    return this.#connectionLostAtMs
  }

  #disk(): FollowerDisk {
    const { directory, vitals } = this.#context
    return { diskFull: directory.readOnlyReason !== null, diskFault: vitals.sidelined?.fault }
  }

  #failProcess(error: unknown): void {
    this.#context.environment.process.fail('a replica fetch could not be carried out', error)
  }
}
