// The admin calls that elect leaders. `electLeaders` does so at once. An unclean election can also be made in two steps: a plan that shows
// what would be lost, and its execution.

import { fromWireError } from '../../formats/protocol/api.ts'
import { electLeaders, electUncleanLeaders, planUncleanElections } from '../../formats/protocol/elections.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import { electionPages, electionPlanSchema } from '../../model/unclean-election.ts'
import { type Call, CONTROLLER } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import {
  customOption,
  isNonNegativeInteger,
  type OptionsInput,
  requireObject,
  requireTopicName,
  resolveOptions,
  showValue,
} from '../common/options.ts'
import { PARTITIONS_OPTION, startCall, TIMEOUT_OPTIONS } from './admin-call.ts'

/**
 * Which replica to elect. `preferred`: the first of each partition. `replica`: the given in-sync one. `unclean`: for a leaderless
 * partition, one that may lack acknowledged records (with `replica` null, the live one with the most recent log).
 */
export type LeaderElection =
  | { readonly kind: 'preferred' }
  | { readonly kind: 'replica'; readonly replica: NodeId }
  | { readonly kind: 'unclean'; readonly replica: NodeId | null }

const isLeaderElection = (value: unknown): boolean => {
  if (typeof value !== 'object' || value === null) return false
  const { kind, replica } = value as { readonly kind?: unknown; readonly replica?: unknown }
  if (kind === 'preferred') return true
  return isNonNegativeInteger(replica)
    ? kind === 'replica' || kind === 'unclean'
    : kind === 'unclean' && replica === null
}

const ELECT_LEADERS_OPTIONS = {
  /** Which replica to elect. Default `{ kind: 'preferred' }`. */
  election: customOption<LeaderElection>({
    fallback: { kind: 'preferred' },
    allowed:
      '{ kind: "preferred" }, { kind: "replica", replica } or { kind: "unclean", replica } with a broker id or null',
    check: isLeaderElection,
  }),
  /** The partitions to elect leaders for. Default (null): all. */
  partitions: PARTITIONS_OPTION,
  ...TIMEOUT_OPTIONS,
} as const

const ELECT_LEADERS_SIGNATURE = { call: 'electLeaders', required: ['topic'] } as const

/** The options of `admin.electLeaders`. Only `topic` is required. */
export type ElectLeadersOptions = OptionsInput<typeof ELECT_LEADERS_OPTIONS> & {
  /** The topic whose leaders to elect. */
  readonly topic: string
}

/** The result of an election for one partition. */
export interface LeaderElected {
  /** The index of the partition. */
  readonly partition: PartitionIndex
  /** The leader after the call; null when there is none. */
  readonly leader: NodeId | null
  /** The leader epoch after the call. */
  readonly leaderEpoch: LeaderEpoch
  /** Whether the election was unclean, so that acknowledged records may be lost. */
  readonly unclean: boolean
  /** Why the election failed; null if the requested replica is the leader. */
  readonly error: VltavaError | null
}

export async function requestElections(
  context: ClientContext,
  options: ElectLeadersOptions,
): Promise<readonly LeaderElected[]> {
  const { topic, ...given } = requireObject(options, ELECT_LEADERS_SIGNATURE)
  requireTopicName(topic, 'electLeaders')
  const { partitions, election, ...rest } = resolveOptions(
    ELECT_LEADERS_OPTIONS,
    given,
    ELECT_LEADERS_SIGNATURE,
  )
  return await startCall(context, rest, 'electLeaders').run(async (call) => {
    const replica = election.kind === 'preferred' ? null : election.replica
    const request = { topic, partitions, election: election.kind, replica }
    const { partitions: results } = await call.send(electLeaders, request, CONTROLLER)
    return results.map(({ error, ...result }) => ({
      ...result,
      error: error === null ? null : call.withUnknownOutcome(fromWireError(error)),
    }))
  })
}

const PLAN_UNCLEAN_ELECTIONS_OPTIONS = {
  /** The topic to plan for. Default (null): the offline partitions of all topics, including internal ones. */
  topic: customOption<string | null>({
    fallback: null,
    allowed: 'the name of a topic, or null for all',
    check: (value) => value === null || typeof value === 'string',
  }),
  /** Only these partitions of `topic`. Default (null): all. The plan of one that has a leader has the error ELECTION_NOT_NEEDED. */
  partitions: PARTITIONS_OPTION,
  /** The replica to elect. Default (null): the live one with the most recent log. */
  replica: customOption<NodeId | null>({
    fallback: null,
    allowed: 'a broker id, or null',
    check: (value) => value === null || isNonNegativeInteger(value),
  }),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `admin.planUncleanElections`. */
export type PlanUncleanElectionsOptions = OptionsInput<typeof PLAN_UNCLEAN_ELECTIONS_OPTIONS>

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
  context: ClientContext,
  options: PlanUncleanElectionsOptions,
): Promise<readonly UncleanElectionPlan[]> {
  const method = 'planUncleanElections'
  const { timeoutMs, signal, ...selection } = resolveOptions(PLAN_UNCLEAN_ELECTIONS_OPTIONS, options, method)
  if (selection.topic === null && selection.partitions !== null)
    throw new VltavaError('INVALID_ARGUMENT', `${method}: partitions needs a topic.`)
  const call = startCall(context, { timeoutMs, signal }, method)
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
