// Compares what producers and workers did, and what was reported to them, with the records that the partition models hold.
import { demand } from '../invariants/violation.ts'
import { outcomeOf, type PartitionModel } from '../modelled/partition-model.ts'
import { DEAD_LETTERS, ORDERS } from './transaction-plan.ts'

export interface SentTransaction {
  readonly ids: readonly string[]
  /** `running` until its function returns, then `committing` until the client reports an outcome. */
  state: 'running' | 'committing' | 'committed' | 'aborted' | 'unknown'
}

/** One call of a worker's handler. */
export interface Attempt {
  readonly inputId: string
  readonly outputIds: readonly string[]
  state: 'running' | 'returned' | 'threw'
}

/** How often each record id is committed. */
type Counts = ReadonlyMap<string, number>

/** A transaction commits all of its records once or none of them, and agrees with the reported outcome. */
export function checkAtomicity(
  models: readonly PartitionModel[],
  transactions: readonly SentTransaction[],
  onMark: (name: string) => void,
): void {
  const counts = committedCounts(models.filter(({ topic }) => topic !== DEAD_LETTERS))
  for (const { ids, state } of transactions) {
    const isCommitted = areCommitted(ids, counts, 'ATOMICITY')
    const outcome = isCommitted ? 'committed' : 'aborted'
    if (state === 'unknown') onMark(`TX-13 unknown outcome was ${outcome}`)
    else if (state === 'committing') onMark(`commit of a dead producer was ${outcome}`)
    else
      demand(
        isCommitted === (state === 'committed'),
        'ATOMICITY',
        () => `the transaction of ${ids.join(', ')} is ${outcome}, but for its producer it is ${state}`,
      )
    if (state === 'running') onMark('transaction abandoned')
  }
}

/**
 * Each committed input has at most one result: all outputs of one successful attempt, or a dead letter.
 * @returns the ids of the inputs that have none yet
 */
export function checkResults(
  models: readonly PartitionModel[],
  attempts: readonly Attempt[],
): readonly string[] {
  const outputs = committedCounts(models.filter(({ topic }) => topic !== DEAD_LETTERS))
  const results = new Map(committedCounts(models.filter(({ topic }) => topic === DEAD_LETTERS)))
  for (const id of results.keys())
    demand(
      attempts.some(({ inputId, state }) => inputId === id && state === 'threw'),
      'EXACTLY-ONCE',
      () => `${id} has a dead letter, but no attempt failed`,
    )
  for (const { inputId, outputIds, state } of attempts) {
    if (!areCommitted(outputIds, outputs, 'EXACTLY-ONCE')) continue
    demand(
      state === 'returned',
      'EXACTLY-ONCE',
      () => `${outputIds.join(', ')} are committed, but their handler did not return`,
    )
    results.set(inputId, (results.get(inputId) ?? 0) + 1)
  }
  for (const [id, count] of results)
    demand(count === 1, 'EXACTLY-ONCE', () => `${id} has ${count} committed results`)
  const inputs = committedCounts(models.filter(({ topic }) => topic === ORDERS))
  return [...inputs.keys()].filter((id) => !results.has(id))
}

function areCommitted(ids: readonly string[], counts: Counts, invariant: string): boolean {
  const found = ids.map((id) => counts.get(id) ?? 0)
  const isWhole = found.every((count) => count === 1)
  demand(
    isWhole || found.every((count) => count === 0),
    invariant,
    () => `${ids.join(', ')} belong together, but are committed ${found.join(', ')} times`,
  )
  return isWhole
}

function committedCounts(models: readonly PartitionModel[]): Counts {
  const counts = new Map<string, number>()
  for (const record of models.flatMap((model) => model.records()))
    if (outcomeOf(record) === 'committed') counts.set(record.id, (counts.get(record.id) ?? 0) + 1)
  return counts
}
