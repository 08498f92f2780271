// Lets a demo scenario inspect a topic directly in the nodes' files and memory. Unlike a client, this also shows uncommitted records, and
// brokers that are down or cut off.
import { join } from 'node:path'
import { silentLog } from '../../base/log.ts'
import type { PartitionImage } from '../../core/metadata/cluster-image.ts'
import { forEachBatch, readRecords } from '../../formats/record/batch-reader.ts'
import { fileErrorCodeOf } from '../../io/storage/files/file-system.ts'
import { VltavaError } from '../../model/errors.ts'
import { type NodeId, partitionKey, type TopicId } from '../../model/ids.ts'
import { createNodeEnvironment } from '../../server/node-environment.ts'
import type { NodeServer } from '../../server/node-server.ts'
import { nodeName } from '../../testing/cluster/node-lifecycle.ts'
import type { TestCluster } from '../../testing/cluster/test-cluster.ts'
import { readReplicaLog } from '../chaos/chaos-replicas.ts'
import { formatKeyRanges, recordKeyText } from './labels.ts'
import { BROKERS, CONTROLLER } from './node-ids.ts'

type Broker = NonNullable<NodeServer['broker']>

export class TopicInspector {
  readonly name: string
  readonly #cluster: TestCluster
  readonly #topicId: TopicId
  readonly #cpu = createNodeEnvironment(silentLog).cpu

  constructor(cluster: TestCluster, name: string, topicId: TopicId) {
    this.name = name
    this.#cluster = cluster
    this.#topicId = topicId
  }

  get partitions(): readonly PartitionImage[] {
    return this.#cluster.server(CONTROLLER).controller!.image.topics.get(this.#topicId)!.partitions
  }

  /** The metadata of partition 0, the only partition in most demos. */
  get firstPartition(): PartitionImage {
    return this.partitions[0]!
  }

  /** The ISR as a phrase, such as "1, 2 and 3". */
  get isrText(): string {
    return this.firstPartition.isr
      .toSorted((a, b) => a - b)
      .join(', ')
      .replace(/, (?=\d+$)/, ' and ')
  }

  /** The record keys in a broker's segment files, as ranges such as "1-70". */
  storedKeyRanges(id: NodeId): string {
    return formatKeyRanges(this.partitions.flatMap(({ partition }) => this.storedRecordKeys(id, partition)))
  }

  get keyRangesPerBroker(): readonly string[] {
    return BROKERS.map((id) => this.storedKeyRanges(id))
  }

  readSegmentFiles(id: NodeId, partition = 0): Buffer {
    try {
      return readReplicaLog(join(this.#cluster.directory!, nodeName(id)), {
        topicId: this.#topicId,
        partition,
      })
    } catch (error) {
      if (fileErrorCodeOf(error) === 'ENOENT') return Buffer.alloc(0)
      throw error
    }
  }

  /** Whether the broker believes that it is a leader, even if it has been replaced. */
  actsAsLeader(id: NodeId): boolean {
    return this.partitions.some(({ partition }) => this.#replica(id, partition)?.leader != null)
  }

  /** The broker's metrics for this topic, counted since the broker last started. */
  counters(id: NodeId): ReturnType<Broker['counters']['topic']> {
    return this.#cluster.server(id).broker!.counters.topic(this.#topicId)
  }

  /** Whether these brokers have applied the latest metadata, are in the ISR or observers, and have caught up with the leader. */
  areInSync(ids: readonly NodeId[]): boolean {
    return this.partitions.every(({ partition, leader, leaderEpoch, partitionEpoch, isr, observers }) => {
      if (leader === null || !ids.includes(leader)) return false
      const endOffset = this.#replica(leader, partition)?.log.logEndOffset
      return ids.every((id) => {
        const replica = this.#replica(id, partition)
        const { appliedImage } = this.#cluster.server(id).broker!.registry
        return (
          replica !== null &&
          (isr.includes(id) || observers.includes(id)) &&
          appliedImage.topics.get(this.#topicId)?.partitions[partition]?.partitionEpoch === partitionEpoch &&
          (replica.leader ?? replica.follower)?.leaderEpoch === leaderEpoch &&
          replica.log.logEndOffset === endOffset
        )
      })
    })
  }

  /** Whether the broker's high watermark has reached its log end, so that it serves all its records. */
  servesWholeLog(id: NodeId): boolean {
    return this.partitions.every(({ partition }) => {
      const replica = this.#replica(id, partition)
      return (
        replica !== null &&
        replica.follower?.stateMachine.matchesLeader !== false &&
        replica.highWatermark === replica.log.logEndOffset
      )
    })
  }

  storedRecordKeys(id: NodeId, partition: number): readonly string[] {
    const bytes = this.readSegmentFiles(id, partition)
    const keys: string[] = []
    try {
      forEachBatch(bytes, (position, sizeBytes) => {
        keys.push(
          ...readRecords(bytes.subarray(position, position + sizeBytes), { cpu: this.#cpu }).map(
            recordKeyText,
          ),
        )
      })
    } catch (error) {
      // Ignore a partial last batch: the broker may be writing it right now.
      if (!(error instanceof VltavaError && error.code === 'CORRUPT_MESSAGE')) throw error
    }
    return keys
  }

  #replica(id: NodeId, partition: number): ReturnType<Broker['registry']['find']> {
    return this.#cluster.server(id).broker!.registry.find(partitionKey(this.#topicId, partition))
  }
}
