// Linearizable reads with ReadIndex (RAFT-31). A leader may have been deposed without knowing it, so a read is served only after
// a majority acknowledges a heartbeat round that started after the read arrived. Reads that arrive during a round share the next
// one.

export const READS_MAX = 10_000

interface ReadRound {
  readonly round: number
  /** The commit index when the heartbeat round started; its reads are served once that index is applied. */
  readonly index: number
  readonly reads: readonly number[]
}

export class ReadQueue {
  #readsForNextRound: number[] = []
  #unconfirmedRounds: ReadRound[] = []
  /** Reads whose heartbeat round a majority acknowledged, waiting for their read index to be applied. */
  #confirmedRounds: ReadRound[] = []
  #round = 0
  #readCount = 0

  /** The sequence number of the latest leadership check, sent in every heartbeat. */
  get round(): number {
    return this.#round
  }

  get isFull(): boolean {
    return this.#readCount >= READS_MAX
  }

  get needsRound(): boolean {
    return this.#readsForNextRound.length > 0 && this.#unconfirmedRounds.length === 0
  }

  add(read: number): void {
    this.#readsForNextRound.push(read)
    this.#readCount += 1
  }

  /** Starts a leadership check for the waiting reads, if any. The caller must then send heartbeats. */
  beginRound(commitIndex: number): void {
    if (this.#readsForNextRound.length === 0) return
    this.#round += 1
    this.#unconfirmedRounds.push({ round: this.#round, index: commitIndex, reads: this.#readsForNextRound })
    this.#readsForNextRound = []
  }

  /** Records that a majority, including this node, acknowledged the heartbeat round `round` or a later one. */
  confirm(round: number): void {
    while (this.#unconfirmedRounds.length > 0 && this.#unconfirmedRounds[0]!.round <= round) {
      this.#confirmedRounds.push(this.#unconfirmedRounds.shift()!)
    }
  }

  takeServableReads(appliedIndex: number): readonly number[] {
    const reads: number[] = []
    while (this.#confirmedRounds.length > 0 && this.#confirmedRounds[0]!.index <= appliedIndex) {
      reads.push(...this.#confirmedRounds.shift()!.reads)
    }
    this.#readCount -= reads.length
    return reads
  }
}
