import { expect, it } from 'vitest'
import type { Feature, SlowPlan } from './slow-plan.ts'
import { runSlow } from './slow-run.ts'
import type { Slowness } from './slowness.ts'

const ALL_DISKS: Slowness = { nodeIds: [1, 2, 3], syncMs: 5_000, readMs: 0, linkMs: 0, isSteady: true }
const CLUSTER = { nodes: 3, voters: 3, startsSlow: false, hasJournal: true, isBusy: false }

const CASES: readonly [string, readonly Feature[], Partial<Slowness>, Partial<SlowPlan>][] = [
  ['one of two disks needs 1.2 s', ['queue'], { nodeIds: [2], syncMs: 1_200 }, { nodes: 2, voters: 1 }],
  ['reads are slow too', ['tiering'], { nodeIds: [1], readMs: 1_500 }, { nodes: 1, voters: 1 }],
  [
    'busy disks need 5 s',
    ['group', 'queue', 'limitedQueue', 'replay', 'timers', 'schedules', 'transactions', 'exactlyOnce'],
    {},
    { isBusy: true },
  ],
  [
    'all disks need 5 s from the start',
    ['topics', 'reassignment', 'controllerTransfer', 'backup'],
    {},
    { startsSlow: true },
  ],
  ['two candidates wait for one slow vote', ['topics'], { syncMs: 1_200, linkMs: 50 }, { startsSlow: true }],
  ['one of the remaining voters is slow', ['failover'], { nodeIds: [3], syncMs: 2_000 }, {}],
  ['a sidelined node is needed under load', ['failover'], { nodeIds: [1] }, { isBusy: true }],
  ['one node is sidelined', ['backup', 'reassignment', 'controllerTransfer'], { nodeIds: [3] }, {}],
  ['a slow follower returns under load', ['failover'], { nodeIds: [1, 2] }, { isBusy: true }],
  ['a round trip takes 0.5 s', ['failover'], { syncMs: 0, linkMs: 250 }, {}],
  ['a round trip takes 2 s', ['failover', 'queue'], { syncMs: 0, linkMs: 1_000 }, { startsSlow: true }],
]

it.each(CASES)('PROGRESS: %s -> %j finish', async (_, features, slowness, cluster) => {
  const plan = { ...CLUSTER, ...cluster, features, slowness: { ...ALL_DISKS, ...slowness } }
  const { failure, marks } = await runSlow({ seed: 1, invariants: false }, plan)
  expect(failure).toBeNull()
  expect(features.filter((name) => !marks.has(`slow ${name}`))).toEqual([])
})
