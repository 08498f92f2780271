// The problems of partitions. No I/O.

import { groupBy } from '../../../base/group-by.ts'
import { plural } from '../../../base/number-text.ts'
import { operand } from '../../../base/printable.ts'
import { electionCommand, type OfflineCause, offlineRemedy } from '../../../model/offline-cause.ts'
import type { Finding } from '../../../model/problems.ts'
import { partitionFindings } from './conditions.ts'
import type { ObservedCluster, ObservedOfflinePartition } from './observation.ts'

const PARTITION_CODES = {
  offline: 'partitions-offline',
  belowMinimum: 'partitions-below-minimum',
  underReplicated: 'partitions-under-replicated',
} as const

const OFFLINE_CAUSES: Readonly<Record<OfflineCause['kind'], string>> = {
  'complete-down': '',
  'truncated-down': ' after a crash of all eligible replicas',
  electing: ' during an election',
  'some-down': ', with no complete replica and a broker down',
  'none-complete': ', with no replica that is known to be complete',
}

export function* partitionProblems({ topics, quorum }: ObservedCluster): Iterable<Finding> {
  if (topics === null) {
    if (quorum === 'no leader') return
    yield {
      code: 'partitions-unchecked',
      message: 'No broker served current metadata in time, so the state of the partitions is unknown',
      advice: 'Check again, with a longer timeout if the brokers are busy.',
    }
    return
  }
  if (topics.hidesTopics) {
    yield {
      code: 'not-authorized',
      message: 'ACLs hide some topics, so their partitions were not checked',
      advice: 'Allow this user to describe all topics, including __consumer_offsets and __transaction_state.',
    }
  }
  for (const { field, words, count, ...remedy } of partitionFindings(topics.topics)) {
    if (field === 'offline' && topics.offline !== undefined) yield* offlineProblems(topics.offline)
    else yield { code: PARTITION_CODES[field], message: `${plural(count, 'partition')} ${words}`, ...remedy }
  }
}

/**
 * One finding for each cause of offline partitions. The remedy may be an unclean election. The command for all partitions is advised only
 * if they all have the same cause, because it would also elect in partitions that should wait for a broker to return.
 */
function* offlineProblems(offline: readonly ObservedOfflinePartition[]): Iterable<Finding> {
  const byCause = groupBy(offline, ({ cause }) => cause.kind)
  for (const [kind, partitions] of byCause) {
    const { topic, partition } = partitions[0]!
    const down = [...new Set(partitions.flatMap(({ cause }) => cause.down))].sort((a, b) => a - b)
    const election =
      byCause.size === 1 ? 'partition elect --all --unclean' : electionCommand(topic, partition)
    yield {
      code: 'partitions-offline',
      message: `${plural(partitions.length, 'partition')} offline${OFFLINE_CAUSES[kind]}`,
      advice: `Clients cannot read or write there. ${offlineRemedy({ kind, down }, election)}`,
      command: kind === 'none-complete' ? election : `explain ${operand(topic)}/${partition}`,
      subject: partitions.every((one) => one.topic === topic) ? { topic, partition } : undefined,
    }
  }
}
