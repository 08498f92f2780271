// Linearizable reads with ReadIndex (RAFT-31). A leader may have been deposed without knowing it, so a read is served only after
// a majority acknowledges a heartbeat round that started after the read arrived. Reads that arrive during a round share the next
// one.

export const READS_MAX = 10_000

interface ReadIndexBatch {
  readonly heartbeatSequence: number
  /** The commit index when the heartbeat round started; its reads are served once that index is applied. */
  readonly index: number
  readonly reads: readonly number[]
}

export class ReadQueue {
  #readsForNextHeartbeat: number[] = []
  #unconfirmedBatches: ReadIndexBatch[] = []
  /** Reads whose heartbeat round a majority acknowledged, waiting for their read index to be applied. */
  #confirmedBatches: ReadIndexBatch[] = []
  #heartbeatSequence = 0
  #readCount = 0

  /** The sequence number of the latest leadership check, sent in every heartbeat. */
  get heartbeatSequence(): number {
    return this.#heartbeatSequence
  }

  get isFull(): boolean {
    return this.#readCount >= READS_MAX
  }

  get needsLeadershipCheck(): boolean {
    return this.#readsForNextHeartbeat.length > 0 && this.#unconfirmedBatches.length === 0
  }

  add(read: number): void {
    this.#readsForNextHeartbeat.push(read)
    this.#readCount += 1
  }

  /** Starts a leadership check for the waiting reads, if any. The caller must then send heartbeats. */
  beginLeadershipCheck(commitIndex: number): void {
    if (this.#readsForNextHeartbeat.length === 0) return
    this.#heartbeatSequence += 1
    this.#unconfirmedBatches.push({
      heartbeatSequence: this.#heartbeatSequence,
      index: commitIndex,
      reads: this.#readsForNextHeartbeat,
    })
    this.#readsForNextHeartbeat = []
  }

  /** Records that a majority, including this node, acknowledged this heartbeat round or a later one. */
  confirmLeadership(round: number): void {
    while (this.#unconfirmedBatches.length > 0 && this.#unconfirmedBatches[0]!.heartbeatSequence <= round) {
      this.#confirmedBatches.push(this.#unconfirmedBatches.shift()!)
    }
  }

  takeServableReads(appliedIndex: number): readonly number[] {
    const reads: number[] = []
    while (this.#confirmedBatches.length > 0 && this.#confirmedBatches[0]!.index <= appliedIndex) {
      reads.push(...this.#confirmedBatches.shift()!.reads)
    }
    this.#readCount -= reads.length
    return reads
  }
}
