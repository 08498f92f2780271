// Decides which runs of a key index are valid after a restart, and which to merge or build again. A run is an immutable, sorted file with
// the index entries of one range of offsets. Lists of runs are oldest first.

import type { Offset } from '../../model/ids.ts'
import type { ReadonlyEpochHistory } from '../log/epoch-history.ts'
import type { RunHeader } from './run-format.ts'

interface Run {
  readonly header: Omit<RunHeader, 'fences' | 'fenceStride'>
}

/** Limits the runs that are merged at once, because each needs a read buffer, and a comparison for every entry that is written. */
const MERGE_INPUTS_MAX = 8

/**
 * The runs that cover the log from its start without a gap, and that hash keys with the same `seed`. A run whose last leader epoch differs
 * from the log's is ignored. The longest run wins, because a crash can leave a merged run beside its inputs.
 */
export function selectRuns<R extends Run>(
  found: readonly R[],
  log: {
    readonly logStartOffset: Offset
    readonly logEndOffset: Offset
    readonly epochs: Pick<ReadonlyEpochHistory, 'epochAt'>
  },
): R[] {
  const longestFirst = found
    .filter(
      ({ header: { endOffset, leaderEpoch } }) =>
        endOffset > log.logStartOffset &&
        endOffset <= log.logEndOffset &&
        log.epochs.epochAt(endOffset - 1) === leaderEpoch,
    )
    .sort((a, b) => b.header.endOffset - a.header.endOffset)
  const selected: R[] = []
  let next = longestFirst.find(({ header }) => header.startOffset <= log.logStartOffset)
  while (next !== undefined) {
    selected.push(next)
    const { endOffset, seed } = next.header
    next = longestFirst.find(
      ({ header }) => header.startOffset === endOffset && String(header.seed) === String(seed),
    )
  }
  return selected
}

/**
 * The neighbors to merge next, if any. A run is merged with all newer ones once those together have as many entries, so both the number of
 * runs and the rewrites of an entry are logarithmic. Runs of 8, 2, 1 and 1 entries become 8 and 4. A run with more than `entriesMax`
 * entries stays, as do all older ones. Of too many inputs, it takes the consecutive ones with the fewest entries.
 */
export function planMerge<R extends Run>(runs: readonly R[], entriesMax: number): readonly R[] {
  let first = runs.length
  let newerCount = 0
  for (let i = runs.length - 1; i >= 0 && runs[i]!.header.count <= entriesMax; i--) {
    if (i < runs.length - 1 && runs[i]!.header.count <= newerCount) first = i
    newerCount += runs[i]!.header.count
  }
  let smallest = runs.slice(first, first + MERGE_INPUTS_MAX)
  for (let i = first + 1; i + MERGE_INPUTS_MAX <= runs.length; i++) {
    const inputs = runs.slice(i, i + MERGE_INPUTS_MAX)
    if (entryCountOf(inputs) < entryCountOf(smallest)) smallest = inputs
  }
  return smallest
}

/** Whether retention has deleted so much of the run's range that it is worth rewriting on its own. */
export function isMostlyDeleted({ header }: Run, logStartOffset: Offset): boolean {
  return logStartOffset - header.startOffset > header.endOffset - logStartOffset
}

/**
 * The runs to build again from the log, which drops the entries of records that compaction has removed. Compaction has cleaned the log
 * below `cleanedBelow`, and a run's header has the value from when its oldest entries were made. The runs that begin in the cleaned part
 * are rebuilt once the offsets cleaned since exceed a quarter of their entries. For fewer, reading the log would not pay.
 */
export function planReindex<R extends Run>(runs: readonly R[], cleanedBelow: Offset): readonly R[] {
  const compacted = runs.filter(({ header }) => header.startOffset < cleanedBelow)
  if (compacted.length === 0) return []
  const oldest = compacted[0]!.header
  const newlyCleaned =
    Math.min(cleanedBelow, compacted.at(-1)!.header.endOffset) -
    Math.max(oldest.cleanedBelow, oldest.startOffset)
  return 4 * newlyCleaned > entryCountOf(compacted) ? compacted : []
}

export function entryCountOf(runs: readonly Run[]): number {
  return runs.reduce((sum, { header }) => sum + header.count, 0)
}
