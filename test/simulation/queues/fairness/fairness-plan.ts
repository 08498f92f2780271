// The plan of a seed whose workers share the limits of one queue, with priorities and jobs of very different lengths.
import type { Random } from '../../../../src/base/random.ts'
import {
  randomChance,
  randomElement,
  randomIntBetween,
  shuffled,
} from '../../../../src/testing/process/random-choices.ts'
import type { QueueControls } from '../../run/simulation-plan.ts'

export const CONCURRENCIES = [1, 1, 2, 5, 20] as const

export interface FairnessTopic {
  readonly name: string
  readonly partitions: number
  /** Each job takes between half of this and all of it, and at least 1 ms. */
  readonly jobMs: number
}

export interface FairnessWorker {
  /** The most urgent first. */
  readonly topics: readonly string[]
  readonly concurrency: number
}

export interface FairnessPlan {
  readonly nodes: number
  readonly topics: readonly FairnessTopic[]
  readonly workers: readonly FairnessWorker[]
  readonly controls: QueueControls
  readonly durationMs: number
}

export function fairnessPlan(random: Random): FairnessPlan {
  const lengths = shuffled(random, [
    [1, 20],
    [1, 200, 1_500],
    [3_000, 10_000, 60_000],
  ])
  const topics = ['urgent', 'normal', 'bulk'].map((name, i) => ({
    name,
    partitions: randomElement(random, [1, 2, 6]),
    jobMs: randomElement(random, lengths[i]!),
  }))
  const names = topics.map(({ name }) => name)
  const workers = shuffled(random, names)
    .slice(0, randomIntBetween(random, 2, 3))
    .map((own) => ({
      topics: names.filter((name) => name === own || randomChance(random, 25)),
      concurrency: randomElement(random, CONCURRENCIES),
    }))
  return {
    nodes: randomElement(random, [1, 2, 3]),
    topics,
    workers,
    controls: {
      ordersByKey: randomChance(random, 25),
      concurrencyLimit: randomElement(random, [null, null, null, 1, 3, 8]),
      ratePerSecond: randomElement(random, [null, null, 1, 4, 4, 100]),
      ...(randomChance(random, 30) && { burst: randomElement(random, [1, 20]) }),
    },
    durationMs: 20_000 + Math.max(...topics.map(({ jobMs }) => jobMs)),
  }
}
