// The plan of a seed with queues and timers. It keeps the random cluster, faults and operators, and replaces the topics and the load.
import type { Random } from '../../../src/base/random.ts'
import { retryTopicName } from '../../../src/model/queues/dead-letter-format.ts'
import { randomElement, randomIntBetween } from '../../../src/testing/process/random-choices.ts'
import type { SimulationPlan, TimedFault, TopicPlan, WorkerPolicy } from '../run/simulation-plan.ts'
import {
  KEEPS_ALL,
  mayIsolateLeader,
  TINY_SEGMENTS,
  withCoordinators,
} from '../transactions/transaction-plan.ts'

/** The input of the workers, and the target of the timers. In some runs it is compacted, or subject to retention and deletions. */
export const JOBS = 'tq-jobs'
/** Of all groups. */
export const DEAD_LETTERS = 'tq-failed'
/** The target of the schedules. */
export const RUNS = 'tq-runs'
/** The jobs with ids. */
export const NAMED = 'tq-named'
/** Of JOBS, before an operator adds some. */
export const PARTITIONS = 2

export function withQueues(plan: SimulationPlan, random: Random): SimulationPlan {
  const coordinated = withCoordinators(plan, random)
  const workerGroups = randomElement(random, [
    ['mail', 'mail'],
    ['mail', 'mail'],
    ['mail', 'mail', 'mail'],
    ['mail', 'mail', 'audit'],
  ])
  return {
    ...coordinated,
    topics: topicsOf(plan, [...new Set(workerGroups)]),
    settings: {
      ...coordinated.settings,
      // Bounds the wait for a transaction that a dead leader of the timer topic has left open.
      'transaction.max.timeout.ms': 5_000,
      'timer.topic.num.partitions': randomElement(random, [1, 1, 2]),
      'timer.topic.replication.factor': Math.min(3, plan.nodes),
    },
    safetyMs: randomIntBetween(random, 4_000, 8_000),
    queues: {
      workerGroups,
      policies: Array.from({ length: randomElement(random, [1, 1, 2]) }, () => randomPolicy(random)),
      controls: {
        ordersByKey: random.below(3) === 0,
        concurrencyLimit: randomElement(random, [null, null, null, null, 2, 8]),
        ratePerSecond: randomElement(random, [null, null, null, null, 40, 100]),
      },
      failurePercent: randomElement(random, [5, 25, 50]),
      timerPercent: randomElement(random, [0, 20, 50]),
      hasOperator: random.below(2) === 0,
      timedFaults: randomTimedFaults(plan, random),
    },
  }
}

export function withBurst(plan: SimulationPlan, random: Random): SimulationPlan {
  const { queues } = plan
  const burst = randomElement(random, [null, 4, 40])
  if (queues === undefined || burst === null) return plan
  return { ...plan, queues: { ...queues, controls: { ...queues.controls, burst } } }
}

function randomPolicy(random: Random): WorkerPolicy {
  const backoffMs = randomElement(random, [0, 50, 400, 1_500])
  return {
    attempts: randomElement(random, [1, 2, 3, 3, 5]),
    backoffMs,
    backoffMaxMs: Math.min(2_000, 4 * backoffMs),
    lockMs: randomElement(random, [1_000, 1_000, 3_000]),
  }
}

function randomTimedFaults(plan: SimulationPlan, random: Random): readonly TimedFault[] {
  const mayKill = plan.faults.some((name) => name.includes('kill')) && !plan.faults.includes('wipe')
  const effects = (['kill', 'isolate'] as const).filter((effect) =>
    effect === 'kill' ? mayKill : mayIsolateLeader(plan),
  )
  if (effects.length === 0) return []
  return (['accept', 'publication'] as const).map((step) => ({
    step,
    nth: randomIntBetween(random, 1, step === 'accept' ? 40 : 12),
    effect: randomElement(random, effects),
  }))
}

function topicsOf(plan: SimulationPlan, groups: readonly string[]): readonly TopicPlan[] {
  const first: TopicPlan = { ...plan.topics[0]!, usedBy: 'queues' }
  const keepsAll = { ...first.configs, ...KEEPS_ALL }
  const isCleaned = plan.deletesRecords || plan.recordKeys !== null
  return [
    {
      ...first,
      name: JOBS,
      partitions: PARTITIONS,
      configs: isCleaned ? { ...first.configs, ...TINY_SEGMENTS } : keepsAll,
    },
    ...[DEAD_LETTERS, RUNS, ...groups.map((group) => retryTopicName(JOBS, group))].map((name) => ({
      ...first,
      name,
      partitions: 1,
      configs: keepsAll,
    })),
  ]
}

/** Needs a finalized cluster. */
export function withJobIds(plan: SimulationPlan): SimulationPlan {
  const runs = plan.topics.find(({ name }) => name === RUNS)
  if (runs === undefined) return plan
  const configs = { ...runs.configs, 'key.index': 'true', 'min.compaction.lag.ms': '600000' }
  return { ...plan, topics: [...plan.topics, { ...runs, name: NAMED, configs }] }
}
