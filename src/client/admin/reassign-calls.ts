// Starts, lists and follows *moves*, the reassignments of single partitions. `admin.reassignPartitions`, drains, balances and changes of
// the replication factor are built on them.
import { fromWireError } from '../../formats/protocol/api.ts'
import {
  alterPartitionReassignments,
  listPartitionReassignments,
} from '../../formats/protocol/reassignments.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { THROTTLE_RANGE } from '../../model/reassignment-throttle.ts'
import { type Call, CONTROLLER } from '../cluster/call.ts'
import { customOption, integerOption, isNonNegativeInteger, type OptionsInput } from '../common/options.ts'
import type { TopicPartition } from '../common/records.ts'
import { TIMEOUT_OPTIONS } from './admin-call.ts'

/** The option with which a call limits the copying of the reassignments that it starts (ADR 21). */
export const THROTTLE_OPTION = customOption<number | null>({
  fallback: null,
  allowed: `an integer from ${THROTTLE_RANGE.min}, or null`,
  check: (value) => value === null || integerOption({ ...THROTTLE_RANGE, fallback: 0 }).check(value),
})

/** The new replicas of one partition, for `admin.reassignPartitions`. */
export interface WantedReplicas extends TopicPartition {
  /** The target replicas, the preferred leader first; null cancels the reassignment in progress. */
  readonly replicas: readonly NodeId[] | null
}

export const REASSIGN_OPTIONS = {
  /** The most bytes per second that each broker sends and receives for these moves; at least 1,024. It ends with them. Default: none. */
  throttleBytesPerSecond: THROTTLE_OPTION,
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `admin.reassignPartitions`. */
export type ReassignOptions = OptionsInput<typeof REASSIGN_OPTIONS>

/** The result of starting or cancelling one partition's reassignment. */
export interface ReassignmentStarted extends TopicPartition {
  /** Why nothing was changed; null if the reassignment is in progress, complete or cancelled. */
  readonly error: VltavaError | null
}

/** A reassignment in progress. */
export interface OngoingReassignment extends TopicPartition {
  /** The current leader; null if there is none. */
  readonly leader: NodeId | null
  /** The replicas that are in sync now. */
  readonly isr: readonly NodeId[]
  /** The replicas before the reassignment; cancelling restores them. */
  readonly original: readonly NodeId[]
  /** The target replicas. The reassignment completes when all of them except observers are in the ISR. */
  readonly target: readonly NodeId[]
  /** The replicas that are observers. */
  readonly observers: readonly NodeId[]
  /** The throttle with which it was started, in bytes per second; absent if it has none. The brokers' own limits apply as well. */
  readonly throttleBytesPerSecond?: number | undefined
  /** Why it cannot go on for now, such as a broker that is down or a full disk; absent if it can. */
  readonly obstacle?: string | undefined
}

export async function listMoves(call: Call): Promise<readonly OngoingReassignment[]> {
  return (await call.send(listPartitionReassignments, {}, CONTROLLER)).partitions
}

/** Starts or cancels reassignments. */
export async function startMoves(
  call: Call,
  partitions: readonly WantedReplicas[],
  throttle: number | null = null,
): Promise<readonly ReassignmentStarted[]> {
  const throttleBytesPerSecond = await checkedThrottle(call, throttle)
  const response = await call.send(
    alterPartitionReassignments,
    { partitions, throttleBytesPerSecond },
    CONTROLLER,
  )
  return response.partitions.map(({ error, ...partition }) => {
    return { ...partition, error: error === null ? null : call.withUnknownOutcome(fromWireError(error)) }
  })
}

/** Returns the throttle as a request carries it. Refuses it if the cluster would copy at full speed instead. */
export async function checkedThrottle(
  call: Call,
  bytesPerSecond: number | null,
): Promise<number | undefined> {
  if (bytesPerSecond === null) return undefined
  if ((await call.send(listPartitionReassignments, {}, CONTROLLER)).throttlesMoves) return bytesPerSecond
  throw new VltavaError(
    'UNSUPPORTED_VERSION',
    'A throttle for single moves needs nodes of release 0.7.0. Finish the upgrade, or leave the throttle out and set ' +
      'leader.replication.throttled.rate and follower.replication.throttled.rate for all brokers.',
  )
}

export function checkReassignments(partitions: readonly WantedReplicas[]): void {
  const invalid = (problem: string): VltavaError =>
    new VltavaError('INVALID_ARGUMENT', `reassignPartitions: ${problem}.`)
  if (!Array.isArray(partitions)) throw invalid('the partitions must be a list')
  if (partitions.some((entry: unknown) => typeof entry !== 'object' || entry === null))
    throw invalid('every partition must be an object such as { topic, partition, replicas }')
  if (partitions.some(({ topic }) => typeof topic !== 'string')) throw invalid('every topic must be text')
  if (partitions.some(({ partition }) => !isNonNegativeInteger(partition)))
    throw invalid('every partition must be a number from 0')
  if (
    partitions.some(
      ({ replicas }) =>
        replicas !== null && !(Array.isArray(replicas) && replicas.every(isNonNegativeInteger)),
    )
  )
    throw invalid('the replicas must be a list of broker ids, or null to cancel')
}

/** Each move copies a whole partition over the network. */
export const CONCURRENT_MOVES_DEFAULT = 10
/** The most reassignments that fit into one request. */
export const CONCURRENT_MOVES_MAX = 10_000

const PAUSE_MIN_MS = 20
const PAUSE_MAX_MS = 500

/** The `outcome` that ends the loop, or how many moves are `left`. */
export type MoveRound<Outcome> = { readonly outcome: Outcome } | { readonly left: number }

/**
 * The loop of a drain, a balance or a change of the replication factor. It repeats a *round*, which checks the running moves and may start
 * further ones, until that has an outcome. The pauses are short while moves end, as thousands of small partitions would otherwise spend
 * most of their time waiting for the next round.
 */
export async function followMoves<Outcome>(
  round: () => Promise<MoveRound<Outcome>>,
  pause: (ms: number) => Promise<void>,
): Promise<Outcome> {
  let pauseMs = PAUSE_MIN_MS
  let left = Number.POSITIVE_INFINITY
  for (;;) {
    const result = await round()
    if ('outcome' in result) return result.outcome
    pauseMs = result.left < left ? PAUSE_MIN_MS : Math.min(2 * pauseMs, PAUSE_MAX_MS)
    left = result.left
    await pause(pauseMs)
  }
}

/** Whether a drain of the broker waits for this move. */
export function movesOff(broker: NodeId, { original, target }: OngoingReassignment): boolean {
  return original.includes(broker) && !target.includes(broker)
}
