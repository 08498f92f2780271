// What must hold across partitions, right after a recovery and at the end of a run.
//
// - WHOLE: a transaction is whole or absent, and none stays open
// - PROGRESS-AHEAD: no committed offset or progress of a queue is ahead of its records, or of the outputs made from them
// - TIMER-ONCE, SCHEDULE: no timer and no run of the schedule is published twice
import { groupBy } from '../../../src/base/collections.ts'
import { decodeRecord } from '../../../src/core/groups/record-format.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { isInternalTopicName } from '../../../src/model/topic-name.ts'
import { demand } from '../invariants/violation.ts'
import type { ClusterHistory } from './cluster-history.ts'
import type { Entry, LogHistory } from './log-history.ts'
import { JOBS, ORDERS, OUTPUTS, type StandbyPlan } from './standby-plan.ts'

const OUTPUT_PREFIX = 'output of '

export const outputIdOf = (inputId: string): string => `${OUTPUT_PREFIX}${inputId}`

export interface SentTransaction {
  readonly ids: readonly string[]
  wasCommitRequested: boolean
}

/** How often each id is committed, outside of the internal topics. */
export function countIds(history: ClusterHistory): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  for (const log of history.logs.filter(({ topic }) => !isInternalTopicName(topic)))
    for (const { id } of log.records('committed')) counts.set(id, (counts.get(id) ?? 0) + 1)
  return counts
}

/** null if there is none. A deleted record holds back no reader. */
export function findOpenTransaction(history: ClusterHistory): string | null {
  for (const log of history.logs) {
    const open = log.records('open').find(({ offset }) => offset >= log.logStartOffset)
    if (open !== undefined) return `the transaction at ${log.name}@${open.offset} has no marker`
  }
  return null
}

/** The first committed input below these offsets that has no output; null if there is none. */
export function findUnprocessed(
  counts: ReadonlyMap<string, number>,
  log: LogHistory,
  below = Number.POSITIVE_INFINITY,
): string | null {
  const input = log
    .records('committed')
    .find(({ offset, id }) => offset < below && !counts.has(outputIdOf(id)))
  return input === undefined ? null : `"${input.id}" at ${log.name}@${input.offset} has no output`
}

export function scheduleRuns(history: ClusterHistory): readonly number[] {
  return history
    .logsOf(OUTPUTS)
    .flatMap((log) => log.records('committed').flatMap(({ dueMs }) => dueMs ?? []))
}

/** @throws InvariantViolation */
export function checkConsistent(
  history: ClusterHistory,
  plan: StandbyPlan,
  transactions: readonly SentTransaction[],
): void {
  const counts = countIds(history)
  const open = findOpenTransaction(history)
  demand(open === null, 'WHOLE', () => open!)
  checkOutcomes(history)
  for (const { ids, wasCommitRequested } of transactions) {
    const found = ids.map((id) => counts.get(id) ?? 0)
    demand(
      found.every((count) => count === 0) || (wasCommitRequested && found.every((count) => count === 1)),
      'WHOLE',
      () => `the records ${ids.join(', ')} of one transaction are committed ${found.join(', ')} times`,
    )
  }
  checkProgress(history, counts)
  if (plan.isExactlyOnce) checkExactlyOnce(history, counts)
  for (const log of history.logsOf(JOBS))
    for (const { id, dueMs } of log.records('committed'))
      demand(
        dueMs === null || counts.get(id) === 1,
        'TIMER-ONCE',
        () => `${id} is published ${counts.get(id)} times`,
      )
  const runs = scheduleRuns(history)
  demand(
    runs.every((dueMs, i) => dueMs > (runs[i - 1] ?? 0)),
    'SCHEDULE',
    () => `the schedule repeats a run: ${runs.join(', ')}`,
  )
}

/** Covers the transactions of workers and timers too. Native producers use one epoch for each transaction. */
function checkOutcomes({ logs }: ClusterHistory): void {
  const nameOf = ({ producer }: Entry): string => JSON.stringify(producer)
  const aborted = new Map(logs.flatMap((log) => log.records('aborted').map((one) => [nameOf(one), log.name])))
  for (const log of logs)
    for (const record of log.records('committed'))
      demand(
        !aborted.has(nameOf(record)),
        'WHOLE',
        () =>
          `${log.name}@${record.offset} is committed, and its transaction is aborted in ${aborted.get(nameOf(record))}`,
      )
}

function checkProgress(history: ClusterHistory, counts: ReadonlyMap<string, number>): void {
  const stored = history.logsOf(OFFSETS_TOPIC).flatMap((log) => log.records('committed'))
  for (const { key, value } of new Map(stored.map((entry) => [entry.key, entry])).values()) {
    if (value === null) continue
    const record = decodeRecord({ key: Buffer.from(key, 'latin1'), value: Buffer.from(value, 'latin1') })
    if (record?.type !== 'offset' && record?.type !== 'share-partition') continue
    const [topic, position] =
      record.type === 'offset'
        ? [record.topic, record.value?.offset]
        : [JOBS, record.value?.state?.startOffset]
    const log = history.logsOf(topic).find(({ partition }) => partition === record.partition)
    if (position === undefined || log === undefined) continue
    const problem =
      position > log.endOffset ? `the log ends at ${log.endOffset}` : findUnprocessed(counts, log, position)
    demand(
      problem === null,
      'PROGRESS-AHEAD',
      () => `${record.groupId} is at ${log.name}@${position}, but ${problem}`,
    )
  }
}

function checkExactlyOnce(history: ClusterHistory, counts: ReadonlyMap<string, number>): void {
  const inputs = history.logsOf(ORDERS).flatMap((log) => log.records('committed'))
  const expected = groupBy(inputs, ({ id }) => outputIdOf(id))
  for (const log of history.logsOf(OUTPUTS))
    for (const { id, producer } of log.records('committed')) {
      if (producer === null || !id.startsWith(OUTPUT_PREFIX)) continue
      const inputCount = expected.get(id)?.length ?? 0
      demand(
        counts.get(id)! <= inputCount,
        'EXACTLY-ONCE',
        () => `the ${id} is committed ${counts.get(id)} times, and the input ${inputCount} times`,
      )
    }
}
