// Chooses the partition with which the fetches of a queue's member (a worker) begin, so that a partition with a backlog does not starve the
// others. The rotation moves only when a fetch delivers records. If empty fetches moved it too, then with two partitions and every second
// fetch empty, all fetches that get records would begin with the same partition.
//
// In a queue with a concurrency or rate limit, each delivery needs a permit, which the partition's leader requests from the coordinator. A
// fetch *passes over* a partition that has yet to request its permits if it takes the records of a later one instead. The rotation then
// stays where it is.

/** For this long, fetches may pass over a partition that has yet to request permits, and use the spare ones of another. */
const PASS_OVER_MAX_MS = 500

export class PartitionRotation {
  #first = 0
  #passedOverAtMs: number | null = null

  /** The position of the first partition. It only grows, so take it modulo the number of partitions. */
  get first(): number {
    return this.#first
  }

  /** False from `PASS_OVER_MAX_MS` after the first passing over until the rotation moves, so that the partition does get its turn. */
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
