// Chooses how many records of one partition a batch handler gets, so as to find the record that fails its batches (ADR 109).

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

  /** After a dead letter, the next record goes alone too. So an outage makes no more dead letters than it would without batches. */
  onFailed(count: number): void {
    this.#bisect(count)
  }

  #bisect(suspectCount: number): void {
    this.#suspectCount = suspectCount
    this.#limit = Math.ceil(suspectCount / 2)
  }
}
