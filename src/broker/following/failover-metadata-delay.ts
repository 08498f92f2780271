// Delays Kafka Metadata responses during a failover. Kafka clients request metadata as soon as their leader's socket closes,
// before the controller has elected a new leader, and then back off (kafkajs for 0.9 or 2.1 s). A follower has seen that socket
// close too, so it delays its response until it knows the new leader.
import type { Clock } from '../../base/clock.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { NodeId } from '../../model/ids.ts'

/** Long enough for broker.disconnect.grace.ms and a controller election, or for the hand-over from a broker whose port is closed. */
const DELAY_MAX_MS = 2_000

export interface FailoverMetadataDelayOptions {
  readonly clock: Clock
  /** The leaders that this broker follows but cannot connect to, with the time when each was lost. */
  readonly disconnectedLeaders: () => ReadonlyMap<NodeId, number>
  /** Responses are built from the `applied` image; the partitions are about to apply the `newest` one. */
  readonly images: () => Readonly<Record<'applied' | 'newest', ClusterImage>>
  readonly isStopped: () => boolean
  /** Resolves at once after the broker has stopped. */
  readonly waitForNextImage: (timeoutMs: number) => Promise<void>
}

export class FailoverMetadataDelay {
  readonly #options: FailoverMetadataDelayOptions

  constructor(options: FailoverMetadataDelayOptions) {
    this.#options = options
  }

  /** Resolves once none of the leaders that the caller cares about is in the middle of a failover. */
  async whenFailoversComplete(isRelevant: (leaderId: NodeId) => boolean): Promise<void> {
    const { clock, disconnectedLeaders, isStopped, waitForNextImage } = this.#options
    for (const [leaderId, sinceMs] of disconnectedLeaders()) {
      const leftMs = (): number => sinceMs + DELAY_MAX_MS - clock.monotonicMs()
      while (!isStopped() && leftMs() > 0 && disconnectedLeaders().has(leaderId) && isRelevant(leaderId))
        await waitForNextImage(leftMs())
    }
    // Also wait for leaders that are fenced in the newest metadata image but not yet in the one that clients see.
    // `disconnectedLeaders` no longer lists them.
    const endMs = clock.monotonicMs() + DELAY_MAX_MS
    while (!isStopped() && clock.monotonicMs() < endMs && this.#newlyFencedBrokers().some(isRelevant))
      await waitForNextImage(endMs - clock.monotonicMs())
  }

  #newlyFencedBrokers(): readonly NodeId[] {
    const { applied, newest } = this.#options.images()
    if (applied.brokers === newest.brokers) return []
    return [...newest.brokers.values()]
      .filter(({ brokerId, fenced }) => fenced && applied.brokers.get(brokerId)?.fenced === false)
      .map(({ brokerId }) => brokerId)
  }
}
