// The problems of partitions. No I/O.

import { plural } from '../../../base/number-text.ts'
import type { Finding } from '../../../model/problems.ts'
import { partitionFindings } from './conditions.ts'
import type { ObservedCluster } from './observation.ts'

const PARTITION_CODES = {
  offline: 'partitions-offline',
  belowMinimum: 'partitions-below-minimum',
  underReplicated: 'partitions-under-replicated',
} as const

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
    yield { code: PARTITION_CODES[field], message: `${plural(count, 'partition')} ${words}`, ...remedy }
  }
}
