import { fromWireError } from '../../formats/protocol/error-schema.ts'
import { alterPartitionReassignments, listPartitionReassignments } from '../../formats/protocol/reassign.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { type Call, CONTROLLER } from '../cluster/call.ts'
import { isNonNegativeInteger, type OptionsInput } from '../common/options.ts'
import type { TopicPartition } from '../common/records.ts'
import { TIMEOUT_OPTIONS } from './admin-options.ts'
import { checkedThrottle, THROTTLE_OPTION } from './move-throttle.ts'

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

export function partitionName({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`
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
