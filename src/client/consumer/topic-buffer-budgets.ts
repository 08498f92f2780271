// Divides a consumer's buffer among its topics, so that a busy or slowly consumed topic cannot starve the others.
//
// Each topic has an equal share. A fetch has one byte limit for all its topics, so a busy topic can exceed its share. That stops
// once the topics above their share hold half of the buffer; the other topics divide the rest equally.

export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

/** A snapshot of how a consumer's buffer is divided among its topics. `ownBytes` parameters are one topic's buffered bytes. */
export class TopicBufferBudgets {
  readonly usedBytes: number
  readonly #equalBytesPerTopic: number
  /** What each of the other topics gets if they equally divide the space that the topics above their share have left. */
  readonly #leftoverBytesPerTopic: number
  readonly freeBytes: number
  /** How much more the topics above their share may buffer before they hold half of the buffer. */
  readonly #busyTopicsHeadroomBytes: number

  /** @param bufferedBytes one entry per topic. */
  constructor(maxBytes: number, bufferedBytes: readonly number[]) {
    this.usedBytes = sum(bufferedBytes)
    this.#equalBytesPerTopic = Math.floor(maxBytes / bufferedBytes.length)
    const above = bufferedBytes.filter((bytes) => bytes > this.#equalBytesPerTopic)
    this.#leftoverBytesPerTopic = Math.floor((maxBytes - sum(above)) / (bufferedBytes.length - above.length))
    this.freeBytes = maxBytes - this.usedBytes
    this.#busyTopicsHeadroomBytes = Math.floor(maxBytes / 2) - sum(above)
  }

  /** Whether some topics fill so much of the buffer that a topic with nothing buffered gets under half of its equal share. */
  get starvesEmptyTopics(): boolean {
    return this.topicLimitBytes(0) < this.#equalBytesPerTopic / 2
  }

  exceedsEqualBudget(ownBytes: number): boolean {
    return ownBytes > this.#equalBytesPerTopic
  }

  /** How much a topic may buffer in all: its equal share, or less if the other topics have not left that much. */
  topicLimitBytes(ownBytes: number): number {
    const limitBytes = Math.min(this.#equalBytesPerTopic, this.freeBytes + ownBytes)
    return this.exceedsEqualBudget(ownBytes) ? limitBytes : Math.min(limitBytes, this.#leftoverBytesPerTopic)
  }

  isTopicFull(ownBytes: number): boolean {
    return ownBytes >= this.topicLimitBytes(ownBytes)
  }

  /**
   * The byte limit of one fetch; 0 or less forbids it. `allowedBytes` lists how much more each of its topics may buffer.
   * The whole response may belong to one topic, so only the smallest allowance is sure to keep each topic within its share. The fetch may
   * ask for more, up to the sum of the allowances, as far as the busy topics have headroom. It never asks for more than the free space that
   * the fetches in flight leave.
   */
  fetchLimitBytes(allowedBytes: readonly number[], inFlightBytes: number): number {
    if (allowedBytes.length === 0) return 0
    const pooledBytes = Math.min(sum(allowedBytes), this.#busyTopicsHeadroomBytes - inFlightBytes)
    return Math.min(Math.max(Math.min(...allowedBytes), pooledBytes), this.freeBytes - inFlightBytes)
  }
}
