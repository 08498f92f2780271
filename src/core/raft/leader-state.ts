// What a Raft node keeps only while it leads: the replication progress of each follower, the linearizable reads that wait for a majority,
// and a leadership transfer. A *learner* is a node that follows the log without a vote.
import { assert } from '../../base/assert.ts'
import type { Snapshot } from './raft-log.ts'

export interface Leadership {
  readonly role: 'leader'
  /** The other voters and the learners, by node id. */
  readonly followers: Map<number, Progress>
  /** The index of this term's no-op entry. Once it is committed, so are all earlier entries. */
  readonly termStartIndex: number
  /** When the last periodic heartbeats were sent. */
  heartbeatSentMs: number
  heartbeatDueMs: number
  uncommittedBytes: number
  readonly learnerCatchUpTarget: LearnerCatchUpTarget
  /** The leadership transfer in progress; proposals are rejected meanwhile. */
  leaderTransfer: LeaderTransfer | null
  readonly reads: ReadQueue
}

/** A learner is caught up once its log reaches `targetIndex`, the leader's last index as of one to two election timeouts ago. */
interface LearnerCatchUpTarget {
  targetIndex: number
  nextTargetIndex: number
  /** When `nextTargetIndex` replaces `targetIndex`. */
  advanceAtMs: number
}

interface LeaderTransfer {
  readonly to: number
  readonly deadlineMs: number
  timeoutNowSent: boolean
}

/**
 * probe: searching for the last matching entry, one append at a time.
 * replicate: the logs match, and appends are pipelined up to the in-flight limit.
 * snapshot: the follower needs compacted entries, and is sent a snapshot, one chunk at a time.
 */
type ProgressState = 'probe' | 'replicate' | 'snapshot'

/** A snapshot transfer in progress. Newer snapshots do not replace it, or a slow follower might never finish one. */
interface SnapshotTransfer {
  readonly snapshot: Snapshot
  /** Bytes acknowledged by the follower. */
  ackedBytes: number
  lastChunkSentAtMs: number
}

/** The leader's view of one follower's replication progress, including its in-flight appends. */
export class Progress {
  readonly directoryId: string
  #state: ProgressState = 'probe'
  #matchIndex = 0
  // The next log index to send; above matchIndex. In the replicate state, all earlier entries have been sent.
  #nextIndex: number
  #snapshotTransfer: SnapshotTransfer | null = null
  /** In probe and snapshot state: sending is paused until the follower responds to the last message or to a heartbeat. */
  #probeSent = false
  /** In the replicate state: the last log index of each unacknowledged, non-empty append, ascending. */
  #inflightAppendLastIndexes: number[] = []
  /** The highest commit index conveyed by the messages sent so far. */
  #commitIndexSent = 0
  readonly #inflightAppendsMax: number
  lastContactMs: number
  /** The latest heartbeat sequence number that the follower acknowledged, which confirms linearizable reads. */
  ackedHeartbeatSequence = 0

  constructor(options: {
    directoryId: string
    nextIndex: number
    inflightAppendsMax: number
    nowMs: number
  }) {
    this.directoryId = options.directoryId
    this.#nextIndex = options.nextIndex
    this.#inflightAppendsMax = options.inflightAppendsMax
    this.lastContactMs = options.nowMs
  }

  get state(): ProgressState {
    return this.#state
  }

  /** The follower's durable log is known to match the leader's up to this index. */
  get matchIndex(): number {
    return this.#matchIndex
  }

  get nextIndex(): number {
    return this.#nextIndex
  }

  /** Whether the leader must wait for a response before sending more entries. */
  get paused(): boolean {
    return this.#state === 'replicate'
      ? this.#inflightAppendLastIndexes.length >= this.#inflightAppendsMax
      : this.#probeSent
  }

  /** Whether an empty append would advance the follower's commit index. */
  needsCommitUpdate(commitIndex: number): boolean {
    return this.#commitIndexSent < Math.min(commitIndex, this.#nextIndex - 1)
  }

  get snapshotTransfer(): Readonly<SnapshotTransfer> {
    assert(this.#snapshotTransfer !== null, 'raft: no snapshot is being sent')
    return this.#snapshotTransfer
  }

  startSnapshot(snapshot: Snapshot): void {
    this.#restartProbe()
    this.#state = 'snapshot'
    this.#snapshotTransfer = { snapshot, ackedBytes: 0, lastChunkSentAtMs: 0 }
  }

  onChunkSent(nowMs: number): void {
    this.#probeSent = true
    this.#snapshotTransfer!.lastChunkSentAtMs = nowMs
  }

  /** Ignores duplicate acknowledgements and those of another snapshot. */
  onChunkAcked(snapshotIndex: number, ackedBytes: number): void {
    const transfer = this.#snapshotTransfer
    if (transfer === null || transfer.snapshot.index !== snapshotIndex || transfer.ackedBytes === ackedBytes)
      return
    if (ackedBytes > transfer.snapshot.data.length) return
    transfer.ackedBytes = ackedBytes
    this.#probeSent = false
  }

  /** `lastIndex` is the last entry of the sent append, or its prevIndex if it is empty. */
  onAppendSent(lastIndex: number, commitIndex: number): void {
    this.#commitIndexSent = Math.max(this.#commitIndexSent, Math.min(commitIndex, lastIndex))
    if (this.#state === 'probe') {
      this.#probeSent = true
    } else if (lastIndex >= this.#nextIndex) {
      this.#inflightAppendLastIndexes.push(lastIndex)
      this.#nextIndex = lastIndex + 1
    }
  }

  /** Returns whether matchIndex advanced. A stale append response never lowers it. */
  onAppendAccepted(index: number): boolean {
    if (index < this.#matchIndex) return false
    const grew = index > this.#matchIndex
    this.#matchIndex = index
    // An acknowledgement below the snapshot index is stale: the entries after it are compacted.
    if (this.#state === 'snapshot' && index < this.#snapshotTransfer!.snapshot.index) return grew
    if (this.#state !== 'replicate') {
      this.#state = 'replicate'
      this.#snapshotTransfer = null
      this.#nextIndex = index + 1
    } else {
      this.#nextIndex = Math.max(this.#nextIndex, index + 1)
      while (this.#inflightAppendLastIndexes.length > 0 && this.#inflightAppendLastIndexes[0]! <= index)
        this.#inflightAppendLastIndexes.shift()
    }
    return grew
  }

  /** The logs differ at `prevIndex` and may match at `candidateIndex`. Ignores stale rejections. */
  onAppendRejected(prevIndex: number, candidateIndex: number): void {
    if (prevIndex <= this.#matchIndex) return
    if (this.#state === 'replicate') {
      this.#restartProbe()
    } else if (this.#state === 'probe' && prevIndex === this.#nextIndex - 1) {
      this.#nextIndex = Math.max(Math.min(prevIndex - 1, candidateIndex), this.#matchIndex) + 1
      this.#probeSent = false
      this.#commitIndexSent = 0
    }
  }

  /**
   * Resumes sending to the follower after a heartbeat response, since the last probe may have been lost. A snapshot chunk sent
   * after `chunkLostBeforeMs` may just be slow, and is not resent yet.
   */
  resumeProbe(chunkLostBeforeMs: number): void {
    if (this.#snapshotTransfer === null || this.#snapshotTransfer.lastChunkSentAtMs <= chunkLostBeforeMs)
      this.#probeSent = false
  }

  /** In-flight appends may be lost with the connection, so probe again. A probe in flight is not resent yet. */
  onPeerDisconnected(): void {
    if (this.#state !== 'probe') this.#restartProbe()
  }

  #restartProbe(): void {
    this.#state = 'probe'
    this.#nextIndex = this.#matchIndex + 1
    this.#snapshotTransfer = null
    this.#probeSent = false
    this.#inflightAppendLastIndexes = []
    this.#commitIndexSent = 0
  }
}

export const PENDING_READS_MAX = 10_000

interface ReadIndexBatch {
  readonly heartbeatSequence: number
  /** The commit index when the heartbeat round started; its reads are served once that index is applied. */
  readonly readIndex: number
  readonly readIds: readonly number[]
}

/**
 * Linearizable reads with ReadIndex (RAFT-31). A leader may have been deposed without knowing it, so a read is served only after a majority
 * acknowledges a heartbeat round that started after its arrival. Reads that arrive during a round share the next.
 */
export class ReadQueue {
  #readIdsForNextHeartbeat: number[] = []
  #unconfirmedBatches: ReadIndexBatch[] = []
  /** Reads whose heartbeat round a majority acknowledged, waiting for their read index to be applied. */
  #confirmedBatches: ReadIndexBatch[] = []
  #heartbeatSequence = 0
  #pendingReadCount = 0

  /** The sequence number of the latest leadership check, sent in every heartbeat. */
  get heartbeatSequence(): number {
    return this.#heartbeatSequence
  }

  get isEmpty(): boolean {
    return this.#pendingReadCount === 0
  }

  get isFull(): boolean {
    return this.#pendingReadCount >= PENDING_READS_MAX
  }

  get needsLeadershipCheck(): boolean {
    return this.#readIdsForNextHeartbeat.length > 0 && this.#unconfirmedBatches.length === 0
  }

  add(read: number): void {
    this.#readIdsForNextHeartbeat.push(read)
    this.#pendingReadCount += 1
  }

  /** Starts a leadership check for the waiting reads, if any. The caller must then send heartbeats. */
  beginLeadershipCheck(commitIndex: number): void {
    if (this.#readIdsForNextHeartbeat.length === 0) return
    this.#heartbeatSequence += 1
    this.#unconfirmedBatches.push({
      heartbeatSequence: this.#heartbeatSequence,
      readIndex: commitIndex,
      readIds: this.#readIdsForNextHeartbeat,
    })
    this.#readIdsForNextHeartbeat = []
  }

  /** Records that a majority, including this node, acknowledged this heartbeat round or a later one. */
  confirmLeadership(round: number): void {
    while (this.#unconfirmedBatches.length > 0 && this.#unconfirmedBatches[0]!.heartbeatSequence <= round) {
      this.#confirmedBatches.push(this.#unconfirmedBatches.shift()!)
    }
  }

  takeServableReads(appliedIndex: number): readonly number[] {
    const reads: number[] = []
    while (this.#confirmedBatches.length > 0 && this.#confirmedBatches[0]!.readIndex <= appliedIndex) {
      reads.push(...this.#confirmedBatches.shift()!.readIds)
    }
    this.#pendingReadCount -= reads.length
    return reads
  }
}
