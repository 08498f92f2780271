// Runs one seed with standbys. A recovery loses committed records, so the checks of the other kinds of seeds do not apply.

import { RandomStreams } from '../../../src/testing/process/random-choices.ts'
import { SimulatedClock } from '../../../src/testing/simulation/simulated-clock.ts'
import { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'
import type { OperationsResult } from '../operations/operations-run.ts'
import { outcomeOf } from '../run/run-outcome.ts'
import { planOf } from '../run/simulation-plan.ts'
import { describeError, type SimulationOptions } from '../run/simulation-run.ts'
import { Application } from './application.ts'
import { ClusterHistory } from './cluster-history.ts'
import { Operator } from './operator.ts'
import { Regions } from './regions.ts'
import { standbyPlan } from './standby-plan.ts'

const RUN_MAX_MS = 600_000

/** It never rejects: the result contains any failure. */
export async function runStandby(options: SimulationOptions): Promise<OperationsResult> {
  const { seed, eventsMax, faults } = options
  const streams = new RandomStreams(seed)
  const plan = standbyPlan(planOf(streams, faults), streams.stream('standby'), faults)
  const marks = new Map<string, number>()
  const problems: unknown[] = []
  let isDone = false
  const onMark = (name: string): void => {
    marks.set(name, (marks.get(name) ?? 0) + 1)
  }
  const onFailure = (thrown: unknown): void => {
    problems.push(thrown)
  }
  const world: SimulationEnvironment = new SimulationEnvironment({
    streams,
    config: { ...plan, nodes: plan.ordinaryNodes + plan.standbys, voters: plan.ordinaryNodes },
    settings: plan.settings,
    fileRules: seed % 2 === 1 ? 'windows' : 'posix',
    faultHooks: { onFault: () => {} },
    onTraceLine: options.onLine,
    onTurn: options.onTurn,
    onStray: () => onFailure(new Error('SIM-5: something real has woken simulated code')),
    onLogEvent: (event) => onMark(`log ${event}`),
    onFailure: ({ node, reason, error }) => {
      if (!world.hasRecentDiskFault(node))
        onFailure(new Error(`JEP-4: node ${node}: ${reason}`, { cause: error }))
    },
    onLoggedError: (node, text) => {
      if (!world.hasRecentDiskFault(node) && !isExpected(text, marks))
        onFailure(new Error(`JEP-4: node ${node} logged an error: ${text}`))
    },
  })
  const { kernel, cluster } = world
  const clock = new SimulatedClock({ kernel })
  const context = { world, plan, clock, random: streams.stream('steps'), onMark, onFailure }
  const regions = new Regions(context)
  const history = new ClusterHistory(context)
  let application: Application | undefined
  world.log(`seed ${seed} ${JSON.stringify(plan)}`)
  clock.setTimer(0, () => {
    application = new Application(context, history)
    new Operator({ ...context, regions, history, application }).run().then(() => {
      isDone = true
    }, onFailure)
  })
  const afterEvent = (): boolean => {
    const changed = cluster.takeChangedNodeIds()
    for (const node of changed?.size === 0 ? [] : cluster.runningNodes()) {
      if (changed?.has(node.id) === false) continue
      regions.observe(node)
      history.observe(node)
    }
    return isDone || problems.length > 0
  }
  try {
    const end = await kernel.run({
      untilMs: RUN_MAX_MS,
      ...(eventsMax === undefined ? {} : { eventsMax }),
      afterEvent,
    })
    if (end === 'time') onFailure(new Error(`LIVENESS: the operator is not done after ${RUN_MAX_MS} ms`))
  } catch (thrown) {
    onFailure(thrown)
  }
  return {
    seed,
    marks,
    plan: {
      faults: [
        ...new Set([
          ...plan.faults,
          ...plan.standbyFaults,
          ...(plan.flipsBits ? ['bit-flip' as const] : []),
          ...(plan.cutsLinks ? ['cut' as const] : []),
        ]),
      ],
    },
    acknowledged: application?.acknowledgedCount ?? 0,
    ...outcomeOf(world, problems.map(describeError)[0]),
  }
}

function isExpected(loggedError: string, marks: ReadonlyMap<string, number>): boolean {
  // A read or a compaction can outlive its log for a moment, and the broker retries the deletion.
  const isPinned = /^partition-not-deleted .*the directory of an open file/.test(loggedError)
  const isFlipFound =
    marks.has('fault bit-flip') && /^log-damaged|^compaction-failed .*CorruptLogError/.test(loggedError)
  const isLostHistory =
    marks.has('standby recovered') && loggedError.startsWith('log-truncated-below-high-watermark')
  return isPinned || isFlipFound || isLostHistory
}
