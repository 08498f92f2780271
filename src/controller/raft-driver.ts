// The shell of the pure RaftNode. It feeds the node with messages, the time and completed writes. In return the node hands out Ready
// batches, which say what to send, what to store and what to apply, and this driver carries them out. Writes run asynchronously, one at a
// time and in order. Messages that depend on durable state, such as votes, wait for their write (RAFT-01).

import { AdaptiveTimeout, WakeTimer } from '../base/async/deadlines.ts'
import { InterruptibleSleep } from '../base/async/waiting.ts'
import type { Clock, Timer } from '../base/clock.ts'
import type { VoterChange as MetadataVoterChange } from '../core/metadata/decisions/decision.ts'
import type { Entry, ReceivedMessage } from '../core/raft/messages.ts'
import type {
  FollowerStatus,
  HardState,
  LeaderTransferResult,
  VoterChange,
  VoterChangeRejection,
  VoterChangeResult,
} from '../core/raft/raft.ts'
import type { Snapshot, VoterSet } from '../core/raft/raft-log.ts'
import type { RaftNode, Ready } from '../core/raft/raft-node.ts'
import { isTransientFailure } from '../io/storage/files/file-system.ts'
import { VltavaError } from '../model/errors.ts'
import type { ControllerEnvironment } from './controller-context.ts'
import type { RaftPeers } from './raft-peers.ts'

/** Backoff before retrying a write that failed for lack of disk space or file descriptors. */
const WRITE_RETRY_MS = 500

export type PersistedState = Pick<Ready, 'hardState' | 'snapshot' | 'entries'>

/** Durable storage for the hard state, snapshots and entries. The driver makes one call at a time. */
export interface RaftStore {
  /**
   * Resolves once the state is durable; the hard state must become durable no later than the rest. A snapshot replaces the whole
   * log. Entries overwrite the stored ones from their first index on.
   */
  persist(state: PersistedState): Promise<void>
  /** Deletes the log entries that the snapshots on disk cover. */
  compact(): Promise<void>
}

/** The consumer of the committed log, implemented by Controller. */
export interface StateMachine {
  /** Replaces the state with a snapshot from the leader, which is already durable locally. */
  restore(snapshot: Snapshot): void
  /** Applies committed, locally durable entries. Each is delivered in order, once per process lifetime. */
  apply(entries: readonly Entry[]): void
  /** Called when the role, term or leader may have changed, after all committed entries were applied. */
  updateRole(): void
}

interface RaftDriverOptions extends Pick<ControllerEnvironment, 'clock' | 'log' | 'process'> {
  readonly node: RaftNode
  readonly store: RaftStore
  readonly peers: Pick<RaftPeers, 'send' | 'setVoters'>
  readonly stateMachine: StateMachine
  /** A leader steps down when a commit has waited this long for its own disk alone, and much longer than its recent writes took. */
  readonly diskStallMs: number
}

export class RaftDriver {
  readonly #options: RaftDriverOptions
  readonly #node: RaftNode
  /** Queued Ready batches with state to persist, or with messages that must wait for earlier writes. */
  #unwrittenReadys: Ready[] = []
  /** Set when a new snapshot allows compacting the stored log after the next write. */
  #mustCompact = false
  /** Null while there is no Raft state to write. */
  #writeLoop: Promise<void> | null = null
  #writeStartedAtMs = 0
  /** Since when a majority of the voters has had entries that this leader is still writing; null while it has not. */
  #behindMajoritySinceMs: number | null = null
  /** Raises `diskStallMs` while writes are slow. If all disks are slow, a fixed limit would depose each leader before its first commit. */
  readonly #stallTimeout: AdaptiveTimeout
  #isWriteFailing = false
  readonly #writeRetrySleeper: InterruptibleSleep
  readonly #pendingReads: PendingReads
  #isProcessingReadys = false
  #stopped = false
  #lastVoterSet: VoterSet | null = null
  readonly #wakeTimer: WakeTimer
  /** The Raft timer tick that is deferred until pending socket input has been read; null if none. */
  #deferredTickTimer: Timer | null = null

  constructor(options: RaftDriverOptions) {
    this.#options = options
    this.#node = options.node
    this.#stallTimeout = new AdaptiveTimeout(options.clock)
    this.#writeRetrySleeper = new InterruptibleSleep(options.clock)
    this.#pendingReads = new PendingReads(options.clock)
    // After a local stall, the leader's heartbeats are queued in the socket. Process them before checking the election timeout.
    this.#wakeTimer = new WakeTimer(options.clock, () => {
      this.#deferredTickTimer = options.clock.afterPendingIo(() => this.#tick())
    })
  }

  get term(): number {
    return this.#node.term
  }

  get leader(): number | null {
    return this.#node.leader
  }

  get isLeader(): boolean {
    return this.#node.role === 'leader'
  }

  get lastIndex(): number {
    return this.#node.lastIndex
  }

  /** Whether this node is the leader and has applied everything committed before its term. */
  get isLeaderReady(): boolean {
    return this.#node.leaderReady
  }

  /**
   * Whether this node has a leader, and has applied an entry of the current term and all that was committed when its first append arrived.
   */
  get isCaughtUp(): boolean {
    return this.#node.isCaughtUp
  }

  get voterSet(): VoterSet {
    return this.#node.voterSet
  }

  get isVoter(): boolean {
    return this.#node.isVoter
  }

  get leaderTransferTarget(): number | null {
    return this.#node.leaderTransferTarget
  }

  get followers(): readonly FollowerStatus[] {
    return this.#node.followers
  }

  start(): void {
    this.#tick()
  }

  step(message: ReceivedMessage): void {
    this.#runAndFlush(() => this.#node.step(message, this.#nowMs()))
  }

  onPeerConnected(peer: number): void {
    this.#runAndFlush(() => this.#node.onPeerConnected(peer, this.#nowMs()))
  }

  onPeerDisconnected(peer: number): void {
    this.#runAndFlush(() => this.#node.onPeerDisconnected(peer, this.#nowMs()))
  }

  /** A leader forgets what the peer has acknowledged, because the peer may have come back on an old copy of its disk. */
  onPeerRestarted(peer: number): void {
    this.#runAndFlush(() => this.#node.onPeerRestarted(peer, this.#nowMs()))
  }

  /** Shortens the election timer of a voter that knows no leader. Call it when an election may have become possible. */
  campaignSoon(): void {
    this.#runAndFlush(() => this.#node.campaignSoon(this.#nowMs()))
  }

  entriesAfter(index: number): readonly Entry[] {
    return this.#node.entriesAfter(index)
  }

  /** Appends an entry if this node leads. Nothing is sent, written or applied until `flush`, so the caller can track it first. */
  propose(data: Uint8Array, voterChange?: MetadataVoterChange): VoterChangeResult {
    if (this.#stopped) return { kind: 'not-leader', leader: null }
    if (voterChange === undefined) return this.#node.propose(data, this.#nowMs())
    const { kind, nodeId: id, directoryId } = voterChange
    const change: VoterChange = { kind, voter: { id, directoryId } }
    return this.#node.changeVoters(change, data, this.#nowMs())
  }

  /** Starts a leadership transfer; poll `leader` for the result. It is aborted after an election timeout. */
  transferLeadership(to: number): LeaderTransferResult {
    if (this.#stopped) return { kind: 'not-leader', leader: null }
    const result = this.#node.transferLeadership(to, this.#nowMs())
    this.flush()
    return result
  }

  /** Steps down as the leader, provided that the other voters can elect one and commit without this node. */
  resignIfDispensable(): void {
    if (this.#isMajority(({ isCaughtUp }) => isCaughtUp))
      this.#runAndFlush(() => this.#node.resign(this.#nowMs()))
  }

  /** Linearizable read barrier: resolves once the state machine has applied everything committed before this call. */
  async readBarrier(timeoutMs: number): Promise<void> {
    if (this.#stopped) throw new VltavaError('NOT_CONTROLLER', 'This node is stopping.')
    const result = this.#node.readIndex(this.#nowMs())
    if (result.kind === 'not-leader') throw new VltavaError('NOT_CONTROLLER')
    if (result.kind === 'overloaded') throw new VltavaError('SERVER_BUSY', 'Too many reads wait already.')
    const confirmed = this.#pendingReads.wait(result.read, timeoutMs)
    this.flush()
    await confirmed
  }

  /**
   * Drops the entries covered by a durable snapshot: from memory now, and from disk with the next write.
   * @returns the last index dropped from memory; null if a newer snapshot exists or the driver has stopped
   */
  compact(snapshot: Snapshot): number | null {
    if (this.#stopped || snapshot.index <= this.#node.snapshotIndex) return null
    const index = this.#node.compact(snapshot)
    this.#mustCompact = true
    this.#writeLoop ??= this.#runWriteLoop()
    return index
  }

  /** Processes all pending Ready batches. A reentrant call returns immediately and leaves the work to the outer call. */
  flush(): void {
    if (this.#isProcessingReadys || this.#stopped) return
    this.#isProcessingReadys = true
    try {
      for (let ready = this.#node.ready(); ready !== null; ready = this.#node.ready())
        this.#processReady(ready)
    } catch (error) {
      this.#fail('the metadata log contradicts itself', error)
    } finally {
      this.#isProcessingReadys = false
    }
    if (!this.isLeader) this.#pendingReads.failAll()
    if (this.#stopped) return
    if (this.#deferredTickTimer === null) this.#wakeTimer.arm(this.#node.nextTickDueMs)
    this.#options.stateMachine.updateRole()
    this.#updatePeers()
  }

  /** Hands leadership to the most up-to-date voter and stops applying entries. Resolves after the in-flight write. */
  async stop(): Promise<void> {
    this.#runAndFlush(() => this.#node.resign(this.#nowMs()))
    this.#stopped = true
    this.#pendingReads.failAll()
    this.#cancelTick()
    this.#writeRetrySleeper.stop()
    await this.#writeLoop
  }

  #updatePeers(): void {
    const { voterSet } = this.#node
    if (this.#lastVoterSet === voterSet) return
    this.#lastVoterSet = voterSet
    this.#options.peers.setVoters(voterSet.ids)
  }

  #runAndFlush(change: () => void): void {
    if (this.#stopped) return
    try {
      change()
    } catch (error) {
      // A Raft invariant is violated. Continuing could destroy data.
      this.#fail('the metadata quorum contradicts itself', error)
      return
    }
    this.flush()
  }

  #tick(): void {
    this.#deferredTickTimer = null
    this.#runAndFlush(() => {
      this.#resignIfCommitsStall()
      this.#node.tick(this.#nowMs())
    })
  }

  #cancelTick(): void {
    this.#wakeTimer.cancel()
    this.#deferredTickTimer?.cancel()
  }

  /** Whether the followers that pass the test are a majority of the voters, without this leader. */
  #isMajority(test: (follower: FollowerStatus) => boolean): boolean {
    const count = this.#node.followers.filter((follower) => follower.isVoter && test(follower)).length
    return 2 * count > this.#node.voterSet.ids.length
  }

  /**
   * Resigns if commits have waited too long for this leader's disk alone. Heartbeats need no disk, so followers would not notice that
   * nothing commits (RAFT-36). A node usually resigns sooner, when it finds its disk much worse than the brokers'. This check also works
   * if their disks are no better.
   */
  #resignIfCommitsStall(): void {
    const { commitIndex } = this.#node
    const isBehindMajority =
      this.#writeLoop !== null && this.#isMajority(({ matchIndex }) => matchIndex > commitIndex)
    this.#behindMajoritySinceMs = isBehindMajority ? (this.#behindMajoritySinceMs ?? this.#nowMs()) : null
    if (this.#behindMajoritySinceMs === null) return
    const stalledMs = Math.round(
      this.#nowMs() - Math.max(this.#behindMajoritySinceMs, this.#writeStartedAtMs),
    )
    if (stalledMs < this.#stallTimeout.atLeast(this.#options.diskStallMs)) return
    this.#options.log.warn('metadata-disk-stalled', { stalledMs, term: this.#node.term })
    this.#node.resign(this.#nowMs())
  }

  #processReady(ready: Ready): void {
    const { peers, stateMachine } = this.#options
    for (const message of ready.messages) peers.send(message)
    if (ready.persistToken !== null || ready.messagesAfterPersist.length > 0) {
      this.#unwrittenReadys.push(ready)
      this.#writeLoop ??= this.#runWriteLoop()
    }
    if (ready.restored !== null) stateMachine.restore(ready.restored)
    if (ready.committed.length > 0) stateMachine.apply(ready.committed)
    this.#pendingReads.resolve(ready.reads)
  }

  /**
   * Persists the queued Ready batches in order. Those that arrive during a write are merged into the next write. After a transient failure,
   * such as a full disk, their state goes back to the front of the queue for a retry. Any other failure ends the process.
   */
  async #runWriteLoop(): Promise<void> {
    // Yield once, so that the caller assigns `#writeLoop` before this loop can reset it.
    await Promise.resolve()
    while ((this.#unwrittenReadys.length > 0 || this.#mustCompact) && !this.#stopped) {
      const readys = this.#unwrittenReadys
      const mustCompact = this.#mustCompact
      this.#unwrittenReadys = []
      this.#mustCompact = false
      this.#writeStartedAtMs = this.#nowMs()
      try {
        const state = mergedStateToPersist(readys)
        if (state !== null) await this.#options.store.persist(state)
      } catch (error) {
        if (!isTransientFailure(error)) {
          this.#fail('the metadata log could not be written', error)
          return
        }
        this.#unwrittenReadys.unshift(mergeReadysWithoutMessages(readys))
        this.#mustCompact ||= mustCompact
        this.#onWriteFailed(error)
        await this.#writeRetrySleeper.sleep(WRITE_RETRY_MS)
        continue
      }
      if (this.#stopped) return
      this.#stallTimeout.recordSince(this.#writeStartedAtMs)
      this.#isWriteFailing = false
      this.#onPersisted(readys)
      if (mustCompact && !(await this.#compactStore())) return
    }
    this.#writeLoop = null
  }

  /** Returns false after a fatal error. A compaction that fails transiently (a full disk) is retried after the next snapshot. */
  async #compactStore(): Promise<boolean> {
    if (this.#stopped) return true
    try {
      await this.#options.store.compact()
    } catch (error) {
      if (!isTransientFailure(error)) {
        this.#fail('the metadata log could not be made shorter', error)
        return false
      }
      this.#options.log.warn('metadata-log-not-compacted', { error })
    }
    return true
  }

  /**
   * Until a write succeeds again, this node neither votes nor acknowledges entries, and a leader resigns immediately. The process
   * keeps running, since a restart would not help.
   */
  #onWriteFailed(error: unknown): void {
    if (this.isLeader) this.#runAndFlush(() => this.#node.resign(this.#nowMs()))
    if (this.#isWriteFailing) return
    this.#isWriteFailing = true
    this.#options.log.error('metadata-log-stuck', {
      error,
      advice:
        'free space on the disk of the data directory, or raise the limit of open files; it goes on by itself',
    })
  }

  #onPersisted(readys: readonly Ready[]): void {
    const token = lastPersistToken(readys)
    for (const { messagesAfterPersist } of readys) {
      for (const message of messagesAfterPersist) this.#options.peers.send(message)
    }
    // Only the last write needs to be reported, since its PersistToken identifies the end of the whole log.
    if (token !== null) this.#runAndFlush(() => this.#node.onPersisted(token, this.#nowMs()))
  }

  #fail(reason: string, error: unknown): void {
    this.#stopped = true
    this.#pendingReads.failAll()
    this.#cancelTick()
    this.#options.process.fail(reason, error)
  }

  #nowMs(): number {
    return this.#options.clock.monotonicMs()
  }
}

function lastPersistToken(readys: readonly Ready[]): Ready['persistToken'] {
  return readys.findLast(({ persistToken }) => persistToken !== null)?.persistToken ?? null
}

/** Merges a failed write's Readys for the retry. Messages would pile up on a full disk, and Raft tolerates dropping them. */
function mergeReadysWithoutMessages(readys: readonly Ready[]): Ready {
  const state = mergedStateToPersist(readys)
  return {
    hardState: state?.hardState ?? null,
    snapshot: state?.snapshot ?? null,
    entries: state?.entries ?? [],
    messages: [],
    messagesAfterPersist: [],
    restored: null,
    committed: [],
    reads: [],
    persistToken: lastPersistToken(readys),
  }
}

/** Merges Readys into one write: the latest hard state, the latest snapshot, and the entries not overwritten by later ones. */
function mergedStateToPersist(readys: readonly Ready[]): PersistedState | null {
  let hardState: HardState | null = null
  let snapshot: Snapshot | null = null
  const entries: Entry[] = []
  for (const ready of readys) {
    hardState = ready.hardState ?? hardState
    if (ready.snapshot !== null) {
      snapshot = ready.snapshot
      entries.length = 0
    }
    const first = ready.entries[0]
    if (first === undefined) continue
    while (entries.length > 0 && entries.at(-1)!.index >= first.index) entries.pop()
    entries.push(...ready.entries)
  }
  if (hardState === null && snapshot === null && entries.length === 0) return null
  return { hardState, snapshot, entries }
}

interface PendingRead {
  readonly timer: Timer
  resolve(): void
  reject(error: VltavaError): void
}

/**
 * Holds the promises of the active controller's linearizable reads. A controller may have been replaced without knowing it, so such a read
 * waits until a majority has confirmed that this node still leads (RAFT-31). Raft knows each read by a number, and reports the confirmed
 * ones to `resolve`.
 */
class PendingReads {
  readonly #clock: Clock
  readonly #unconfirmedReads = new Map<number, PendingRead>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves when the read is confirmed. Every error is safe to retry, since a read changes nothing. */
  wait(read: number, timeoutMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.#clock.setTimer(timeoutMs, () => {
        this.#unconfirmedReads.delete(read)
        const detail = `No majority of the voters confirmed this controller within ${timeoutMs} ms.`
        reject(new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true }))
      })
      this.#unconfirmedReads.set(read, { timer, resolve, reject })
    })
  }

  resolve(reads: readonly number[]): void {
    for (const read of reads) this.#removeRead(read)?.resolve()
  }

  failAll(): void {
    for (const read of [...this.#unconfirmedReads.keys()]) {
      this.#removeRead(read)?.reject(
        new VltavaError('NOT_CONTROLLER', 'This node is no longer the active controller.'),
      )
    }
  }

  #removeRead(read: number): PendingRead | undefined {
    const waiting = this.#unconfirmedReads.get(read)
    this.#unconfirmedReads.delete(read)
    waiting?.timer.cancel()
    return waiting
  }
}

/** Turns Raft's refusal of a proposal or a voter change into the error that a client gets. */
export function proposalRejectedError(
  result: Exclude<VoterChangeResult, { readonly kind: 'accepted' | 'not-leader' }>,
): VltavaError {
  switch (result.kind) {
    case 'overloaded':
      return new VltavaError('SERVER_BUSY', 'Too many metadata changes wait for a majority of the voters.')
    case 'transferring':
      return new VltavaError(
        'SERVER_BUSY',
        `Leadership of the quorum is moving to node ${result.to}; try again.`,
      )
    case 'refused':
      return voterChangeRefusedError(result.reason)
  }
}

function voterChangeRefusedError(reason: VoterChangeRejection): VltavaError {
  switch (reason) {
    case 'term-not-committed':
    case 'change-pending':
      return new VltavaError(
        'SERVER_BUSY',
        'Another change of the voters, or the first entry of this controller, is not committed yet; try again.',
      )
    case 'not-caught-up':
      return new VltavaError(
        'VOTER_NOT_READY',
        'The node has not asked for the metadata log with this directory, or lacks too much of it. Start it with the role ' +
          'controller and an empty data directory, wait until "vltava quorum describe" shows that it has caught up, and try again.',
      )
    case 'quorum-at-risk':
      return new VltavaError(
        'QUORUM_AT_RISK',
        'Of the voters that would be left, fewer than a majority have answered lately: nothing could be decided any more. ' +
          'Bring voters back, or remove one that does not answer.',
      )
    case 'already-voter':
    case 'other-directory':
      return new VltavaError('DUPLICATE_VOTER')
    case 'unknown-voter':
      return new VltavaError('VOTER_NOT_FOUND')
    case 'last-voter':
    case 'too-many-voters':
      return new VltavaError('INVALID_REQUEST', `The number of voters does not allow this (${reason}).`)
  }
}
