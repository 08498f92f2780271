// Chooses the partition with which a member's fetches begin, so that a partition with a backlog does not starve the others. It moves only
// with a delivery: counting empty fetches too could make every fetch that gets records begin with the same partition.
//
// In a queue with a concurrency or rate limit, each delivery needs a permit from the coordinator. A fetch may pass over the first partition
// while that waits for permits.

/** For this long, fetches may pass over a partition that has yet to request permits, and use the spare ones of another. */
const PASS_OVER_MAX_MS = 500

export class PartitionRotation {
  #first = 0
  #passedOverAtMs: number | null = null

  /** The position of the first partition. It only grows, so take it modulo the number of partitions. */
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
