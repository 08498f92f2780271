// The plan of a seed with transactions. It keeps the random cluster, faults and operators, and replaces the topics and the load.
import type { Random } from '../../../src/base/random.ts'
import { retryTopicName } from '../../../src/model/queues/dead-letter-format.ts'
import { randomChance, randomElement, randomIntBetween } from '../../../src/testing/process/random-choices.ts'
import type { SimulationPlan, TopicPlan } from '../run/simulation-plan.ts'

/** The input of the workers. It keeps every record. */
export const ORDERS = 'tx-orders'
/** Written by producers and workers. It is compacted, or subject to retention and deletions, or both. */
export const BALANCES = 'tx-balances'
export const DEAD_LETTERS = 'tx-failed'
/** Deleted and created again while transactions write to it (TX-27). */
export const SCRATCH = 'tx-scratch'
/** Of ORDERS and of BALANCES. */
export const PARTITIONS = 2
export const GROUP = 'billing'

/** Segments roll by age, since a run writes too little to fill many of the smallest size. */
export const TINY_SEGMENTS = {
  'segment.bytes': '16384',
  'segment.ms': '700',
  'min.cleanable.dirty.ratio': '0',
}

export const KEEPS_ALL = {
  'segment.bytes': '16384',
  'cleanup.policy': 'delete',
  'retention.ms': '-1',
  'retention.bytes': '-1',
}

/** What the plans of transactions and of queues have in common. */
export function withCoordinators(plan: SimulationPlan, random: Random): SimulationPlan {
  const replicationFactor = Math.min(3, plan.nodes)
  return {
    ...plan,
    settings: {
      ...plan.settings,
      'offsets.topic.num.partitions': 1,
      'offsets.topic.replication.factor': replicationFactor,
      'transaction.state.log.num.partitions': randomElement(random, [1, 1, 2]),
      'transaction.state.log.replication.factor': replicationFactor,
      'group.consumer.session.timeout.ms': 2_000,
      'group.consumer.disconnect.grace.ms': randomElement(random, [0, 300]),
      'group.consumer.failover.grace.ms': 500,
      'log.cleaner.backoff.ms': randomElement(random, [100, 500]),
      'replica.fetch.wait.max.ms': 500,
    },
    // A transaction costs many events, so these runs are shorter and their faults denser.
    safetyMs: randomIntBetween(random, 5_000, 10_000),
    faultEveryMs: randomElement(random, [500, 1_000, 2_000]),
    faultLastsMs: randomElement(random, [300, 1_000, 3_000]),
    thinkMs: 120,
    producers: 0,
    consumers: 0,
    makesTopics: false,
    failsGrayly: false,
    // The internal topics may still be missing when the dead node is chosen.
    leavesOneDead: false,
  }
}

export function withTransactions(
  plan: SimulationPlan,
  random: Random,
  workers: number = randomElement(random, [0, 2, 2]),
): SimulationPlan {
  const topics = randomTopics(plan, random, workers > 0)
  return {
    ...withCoordinators(plan, random),
    topics,
    transactions: {
      producerIds: randomElement(random, [
        [null, null],
        [null, 'till'],
        [null, 'till', 'till'],
      ]),
      workers,
      timeoutMs: randomElement(random, [1_000, 3_000]),
      recordKeys: randomElement(random, [2, 8]),
      hasOperator: randomChance(random, 50),
      recreatesTopic: plan.makesTopics,
      isolatesLeaderAtMarker: mayIsolateLeader(plan) ? randomIntBetween(random, 3, 25) : null,
    },
  }
}

/** Beside a lost disk, an isolated leader could be one failure too many. */
export function mayIsolateLeader({ faults }: SimulationPlan): boolean {
  return faults.includes('partition') && !faults.includes('wipe')
}

function randomTopics(plan: SimulationPlan, random: Random, hasWorkers: boolean): readonly TopicPlan[] {
  const first: TopicPlan = { ...plan.topics[0]!, partitions: PARTITIONS, usedBy: 'transactions' }
  const keepsAll = { ...first.configs, ...KEEPS_ALL }
  const cleaned = {
    ...first.configs,
    ...TINY_SEGMENTS,
    'cleanup.policy': plan.deletesRecords ? randomElement(random, ['delete', 'compact,delete']) : 'compact',
    'delete.retention.ms': randomElement(random, ['0', '500']),
  }
  const failureTopics = hasWorkers ? [DEAD_LETTERS, retryTopicName(ORDERS, GROUP)] : []
  return [
    { ...first, name: ORDERS, configs: keepsAll },
    { ...first, name: BALANCES, configs: cleaned },
    ...failureTopics.map((name) => ({ ...first, name, configs: keepsAll, partitions: 1 })),
  ]
}
