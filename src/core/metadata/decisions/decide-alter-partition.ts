// Handles AlterPartition, a leader's proposal to change the ISR. The checks run in Kafka's order, which matters: the leader
// reacts differently to each error, and may roll back and retry after INELIGIBLE_REPLICA.
import { VltavaError } from '../../../model/errors.ts'
import type { BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, TopicPartition } from '../../../model/ids.ts'
import {
  type BrokerImage,
  noSuchPartitionMessage,
  type PartitionImage,
  partitionNameOf,
  sameMembers,
  type TopicAndPartitionImage,
  type TopicImage,
} from '../cluster-image.ts'
import { computeElr, minIsrOf } from '../eligible-replicas.ts'
import { applyRecord } from '../image-apply.ts'
import { ImageDraft } from '../image-draft.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import {
  brokerEligibility,
  changeRecordIfDifferent,
  maybeCompleteReassignment,
  type PartitionChanged,
} from '../partition-change.ts'
import { flushMessagesOf } from '../settings/topic-configs.ts'
import { causeOf, type Decision, type DecisionContext, type PartitionError } from './decision.ts'

interface IsrMember {
  readonly brokerId: NodeId
  /** The broker epoch in this replica's last fetch from the leader. */
  readonly brokerEpoch: BrokerEpoch
}

export interface IsrProposal extends TopicPartition {
  readonly leaderEpoch: LeaderEpoch
  readonly partitionEpoch: PartitionEpoch
  readonly isr: readonly IsrMember[]
  readonly reason: string
  readonly observedAtMs: number
  /**
   * Asks to set the partition's flag `synced` again, which flush.messages above 1 has cleared. The flag says that every ISR member has
   * fsynced all committed records, and that new records commit only once they are fsynced. Default false.
   */
  readonly synced?: boolean
}

interface AlterPartition {
  /** The sender's id, from the authenticated connection. */
  readonly brokerId: NodeId
  readonly brokerEpoch: BrokerEpoch
  readonly partitions: readonly IsrProposal[]
}

export type AlterPartitionResult =
  | { readonly error: PartitionError }
  | { readonly error: null; readonly partition: PartitionImage }

/** Processes the proposed ISR changes in order; each sees the effects of the previous ones. */
export function decideAlterPartition(
  context: DecisionContext,
  request: AlterPartition,
): Decision<readonly AlterPartitionResult[]> {
  const sender = context.image.brokers.get(request.brokerId)
  if (sender?.brokerEpoch !== request.brokerEpoch) {
    throw new VltavaError(
      'STALE_BROKER_EPOCH',
      `Broker ${request.brokerId} speaks under broker epoch ${request.brokerEpoch}, ` +
        `the registered one is ${sender?.brokerEpoch ?? 'none'}.`,
    )
  }
  const draft = new ImageDraft(context.image)
  const records: MetadataRecord[] = []
  const response = request.partitions.map((proposal): AlterPartitionResult => {
    const topic = draft.topic(proposal.topicId)
    if (topic === undefined) {
      return { error: { code: 'UNKNOWN_TOPIC_ID', detail: `No topic has the id ${proposal.topicId}.` } }
    }
    const partition = draft.partition(proposal)
    if (partition === undefined) {
      const detail = noSuchPartitionMessage(topic, proposal.partition)
      return { error: { code: 'UNKNOWN_TOPIC_OR_PARTITION', detail } }
    }
    const proposed = { brokers: context.image.brokers, sender, topic, partition, proposal }
    const error = validateProposal(proposed)
    if (error !== null) return { error }
    const record = isrChangeRecord(context, proposed)
    if (record !== null) {
      applyRecord(draft, record, context.nextOffset)
      records.push(record)
    }
    const changed = draft.partition(proposal)!
    const newLeader = newLeaderError(topic, changed, proposal)
    return newLeader === null ? { error: null, partition: changed } : { error: newLeader }
  })
  return { records, response }
}

/** An ISR change that completes a reassignment bumps the leader epoch, which is reported as NEW_LEADER_ELECTED. */
function newLeaderError(
  topic: TopicImage,
  { partition, leader, leaderEpoch }: PartitionImage,
  proposal: IsrProposal,
): PartitionError | null {
  if (leaderEpoch === proposal.leaderEpoch) return null
  return {
    code: 'NEW_LEADER_ELECTED',
    detail: `${topic.name}/${partition}: the reassignment is complete; broker ${leader} leads in leader epoch ${leaderEpoch}.`,
  }
}

interface IsrProposalContext extends TopicAndPartitionImage {
  readonly brokers: ReadonlyMap<NodeId, BrokerImage>
  readonly sender: BrokerImage
  readonly proposal: IsrProposal
}

function validateProposal(proposed: IsrProposalContext): PartitionError | null {
  const { sender, topic, partition, proposal } = proposed
  const { leaderEpoch, partitionEpoch, isr } = proposal
  const label = partitionNameOf({ topic, partition })
  if (leaderEpoch > partition.leaderEpoch || partitionEpoch > partition.partitionEpoch) {
    return {
      code: 'NOT_CONTROLLER',
      detail:
        `${label}: leader epoch ${leaderEpoch} or partition epoch ${partitionEpoch} is ahead of this controller's ` +
        `${partition.leaderEpoch} and ${partition.partitionEpoch}; there must be a newer controller.`,
    }
  }
  if (leaderEpoch < partition.leaderEpoch) {
    return {
      code: 'FENCED_LEADER_EPOCH',
      detail: `${label}: leader epoch ${leaderEpoch} has ended, the current one is ${partition.leaderEpoch}.`,
    }
  }
  if (partition.leader !== sender.brokerId) {
    return {
      code: 'INVALID_REQUEST',
      detail: `${label}: broker ${sender.brokerId} is not the leader, ${partition.leader ?? 'no broker'} is.`,
    }
  }
  if (partitionEpoch < partition.partitionEpoch) {
    return {
      code: 'INVALID_UPDATE_VERSION',
      detail: `${label}: partition epoch ${partitionEpoch} has passed, the current one is ${partition.partitionEpoch}.`,
    }
  }
  return (
    validateProposedIsr(label, partition, isr) ??
    validateIsrMemberEligibility(label, proposed) ??
    validateSyncedFlag(label, proposed)
  )
}

function validateProposedIsr(
  label: string,
  partition: PartitionImage,
  isr: readonly IsrMember[],
): PartitionError | null {
  const members = isr.map(({ brokerId }) => brokerId)
  const shown = `${label}: the proposed ISR [${members.join(', ')}]`
  const invalid = (problem: string): PartitionError => ({
    code: 'INVALID_REQUEST',
    detail: `${shown} ${problem}`,
  })
  if (members.length === 0) return invalid('is empty.')
  if (new Set(members).size < members.length) return invalid('names a broker twice.')
  if (!members.every((brokerId) => partition.replicas.includes(brokerId))) {
    return invalid(`is not within the replicas [${partition.replicas.join(', ')}].`)
  }
  if (!members.includes(partition.leader!)) return invalid(`lacks the leader ${partition.leader}.`)
  return null
}

function validateIsrMemberEligibility(
  label: string,
  { brokers, partition, proposal }: IsrProposalContext,
): PartitionError | null {
  for (const { brokerId, brokerEpoch } of proposal.isr) {
    const problem = partition.observers.includes(brokerId)
      ? 'is an observer'
      : ineligibleReason(brokers.get(brokerId), brokerEpoch)
    if (problem !== null) {
      return { code: 'INELIGIBLE_REPLICA', detail: `${label}: broker ${brokerId} ${problem}.` }
    }
  }
  return null
}

/** A correct leader never fails this check of `synced`, since it has applied the configs of this partition epoch. */
function validateSyncedFlag(
  label: string,
  { topic, partition, proposal }: IsrProposalContext,
): PartitionError | null {
  if (proposal.synced !== true) return null
  const reject = (problem: string): PartitionError => ({
    code: 'OPERATION_NOT_ATTEMPTED',
    detail: `${label}: not noted as synced, because ${problem}.`,
  })
  const isr = proposal.isr.map(({ brokerId }) => brokerId)
  if (!sameMembers(isr, partition.isr)) return reject('the ISR would change with it')
  if (flushMessagesOf(topic.configs) > 1) return reject('flush.messages is above 1')
  if (isr.length < minIsrOf(topic, partition)) return reject('the ISR is too small, so others are eligible')
  return null
}

function ineligibleReason(member: BrokerImage | undefined, seenEpoch: BrokerEpoch): string | null {
  if (member === undefined) return 'is not registered'
  if (member.fenced) return 'is fenced'
  if (member.shuttingDown) return 'is stopping'
  // If the replica restarted since the leader last saw it, it may have lost its log and must not join the ISR (KIP-903).
  if (member.brokerEpoch !== seenEpoch) {
    return `has restarted: it was seen under broker epoch ${seenEpoch}, the registered one is ${member.brokerEpoch}`
  }
  return null
}

function isrChangeRecord(
  context: DecisionContext,
  { sender, topic, partition, proposal }: IsrProposalContext,
): PartitionChanged | null {
  const isr = proposal.isr.map(({ brokerId }) => brokerId)
  const grows = isr.some((brokerId) => !partition.isr.includes(brokerId))
  const synced = partition.synced || proposal.synced === true
  const kind =
    synced === partition.synced ? (grows ? 'replica-caught-up' : 'replica-lagging') : 'synced-again'
  const cause = causeOf(context, kind, proposal.reason)
  // A replica removed for lag stays electable (in the ELR) while the ISR is too small to commit more records.
  const eligible = computeElr(partition, { isr, minIsr: minIsrOf(topic, partition), distrusted: [] })
  const target = { topic, partition, brokers: brokerEligibility(context.image) }
  return changeRecordIfDifferent(
    { ...target, cause: { ...cause, observerId: sender.brokerId, observedAtMs: proposal.observedAtMs } },
    maybeCompleteReassignment(target, { leader: partition.leader, isr, synced, ...eligible }),
  )
}
