// Runs one share partition at the leader of its partition. The rules are in the pure `SharePartition`, called the core here. This host
// loads the core's state from the group coordinator and passes each event to it. After a change, it stores the state, writes dead letters
// and wakes parked fetches. It ends when the leadership ends, the coordinator fences it, or nobody has used it for a while.
//
// Deliveries are normally not stored, so a deposed leader would not notice its successor. Each state write that the coordinator confirms is
// therefore a short lease, and records go out only within it. A new leader confirms no acknowledgement until the lease of its predecessor
// has run out. Writes are numbered, so that a session or a fetch can wait for one that began after it arrived.
//
// A member is a worker of the queue, and it has a session with each leader that it fetches from. It acquires a record by getting a lock on
// it, which lasts until it acknowledges the record or the lock expires.

import { WakeTimer } from '../../base/async/deadlines.ts'
import { CoalescedTask } from '../../base/async/microtask.ts'
import type { TaskScope } from '../../base/async/task-scope.ts'
import { type Activity, type Clock, type RateWait, timeSkipsOf } from '../../base/clock.ts'
import type { ShareAcknowledgement } from '../../core/queues/deliveries.ts'
import type { OffsetRange } from '../../core/queues/record-ranges.ts'
import { ResponseBatches, type ResponseBatchesOptions } from '../../core/queues/response-batches.ts'
import {
  type AcquiredRecords,
  type AcquireRequest,
  SharePartition,
} from '../../core/queues/share-partition.ts'
import { decodeShareState, withinLog } from '../../core/queues/snapshot.ts'
import { DETAIL_MAX_CHARACTERS } from '../../formats/protocol/api.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { SHARE_ORDERED_RECORDS_MAX } from '../../model/limits.ts'
import { MEMORY_BYTES_PER_ITEM } from '../../model/memory-budgets.ts'
import { JOB_HISTORY_ENTRIES } from '../../model/queues/jobs.ts'
import type { QueuePolicy } from '../../model/queues/queue-policy.ts'
import {
  type AbandonedFilter,
  type ShareBlockage,
  type ShareState,
  shareStateAt,
} from '../../model/queues/share-state.ts'
import { toConsumerError } from '../object-storage/reads/remote-reads.ts'
import type { PartitionWatcher } from '../partition/delayed-requests.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { Partition } from '../partition/partition.ts'
import { blockingTransaction, consumerBound } from '../partition/replica-read.ts'
import { DeadLetterWriter } from './dead-letter-writer.ts'
import { FetchTurns } from './fetch-turns.ts'
import { QueueControls } from './queue-controls.ts'
import type { HostContext, LoadedSharePartition, PartitionBlockage, ShareContext } from './share-context.ts'
import { ShareLogReader } from './share-log-reader.ts'
import { type ConfirmedWrite, findStartOffset, type SharePartitionId } from './share-state-client.ts'
import { PREDECESSOR_LEASE_MS, ShareStateWriter, snapshotContextOf } from './share-state-writer.ts'

const LOAD_RETRY_MS = 100
/**
 * How long a share partition stays loaded without sessions. It must exceed `PREDECESSOR_LEASE_MS`: after a reload in the same leader epoch,
 * the stored state names this leader, so the host would not wait for the previous leader's lease again.
 */
const UNLOAD_AFTER_MS = 2_000
/**
 * While the broker's share partitions exceed their memory budget, each stops delivering new records at this number of ranges. A range is a
 * run of unfinished offsets in the same state.
 */
const RANGES_MAX_UNDER_PRESSURE = 100
/**
 * A queue that is ordered by key reads the keys of undelivered records ahead. They may fill only half of the memory budget, so that workers
 * can still join, but each partition may always keep this number of keys.
 */
const LOOKAHEAD_MIN = 100

/** What keeps a fetch from records that are otherwise ready: a state write, memory for the response, or a read of the log. */
export type FetchWait = 'coordinator' | 'memory' | 'read'

interface Loaded {
  /** Each load or reset of the share partition raises it, and the coordinator refuses writes with an older one. */
  readonly stateEpoch: number
  readonly core: SharePartition
  readonly stateWriter: ShareStateWriter
  readonly deadLetters: DeadLetterWriter
  /**
   * Applies the queue's pause, order by key, and concurrency and rate limits. Under those limits, each delivery needs a permit from the
   * coordinator.
   */
  readonly controls: QueueControls
  /** Resolves when no earlier leader can deliver records any more; to false if the host ends first. */
  readonly predecessorStopped: Promise<boolean>
}

export class SharePartitionHost implements PartitionWatcher {
  readonly id: SharePartitionId
  /** The fetches that are parked at this partition, in the order in which they are served. */
  readonly turns: FetchTurns
  /** Why the host has ended; null while it serves. */
  endError: VltavaError | null = null
  readonly #context: HostContext
  readonly #role: LeaderRole
  /**
   * `isCutOff`: the partition leader's own lease has expired, so another broker may lead by now. `hasSteppedAside`: a periodic check has
   * confirmed that, which rules out a mere stall of the process. The host then ends.
   */
  readonly #hosted: Partition
  readonly #onEnded: () => void
  readonly #reader: ShareLogReader
  readonly #tasks: TaskScope
  readonly #blockage: BlockageTracker
  readonly #dueTimer: WakeTimer
  readonly #unloadTimer: WakeTimer
  readonly #afterChange = new CoalescedTask(() => this.#applyEffects())
  #loaded: Loaded | null = null
  #loadError: VltavaError | null = null
  /** Why the last acquisition failed, until one makes progress. */
  #readError: VltavaError | null = null
  #sessionCount = 0
  #memoryBytes = 0
  /** When the partition was loaded, or a member last took or finished a record. */
  #activeAtMs = 0

  constructor(
    shared: ShareContext,
    id: SharePartitionId,
    hosted: Partition,
    role: LeaderRole,
    onEnded: () => void,
  ) {
    const { clock } = shared.environment
    this.id = id
    this.#role = role
    this.#hosted = hosted
    this.#onEnded = onEnded
    this.#tasks = shared.tasks.child()
    this.#blockage = new BlockageTracker(clock)
    this.turns = new FetchTurns(
      clock,
      () => this.#loaded?.core.deliverableCount(this.#readableEndOffset) ?? 0,
    )
    this.#context = {
      ...shared,
      tasks: this.#tasks,
      id,
      role,
      turns: this.turns,
      readableEndOffset: () => this.#readableEndOffset,
      hasSessions: () => this.#sessionCount > 0,
      onChange: () => this.onChange(),
      end: (error) => this.end(error),
    }
    this.#reader = new ShareLogReader(this.#context, role, shared.readBudget, this.#context.onChange)
    // Process pending I/O before locks expire: after an event loop stall, the renewals of those locks are still unread.
    this.#dueTimer = new WakeTimer(clock, () => clock.afterPendingIo(() => this.#onDue()))
    this.#unloadTimer = new WakeTimer(clock, () => this.#unloadIfUnused())
    this.#setMemoryBytes(MEMORY_BYTES_PER_ITEM.sharePartition)
    this.#armUnloadTimer()
    hosted.highWatermarkWaiters.watch(this)
    this.#tasks.listenToSkips({
      activity: () => this.#activity(),
      rateWait: () => this.#rateWait(),
      dueInMs: () =>
        Math.min(this.#firstBackoffEndMs(), this.controls?.rateDueMs ?? Number.POSITIVE_INFINITY) -
        clock.monotonicMs(),
      onSkip: (skippedMs) => {
        this.#loaded?.core.skipBackoffs(skippedMs, clock.monotonicMs())
        this.controls?.onPermitsOffered()
        this.onChange()
      },
    })
    const onFailure = (error: VltavaError): void => this.#onLoadFailed(error)
    this.#tasks.spawn(
      { name: 'queue-state-load', onError: { retry: VltavaError, backoff: LOAD_RETRY_MS, onFailure } },
      () => this.#load(),
    )
  }

  /** null until the state is loaded. */
  get policy(): QueuePolicy | null {
    return this.#loaded?.core.policy ?? null
  }

  /** null until the state is loaded. */
  get controls(): QueueControls | null {
    return this.#loaded?.controls ?? null
  }

  /** For operators' requests; null until the state is loaded, and after the end. Call `onChange` after changing the core. */
  get loaded(): Loaded | null {
    return this.endError === null ? this.#loaded : null
  }

  /** Why the state cannot be loaded or stored at the moment. */
  get stateError(): VltavaError | null {
    return this.#loaded === null ? this.#loadError : this.#loaded.stateWriter.lastError
  }

  /** The records to divide among idle members. Infinity if they would use up the locks, because a backlog is not divided. */
  get burstCount(): number {
    const { core } = this.#loaded!
    const count = core.deliverableCount(this.#readableEndOffset)
    return count + core.summary.acquiredCount < core.policy.locksMax ? count : Number.POSITIVE_INFINITY
  }

  /** Whether a record whose previous worker was lost can be acquired for its last allowed delivery. */
  get hasLastAttempts(): boolean {
    return this.endError === null && this.#loaded?.core.hasLastAttempts === true
  }

  /** Why fetches have recently got none of the waiting records, as recorded by `explain`. */
  get blockage(): PartitionBlockage | null {
    const { current } = this.#blockage
    return current && { topicId: this.id.topicId, partition: this.id.partition, ...current }
  }

  /**
   * Records why a fetch gets none of the waiting records.
   * @param waitsFor what the fetch itself is waiting for, if anything
   */
  explain(waitsFor: () => FetchWait | null): void {
    if (this.endError !== null) return
    const core = this.#loaded?.core
    const hasBacklog =
      core === undefined || (!core.policy.isPaused && core.hasBacklog(this.#role.highWatermark))
    const cause = hasBacklog ? this.#findCause(waitsFor()) : null
    if (cause !== null) this.#blockage.record(cause)
    else if (!hasBacklog) this.#blockage.clear()
  }

  /**
   * The status for operators. `pauseReason` is an internal limit that is reached. `hold` is a policy of the queue that keeps records back
   * on purpose: a pause, a concurrency or rate limit, or the order by key.
   */
  describe(): Pick<LoadedSharePartition, 'stateEpoch' | 'status' | 'idleMs'> | null {
    if (this.#loaded === null) return null
    const { stateEpoch, core, deadLetters, controls } = this.#loaded
    const status = {
      ...core.summary,
      pauseReason: core.pauseReason,
      deadLetterError: deadLetters.lastError,
      isPaused: core.policy.isPaused ?? false,
      hold: controls.hold,
    }
    const idleMs = Math.floor(this.#context.environment.clock.monotonicMs() - this.#activeAtMs)
    return { stateEpoch, status, idleMs }
  }

  /**
   * Registers a member's session. The group may have been reset since the last state write, so the session gets no records until a new
   * write is confirmed. The first write also stores the start offset, so that no later leader chooses a different one.
   * @returns the number of the write that the session waits for, for `isConfirmed`
   */
  attachSession(): number {
    this.#sessionCount++
    this.#unloadTimer.cancel()
    this.#loaded?.stateWriter.requestWrite()
    return this.#nextWrite
  }

  /** Returns the number of the first write that begins after the fetch has arrived, for `checkLease`. */
  onFetch(priority?: number): number {
    this.#context.checkIdlePartitions()
    this.controls?.onFetch(priority)
    return this.#nextWrite
  }

  /** Without records to deliver, a partition makes no write that would reveal a reset or a new policy. This starts one if it is needed. */
  checkIfIdle(): void {
    if (this.#sessionCount === 0 || this.#loaded?.stateWriter.isIdle !== true) return
    const { stateEpoch, core, stateWriter } = this.#loaded
    const finish = (policy: QueuePolicy | null): void => {
      if (this.endError !== null) return
      if (policy && JSON.stringify(this.#withinMemory(policy)) === JSON.stringify(core.policy))
        this.onChange()
      else stateWriter.requestWrite()
    }
    const check = { ...this.id, stateEpoch, attempts: { ...core.attempts } }
    this.#context.stateClient.check(check).then(finish, () => finish(null))
  }

  isConfirmed(write: number): boolean {
    return this.#loaded?.stateWriter.isConfirmed(write) ?? false
  }

  /**
   * Unregisters a session, and ends the member's locks. With `release` their deliveries count as attempts, and with `return` they do not.
   * With null, the member keeps its locks.
   */
  detachSession(memberId: string, how: 'release' | 'return' | null): void {
    this.#sessionCount--
    if (this.endError !== null) return
    if (how !== null) this.#loaded?.core.releaseMember(memberId, how)
    this.#armUnloadTimer()
    this.onChange()
  }

  /**
   * Whether the log has a record that the member could acquire. A record that is still loading from the object store does not count.
   * @param filter which records the member takes among those whose previous worker was lost
   */
  hasRecordsFor(memberId: string, filter?: AbandonedFilter): boolean {
    const core = this.#loaded?.core
    if (core === undefined || this.endError !== null) return false
    const { log, remoteReads, highWatermark } = this.#role
    this.#followLogStart(core)
    if (!core.hasBacklog(highWatermark)) return false
    const offset = core.nextOffsetFor(memberId, filter) ?? Number.POSITIVE_INFINITY
    return offset < this.#readableEndOffset && remoteReads?.isLoading(log, offset) !== true
  }

  /** Whether the member's next record is being loaded from the store. */
  isLoadingFor(memberId: string): boolean {
    const { log, remoteReads } = this.#role
    if (!remoteReads) return false
    const offset = this.#loaded?.core.nextOffsetFor(memberId) ?? null
    return offset !== null && remoteReads.isLoading(log, offset)
  }

  /** Whether a recent state write allows this fetch to get records now. If not, it starts a write that will. */
  checkLease(fetchWrite: number): boolean {
    return this.#loaded?.stateWriter.checkLease(fetchWrite) ?? false
  }

  /**
   * Locks records for a member, and returns them with their batches. Call only after `hasRecordsFor` and `checkLease`.
   * @throws VltavaError if the first record cannot be read
   */
  acquire(
    request: AcquireRequest,
    limits: Omit<ResponseBatchesOptions, 'batchAt'>,
  ): { readonly acquired: readonly AcquiredRecords[]; readonly batches: readonly Uint8Array[] } {
    const { core, controls } = this.#loaded!
    const batches = new ResponseBatches({
      ...limits,
      batchAt: (offset) => this.#reader.batchAt(offset, core.policy.isolation),
    })
    const { revision, permitCount } = core
    // Records that are locked already must reach their member, so an error behind them waits for the next fetch.
    const guarded = <T>(read: () => T): T | null => {
      try {
        return read()
      } catch (error) {
        if (batches.sizeBytes > 0 && error instanceof VltavaError) return null
        if (error instanceof VltavaError) this.#readError = error
        throw error
      }
    }
    // Defined only under order by key. There an acquisition reads keys ahead, up to a limit that `#accountMemory` sets.
    const keyCount = core.order?.size
    if (keyCount !== undefined) this.#accountMemory(core)
    const acquired = core.acquire(request, {
      take: (offset, count) => guarded(() => batches.take(offset, count)),
      keysAt: (offset, maxRecords) => guarded(() => batches.keysAt(offset, maxRecords)),
    })
    controls.onAcquired()
    if (keyCount !== undefined) this.#accountMemory(core)
    const isChanged =
      core.revision !== revision || core.order?.size !== keyCount || core.permitCount !== permitCount
    this.#dueTimer.arm(core.nextDueMs)
    this.turns.onAcquired(acquired.length)
    if (acquired.length > 0) this.#activeAtMs = request.nowMs
    if (acquired.length > 0 || isChanged) {
      this.#blockage.clear()
      this.#readError = null
    }
    if (isChanged) this.onChange()
    return { acquired, batches: batches.build() }
  }

  /**
   * Call right after `acquire`. Returns null if the records may go out at once. Otherwise it resolves once their delivery is stored,
   * or to the reason why they must not go out.
   */
  persistDelivery(lockId: number): Promise<VltavaError | null> | null {
    const { core, stateWriter } = this.#loaded!
    if (!core.persistsDeliveries) return null
    return stateWriter.whenStored().then((error) => {
      if (this.endError !== null) return this.endError
      const isHeld = core.settleDelivery(
        lockId,
        error === null,
        this.#context.environment.clock.monotonicMs(),
      )
      this.onChange()
      if (error === null) return isHeld ? null : noLocksError()
      const detail = `The coordinator has not stored the delivery. ${this.stateError?.message ?? 'Try again.'}`
      return new VltavaError('COORDINATOR_NOT_AVAILABLE', detail)
    })
  }

  /**
   * Call before a shutdown. A stored delivery counts as an attempt at the next leader, but a planned stop must cost the workers in other
   * processes no attempt. Returns the write that ensures this, if one is needed.
   */
  stopPersistingDeliveries(): Promise<unknown> | null {
    if (this.#loaded?.core.persistsDeliveries !== true) return null
    this.#loaded.core.stopPersistingDeliveries()
    return this.#loaded.stateWriter.whenStored()
  }

  /**
   * Applies a member's acknowledgements. Resolves to null once they are stored and no earlier leader can deliver those records again, or to
   * an error. Renewals of locks are not stored.
   * @param mayWait whether accepts may be delayed, to share a write with others
   */
  async acknowledge(
    memberId: string,
    acknowledgements: readonly ShareAcknowledgement[],
    mayWait: boolean,
  ): Promise<VltavaError | null> {
    this.#endUnlessLeading()
    if (this.endError !== null || this.#loaded === null) return this.endError ?? noLocksError()
    const isRenewal = acknowledgements.every(({ type }) => type === 'renew')
    // A deposed leader must not renew locks. Other acknowledgements need no such check, because the coordinator fences their writes. This
    // error leaves the lock to the worker until it expires.
    if (isRenewal && this.#hosted.isCutOff)
      return new VltavaError(
        'REQUEST_TIMED_OUT',
        'This broker could not confirm that it still leads; try again.',
      )
    const { core, stateWriter, controls, predecessorStopped } = this.#loaded
    const nowMs = this.#context.environment.clock.monotonicMs()
    // An accept may share a later write, unless the queue `needsPromptWrites`. With order by key or a concurrency limit, other records wait
    // for that write. And if deliveries are stored, a crash before it would cost the finished job an attempt.
    const isDelayed =
      mayWait && !controls.needsPromptWrites && acknowledgements.every(({ type }) => type === 'accept')
    if (isDelayed) stateWriter.storeChanges()
    const error = core.acknowledge(memberId, acknowledgements, nowMs)
    if (error === null && isRenewal) for (const range of acknowledgements) this.notifyOfCancellations(range)
    if (error !== null || isRenewal) return error
    this.#activeAtMs = nowMs
    this.onChange()
    const storeError = await (isDelayed ? stateWriter.whenStoredLater() : stateWriter.whenStored())
    return storeError ?? ((await predecessorStopped) ? null : this.endError)
  }

  /** Notifies the members that are still running cancelled jobs in this range. */
  notifyOfCancellations(offsets: OffsetRange): void {
    const { groupId, topicId, partition } = this.id
    const ranges = this.loaded?.core.cancelledLocks(offsets.firstOffset, offsets.lastOffset) ?? []
    for (const { firstOffset, lastOffset, lock } of ranges) {
      const { memberId, lockId } = lock!
      this.#context.notifyMember(groupId, { memberId, topicId, partition, lockId, firstOffset, lastOffset })
    }
  }

  /** Schedules `#applyEffects`. As a watcher of the partition, the host also gets this call when the high watermark moves. */
  onChange(): void {
    this.#afterChange.schedule()
  }

  onLogStartMoved(): void {
    this.onChange()
  }

  end(error: VltavaError): void {
    if (this.endError !== null) return
    this.endError = error
    this.#hosted.highWatermarkWaiters.unwatch(this)
    this.#tasks.cancel()
    this.#dueTimer.cancel()
    this.#unloadTimer.cancel()
    this.#reader.close()
    this.controls?.stop()
    this.#loaded?.stateWriter.stop(error)
    this.#setMemoryBytes(0)
    this.#onEnded()
    this.turns.end()
  }

  get #nextWrite(): number {
    return this.#loaded?.stateWriter.nextSequence ?? 1
  }

  get #readableEndOffset(): Offset {
    return this.#role.bounds[consumerBound(this.policy?.isolation)]
  }

  #firstBackoffEndMs(): number {
    const backoffs = this.#loaded?.core.state.ranges.filter(({ state }) => state === 'backoff') ?? []
    return Math.min(...backoffs.map(({ dueMs }) => dueMs))
  }

  /** The work in progress that a test cluster waits for before it counts as idle or skips time. */
  #activity(): Activity | null {
    const { groupId, topicId, partition } = this.id
    if (this.#loaded === null || !this.#loaded.stateWriter.isIdle)
      return { what: `queue ${groupId} waits for its coordinator` }
    const { core, controls } = this.#loaded
    if (core.hasDeadLetters) return { what: `queue ${groupId} has dead letters to write` }
    const waitingCount =
      this.#sessionCount > 0 && controls.rateDueMs === null ? core.readyCount(this.#readableEndOffset) : 0
    if (core.summary.acquiredCount + waitingCount === 0) return null
    return {
      what: `queue ${groupId} has unfinished jobs`,
      progress: `${topicId} ${partition} ${this.#activeAtMs} ${waitingCount}`,
    }
  }

  /** Tells a test cluster that jobs are ready for a worker, and wait only for the queue's rate limit; null otherwise. */
  #rateWait(): RateWait | null {
    const limit = this.policy?.rateLimit
    if (!limit || this.#sessionCount === 0 || this.controls!.rateDueMs === null) return null
    if (this.#loaded!.core.readyCount(this.#readableEndOffset) === 0) return null
    return { queue: this.id.groupId, intervalMs: limit.perMs / limit.max }
  }

  #findCause(waitsFor: FetchWait | null): string | null {
    const core = this.#loaded?.core
    if (core === undefined || waitsFor === 'coordinator' || this.stateError !== null)
      return `The coordinator has not confirmed the state of the queue. ${this.stateError?.message ?? 'Check the disks and links of the brokers that hold __consumer_offsets.'}`
    if (waitsFor === 'memory')
      return 'The leader has no memory for more responses. Look for slow consumers, or give it more memory.'
    if (waitsFor === 'read')
      return `The leader has not been able to read them. ${this.#readError?.message ?? 'Check its disk, and the object store of a tiered topic.'}`
    const { pauseReason } = core
    if (pauseReason !== null)
      return `The partition is paused at its limit "${pauseReason}". "vltava queue describe" explains the limit.`
    const { log, bounds } = this.#role
    const endOffset = this.#readableEndOffset
    if (endOffset === bounds.highWatermark || core.hasBacklog(endOffset)) return null
    const open = blockingTransaction(log, bounds, this.#context.environment.clock.wallMs())
    const owner = open === undefined ? '' : ` of producer ${open.producerId}`
    return `An open transaction${owner} holds back the records from offset ${endOffset} on. Find it with "vltava transaction list".`
  }

  async #load(): Promise<void> {
    const { stateClient, listOffsets, id, role } = this.#context
    const loaded = await stateClient.load(id, role.leaderEpoch)
    const { stateEpoch, state, policy } = loaded
    const initial = state ?? shareStateAt(await findStartOffset(listOffsets, { id, role }, loaded, policy))
    if (this.endError === null) this.#install(stateEpoch, initial, policy)
  }

  #onLoadFailed(error: VltavaError): void {
    this.#loadError = error
    if (error.code === 'FENCED_LEADER_EPOCH') this.#endLeadership()
    else if (!error.retriable) this.end(toConsumerError(error))
  }

  #install(stateEpoch: number, stored: ShareState, policy: QueuePolicy): void {
    const context = this.#context
    const { environment, counts, id, role } = context
    const { leaderEpoch, log } = role
    const snapshot = decodeShareState(stored, snapshotContextOf(environment))
    const { logStartOffset, logEndOffset } = log
    const state = withinLog(snapshot, { logStartOffset, logEndOffset, epochs: log.epochs.entries })
    if (state.endOffset < snapshot.endOffset)
      environment.log.warn('share-state-ahead-of-log', {
        ...id,
        from: snapshot.endOffset,
        to: state.endOffset,
      })
    const core = new SharePartition(state, policy, counts, environment.random)
    // Due times are normally rounded up. In a test cluster, skipping exactly the backoff must end it.
    core.hasExactBackoffs = timeSkipsOf(environment.clock) !== undefined
    if (context.persistsDeliveries()) core.startPersistingDeliveries()
    const stateWriter: ShareStateWriter = new ShareStateWriter(
      context,
      core,
      stateEpoch,
      () => controls.onWriteStarted(),
      (response) => this.#onStateConfirmed(response),
    )
    const hadOtherLeader = snapshot.leaderEpoch >= 0 && snapshot.leaderEpoch !== leaderEpoch
    const controls = new QueueControls(context, core, stateWriter, hadOtherLeader)
    this.#activeAtMs = environment.clock.monotonicMs()
    this.#loaded = {
      stateEpoch,
      core,
      stateWriter,
      controls,
      deadLetters: new DeadLetterWriter(context, core, this.#reader, stateWriter),
      predecessorStopped: hadOtherLeader ? this.#waitForPredecessor() : Promise.resolve(true),
    }
    this.#armUnloadTimer()
    this.onChange()
  }

  async #waitForPredecessor(): Promise<boolean> {
    await this.#tasks.sleep(PREDECESSOR_LEASE_MS)
    this.controls?.onPredecessorStopped()
    this.onChange()
    return !this.#tasks.isStopped
  }

  #onStateConfirmed({ policy, grant }: ConfirmedWrite): void {
    const { core, controls } = this.#loaded!
    core.policy = this.#withinMemory(policy)
    controls.onWriteConfirmed(grant)
    this.onChange()
  }

  #withinMemory(policy: QueuePolicy): QueuePolicy {
    const { usedBytes, limitBytes } = this.#context.memory
    if (usedBytes <= limitBytes) return policy
    return { ...policy, rangesMax: Math.min(policy.rangesMax, RANGES_MAX_UNDER_PRESSURE) }
  }

  #onDue(): void {
    if (this.endError !== null) return
    this.#loaded?.core.onTime(this.#context.environment.clock.monotonicMs())
    this.onChange()
  }

  /** Runs after changes of the core: stores its state, writes dead letters, sets the timer, and serves the parked fetches. */
  #applyEffects(): void {
    this.#endUnlessLeading()
    if (this.endError !== null || this.#loaded === null) return
    const { core, stateWriter, deadLetters, controls } = this.#loaded
    this.#followLogStart(core)
    stateWriter.storeChanges()
    deadLetters.wake()
    this.#dueTimer.arm(core.nextDueMs)
    this.#accountMemory(core)
    controls.update()
    this.turns.serve()
    if (core.order?.turns.isSlow && core.order.readyCount > 0) this.#scanAhead(core)
  }

  /**
   * In a queue that is ordered by key, one key with a long backlog could starve the others. So a partition that delivers few records per
   * second (`turns.isSlow`) now and then serves the record that has waited longest. This reads the keys of later records, so that they
   * become candidates for that.
   *
   * No delivery depends on it, so it is skipped while dead letters need the reader, after a read error, and when memory is scarce.
   */
  #scanAhead(core: SharePartition): void {
    const { usedBytes, limitBytes } = this.#context.memory
    if (
      this.endError !== null ||
      this.#readError !== null ||
      core.hasDeadLetters ||
      usedBytes > limitBytes / 4
    )
      return
    const { revision } = core
    const { isolation } = core.policy
    try {
      core.scanAhead({
        take: () => null,
        keysAt: (offset, maxRecords) =>
          this.#reader.batchAt(offset, isolation)?.keysAt(offset, maxRecords) ?? null,
      })
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      // The fetch that reaches this offset reports the error.
      core.order!.turns.suspend()
    }
    this.#accountMemory(core)
    if (core.revision !== revision) this.onChange()
  }

  #accountMemory(core: SharePartition): void {
    const { sharePartition, shareRange, orderedRecord } = MEMORY_BYTES_PER_ITEM
    const keyCount = core.order?.size ?? 0
    this.#setMemoryBytes(
      sharePartition +
        shareRange * core.state.ranges.length +
        2 * core.reasonCharacters +
        this.#loaded!.stateWriter.sizeBytes +
        MEMORY_BYTES_PER_ITEM.jobHistoryEntry * core.history.size +
        orderedRecord * keyCount,
    )
    const { usedBytes, limitBytes } = this.#context.memory
    const affordableCount = keyCount + Math.floor((limitBytes / 2 - usedBytes) / orderedRecord)
    // The history lists how jobs ended, and is longer on a topic with a key index. Like keys, it may fill only half of the budget.
    const hasLongHistory = this.#role.limits.keyPartition && usedBytes < limitBytes / 2
    core.history.entriesMax = JOB_HISTORY_ENTRIES[hasLongHistory ? 'indexed' : 'plain']
    core.lookaheadMax = Math.max(LOOKAHEAD_MIN, Math.min(affordableCount, SHARE_ORDERED_RECORDS_MAX))
  }

  #followLogStart(core: SharePartition): void {
    const { counts, losses, image } = this.#context
    const { lostToRetention } = counts
    core.onLogStart(this.#role.log.logStartOffset)
    if (counts.lostToRetention === lostToRetention) return
    const topic = image().topics.get(this.id.topicId)
    if (topic !== undefined) losses.record(this.id.groupId, topic.name)
  }

  #armUnloadTimer(): void {
    this.#unloadTimer.cancel()
    if (this.#sessionCount === 0)
      this.#unloadTimer.arm(this.#context.environment.clock.monotonicMs() + UNLOAD_AFTER_MS)
  }

  #unloadIfUnused(): void {
    if (this.#loaded?.stateWriter.isIdle === false || this.#loaded?.core.hasDeadLetters)
      this.#armUnloadTimer()
    else this.end(noLocksError())
  }

  #endUnlessLeading(): void {
    if (this.#role.hasEnded || this.#hosted.hasSteppedAside) this.#endLeadership()
  }

  #endLeadership(): void {
    const detail =
      'This broker has stopped leading the partition, which ends all locks. The new leader delivers unfinished records again.'
    this.end(new VltavaError('NOT_LEADER_OR_FOLLOWER', detail))
  }

  #setMemoryBytes(bytes: number): void {
    this.#context.memory.usedBytes += bytes - this.#memoryBytes
    this.#memoryBytes = bytes
  }
}

export function noLocksError(): VltavaError {
  const detail =
    'The member holds no records of this partition. Its locks ended with an earlier connection or leader, and the records are delivered again.'
  return new VltavaError('INVALID_RECORD_STATE', detail)
}

/** Longer than a worker's parked fetch. If no fetch has met the cause for this long, nobody is waiting for the records. */
const BLOCKAGE_EXPIRY_MS = 10_000

/** Remembers why the fetches of one share partition get none of its waiting records, and since when. */
class BlockageTracker {
  readonly #clock: Clock
  #latest: { readonly detail: string; readonly sinceMs: number; readonly atMs: number } | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The current blockage. Its duration counts only up to the latest fetch that met it, because the cause may have gone since. */
  get current(): ShareBlockage | null {
    if (this.#latest === null) return null
    const { detail, sinceMs, atMs } = this.#latest
    const nowMs = this.#clock.monotonicMs()
    return nowMs - atMs > BLOCKAGE_EXPIRY_MS ? null : { detail, forMs: Math.floor(atMs - sinceMs) }
  }

  /** Called when a fetch has got none of the waiting records, with the cause in words. A change of the cause does not restart the time. */
  record(detail: string): void {
    const atMs = this.#clock.monotonicMs()
    const sinceMs = this.current === null ? atMs : this.#latest!.sinceMs
    this.#latest = { detail: detail.slice(0, DETAIL_MAX_CHARACTERS), sinceMs, atMs }
  }

  clear(): void {
    this.#latest = null
  }
}
