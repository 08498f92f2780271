// The plan of a seed with conditional appends and reads by key. It keeps the random cluster, faults and operators, and replaces the
// topics and the load.
import type { Random } from '../../../src/base/random.ts'
import { NODE_SETTINGS } from '../../../src/core/metadata/settings/node-settings.ts'
import { KEY_INDEX, KEY_INDEX_COMPACTION_LAG_MIN_MS } from '../../../src/model/keys.ts'
import { randomChance, randomElement, randomIntBetween } from '../../../src/testing/process/random-choices.ts'
import type { SimulationPlan, TopicPlan } from '../run/simulation-plan.ts'
import { KEEPS_ALL, TINY_SEGMENTS, withCoordinators } from '../transactions/transaction-plan.ts'

/** Has a key index. It may be compacted, and subject to retention and deletions. */
export const ACCOUNTS = 'tk-accounts'
/** Has one partition and no index, and keeps every record. */
export const EVENTS = 'tk-events'

/** An indexed topic compacts and erases only records that are ten minutes old, so in such a run all wall clocks advance in these steps. */
export const CLOCK_STEP_MS = KEY_INDEX_COMPACTION_LAG_MIN_MS / 2
export const ERASE_MAX_LAG_MS = 6 * CLOCK_STEP_MS
const NEVER_MS = 365 * 86_400_000

export function withKeys(plan: SimulationPlan, random: Random): SimulationPlan {
  const coordinated = withCoordinators(plan, random)
  const isCompacted = randomChance(random, 50)
  return {
    ...coordinated,
    topics: randomTopics(plan, random, isCompacted),
    settings: {
      ...coordinated.settings,
      'key.index.max.bytes': NODE_SETTINGS['key.index.max.bytes'].min,
      'log.cleaner.erase.max.lag.ms': ERASE_MAX_LAG_MS,
      'log.retention.check.interval.ms': coordinated.settings['log.retention.check.interval.ms'] ?? 2_000,
      // Bounds the wait for a transaction that a dead leader of the timer topic has left open.
      'transaction.max.timeout.ms': 5_000,
      'timer.topic.num.partitions': 1,
      'timer.topic.replication.factor': Math.min(3, plan.nodes),
    },
    safetyMs: randomIntBetween(random, 3_000, 6_000),
    faultEveryMs: randomElement(random, [700, 1_500]),
    faultLastsMs: randomElement(random, [300, 300, 1_500]),
    // An indexed topic refuses them.
    addsPartitions: false,
    keys: {
      hotKeys: randomElement(random, [1, 3, 6]),
      isCompacted,
      hasTransactions: randomChance(random, 60),
      hasOperator: randomChance(random, 40),
      lostResponsePercent: plan.faults.length === 0 ? 0 : randomElement(random, [0, 3, 8]),
      hasErasures: randomChance(random, 50),
    },
  }
}

function randomTopics(plan: SimulationPlan, random: Random, isCompacted: boolean): readonly TopicPlan[] {
  const first: TopicPlan = { ...plan.topics[0]!, usedBy: 'keys' }
  const compacts = plan.deletesRecords ? 'compact,delete' : 'compact'
  // A table goes by its own clock to tell whether it may have missed a tombstone.
  const expiresTombstones = !plan.faults.includes('clock') && plan.clocksAheadMs === undefined
  const configs = {
    ...first.configs,
    ...TINY_SEGMENTS,
    // A run writes too little for the limits of the other seeds.
    ...(plan.deletesRecords && { 'retention.bytes': '3000' }),
    [KEY_INDEX]: 'true',
    'cleanup.policy': isCompacted ? compacts : 'delete',
    'min.compaction.lag.ms': String(KEY_INDEX_COMPACTION_LAG_MIN_MS),
    'delete.retention.ms': String(expiresTombstones ? 2 * CLOCK_STEP_MS : NEVER_MS),
  }
  return [
    { ...first, name: ACCOUNTS, partitions: randomElement(random, [1, 2]), configs },
    { ...first, name: EVENTS, partitions: 1, configs: { ...first.configs, ...KEEPS_ALL } },
  ]
}
