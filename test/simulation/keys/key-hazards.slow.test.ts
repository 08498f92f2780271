// Any change of timing changes what a seed does, so each test runs suitable seeds until they have reached its cases.
import { expect, it } from 'vitest'
import { RandomStreams } from '../../../src/testing/process/random-choices.ts'
import { planOfSeed } from '../plan-of-seed.ts'
import type { SimulationPlan } from '../run/simulation-plan.ts'
import { runSimulation } from '../run/simulation-run.ts'
import { FIRST_SEEDS } from '../seed-ranges.ts'
import { seedsFrom } from '../seeds.ts'

async function expectCleanRuns(
  isSuitable: (plan: SimulationPlan) => boolean,
  cases: readonly string[],
): Promise<void> {
  let missing = cases
  for (const seed of seedsFrom(FIRST_SEEDS.keys, 500)) {
    const plan = planOfSeed(new RandomStreams(seed), { seed })
    if (plan.topics[0]!.replicationFactor === 1 || !isSuitable(plan)) continue
    const { failure, marks } = await runSimulation({ seed })
    expect(failure, `seed ${seed}`).toBeNull()
    missing = missing.filter((name) => !marks.has(name))
    if (missing.length === 0) break
  }
  expect(missing).toEqual([])
}

it('KEY-03: a lost response, a failover and later writes of a compacted key -> the first receipt', () =>
  expectCleanRuns(
    ({ keys }) => keys!.isCompacted && !keys!.hasTransactions && keys!.lostResponsePercent >= 8,
    [
      'KEY-03 receipt after a failover and a later write',
      'repeated id got the first receipt',
      'log log-compacted',
    ],
  ))

it('KEY-08: transactions on the same keys -> only committed writes count, and other keys do not wait', () =>
  expectCleanRuns(
    ({ keys }) => keys!.hasTransactions,
    [
      'KEY-08 condition held after a transaction committed',
      'KEY-08 condition held after a transaction aborted',
      'KEY-08 other key updated during a transaction',
    ],
  ))

it('KEY-09: compaction, retention and deletions -> lookups and filtered reads of every replica equal a scan', () =>
  expectCleanRuns(
    ({ keys, deletesRecords }) => keys!.isCompacted && deletesRecords,
    [
      'KEY-09 key absent after a tombstone',
      'KEY-09 key absent after the log start moved',
      'KEY-09 compacted replica read',
      'KEY-09 replica read after the log start moved',
      'log log-retention',
      'records deleted',
    ],
  ))

it('erasures among transactions, in a topic that keeps histories -> only their records go, and none returns', () =>
  expectCleanRuns(
    ({ keys, deletesRecords }) =>
      keys!.hasErasures && keys!.hasTransactions && !keys!.isCompacted && !deletesRecords,
    ['log log-erased', 'erasure complete, and no file has its values'],
  ))
