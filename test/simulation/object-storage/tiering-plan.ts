// The plan of a seed with an object store: a short run with transactions, whose topics are tiered and backed up.
import type { Random } from '../../../src/base/random.ts'
import { randomChance, randomElement, randomIntBetween } from '../../../src/testing/process/random-choices.ts'
import {
  type SimulationPlan,
  STORE_FAULTS,
  type StoreFault,
  type TieringPlan,
  type TopicPlan,
} from '../run/simulation-plan.ts'
import { BALANCES, KEEPS_ALL, ORDERS, withTransactions } from '../transactions/transaction-plan.ts'

export const BUCKET = 'store'
export const STORE_URL = `memory://${BUCKET}`
/** One tiered partition, written without transactions. */
export const EVENTS = 'tiered-events'
export const EVENT_VALUE_BYTES = 600
/** With the header of a batch of its own. */
export const EVENT_MAX_BYTES = EVENT_VALUE_BYTES + 90

export function withTiering(base: SimulationPlan, random: Random): SimulationPlan {
  const hasBackups = randomChance(random, 60)
  const workers = hasBackups && randomChance(random, 25) ? 1 : 0
  const plan = withTransactions(withFewerNodes(base), random, workers)
  const restore = { nodes: randomElement(random, [1, 2, 3]), hasStore: randomChance(random, 75) }
  const tiering: TieringPlan = {
    storeFaults: STORE_FAULTS.filter((name) => randomChance(random, 40) && isPossible(name, plan)),
    storeDelayMs: randomElement(random, [1, 10, 40]),
    listingPageSize: randomElement(random, [7, 1_000]),
    retentionBytes: randomElement(random, [null, 6_000, 15_000]),
    switchesTiering: randomChance(random, 20),
    replacesReplicas: plan.nodes > 1 && !plan.movesReplicas && randomChance(random, 60),
    hasBackups,
    hasGroup: hasBackups && workers === 0 && randomChance(random, 40),
    restore: hasBackups && randomChance(random, 30) ? restore : null,
  }
  return {
    ...plan,
    tiering,
    topics: randomTopics(plan, tiering, random),
    settings: { ...plan.settings, ...randomSettings(tiering, random) },
    transactions: { ...plan.transactions!, producerIds: plan.transactions!.producerIds.slice(0, 2) },
    safetyMs: randomIntBetween(random, 3_000, 5_000),
    // A record needs a quiet second to get into the store and off the disks.
    faultEveryMs: randomElement(random, [800, 1_500, 3_000]),
    faultLastsMs: randomElement(random, [200, 700]),
  }
}

export function storeSettings({ tiering }: SimulationPlan): Readonly<Record<string, string>> {
  return tiering === undefined ? {} : { 'remote.storage.url': STORE_URL }
}

/** Each node applies every commit of an upload, so those that the plan does not need only cost time. */
function withFewerNodes(plan: SimulationPlan): SimulationPlan {
  const { replicationFactor, observers = 0 } = plan.topics[0]!
  const needed = Math.max(3, replicationFactor + observers, (plan.hosts ?? plan.racks ?? 0) + 1)
  return { ...plan, nodes: Math.min(plan.nodes, needed), voters: Math.min(plan.voters, 3) }
}

/** A plan without kills may not survive one, and beside a lost disk any other fault of a node could be one too many. */
function isPossible(name: StoreFault, { faults }: SimulationPlan): boolean {
  if (name === 'writer-dies' && !faults.includes('kill')) return false
  return !name.startsWith('writer') || !faults.includes('wipe')
}

function randomSettings({ hasBackups }: TieringPlan, random: Random): Record<string, number> {
  return {
    'remote.log.object.bytes': randomElement(random, [1_024, 4_096, 16_384]),
    'remote.log.upload.interval.ms': randomElement(random, [300, 1_000]),
    'remote.log.manager.task.interval.ms': randomElement(random, [150, 400]),
    'remote.log.manager.copier.thread.pool.size': randomElement(random, [1, 8]),
    'log.retention.check.interval.ms': randomElement(random, [300, 1_000]),
    'remote.storage.cleanup.interval.ms': randomElement(random, [200, 600]),
    'remote.storage.delete.delay.ms': randomElement(random, [0, 300]),
    'remote.storage.claim.wait.ms': 500,
    'remote.storage.check.interval.ms': 5_000,
    'log.cleaner.backoff.ms': randomElement(random, [500, 1_500]),
    'replica.high.watermark.checkpoint.interval.ms': randomElement(random, [1_000, 5_000]),
    'backup.interval.ms': hasBackups && randomChance(random, 20) ? 1_500 : 0,
    'backup.retention.count': randomElement(random, [1, 2]),
    'backup.stall.timeout.ms': randomElement(random, [2_000, 60_000]),
  }
}

function randomTopics(
  { topics }: SimulationPlan,
  { retentionBytes }: TieringPlan,
  random: Random,
): readonly TopicPlan[] {
  const orders = topics.find(({ name }) => name === ORDERS)!
  const configs = { ...orders.configs, ...KEEPS_ALL, 'retention.bytes': String(retentionBytes ?? -1) }
  return [...topics, { ...orders, name: EVENTS, partitions: 1, configs }].map((topic) => {
    const isTiered =
      topic.name === EVENTS ||
      ([ORDERS, BALANCES].includes(topic.name) &&
        topic.configs['cleanup.policy'] === 'delete' &&
        randomChance(random, 80))
    return isTiered ? { ...topic, configs: { ...topic.configs, ...tieredConfigs(random) } } : topic
  })
}

function tieredConfigs(random: Random): Record<string, string> {
  return {
    'remote.storage.enable': 'true',
    'segment.ms': randomElement(random, ['700', '2000']),
    ...randomElement<Record<string, string>>(random, [
      { 'local.retention.bytes': '0' },
      { 'local.retention.bytes': '1000' },
      { 'local.retention.ms': '500' },
    ]),
  }
}
