// Linearizable reads with ReadIndex (RAFT-31). A leader may have been deposed without knowing it, so a read is served only after
// a majority acknowledges a heartbeat round that started after its arrival. Reads that arrive during a round share the next.

export const PENDING_READS_MAX = 10_000

interface ReadIndexBatch {
  readonly heartbeatSequence: number
  /** The commit index when the heartbeat round started; its reads are served once that index is applied. */
  readonly readIndex: number
  readonly readIds: readonly number[]
}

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
