// Promotes an observer (an asynchronous replica, never in the ISR) to a synchronous replica, or demotes one.
// The wire and the messages call the synchronous role `voter`, which has nothing to do with the voters of the controller quorum.

import { VltavaError } from '../../../model/errors.ts'
import type { NodeId, PartitionIndex } from '../../../model/ids.ts'
import { checkExistingTopicName } from '../../../model/topic-name.ts'
import {
  noSuchPartitionMessage,
  partitionNameOf,
  type TopicAndPartitionImage,
  topicNamed,
} from '../cluster-image.ts'
import { computeElr, minIsrOf } from '../eligible-replicas.ts'
import { type PartitionChanged, unconditionalChangeRecord } from '../partition-change.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  invalidRequest,
  type MetadataChangeResponse,
} from './decision.ts'

export type ReplicaRole = 'voter' | 'observer'

interface ChangeReplicaRole {
  readonly topic: string
  readonly partition: PartitionIndex
  readonly brokerId: NodeId
  readonly role: ReplicaRole
}

export function decideReplicaRole(
  context: DecisionContext,
  request: ChangeReplicaRole,
): Decision<MetadataChangeResponse> {
  const target = findPartition(context, request)
  const { partition } = target
  const { brokerId, role } = request
  if (!partition.replicas.includes(brokerId)) {
    throw invalidRequest(
      `Broker ${brokerId} is none of the replicas [${partition.replicas.join(', ')}] of ${partitionNameOf(target)}.`,
    )
  }
  const currentRole: ReplicaRole = partition.observers.includes(brokerId) ? 'observer' : 'voter'
  if (role === currentRole) return decisionOf(context, [])
  if (partition.reassignment !== null) {
    const { original, target: wanted } = partition.reassignment
    throw new VltavaError(
      'REASSIGNMENT_IN_PROGRESS',
      `${partitionNameOf(target)} moves from [${original.join(', ')}] to [${wanted.join(', ')}], which counts on the roles there are; ` +
        'wait for the end or cancel it first.',
    )
  }
  const record =
    role === 'voter'
      ? promoteObserver(context, target, brokerId)
      : demoteToObserver(context, target, brokerId)
  return decisionOf(context, [record])
}

function findPartition({ image }: DecisionContext, request: ChangeReplicaRole): TopicAndPartitionImage {
  const topic = topicNamed(image, checkExistingTopicName(request.topic))
  const partition = topic.partitions[request.partition]
  if (partition !== undefined) return { topic, partition }
  throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', noSuchPartitionMessage(topic, request.partition))
}

/**
 * A promoted observer joins the ISR once it has caught up. The promotion can raise the effective min.insync.replicas, which is capped at
 * the number of synchronous replicas. Until the leader learns of that, it may commit with the old minimum (`mayCommit`). The eligible
 * leader replicas (ELR) may then lack committed records, so the ELR is cleared.
 */
function promoteObserver(
  context: DecisionContext,
  target: TopicAndPartitionImage,
  brokerId: NodeId,
): PartitionChanged {
  const { topic, partition } = target
  const observers = partition.observers.filter((observer) => observer !== brokerId)
  const minIsr = minIsrOf(topic, { ...partition, observers })
  const mayCommit = partition.leader !== null && minIsr !== minIsrOf(topic, partition)
  const { isr, elr } = partition
  const eligible = mayCommit ? computeElr(partition, { isr, minIsr, distrusted: elr }) : {}
  const cause = causeOf(context, 'operator', `an operator made observer ${brokerId} a voter`)
  return unconditionalChangeRecord({ ...target, cause }, { ...partition, ...eligible, observers })
}

/** A demoted replica leaves the ISR at once. The rest must still satisfy the previous effective min.insync.replicas. */
function demoteToObserver(
  context: DecisionContext,
  target: TopicAndPartitionImage,
  brokerId: NodeId,
): PartitionChanged {
  const { topic, partition } = target
  if (partition.leader === brokerId) {
    throw invalidRequest(
      `Broker ${brokerId} leads ${partitionNameOf(target)}. Have another replica elected first ` +
        '(vltava partition elect --to), and mind that the preferred one is elected again when it is in sync.',
    )
  }
  const isr = partition.isr.filter((member) => member !== brokerId)
  const needed = minIsrOf(topic, partition)
  if (isr.length < needed) {
    throw new VltavaError(
      'POLICY_VIOLATION',
      `Without broker ${brokerId} the ISR of ${partitionNameOf(target)} would be [${isr.join(', ')}], and min.insync.replicas asks for ` +
        `${needed} members. Wait until more replicas are in sync, promote another observer, or lower min.insync.replicas.`,
    )
  }
  const cause = causeOf(context, 'operator', `an operator made voter ${brokerId} an observer`)
  const observers = [...partition.observers, brokerId]
  return unconditionalChangeRecord(
    { ...target, cause },
    { ...partition, isr, elr: [], lastKnownElr: [], observers },
  )
}
