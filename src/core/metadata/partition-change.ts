// Elects the leader of a partition, and builds the `partition-changed` record with its new state, like Kafka's PartitionChangeBuilder.
// Start at `changePartition`, which the controller calls for each affected partition when a broker fails, stops or returns.
//
// An election must not lose committed records. So the leader normally comes from the ISR, or else from the ELR (eligible leader replicas,
// KIP-966). Nothing has been committed since an ELR member left the ISR, so it still has every committed record. `electLongestLog` and
// `electUnclean` are the last resorts, and the cause in their records warns of possible data loss.
//
// Every record raises the partition epoch. It also raises the leader epoch if the leader or the replicas change, or a reassignment ends. An
// *observer* is a replica that never joins the ISR, and the other replicas are *synchronous*.
import type { NodeId } from '../../model/ids.ts'
import {
  type ClusterImage,
  isBrokerActive,
  isBrokerUnfenced,
  isInIsrOrElr,
  nonObserverReplicas,
  type PartitionImage,
  sameMembers,
  sameOrder,
  type TopicAndPartitionImage,
  type TruncatedLogEnd,
} from './cluster-image.ts'
import {
  computeElr,
  electFromElr,
  minIsrOf,
  sameTruncations,
  truncationsOfElrMembers,
} from './eligible-replicas.ts'
import { type Cause, DETAIL_MAX_CHARACTERS, type MetadataRecordOf } from './metadata-records.ts'
import { mayRemoveLastCopy } from './reassignment.ts'

export type PartitionChanged = MetadataRecordOf<'partition-changed'>

/** Which brokers may lead or stay in an ISR once the whole batch of metadata records is applied. */
export interface BrokerEligibility {
  /** Whether the broker may remain in the ISR and remain leader. */
  readonly serves: (brokerId: NodeId) => boolean
  /** Whether the broker may be elected: unfenced and not shutting down. */
  readonly mayLead: (brokerId: NodeId) => boolean
}

/** A partition as it is now, and the facts from which its next state follows. */
interface PartitionChange extends TopicAndPartitionImage {
  readonly brokers: BrokerEligibility
  /** Brokers whose logs may lack committed records; they are removed from the ISR and ELR. */
  readonly distrusted?: readonly NodeId[]
  /** The replicas whose logs crash recovery truncated, including newly reported ones; replaces the partition's list. */
  readonly droppedTails?: readonly TruncatedLogEnd[]
  /** Elect a new leader even though the current one stays in the ISR. Default false. */
  readonly handsOver?: boolean
  /**
   * Leave the partition without a leader where an ELR member with an untruncated log would be elected. decide-unclean-recovery.ts then
   * compares the logs first, because that member's disk may be an old copy. Default false.
   */
  readonly comparesLogs?: boolean
  readonly cause: Cause
}

type ChangeTarget = Pick<PartitionChange, 'topic' | 'partition' | 'cause' | 'droppedTails'>

export function brokerEligibility(image: ClusterImage): BrokerEligibility {
  return {
    serves: (brokerId) => isBrokerUnfenced(image.brokers.get(brokerId)),
    mayLead: (brokerId) => isBrokerActive(image.brokers.get(brokerId)),
  }
}

/** Like `brokerEligibility`, for a batch that also changes the state of one broker, which the image does not show yet. */
export function brokerEligibilityWithOverride(
  image: ClusterImage,
  changed: { readonly brokerId: NodeId; readonly serves: boolean; readonly mayLead: boolean },
): BrokerEligibility {
  const { brokerId, serves, mayLead } = changed
  return {
    serves: (candidate) => (candidate === brokerId ? serves : isBrokerUnfenced(image.brokers.get(candidate))),
    mayLead: (candidate) => (candidate === brokerId ? mayLead : isBrokerActive(image.brokers.get(candidate))),
  }
}

/**
 * Recomputes a partition's leader, ISR and ELR after a broker changed state or lost its log. Returns null if nothing changes.
 *
 * A broker that no longer serves leaves the ISR, even as its last member. If the ISR is then below min.insync.replicas, the broker moves to
 * the ELR. The leader stays while it is in the ISR, unless `handsOver` is set. Otherwise the new leader is:
 * - the first ISR member, in replica order, that may lead;
 * - or else an ELR member whose log crash recovery has not truncated, unless `comparesLogs` is set. It becomes the only ISR member;
 * - or else the longest truncated log (see `electFromElr`), if all replicas are in the ELR.
 *
 * Any other choice needs a look at the replicas' logs. The partition then has no leader until decide-unclean-recovery.ts or an operator
 * elects one.
 *
 * A reassignment that was only waiting for a leader completes here.
 */
export function changePartition(change: PartitionChange): PartitionChanged | null {
  const { topic, partition, brokers, distrusted = [], handsOver = false } = change
  const { replicas } = partition
  const minIsr = minIsrOf(topic, partition)
  const isr = partition.isr.filter((member) => brokers.serves(member) && !distrusted.includes(member))
  const keepsLeader = partition.leader !== null && isr.includes(partition.leader) && !handsOver
  const leader = keepsLeader
    ? partition.leader
    : replicas.find((brokerId) => isr.includes(brokerId) && brokers.mayLead(brokerId))
  if (leader !== undefined) {
    const eligible = computeElr(partition, { isr, minIsr, distrusted })
    return changeAndFinishReassignment(change, { leader, isr, ...eligible })
  }
  const { elr, lastKnownElr } = computeElr(partition, { isr: [], minIsr, distrusted })
  const tails = change.droppedTails ?? partition.droppedTails
  const inElr = electFromElr({ replicas, elr, tails, mayLead: brokers.mayLead })
  const hasIntactCandidate = inElr?.longestTruncatedLog === null
  const isDeferred = change.comparesLogs === true && hasIntactCandidate
  if (inElr !== null && !isDeferred) {
    const { leader, longestTruncatedLog } = inElr
    if (longestTruncatedLog === null) return electAsOnlyIsrMember(change, leader)
    // Crash recovery has truncated the log of every ELR member. If all replicas are in the ELR, the metadata knows where each log ends, so
    // the longest can be elected without asking the brokers.
    if (elr.length === replicas.length) return electLongestLog(change, longestTruncatedLog)
  }
  return changeRecordIfDifferent(change, { leader: null, isr: [], elr, lastKnownElr })
}

/**
 * Elects the longest log after crash recovery has truncated those of all ELR members. Marks the election as possible data loss,
 * since the truncated tails may have held acknowledged records.
 */
export function electLongestLog(change: PartitionChange, longest: TruncatedLogEnd): PartitionChanged | null {
  const { partition, cause } = change
  const { brokerId, leaderEpoch, endOffset } = longest
  const elr = partition.replicas.filter((id) => isInIsrOrElr(partition, id))
  const detail =
    `possible data loss, if records in all of them were damaged: the logs of all eligible replicas [${elr.join(', ')}] were ` +
    `cut off at an unclean start, and broker ${brokerId} has the longest (leader epoch ${leaderEpoch}, end ${endOffset}); ` +
    cause.detail
  const marked: Cause = { ...cause, kind: 'longest-log', detail: detail.slice(0, DETAIL_MAX_CHARACTERS) }
  return electAsOnlyIsrMember({ ...change, cause: marked }, brokerId)
}

function changeAndFinishReassignment(
  change: PartitionChange,
  state: PartitionState,
): PartitionChanged | null {
  return changeRecordIfDifferent(change, maybeCompleteReassignment(change, state))
}

/** Elects a replica from outside the ISR, and makes it the only member. An elected observer becomes a synchronous replica. */
export function electAsOnlyIsrMember(change: PartitionChange, leader: NodeId): PartitionChanged | null {
  const { topic, partition, distrusted = [] } = change
  const isr = [leader]
  const observers = partition.observers.filter((observer) => observer !== leader)
  const minIsr = minIsrOf(topic, { ...partition, observers })
  return changeAndFinishReassignment(change, {
    leader,
    isr,
    observers,
    ...computeElr(partition, { isr, minIsr, distrusted }),
  })
}

/**
 * Elects a replica that may lack committed records. Its log becomes authoritative, so the other replicas lose their eligibility and move to
 * `lastKnownElr`. An elected observer becomes a synchronous replica.
 */
export function electUnclean(change: ChangeTarget, leader: NodeId): PartitionChanged | null {
  const { topic, partition, cause } = change
  const isr = [leader]
  const observers = partition.observers.filter((observer) => observer !== leader)
  const { lastKnownElr } = computeElr(partition, {
    isr,
    minIsr: minIsrOf(topic, { ...partition, observers }),
    distrusted: partition.replicas,
  })
  const detail =
    `possible data loss: replica ${leader} was elected uncleanly, with ISR [${partition.isr.join(', ')}] and ` +
    `ELR [${partition.elr.join(', ')}] not alive or cut off; ${cause.detail}`
  const unclean: Cause = {
    ...cause,
    kind: 'unclean-election',
    detail: detail.slice(0, DETAIL_MAX_CHARACTERS),
  }
  return changeRecordIfDifferent(
    { ...change, cause: unclean },
    { leader, isr, elr: [], lastKnownElr, observers },
  )
}

/**
 * The new state of a partition. Optional fields that are absent keep their values. `lastKnownElr` lists, for information, the replicas that
 * have lost their eligibility. `synced` says whether every committed record was fsynced before its commit.
 */
export type PartitionState = Pick<PartitionImage, 'leader' | 'isr' | 'elr' | 'lastKnownElr'> &
  Partial<Pick<PartitionImage, 'synced' | 'observers' | 'replicas' | 'reassignment'>>

/**
 * Returns `state` with the partition's reassignment completed, or unchanged if it cannot complete yet. It completes once the partition has
 * a leader, and all synchronous target replicas are in the ISR. If the leader is not among those replicas, the first of them that may lead
 * takes over.
 *
 * A reassignment that could delete the last intact copy of a record also waits for `isRemovalChecked`. The controller sets that once it has
 * checked a replica that stays (ADR 94).
 */
export function maybeCompleteReassignment(
  {
    partition,
    brokers,
    isRemovalChecked = false,
  }: {
    readonly partition: PartitionImage
    readonly brokers: BrokerEligibility
    readonly isRemovalChecked?: boolean
  },
  state: PartitionState,
): PartitionState {
  const { reassignment, leader: current, observers } = { ...partition, ...state }
  if (reassignment === null || current === null) return state
  const { target } = reassignment
  const synchronous = nonObserverReplicas({ replicas: target, observers })
  if (!synchronous.every((brokerId) => state.isr.includes(brokerId))) return state
  if (!isRemovalChecked && mayRemoveLastCopy(partition, reassignment)) return state
  const leader = synchronous.includes(current) ? current : synchronous.find(brokers.mayLead)
  if (leader === undefined) return state
  const isr = state.isr.filter((brokerId) => target.includes(brokerId))
  const kept = observers.filter((brokerId) => target.includes(brokerId))
  const ended = { replicas: target, observers: kept, reassignment: null }
  return { ...state, ...ended, leader, isr, elr: [], lastKnownElr: [] }
}

/** The record that gives the partition this state; null if the partition has it already. */
export function changeRecordIfDifferent(
  change: ChangeTarget,
  state: PartitionState,
): PartitionChanged | null {
  const { partition } = change
  const { leader, isr, elr, lastKnownElr } = state
  const { synced, observers, replicas, reassignment } = { ...partition, ...state }
  const droppedTails = truncationsOfElrMembers(change.droppedTails ?? partition.droppedTails, elr)
  const isSame =
    sameOrder(replicas, partition.replicas) &&
    reassignment === partition.reassignment &&
    leader === partition.leader &&
    synced === partition.synced &&
    sameMembers(isr, partition.isr) &&
    sameMembers(elr, partition.elr) &&
    sameMembers(lastKnownElr, partition.lastKnownElr) &&
    sameTruncations(droppedTails, partition.droppedTails) &&
    sameMembers(observers, partition.observers)
  return isSame ? null : unconditionalChangeRecord(change, state)
}

/** Builds the record even if the state is the same. Its new partition epoch invalidates the leader's ISR proposals that are in flight. */
export function unconditionalChangeRecord(change: ChangeTarget, state: PartitionState): PartitionChanged {
  const { topic, partition, cause } = change
  const { leader, isr, elr, lastKnownElr } = state
  const { synced, observers, replicas, reassignment } = { ...partition, ...state }
  const droppedTails = truncationsOfElrMembers(change.droppedTails ?? partition.droppedTails, elr)
  const changesReplicas = !sameOrder(replicas, partition.replicas)
  const endsReassignment = partition.reassignment !== null && reassignment === null
  const endsLeadership = leader !== partition.leader || changesReplicas || endsReassignment
  return {
    type: 'partition-changed',
    topicId: topic.topicId,
    partition: partition.partition,
    isr,
    leader,
    // A replica change also bumps the leader epoch. Otherwise the leader could combine the ISR from an AlterPartition response
    // with the old effective min ISR, and commit records that the controller assumes cannot be committed.
    leaderEpoch: partition.leaderEpoch + (endsLeadership ? 1 : 0),
    partitionEpoch: partition.partitionEpoch + 1,
    cause,
    elr,
    lastKnownElr,
    synced,
    droppedTails,
    observers,
    replicas: changesReplicas ? replicas : null,
    reassignment,
  }
}
