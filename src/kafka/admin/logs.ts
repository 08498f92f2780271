// Serves the Kafka admin requests about the logs on this broker: DescribeLogDirs, AlterReplicaLogDirs and DescribeProducers.
import type { ProducerEntry } from '../../core/log/producer-table.ts'
import {
  alterReplicaLogDirsApi,
  describeLogDirsApi,
  describeProducersApi,
} from '../../formats/kafka-wire/apis/cluster-admin.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionKey } from '../../model/ids.ts'
import { KAFKA_DESCRIBED_PRODUCERS_MAX } from '../../model/limits.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { type Policy, perRequest, perTopic } from '../serving/policy.ts'
import {
  groupRowsByTopic,
  partitionFilter,
  processEntries,
  processPartitions,
  requirePartition,
} from './entries.ts'

export function addLogHandlers(router: KafkaRouter): void {
  // Before version 3 there is no error field; clients treat an empty response as an authorization failure.
  router.handle(describeLogDirsApi, perRequest(ACTIONS.describeCluster), handleDescribeLogDirs)
  router.handle(alterReplicaLogDirsApi, alterLogDirsPolicy, handleAlterLogDirs)
  router.handle(describeProducersApi, describeProducersPolicy, handleDescribeProducers)
}

async function handleDescribeLogDirs({
  broker: { nodeId, image, registry, directory },
  request: { topics },
}: KafkaCall<typeof describeLogDirsApi>): Promise<ResponseOf<typeof describeLogDirsApi>> {
  const isWanted = partitionFilter(topics)
  const logs = [...registry.hostedPartitions].flatMap(({ topicId, partition, log }) => {
    const topic = image.topics.get(topicId)?.name
    return topic !== undefined && isWanted(topic, partition) ? [{ topic, log }] : []
  })
  const sizes = await processEntries(
    logs,
    ({ topic, log }) => ({ topic, partitionIndex: log.partition }),
    async ({ log }) => ({ partitionSize: await log.retentionStats.bytesFrom(0) }),
  )
  const result = {
    logDir: directory.path,
    // The response has no per-partition error, so a log that was just removed is omitted.
    topics: groupRowsByTopic(sizes.filter(({ errorCode }) => errorCode === KAFKA_ERRORS.NONE)),
    totalBytes: directory.space?.totalBytes,
    usableBytes: directory.space?.availableBytes,
    isCordoned: image.brokers.get(nodeId)?.cordoned,
  }
  return { results: [result] }
}

const alterLogDirsPolicy: Policy<typeof alterReplicaLogDirsApi> = perRequest(
  ACTIONS.alterCluster,
  ({ errorCode }, { dirs }) => ({
    results: dirs
      .flatMap(({ topics }) => topics)
      .map(({ name, partitions }) => ({
        topicName: name,
        partitions: partitions.map((partitionIndex) => ({ partitionIndex, errorCode })),
      })),
  }),
)

/** A broker has one log directory, so nothing moves. kafka-reassign-partitions sends this for rollback plans anyway. */
async function handleAlterLogDirs({
  broker: { image, registry, directory },
  request: { dirs },
}: KafkaCall<typeof alterReplicaLogDirsApi>): Promise<ResponseOf<typeof alterReplicaLogDirsApi>> {
  const moves = dirs.flatMap(({ path, topics }) =>
    topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map((partitionIndex) => ({ partitionIndex, path })),
    })),
  )
  const outcomes = await processPartitions(moves, (entry): { errorCode: number } => {
    if (entry.path !== directory.path) return { errorCode: KAFKA_ERRORS.LOG_DIR_NOT_FOUND }
    const { topicId, partition } = requirePartition(image, entry)
    // kafka-reassign-partitions retries this request until the replica exists on this broker.
    const isHosted = registry.find(partitionKey(topicId, partition)) !== null
    return { errorCode: isHosted ? KAFKA_ERRORS.NONE : KAFKA_ERRORS.REPLICA_NOT_AVAILABLE }
  })
  return {
    results: groupRowsByTopic(outcomes).map(({ name, partitions }) => ({ topicName: name, partitions })),
  }
}

const describeProducersPolicy: Policy<typeof describeProducersApi> = perTopic(
  ACTIONS.readTopic,
  ({ name, partitionIndexes }, { errorCode }) => ({
    name,
    partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode })),
  }),
)

/** As in Kafka, any replica serves DescribeProducers, not only the leader. */
async function handleDescribeProducers({
  broker: {
    image,
    registry,
    environment: { clock },
  },
  request: { topics },
}: KafkaCall<typeof describeProducersApi>): Promise<ResponseOf<typeof describeProducersApi>> {
  const wallOffsetMs = clock.wallMs() - clock.monotonicMs()
  let producersLeft = KAFKA_DESCRIBED_PRODUCERS_MAX
  const outcomes = await processPartitions(
    topics.map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex })),
    })),
    (target) => {
      const { topicId, partition } = requirePartition(image, target)
      const { entries, transactions } = registry.require(partitionKey(topicId, partition)).log.producers.state
      producersLeft -= entries.size
      if (producersLeft < 0) {
        throw new VltavaError(
          'INVALID_REQUEST',
          `An answer holds ${KAFKA_DESCRIBED_PRODUCERS_MAX} producers; ask for fewer partitions.`,
        )
      }
      const activeProducers = [...entries].map(([producerId, entry]) => ({
        producerId,
        producerEpoch: entry.epoch,
        lastSequence: lastSequenceOf(entry),
        // Report the batch's arrival time, which is all that Vltava keeps; Kafka reports the record's timestamp here.
        lastTimestamp: Math.round(entry.seenAtMs + wallOffsetMs),
        coordinatorEpoch: entry.coordinatorEpoch ?? -1,
        currentTxnStartOffset: transactions?.open.get(producerId)?.firstOffset ?? -1,
      }))
      return { activeProducers }
    },
  )
  return { topics: groupRowsByTopic(outcomes) }
}

/** -1 if the epoch has no batch yet. Sequences wrap from 2^31 - 1 to 0. */
function lastSequenceOf({ nextSequence, batches }: ProducerEntry): number {
  if (nextSequence > 0) return nextSequence - 1
  return nextSequence === 0 && batches.length > 0 ? 0x7fffffff : -1
}
