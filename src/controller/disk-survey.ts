// What the active controller knows about the disks of the brokers. Heartbeats bring the free space. The sizes of logs are asked for only
// before a command that adds replicas, so an idle cluster pays nothing for them.
import type { Clock } from '../base/clock.ts'
import {
  type BrokerImage,
  type ClusterImage,
  isBrokerActive,
  ordinaryBrokers,
  partitionsOf,
  type TopicAndPartitionImage,
} from '../core/metadata/cluster-image.ts'
import type { DiskFacts } from '../core/metadata/placement/broker-capacity.ts'
import { addingReplicas } from '../core/metadata/reassignment.ts'
import { measureLogs } from '../formats/protocol/peer/replica-checks.ts'
import type { DiskReport } from '../model/disk-space.ts'
import { VltavaError } from '../model/errors.ts'
import { type NodeId, type PartitionKey, partitionKey, type TopicPartition } from '../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../model/limits.ts'
import { isCoordinatorTopic } from '../model/topic-name.ts'
import type { BrokerSessions } from './broker-sessions.ts'

/** A frozen broker must not hold up a command for long. The other replicas of its partitions have about the same sizes. */
const TIMEOUT_MS = 1_000
/** Sizes are dropped after this time, which bounds their memory to the partitions of recent commands. */
const SIZES_KEPT_MS = 60_000

interface Sizes {
  readonly measuredAtMs: number
  readonly byBroker: ReadonlyMap<NodeId, number>
}

/** What is needed of the `Controller`. Importing that class would make a cycle. */
interface Owner {
  readonly image: ClusterImage
  readonly sessions: BrokerSessions | null
}

export class DiskSurvey implements DiskFacts {
  readonly #clock: Clock
  readonly #controller: Owner
  readonly #reports = new Map<NodeId, DiskReport | undefined>()
  readonly #sizes = new Map<PartitionKey, Sizes>()

  constructor(clock: Clock, controller: Owner) {
    this.#clock = clock
    this.#controller = controller
  }

  report(brokerId: NodeId, disk: DiskReport | undefined): void {
    this.#reports.set(brokerId, disk)
  }

  /** A broker is sidelined while it leaves its work to others, because its disk is much worse than theirs. */
  reportOf(brokerId: NodeId): DiskReport | undefined {
    const report = this.#reports.get(brokerId)
    const isSidelined = Boolean(this.#controller.sessions?.health.sidelined(brokerId))
    return report && { ...report, isSidelined }
  }

  sizesOf({ topicId, partition }: TopicPartition): ReadonlyMap<NodeId, number> | undefined {
    return this.#sizes.get(partitionKey(topicId, partition))?.byBroker
  }

  /**
   * Asks the brokers for their free space, and for the sizes of the partitions that are to gain replicas (`wanted`) or that reassignments
   * are copying. It asks nothing if `wanted` is empty, or has only the internal topics of coordinators.
   * @param maxAgeMs a wanted partition whose sizes are younger than this is not measured again
   */
  async measure(wanted: readonly TopicAndPartitionImage[], maxAgeMs = 0): Promise<void> {
    const { image } = this.#controller
    const measuredAtMs = this.#clock.monotonicMs()
    for (const [key, sizes] of this.#sizes)
      if (measuredAtMs - sizes.measuredAtMs > SIZES_KEPT_MS) this.#sizes.delete(key)
    if (wanted.every(({ topic }) => isCoordinatorTopic(topic.name))) return
    const isDue = (target: TopicAndPartitionImage): boolean =>
      measuredAtMs - (this.#sizes.get(keyOf(target))?.measuredAtMs ?? Number.NEGATIVE_INFINITY) >= maxAgeMs
    const beingCopied = [...partitionsOf(image)].filter(
      ({ partition }) => addingReplicas(partition).length > 0,
    )
    const targets = [
      ...new Map([...wanted.filter(isDue), ...beingCopied].map((one) => [keyOf(one), one])).values(),
    ]
    const sizesByPartition = new Map(targets.map((target) => [keyOf(target), new Map<NodeId, number>()]))
    await Promise.all(
      ordinaryBrokers(image)
        .filter(isBrokerActive)
        .map(async (broker) => {
          const hosted = targets.filter(({ partition }) => partition.replicas.includes(broker.brokerId))
          for (const [i, bytes] of (await this.#ask(broker, hosted)).entries())
            if (bytes !== null && i < hosted.length)
              sizesByPartition.get(keyOf(hosted[i]!))!.set(broker.brokerId, bytes)
        }),
    )
    for (const [key, byBroker] of sizesByPartition)
      if (byBroker.size > 0) this.#sizes.set(key, { measuredAtMs, byBroker })
  }

  /** Resolves to no sizes if the broker does not answer. */
  async #ask(
    { brokerId, incarnationId }: BrokerImage,
    hosted: readonly TopicAndPartitionImage[],
  ): Promise<readonly (number | null)[]> {
    const connection = this.#controller.sessions?.connectionOf(incarnationId)
    if (!connection) return []
    const partitions = hosted
      .slice(0, PARTITIONS_PER_REQUEST_MAX)
      .map(({ topic, partition }) => ({ topicId: topic.topicId, partition: partition.partition }))
    try {
      const { body } = await connection.request(
        measureLogs,
        { partitions },
        { timeoutMs: TIMEOUT_MS, limitMs: TIMEOUT_MS },
      )
      this.report(brokerId, body.disk)
      return body.sizes
    } catch (thrown) {
      if (thrown instanceof VltavaError) return []
      throw thrown
    }
  }
}

function keyOf({ topic, partition }: TopicAndPartitionImage): PartitionKey {
  return partitionKey(topic.topicId, partition.partition)
}
