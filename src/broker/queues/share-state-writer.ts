// Stores the state of one share partition at its coordinator. It serves one state epoch, which lasts until the next load or reset. One
// write is in flight, and the next takes every change since. Writes have sequence numbers, and a revision counts the changes in memory.
//
// Handing out records writes nothing, so a deposed leader would not notice its successor, and could deliver records that are accepted
// there. Therefore a confirmed write is also a lease: records go out only shortly after one, and a new leader confirms no acknowledgement
// until the last lease of its predecessor has run out.
//
// The ways to ask for a write, with the method that also waits for it:
// - Only if there are changes: `storeChanges`, `whenStored`.
// - Even without changes: `requestWrite`, `confirm`.
// - Not urgently, so that it can share a request with others: `joinWrite`, `whenStoredLater`.

import { CoalescedTask } from '../../base/async/microtask.ts'
import { type Deferred, deferred } from '../../base/async/promises.ts'
import { NEVER } from '../../base/async/task-scope.ts'
import { patchedLength } from '../../base/byte-patch.ts'
import type { Backoff } from '../../base/pacing.ts'
import type { SharePartition } from '../../core/queues/share-partition.ts'
import { type SnapshotContext, SnapshotPatcher } from '../../core/queues/snapshot.ts'
import { VltavaError } from '../../model/errors.ts'
import type { PermitReport } from '../../model/queues/permits.ts'
import type { ShareStateChange } from '../../model/queues/share-state.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { HostContext } from './share-context.ts'
import type { ConfirmedWrite } from './share-state-client.ts'
import { LEASE_MS, type PartitionWriter, type SharedWrites } from './shared-writes.ts'

/** How long a new leader waits out its predecessor: the lease, and a margin for clocks that run up to a tenth too fast or too slow. */
export const PREDECESSOR_LEASE_MS = 1_250
/**
 * A write may take longer than the lease. The fetches that arrived before it began may still use it for this many times its
 * duration, because reading their records is probably slow as well.
 */
const SLOW_WRITE_GRACE_FACTOR = 2
const BACKOFF: Backoff = { baseMs: 20, maxMs: 500 }
/** After this long, a failed write ends the wait of its acknowledgements. They may still be stored. */
const CONFIRMATION_TIMEOUT_MS = 5_000
/** Writes are spaced to stay below this rate, since a partition with many unfinished ranges has a large snapshot. */
const WRITE_BYTES_PER_MS = 2_000
/** A second rate, for writes that send only a patch. The patch is small, but its whole snapshot is still encoded and compared. */
const PATCHED_BYTES_PER_MS = 10_000

interface Waiters {
  readonly sinceMs: number
  /** Whether the coordinator may hold the write briefly. One `requestWrite` makes it false. */
  mayWait: boolean
  readonly result: Deferred<VltavaError | null>
}

export class ShareStateWriter implements PartitionWriter {
  /** Why the last write failed; null if it succeeded. */
  lastError: VltavaError | null = null
  readonly #context: HostContext
  /** The share partition's state in memory: which records are available, locked or finished. */
  readonly #core: SharePartition
  readonly #stateEpoch: number
  readonly #onWriteStarted: () => PermitReport | undefined
  readonly #onConfirmed: (response: ConfirmedWrite) => void
  /** Lets the partitions of one queue at this broker write together, and so share a request. It delays writes that are not urgent. */
  readonly #sharedWrites: SharedWrites
  /** Encodes the state for each write, either whole or as the difference from the last confirmed one. */
  readonly #patcher = new SnapshotPatcher()
  readonly #start: CoalescedTask
  /** The waiters of the next write, and those of the write in flight and of failed ones before it. */
  #next: Waiters | null = null
  #inFlight: Waiters[] = []
  #sequence = 0
  #sentRevision = -1
  /** The revision at the last `whenStoredLater`. While it is the current one, `storeChanges` starts no write for it. */
  #delayedRevision = -1
  /** It starts at -1, so that the first write sends the whole state, which fixes the start offset and names this leader. */
  #storedRevision = -1
  #confirmed = { sequence: 0, startedAtMs: Number.NEGATIVE_INFINITY, atMs: Number.NEGATIVE_INFINITY }
  #stopError: VltavaError | null = null

  /** @param onWriteStarted returns what the write reports about permits, which deliveries need under a concurrency or rate limit */
  constructor(
    context: HostContext,
    core: SharePartition,
    stateEpoch: number,
    onWriteStarted: () => PermitReport | undefined,
    onConfirmed: (response: ConfirmedWrite) => void,
  ) {
    this.#context = context
    this.#core = core
    this.#stateEpoch = stateEpoch
    this.#onWriteStarted = onWriteStarted
    this.#onConfirmed = onConfirmed
    this.#sharedWrites = context.sharedWritesOf(context.id.groupId)
    const onFailure = (error: VltavaError): void => this.#onWriteFailed(error)
    const loop = context.tasks.whenWoken(
      { name: 'queue-state-write', onError: { retry: VltavaError, backoff: BACKOFF, onFailure } },
      async () => {
        if (!this.isIdle) await this.#write()
        return NEVER
      },
    )
    this.#start = new CoalescedTask(() => loop.wake())
    this.#sharedWrites.add(this)
  }

  /** The number of the first write that begins after now. */
  get nextSequence(): number {
    return this.#sequence + 1
  }

  /** The memory for the snapshots from which patches are made. */
  get sizeBytes(): number {
    return this.#patcher.sizeBytes
  }

  get isIdle(): boolean {
    return this.#next === null && this.#inFlight.length === 0 && this.lastError === null
  }

  /** Whether the write with this number, or a later one, is confirmed. */
  isConfirmed(sequence: number): boolean {
    return this.#confirmed.sequence >= sequence
  }

  /**
   * Whether a fetch may get records now. If not, a write is started that will allow it.
   * @param fetchSequence `nextSequence` when the fetch arrived
   */
  checkLease(fetchSequence: number): boolean {
    const nowMs = this.#context.environment.clock.monotonicMs()
    const { startedAtMs, atMs } = this.#confirmed
    if (nowMs < startedAtMs + LEASE_MS) return true
    const graceMs = SLOW_WRITE_GRACE_FACTOR * (atMs - startedAtMs)
    if (this.isConfirmed(fetchSequence) && nowMs < atMs + graceMs) return true
    if (this.#inFlight.length === 0) this.requestWrite()
    return false
  }

  /** Renews the lease with a write, unless one is pending or the last confirmed one began at or after this time. */
  renewLeaseBefore(timeMs: number): void {
    if (this.isIdle && this.#confirmed.startedAtMs < timeMs) this.joinWrite()
  }

  /** Resolves once all changes so far are stored, or to the reason why that is unknown. Never rejects. */
  whenStored(): Promise<VltavaError | null> {
    const revision = this.#core.revision
    if (revision === this.#storedRevision) return Promise.resolve(null)
    const sent = revision === this.#sentRevision ? this.#inFlight.at(-1) : undefined
    return sent?.result.promise ?? this.confirm()
  }

  /**
   * Like `whenStored`, but the write is not urgent. In a busy queue, `sharedWrites` starts it together with the next write of any of the
   * queue's partitions at this broker, or after a short delay.
   */
  whenStoredLater(): Promise<VltavaError | null> {
    this.#delayedRevision = this.#core.revision
    this.#sharedWrites.requestLater(this)
    return this.#nextWaiters().result.promise
  }

  /** Like `whenStored`, but always waits for a new write, which proves that the state epoch is current. */
  confirm(): Promise<VltavaError | null> {
    if (this.#stopError !== null) return Promise.resolve(this.#stopError)
    this.requestWrite()
    return this.#next!.result.promise
  }

  /** Starts a write, now or after the one in flight, even if nothing has changed. */
  requestWrite(): void {
    this.#nextWaiters().mayWait = false
    this.#start.schedule()
  }

  /** Like `requestWrite`, for a write that is not urgent, and that the coordinator may therefore hold briefly. */
  joinWrite(): void {
    this.#nextWaiters()
    this.#start.schedule()
  }

  /** Starts a write if there are changes that no write has taken, and that may not wait. A failed write is repeated anyway. */
  storeChanges(): void {
    const revision = this.#core.revision
    if (revision !== this.#sentRevision && revision !== this.#delayedRevision) this.requestWrite()
  }

  /**
   * Fails all waiters, except that a write which `whenStoredLater` has delayed is still sent once. Otherwise the jobs that it reports as
   * finished would run again after a planned leader change. The coordinator refuses that write if the next leader has loaded the state
   * first.
   */
  stop(error: VltavaError): void {
    this.#stopError = error
    for (const { result } of this.#inFlight) result.resolve(error)
    const result = this.#next?.result
    // `remove` returns whether this writer had a delayed write.
    if (!this.#sharedWrites.remove(this)) result?.resolve(error)
    else
      this.#send(++this.#sequence, this.#snapshot(), false).then(
        () => result?.resolve(null),
        () => result?.resolve(error),
      )
  }

  #nextWaiters(): Waiters {
    this.#next ??= {
      sinceMs: this.#context.environment.clock.monotonicMs(),
      mayWait: true,
      result: deferred(),
    }
    return this.#next
  }

  async #write(): Promise<void> {
    const { environment, tasks } = this.#context
    const startedAtMs = environment.clock.monotonicMs()
    const waiters = this.#nextWaiters()
    this.#inFlight.push(waiters)
    this.#next = null
    const sequence = ++this.#sequence
    this.#sentRevision = this.#core.revision
    const state = this.#sentRevision === this.#storedRevision ? null : this.#snapshot()
    this.#sharedWrites.onWrite(this, state !== null, startedAtMs)
    const response = await this.#send(sequence, state, waiters.mayWait && this.lastError === null)
    if (this.#stopError !== null) return
    this.lastError = null
    this.#storedRevision = this.#sentRevision
    this.#confirmed = { sequence, startedAtMs, atMs: environment.clock.monotonicMs() }
    for (const { result } of this.#inFlight.splice(0)) result.resolve(null)
    this.#patcher.onConfirmed()
    this.#onConfirmed(response)
    const notBeforeMs = startedAtMs + (state === null ? 0 : spacingMsAfter(state))
    const waitMs = notBeforeMs - environment.clock.monotonicMs()
    if (waitMs >= 1) await tasks.sleep(waitMs)
  }

  #snapshot(): ShareStateChange {
    const { environment, role } = this.#context
    const { leaderEpoch, log } = role
    const core = this.#core
    // `history` says what became of past jobs, for lookups of their status. The epochs let a later load find where the log has diverged.
    return this.#patcher.next(
      { ...core.stateToStore, history: core.history.state, leaderEpoch, epochs: log.epochs.entries },
      snapshotContextOf(environment),
    )
  }

  /**
   * Sends one write. A null `state` only confirms the state epoch. With `mayWait`, the coordinator may hold the write briefly, to append it
   * together with those of other leaders.
   */
  #send(sequence: number, state: ShareStateChange | null, mayWait: boolean): Promise<ConfirmedWrite> {
    const { stateClient, counts, id } = this.#context
    counts.stateWrites++
    counts.stateBytes += state?.snapshot.length ?? 0
    return stateClient.write({
      groupId: id.groupId,
      topicId: id.topicId,
      partition: id.partition,
      stateEpoch: this.#stateEpoch,
      sequence,
      state,
      mayWait,
      permits: this.#onWriteStarted(),
      // The numbers of attempts that have succeeded and failed since this leader loaded the state.
      attempts: { ...this.#core.attempts },
    })
  }

  #onWriteFailed(error: VltavaError): void {
    const { environment, end } = this.#context
    this.lastError = error
    // A later load or reset has begun a new state epoch.
    if (error.code === 'FENCED_STATE_EPOCH') {
      end(new VltavaError('NOT_LEADER_OR_FOLLOWER', error.message))
      return
    }
    const overdueSinceMs = environment.clock.monotonicMs() - CONFIRMATION_TIMEOUT_MS
    const detail = `The acknowledgement is not confirmed, and may still be stored. ${error.message}`
    while (this.#inFlight.length > 0 && this.#inFlight[0]!.sinceMs <= overdueSinceMs)
      this.#inFlight.shift()!.result.resolve(new VltavaError('REQUEST_TIMED_OUT', detail))
  }
}

function spacingMsAfter({ snapshot, isPatch }: ShareStateChange): number {
  return snapshot.length / WRITE_BYTES_PER_MS + (isPatch ? patchedLength(snapshot) / PATCHED_BYTES_PER_MS : 0)
}

export function snapshotContextOf({ cpu, clock }: BrokerEnvironment): SnapshotContext {
  return { cpu, nowMs: clock.monotonicMs(), wallMs: clock.wallMs() }
}
