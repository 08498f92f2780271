import { describe, expect, it } from 'vitest'
import { formatQueue, resetNotes } from '../../../src/cli/queue.ts'
import {
  buildQueueDescription,
  type DescribeQueueResponse,
} from '../../../src/client/admin/queues/queue-description.ts'
import type { QueuePolicy } from '../../../src/model/queues/queue-policy.ts'
import { shareStateAt } from '../../../src/model/queues/share-state.ts'

type Partition = DescribeQueueResponse['topics'][number]['partitions'][number]

const POLICY: QueuePolicy = {
  ...{ deliveryCountLimit: 5, lockDurationMs: 30_000, backoffMs: 0, backoffMaxMs: 300_000 },
  ...{ locksMax: 2_000, backoffRecordsMax: 100_000, rangesMax: 10_000, deadLetterTopic: null },
  ...{ copiesRecord: true, isolation: 'read_uncommitted', allowsRenewal: true },
}
const status = (change: Partial<NonNullable<Partition['status']>>): Pick<Partition, 'status'> => ({
  status: { ...shareStateAt(7), pauseReason: null, deadLetterError: null, ...change },
})

function linesOf(change: Partial<Partition>): readonly string[] {
  const partitions = [{ partition: 0, undeliveredCount: 2, ...status({}), ...change }]
  const response = { members: [], topics: [{ topic: 't', topicId: 'id', policy: POLICY, partitions }] }
  const counts = { delayed: new Map(), dead: new Map(), warnings: [] }
  return formatQueue(buildQueueDescription({ queue: 'q', coordinator: 1, response, ...counts }))
    .replaceAll(/ +/g, ' ')
    .split('\n')
}

describe('the description of a queue', () => {
  it.each<[Partial<Partition>, string]>([
    [
      status({ availableCount: 3, acquiredCount: 1 }),
      'queue q: 5 waiting, 1 active, 0 in backoff, delayed unknown, 0 dead; 0 members, coordinator 1',
    ],
    [{}, 't 0 2 0 0 7'],
    [{}, 't 5 none 30s read_uncommitted none (failed records are discarded)'],
    [
      status({ pauseReason: 'locks' }),
      't/0 delivers no new records, because workers hold 2,000 of its records, which is the limit.',
    ],
    [status({ archivingCount: 2 }), 't/0 has yet to write 2 dead letters.'],
    [
      status({ archivingCount: 1, deadLetterError: 'no\n\u001b[2J' }),
      't/0 cannot write 1 dead letter: no\\u000a\\u001b[2J',
    ],
    [{ undeliveredCount: null }, 't/0 was not counted, because its leader did not respond.'],
    [{ undeliveredCount: null }, 't - 0 0 - 0'],
    [
      { undeliveredCount: null, status: null },
      't/0 was not counted, because no worker has fetched from it yet.',
    ],
  ])('case %#: has its line', (change, line) => {
    expect(linesOf(change)).toContain(line)
  })

  it('a reset -> a note for each kind of record that it forgets, summed over the partitions', () => {
    const reset = { topic: 't', partition: 0, before: 0, startOffset: 9, waiting: 0, backoff: 0 }
    expect(resetNotes([1, 2].map((deadLettering) => ({ ...reset, deadLettering })))).toEqual([
      expect.stringContaining('Waiting for a dead letter: 3 records. They get none.'),
    ])
  })
})
