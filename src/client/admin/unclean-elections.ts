// Unclean elections in two steps: a plan that shows what would be lost, and its execution.

import { fromWireError } from '../../formats/protocol/error-schema.ts'
import { electUncleanLeaders, planUncleanElections } from '../../formats/protocol/unclean-elections.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import { electionPages, electionPlanSchema } from '../../model/unclean-election.ts'
import { type Call, CONTROLLER } from '../cluster/call.ts'
import { showValue } from '../common/options.ts'

/** What one replica has, and what an unclean election would cost it. */
export interface ReplicaInElection {
  /** The broker that hosts the replica. */
  readonly brokerId: NodeId
  /**
   * `reported`: the log is known. Otherwise the broker is `down`, is `starting`, runs but is `silent`, or has a log that is
   * `unreadable`. The numbers are then null. `too-old` is reserved, and never reported.
   */
  readonly state: 'reported' | 'down' | 'starting' | 'silent' | 'unreadable' | 'too-old'
  /** Whether the replica is an observer, which becomes a synchronous replica if it is elected. */
  readonly isObserver: boolean
  /** Whether the replica is known to have every acknowledged record. Starting its broker instead loses nothing. */
  readonly isEligible: boolean
  /** The leader epoch of the last record; -1 if the log is empty. */
  readonly lastLeaderEpoch: LeaderEpoch | null
  /** The offset after the last record. */
  readonly logEndOffset: Offset | null
  /** The number of offsets within the log that are corrupt. Other replicas repair them if they can. */
  readonly damagedRecords: number | null
  /** At most this many offsets at the end of the log are dropped, because the new leader lacks them. null means unknown. */
  readonly lostRecords: number | null
  /** The offsets at the start of the log that are dropped, because the new leader's log starts later. `endOffset` is exclusive. */
  readonly lostAtStart?: { readonly startOffset: Offset; readonly endOffset: Offset } | undefined
}

/** The unclean election of one partition, as `admin.planUncleanElections` proposes it. */
export interface UncleanElectionPlan {
  /** The name of the topic. */
  readonly topic: string
  /** The id of the topic. */
  readonly topicId: TopicId
  /** The index of the partition. */
  readonly partition: PartitionIndex
  /** The plan is valid only in this leader epoch. */
  readonly leaderEpoch: LeaderEpoch
  /** The replica that would be elected; null if there is none now. */
  readonly leader: NodeId | null
  /** All replicas, in their order. Empty if the partition has a leader. */
  readonly replicas: readonly ReplicaInElection[]
  /** The standbys, if there are any. One that has more than every live replica must be promoted before it can be elected. */
  readonly standbys?: readonly ReplicaInElection[] | undefined
  /** Why `leader` is null. */
  readonly error: VltavaError | null
}

/** The result of a planned election. */
export interface UncleanLeaderElected {
  /** The name of the topic. */
  readonly topic: string
  /** The index of the partition. */
  readonly partition: PartitionIndex
  /** The leader after the call; null when there is none, or the plan had none. */
  readonly leader: NodeId | null
  /** The leader epoch after the call. */
  readonly leaderEpoch: LeaderEpoch
  /** Whether this call elected the leader, so that acknowledged records may be lost. */
  readonly unclean: boolean
  /** Why the plan was not carried out; null if it was. */
  readonly error: VltavaError | null
}

export async function fetchElectionPlans(
  call: Call,
  selection: {
    readonly topic: string | null
    readonly partitions: readonly PartitionIndex[] | null
    readonly replica: NodeId | null
  },
): Promise<readonly UncleanElectionPlan[]> {
  const all: UncleanElectionPlan[] = []
  for (;;) {
    const last = all.at(-1)
    const after = last === undefined ? null : { topic: last.topic, partition: last.partition }
    const page = await call.renewed().send(planUncleanElections, { ...selection, after }, CONTROLLER)
    for (const { error, ...plan } of page.plans) all.push({ ...plan, error: error && fromWireError(error) })
    if (!page.hasMore) return all
  }
}

export function checkElectionPlans(plans: readonly UncleanElectionPlan[]): void {
  try {
    for (const plan of plans.values()) electionPlanSchema.decode(electionPlanSchema.encode(plan), 'plan')
  } catch (cause) {
    const detail = `electUncleanLeaders: needs a list of plans from planUncleanElections, got ${showValue(plans)}.`
    throw new VltavaError('INVALID_ARGUMENT', detail, { cause })
  }
}

export async function carryOutElectionPlans(
  call: Call,
  plans: readonly UncleanElectionPlan[],
): Promise<readonly UncleanLeaderElected[]> {
  const results = new Map<UncleanElectionPlan, UncleanLeaderElected>()
  const possible = plans.filter(({ leader }) => leader !== null)
  for (const page of electionPages(possible, ({ replicas }) => replicas.length)) {
    const { partitions } = await call.renewed().send(electUncleanLeaders, { plans: page }, CONTROLLER)
    for (const [i, plan] of page.entries()) {
      const { error, ...result } = partitions[i]!
      const failure = error && call.withUnknownOutcome(fromWireError(error))
      results.set(plan, { topic: plan.topic, ...result, error: failure })
    }
  }
  return plans.map((plan) => {
    const { topic, partition, leaderEpoch } = plan
    const error = plan.error ?? new VltavaError('ELIGIBLE_LEADERS_NOT_AVAILABLE', 'The plan has no leader.')
    return results.get(plan) ?? { topic, partition, leader: null, leaderEpoch, unclean: false, error }
  })
}
