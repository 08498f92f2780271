// The plan of a seed whose cluster never becomes fast again. Timeouts keep their defaults.
import type { Random } from '../../../src/base/random.ts'
import {
  randomChance,
  randomElement,
  randomIntBetween,
  shuffled,
} from '../../../src/testing/process/random-choices.ts'
import { exactlyOnce, group, limitedQueue, queue, replay, timers, transactions } from './client-features.ts'
import { backup, controllerTransfer, failover, reassignment, tiering, topics } from './operator-features.ts'
import { schedules } from './schedule-feature.ts'
import { randomSlowness, type Slowness } from './slowness.ts'

export const FEATURES = {
  ...{ group, queue, limitedQueue, replay, timers, schedules, transactions, exactlyOnce },
  ...{ topics, reassignment, controllerTransfer, failover, tiering, backup },
}

export type Feature = keyof typeof FEATURES

export const FEATURE_NAMES = Object.keys(FEATURES) as readonly Feature[]

export interface SlowPlan {
  readonly nodes: number
  readonly voters: number
  readonly slowness: Slowness
  /** They run at the same time. */
  readonly features: readonly Feature[]
  /** Whether the cluster is slow while it forms and creates the topics of the features. */
  readonly startsSlow: boolean
  readonly hasJournal: boolean
  /** Whether another client keeps sending and committing overlapping transactions, so that each write queues behind one. */
  readonly isBusy: boolean
}

export function slowPlan(random: Random): SlowPlan {
  const nodes = randomElement(random, [1, 2, 2, 3, 3, 3, 3, 4])
  return {
    nodes,
    voters: nodes >= 3 ? randomElement(random, [1, 3, 3]) : 1,
    slowness: randomSlowness(random, nodes),
    features: shuffled(random, FEATURE_NAMES).slice(0, randomIntBetween(random, 1, 3)),
    startsSlow: randomChance(random, 20),
    hasJournal: randomChance(random, 70),
    isBusy: randomChance(random, 30),
  }
}
