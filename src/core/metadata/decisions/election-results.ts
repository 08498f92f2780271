// Builds the response and the metadata records of an election that an operator has requested, preferred or unclean. Each partition gets
// either an error, or a record that changes its leader. A null record means that nothing has to change.
import type { LeaderEpoch, MetadataOffset, NodeId, PartitionIndex } from '../../../model/ids.ts'
import type { PartitionImage } from '../cluster-image.ts'
import type { PartitionChanged, TopicAndPartitionImage } from '../partition-change.ts'
import { type Decision, type DecisionContext, decisionOf, type PartitionError } from './decision.ts'

export type ElectionOutcome =
  | { readonly error: PartitionError }
  | { readonly record: PartitionChanged | null }

interface PartitionElectionResult {
  readonly partition: PartitionIndex
  /** Null if the requested replica is now the leader. */
  readonly error: PartitionError | null
  readonly leader: NodeId | null
  readonly leaderEpoch: LeaderEpoch
  readonly unclean: boolean
}

export interface ElectLeadersResult {
  readonly metadataOffset: MetadataOffset
  readonly partitions: readonly PartitionElectionResult[]
}

interface ResultWithRecord {
  readonly result: PartitionElectionResult
  readonly record: PartitionChanged | null
}

export function electionResult(partition: PartitionImage, outcome: ElectionOutcome): ResultWithRecord {
  const record = 'error' in outcome ? null : outcome.record
  const result = {
    partition: partition.partition,
    error: 'error' in outcome ? outcome.error : null,
    leader: (record ?? partition).leader,
    leaderEpoch: (record ?? partition).leaderEpoch,
    unclean: record?.cause.kind === 'unclean-election',
  }
  return { result, record }
}

export function unknownPartitionResult(partition: PartitionIndex, detail: string): ResultWithRecord {
  const error = { code: 'UNKNOWN_TOPIC_OR_PARTITION', detail } as const
  return { result: { partition, error, leader: null, leaderEpoch: 0, unclean: false }, record: null }
}

export function electionsDecision(
  context: DecisionContext,
  results: readonly ResultWithRecord[],
): Decision<ElectLeadersResult> {
  const { records, response } = decisionOf(
    context,
    results.flatMap(({ record }) => record ?? []),
  )
  return { records, response: { ...response, partitions: results.map(({ result }) => result) } }
}

export function describePartition({ topic, partition }: TopicAndPartitionImage): string {
  const { isr, elr } = partition
  return `${topic.name}/${partition.partition} (ISR [${isr.join(', ')}], ELR [${elr.join(', ')}])`
}
