// Linearizable reads with ReadIndex (RAFT-31). A leader may have been deposed without knowing it, so a read is served only after
// a majority acknowledges a heartbeat round that started after the read arrived. Reads that arrive during a round share the next
// one.

export const READS_MAX = 10_000

interface ReadRound {
  readonly round: number
  /** The commit index when the round started. */
  readonly index: number
  readonly reads: readonly number[]
}

export class ReadQueue {
  #waiting: number[] = []
  #rounds: ReadRound[] = []
  /** Rounds acknowledged by a majority, waiting for their index to be applied. */
  #confirmed: ReadRound[] = []
  #round = 0
  #size = 0

  /** The latest round number, sent in every heartbeat. */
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

  /** Starts a round for the waiting reads, if any. The caller must then send heartbeats. */
  begin(commitIndex: number): void {
    if (this.#waiting.length === 0) return
    this.#round += 1
    this.#rounds.push({ round: this.#round, index: commitIndex, reads: this.#waiting })
    this.#waiting = []
  }

  /** Records that a majority, including this node, acknowledged `round` or a later one. */
  confirm(round: number): void {
    while (this.#rounds.length > 0 && this.#rounds[0]!.round <= round) {
      this.#confirmed.push(this.#rounds.shift()!)
    }
  }

  /** Removes and returns the reads that can be served at `appliedIndex`. */
  take(appliedIndex: number): readonly number[] {
    const reads: number[] = []
    while (this.#confirmed.length > 0 && this.#confirmed[0]!.index <= appliedIndex) {
      reads.push(...this.#confirmed.shift()!.reads)
    }
    this.#size -= reads.length
    return reads
  }
}
