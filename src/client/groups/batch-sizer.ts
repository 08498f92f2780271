// Chooses how many records of one partition a batch handler gets in its next call (ADR 109).
// When a batch fails, the worker does not know which record is at fault. So it halves the batches until that record fails alone, and only
// that record becomes a dead letter. Afterwards each successful call doubles the size again, up to the maximum.

export class BatchSizer {
  readonly #maxRecords: number
  #limit: number
  /** How many of the next records were in the last batch that failed. */
  #suspectCount = 0

  constructor(maxRecords: number) {
    this.#maxRecords = maxRecords
    this.#limit = maxRecords
  }

  get limit(): number {
    return this.#limit
  }

  get isReduced(): boolean {
    return this.#limit < this.#maxRecords
  }

  onSucceeded(count: number): void {
    if (count < this.#suspectCount) this.#bisect(this.#suspectCount - count)
    else {
      this.#suspectCount = 0
      this.#limit = Math.min(2 * this.#limit, this.#maxRecords)
    }
  }

  /**
   * Call when a batch of `count` records has failed. After a single record has failed, the next one is also handled alone. So an outage
   * makes no more dead letters than it would without batches.
   */
  onFailed(count: number): void {
    this.#bisect(count)
  }

  #bisect(suspectCount: number): void {
    this.#suspectCount = suspectCount
    this.#limit = Math.ceil(suspectCount / 2)
  }
}
