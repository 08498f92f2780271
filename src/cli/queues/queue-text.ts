// What `vltava queue` prints for people.

import { duration } from '../../base/number-text.ts'
import { printableLine } from '../../base/printable.ts'
import {
  describePauseReason,
  type QueueDescription,
  type QueueTopic,
  type QueueTotals,
} from '../../client/admin/queues/queue-description.ts'
import type { QueuePartitionReset } from '../../client/admin/queues/queue-reset.ts'
import {
  describeConflict,
  describeHold,
  hasJobControls,
  jobControlTexts,
} from '../../client/admin/queues/queue-text.ts'
import { formatCount, plural, table } from '../terminal/output.ts'

const TOTALS = ['waiting', 'active', 'backoff', 'delayed', 'dead'] as const
export const TOTALS_HEADER = TOTALS.join(' ').toUpperCase()

export function queueTotalsRow(totals: QueueTotals | null): readonly (number | null)[] {
  return TOTALS.map((state) => totals?.[state] ?? null)
}

export function formatQueue(queue: QueueDescription): string {
  const { topics, members } = queue
  const partitions = topics.flatMap(({ topic, partitions }) =>
    partitions.map((one) => [
      topic,
      one.partition,
      one.waiting,
      one.active,
      one.backoff,
      one.oldestUnfinishedOffset,
    ]),
  )
  return [
    `${headline(queue)}\n`,
    [...policyNotes(queue), ...topics.flatMap(problems), ...topics.flatMap(holds)]
      .map((line) => `${printableLine(line)}\n`)
      .join(''),
    table(
      `TOPIC ${TOTALS_HEADER}`,
      topics.map((one) => [one.topic, ...queueTotalsRow(one)]),
    ),
    table('TOPIC PARTITION WAITING ACTIVE BACKOFF OLDEST-UNFINISHED', partitions),
    formatPolicies(topics),
    table(
      'MEMBER CLIENT HOST TOPICS',
      members.map((one) => [one.memberId, one.clientId, one.host, one.topics.join(',')]),
    ),
  ]
    .filter((part) => part !== '')
    .join('\n')
}

export function formatPolicies(topics: readonly QueueTopic[]): string {
  const policies = table('TOPIC ATTEMPTS BACKOFF LOCK ISOLATION DEAD-LETTER-TOPIC', topics.map(policyRow))
  if (!topics.some(({ policy }) => hasJobControls(policy))) return policies
  const rows = topics.map(({ topic, policy }) => {
    const { order, concurrency, rate, jitter } = jobControlTexts(policy)
    return [topic, order, concurrency, rate, jitter]
  })
  return `${policies}\n${table('TOPIC ORDER CONCURRENCY-LIMIT RATE-LIMIT JITTER', rows)}`
}

function policyNotes({ isPaused, isPinned, conflicts = [] }: QueueDescription): readonly string[] {
  const lines: string[] = []
  if (isPaused) lines.push('The queue is paused. "vltava queue resume" lets its jobs go out again.')
  if (isPinned) lines.push('The policy is pinned, so workers cannot change it.')
  for (const conflict of conflicts) lines.push(`${describeConflict(conflict)}.`)
  if (conflicts.length > 0 && !isPinned)
    lines.push('Give all workers the same options, or settle the policy with "vltava queue pin".')
  return lines
}

/**
 * Explains why waiting jobs are not delivered. A limit of the queue affects all partitions alike, so it gets one line for the topic. A
 * pause is reported elsewhere.
 */
function holds({ topic, partitions }: QueueTopic): readonly string[] {
  const lines = partitions.flatMap(({ partition, hold }) => {
    if (hold === undefined || hold.reason === 'paused') return []
    const place = hold.reason === 'key-order' ? `${topic}/${partition}` : topic
    return [`Jobs wait in ${place}, because ${describeHold(hold)}.`]
  })
  return [...new Set(lines)]
}

function headline(queue: QueueDescription): string {
  const counts = TOTALS.map((state) => {
    const [count, label] = [queue[state], state === 'backoff' ? 'in backoff' : state]
    return count === null || queue.hidesTopics ? `${label} unknown` : `${formatCount(count)} ${label}`
  })
  const records = queue.topics.length === 0 ? 'no topics that this user may describe' : counts.join(', ')
  return `queue ${printableLine(queue.queue)}: ${records}; ${plural(queue.members.length, 'member')}, coordinator ${queue.coordinator}`
}

function policyRow({ topic, policy }: QueueTopic): readonly (string | number)[] {
  const { deliveryCountLimit, backoffMs, backoffMaxMs, lockDurationMs, isolation, deadLetterTopic } = policy
  const text = (ms: number): string => duration(ms).replace(' ', '')
  const growth = backoffMaxMs > backoffMs ? `..${text(backoffMaxMs)}` : ''
  const backoff = backoffMs === 0 ? 'none' : text(backoffMs) + growth
  const deadLetters = deadLetterTopic ?? 'none (failed records are discarded)'
  return [topic, deliveryCountLimit, backoff, text(lockDurationMs), isolation, deadLetters]
}

function problems({ topic, policy, partitions }: QueueTopic): readonly string[] {
  return partitions.flatMap((one) => {
    const { partition, waiting, startOffset, deadLettering, pauseReason, deadLetterError } = one
    const name = `${topic}/${partition}`
    const lines: string[] = []
    if (pauseReason !== null)
      lines.push(`${name} delivers no new records, because ${describePauseReason(pauseReason, policy)}.`)
    if (one.blockedReason !== undefined)
      lines.push(`${name} does not deliver its waiting records. ${one.blockedReason}`)
    if (deadLetterError !== null)
      lines.push(`${name} cannot write ${plural(deadLettering, 'dead letter')}: ${deadLetterError}`)
    else if (deadLettering > 0)
      lines.push(`${name} has yet to write ${plural(deadLettering, 'dead letter')}.`)
    const gap = startOffset === null ? 'no worker has fetched from it yet' : 'its leader did not respond'
    if (waiting === null) lines.push(`${name} was not counted, because ${gap}.`)
    return lines
  })
}

/** What a reset does to the records that were neither finished nor ready. */
export function resetNotes(partitions: readonly QueuePartitionReset[]): readonly string[] {
  const kinds = [
    ['backoff', 'In backoff', 'Those from the start offset on are delivered at once, as a first attempt'],
    [
      'deadLettering',
      'Waiting for a dead letter',
      'They get none. Those from the start offset on are delivered again',
    ],
  ] as const
  return kinds.flatMap(([field, label, effect]) => {
    const count = partitions.reduce((sum, one) => sum + one[field], 0)
    return count === 0 ? [] : [`${label}: ${plural(count, 'record')}. ${effect}; the others are skipped.`]
  })
}
