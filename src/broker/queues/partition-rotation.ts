// The partition with which a member's fetches begin, so that one with a backlog does not starve the others. It moves only with
// a delivery: counting empty fetches too could make every fetch that gets records begin with the same partition.

/** For this long, fetches may pass over a partition that has yet to request permits, and use the spare ones of another. */
const PASS_OVER_MAX_MS = 500

export class PartitionRotation {
  #first = 0
  #passedOverAtMs: number | null = null

  /** Modulo the number of partitions. */
  get first(): number {
    return this.#first
  }

  mayPassOver(nowMs: number): boolean {
    return this.#passedOverAtMs === null || nowMs < this.#passedOverAtMs + PASS_OVER_MAX_MS
  }

  onPassedOver(nowMs: number): void {
    this.#passedOverAtMs ??= nowMs
  }

  /** @param position of the partition, counted like `first` */
  moveTo(position: number): void {
    this.#first = Math.max(this.#first, position)
    this.#passedOverAtMs = null
  }
}
