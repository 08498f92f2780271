// Serves Kafka's ElectLeaders, AlterPartitionReassignments and ListPartitionReassignments, by forwarding them to the active controller.
//
// `processPartitions` runs a function for each requested partition, and returns one row for each. A row has the topic, the partition, an
// error code, and the fields that the function has returned. What the function throws becomes the row's error. `processEntries` does the
// same for any list, and its second argument identifies an entry. An *image* is a snapshot of the cluster's metadata, and an *observer* is
// a replica that never joins the ISR.
import {
  type ClusterImage,
  isStandbyNode,
  nonObserverReplicas,
  type PartitionImage,
} from '../../core/metadata/cluster-image.ts'
import { awaitsComparison } from '../../core/metadata/decisions/decide-unclean-recovery.ts'
import {
  alterPartitionReassignmentsApi,
  electLeadersApi,
  listPartitionReassignmentsApi,
} from '../../formats/kafka-wire/apis/cluster-admin.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { electLeaders } from '../../formats/protocol/elections.ts'
import {
  alterPartitionReassignments,
  listPartitionReassignments,
} from '../../formats/protocol/reassignments.ts'
import { VltavaError } from '../../model/errors.ts'
import { REPLICAS_MAX } from '../../model/limits.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { type EntryResult, KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { type Policy, perRequest } from '../serving/policy.ts'
import {
  controllerForwarder,
  groupRowsByTopic,
  partitionFilter,
  processEntries,
  processPartitions,
  requirePartition,
  toEntryResult,
} from './entries.ts'

const ELECTION_TYPES = ['preferred', 'unclean'] as const

export function addReplicaHandlers(router: KafkaRouter): void {
  router.handle(electLeadersApi, electLeadersPolicy, handleElectLeaders)
  router.handle(alterPartitionReassignmentsApi, perRequest(ACTIONS.alterCluster), handleAlterReassignments)
  router.handle(listPartitionReassignmentsApi, perRequest(ACTIONS.describeCluster), handleListReassignments)
}

const electLeadersPolicy: Policy<typeof electLeadersApi> = perRequest(
  ACTIONS.alterCluster,
  ({ errorCode }, { topicPartitions }) => ({
    errorCode,
    replicaElectionResults: topicPartitions?.map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.map((partitionId) => ({ partitionId, errorCode })),
    })),
  }),
)

async function handleElectLeaders({
  broker,
  request: { electionType, topicPartitions, timeoutMs },
}: KafkaCall<typeof electLeadersApi>): Promise<ResponseOf<typeof electLeadersApi>> {
  const election = ELECTION_TYPES[electionType]
  if (election === undefined) return { errorCode: KAFKA_ERRORS.INVALID_REQUEST }
  const image = broker.newestImage
  // An unclean election is not needed while the controller compares the logs of eligible replicas, to elect one of them.
  const isNeeded = (partition: PartitionImage): boolean =>
    election === 'unclean'
      ? partition.leader === null && !awaitsComparison(image, partition)
      : partition.leader !== nonObserverReplicas(partition)[0]
  // An election for all partitions reports only those that need one.
  const wanted =
    topicPartitions ??
    [...image.topics.values()].map(({ name, partitions }) => ({
      topic: name,
      partitions: partitions.filter(isNeeded).map(({ partition }) => partition),
    }))
  const outcomes = await processPartitions(
    wanted.map(({ topic, partitions }) => ({
      name: topic,
      partitions: partitions.map((partitionIndex) => ({ partitionIndex })),
    })),
    (entry) => {
      const partition = requirePartition(image, entry)
      if (isNeeded(partition)) return {}
      throw new VltavaError(
        'ELECTION_NOT_NEEDED',
        partition.leader === null
          ? 'The controller is electing an eligible replica.'
          : `Broker ${partition.leader} leads already.`,
      )
    },
  )
  // Forward one request for each topic. Its errors are written into the rows of `outcomes`.
  const forward = controllerForwarder(broker, timeoutMs)
  await processEntries(
    groupRowsByTopic(outcomes.filter(isAccepted)),
    ({ name }) => ({ name }),
    async ({ name, partitions: rows }) => {
      const partitions = rows.map(({ partitionIndex }) => partitionIndex)
      await copyPartitionErrors(
        rows,
        forward(electLeaders, { topic: name, partitions, election, replica: null }),
      )
      return {}
    },
  )
  return {
    replicaElectionResults: groupRowsByTopic(outcomes).map(({ name, partitions }) => ({
      topic: name,
      partitionResult: partitions.map((row) => ({ ...row, partitionId: row.partitionIndex })),
    })),
  }
}

async function handleAlterReassignments({
  broker,
  request: { topics, allowReplicationFactorChange, timeoutMs },
}: KafkaCall<typeof alterPartitionReassignmentsApi>): Promise<
  ResponseOf<typeof alterPartitionReassignmentsApi>
> {
  const outcomes = await processPartitions(topics, (entry) => {
    const partition = requirePartition(broker.newestImage, entry)
    // As in Kafka, a null list of replicas cancels the partition's reassignment.
    const replicas = entry.replicas && withoutEchoedStandbys(broker.newestImage, partition, entry.replicas)
    if (replicas !== null) checkTargetReplicas(partition, replicas, allowReplicationFactorChange)
    return { move: { topic: entry.topic, partition: partition.partition, replicas } }
  })
  const accepted = outcomes.filter(isAccepted)
  if (accepted.length > 0) {
    const forward = controllerForwarder(broker, timeoutMs)
    await copyPartitionErrors(
      accepted,
      forward(alterPartitionReassignments, { partitions: accepted.map(({ move }) => move!) }),
    )
  }
  return { allowReplicationFactorChange, responses: groupRowsByTopic(outcomes) }
}

/**
 * Removes standbys, the nodes that copy every partition without being replicas, from the target of a reassignment. Metadata responses show
 * Java clients the standbys among the replicas, so their tools send them back. If too few replicas would remain, the author of the target
 * counted on a standby in place of a replica. The target then stays as it is, for the controller to refuse.
 */
function withoutEchoedStandbys(
  image: ClusterImage,
  partition: PartitionImage,
  target: readonly number[],
): readonly number[] {
  const ordinary = target.filter((brokerId) => !isStandbyNode(image, brokerId))
  return ordinary.length < replicationFactorOf(partition) ? target : ordinary
}

function replicationFactorOf({ reassignment, replicas }: PartitionImage): number {
  return (reassignment?.target ?? replicas).length
}

/** Rejects replica lists that Vltava's own reassignment request cannot express. The controller validates the rest. */
function checkTargetReplicas(
  partition: PartitionImage,
  target: readonly number[],
  mayChangeCount: boolean,
): void {
  if (target.length > REPLICAS_MAX || target.some((brokerId) => brokerId < 0)) {
    throw new VltavaError(
      'INVALID_REPLICA_ASSIGNMENT',
      `Name at most ${REPLICAS_MAX} brokers, and no negative id.`,
    )
  }
  const count = replicationFactorOf(partition)
  if (mayChangeCount || target.length === count) return
  throw new VltavaError(
    'INVALID_REPLICATION_FACTOR',
    `The request forbids another replication factor, but changes it from ${count} to ${target.length}.`,
  )
}

async function handleListReassignments({
  broker,
  request: { topics, timeoutMs },
}: KafkaCall<typeof listPartitionReassignmentsApi>): Promise<
  ResponseOf<typeof listPartitionReassignmentsApi>
> {
  const isWanted = partitionFilter(
    topics?.map(({ name, partitionIndexes }) => ({ topic: name, partitions: partitionIndexes })) ?? null,
  )
  try {
    const { partitions } = await controllerForwarder(broker, timeoutMs)(listPartitionReassignments, {})
    const rows = partitions
      .filter(({ topic, partition }) => isWanted(topic, partition))
      .map(({ topic, partition, original, target }) => {
        const addingReplicas = target.filter((brokerId) => !original.includes(brokerId))
        const removingReplicas = original.filter((brokerId) => !target.includes(brokerId))
        // Kafka's tools read the target replica order from `replicas`.
        const replicas = [...target, ...removingReplicas]
        return { topic, partitionIndex: partition, replicas, addingReplicas, removingReplicas }
      })
    return { topics: groupRowsByTopic(rows) }
  } catch (thrown) {
    return toEntryResult(thrown)
  }
}

function isAccepted({ errorCode }: EntryResult): boolean {
  return errorCode === KAFKA_ERRORS.NONE
}

/** Copies the controller's per-partition errors into `rows`, which are in request order. */
async function copyPartitionErrors(
  rows: readonly EntryResult[],
  result: Promise<{ readonly partitions: readonly { readonly error: unknown }[] }>,
): Promise<void> {
  const errors = await result.then(
    ({ partitions }) => partitions.map(({ error }) => error),
    (thrown: unknown) => rows.map(() => thrown),
  )
  for (const [i, row] of rows.entries()) Object.assign(row, toEntryResult(errors[i]))
}
