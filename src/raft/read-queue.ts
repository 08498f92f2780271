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
  #waiting: number[] = []
  #rounds: ReadRound[] = []
  /** Reads whose heartbeat round a majority acknowledged, waiting for their read index to be applied. */
  #confirmed: ReadRound[] = []
  #round = 0
  #size = 0

  /** The sequence number of the latest leadership check, sent in every heartbeat. */
  get round(): number {
    return this.#round
  }

  get isFull(): boolean {
    return this.#size >= READS_MAX
  }

  get needsRound(): boolean {
    return this.#waiting.length > 0 && this.#rounds.length === 0
  }

  add(read: number): void {
    this.#waiting.push(read)
    this.#size += 1
  }

  /** Starts a leadership check for the waiting reads, if any. The caller must then send heartbeats. */
  begin(commitIndex: number): void {
    if (this.#waiting.length === 0) return
    this.#round += 1
    this.#rounds.push({ round: this.#round, index: commitIndex, reads: this.#waiting })
    this.#waiting = []
  }

  /** Records that a majority, including this node, acknowledged the heartbeat round `round` or a later one. */
  confirm(round: number): void {
    while (this.#rounds.length > 0 && this.#rounds[0]!.round <= round) {
      this.#confirmed.push(this.#rounds.shift()!)
    }
  }

  take(appliedIndex: number): readonly number[] {
    const reads: number[] = []
    while (this.#confirmed.length > 0 && this.#confirmed[0]!.index <= appliedIndex) {
      reads.push(...this.#confirmed.shift()!.reads)
    }
    this.#size -= reads.length
    return reads
  }
}
