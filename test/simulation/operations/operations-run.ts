// Runs one seed with an operator. Disasters may lose records here, so the checks of the other kinds of seeds do not apply. Instead:
//
// - ONE-NODE: once the documented check has passed, the loss of any one node loses nothing, and the cluster goes on
// - REMEDY: the remedies of the health check lead to a healthy cluster, and destroy no record that an available copy had, unless
//   they list that loss

import { RandomStreams, randomChance } from '../../../src/testing/process/random-choices.ts'
import { SimulatedClock } from '../../../src/testing/simulation/simulated-clock.ts'
import { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'
import { outcomeOf } from '../run/run-outcome.ts'
import { planOf } from '../run/simulation-plan.ts'
import { describeError, type SimulationOptions, type SimulationResult } from '../run/simulation-run.ts'
import { Fleet } from './fleet.ts'
import { Ledger } from './ledger.ts'
import { MACHINES, operationsPlan } from './operations-plan.ts'
import { operate } from './operator.ts'
import { electUnderPositions } from './stored-positions.ts'

const RUN_MAX_MS = 1_200_000
/** The share of seeds that end with the check of stored-positions.ts. */
const POSITIONS_PERCENT = 35

export type OperationsResult = Omit<SimulationResult, 'plan' | 'operations'> & {
  readonly plan: Pick<SimulationResult['plan'], 'faults'>
}

/** It never rejects: the result contains any failure. */
export async function runOperations(options: SimulationOptions): Promise<OperationsResult> {
  const { seed, eventsMax } = options
  const streams = new RandomStreams(seed)
  const plan = operationsPlan(planOf(streams, options.faults), streams.stream('operations'))
  const marks = new Map<string, number>()
  const ledger = new Ledger()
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
    config: { ...plan, nodes: MACHINES, voters: 1 },
    settings: plan.settings,
    faultHooks: { onFault: () => {} },
    onTraceLine: options.onLine,
    onTurn: options.onTurn,
    onStray: () => onFailure(new Error('SIM-5: something real has woken simulated code')),
    onLogEvent: (event) => onMark(`log ${event}`),
    onFailure: ({ node, reason, error }) => {
      if (fleet.members.includes(node) && !fleet.isOutcast(node))
        onFailure(new Error(`JEP-4: node ${node}: ${reason}`, { cause: error }))
    },
  })
  const { kernel } = world
  const clock = new SimulatedClock({ kernel })
  const fleet = new Fleet({ world, plan, clock, onMark })
  world.log(`seed ${seed} ${JSON.stringify(plan)}`)
  clock.setTimer(0, () => {
    const random = streams.stream('steps')
    const context = { world, plan, fleet, ledger, clock, random, onMark, onFailure }
    const checksPositions = randomChance(streams.stream('positions'), POSITIONS_PERCENT)
    operate(context)
      .then(() => (checksPositions ? electUnderPositions(context) : undefined))
      .then(() => {
        isDone = true
      }, onFailure)
  })
  try {
    const end = await kernel.run({
      untilMs: RUN_MAX_MS,
      ...(eventsMax === undefined ? {} : { eventsMax }),
      afterEvent: () => isDone || problems.length > 0,
    })
    if (end === 'time') onFailure(new Error(`LIVENESS: the operator is not done after ${RUN_MAX_MS} ms`))
  } catch (thrown) {
    onFailure(thrown)
  }
  return {
    seed,
    plan,
    marks,
    acknowledged: ledger.acknowledgedCount,
    ...outcomeOf(world, problems.map(describeError)[0]),
  }
}
