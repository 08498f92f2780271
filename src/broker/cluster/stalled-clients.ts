// A request that waits for a stalled disk cannot be ended from outside, and on a Kafka connection it holds up every later one. So once other
// brokers have taken over, this one disconnects its clients. Every client then asks for metadata, and repeats its requests elsewhere.
import { type ClusterImage, partitionsOf } from '../../core/metadata/cluster-image.ts'
import type { NodeId } from '../../model/ids.ts'

export class StalledClients {
  readonly #nodeId: NodeId
  readonly #disconnectAll: () => void
  /** The fewest duties that this broker has had during the stall; null without a stall. */
  #dutiesMin: number | null = null

  constructor(nodeId: NodeId, disconnectAll: () => void) {
    this.#nodeId = nodeId
    this.#disconnectAll = disconnectAll
  }

  /**
   * Call it with the image that clients see, whenever that or the stall changes. A new topic gives this broker duties and takes them away
   * again, which disconnects nobody.
   */
  update(image: ClusterImage, isStalled: boolean): void {
    const before = this.#dutiesMin
    this.#dutiesMin = isStalled
      ? Math.min(before ?? Number.POSITIVE_INFINITY, this.#countDuties(image))
      : null
    if (before !== null && this.#dutiesMin !== null && this.#dutiesMin < before) this.#disconnectAll()
  }

  /** Leaderships and places in an ISR, since consumers may also read from a follower. */
  #countDuties(image: ClusterImage): number {
    let count = 0
    for (const { partition } of partitionsOf(image))
      count += Number(partition.leader === this.#nodeId) + Number(partition.isr.includes(this.#nodeId))
    return count
  }
}
