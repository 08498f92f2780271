// The plan of a seed with an operator: the first size of the cluster, its topics, and how many steps the operator takes.
import type { Random } from '../../../src/base/random.ts'
import type { FaultName } from '../../../src/testing/cluster/faults.ts'
import { randomChance, randomElement, randomIntBetween } from '../../../src/testing/process/random-choices.ts'
import { STORE_URL } from '../object-storage/tiering-plan.ts'
import type { SimulationPlan } from '../run/simulation-plan.ts'

/** Has the default replication factor. */
export const ORDERS = 'orders'
/** Like ORDERS, and tiered. */
export const EVENTS = 'events'
/** Its owner asked for one replica. */
export const CACHE = 'cache'

/** The node ids from 1 to this can be used. */
export const MACHINES = 7

/** These destroy nothing that was fsynced, so every loss is the result of a step. */
const HARMLESS_FAULTS: readonly FaultName[] = [
  'kill',
  'power-loss',
  'restart',
  'pause',
  'partition',
  'cut',
  'break',
  'slow-link',
  'slow-disk',
]

export interface OperationsPlan
  extends Pick<
    SimulationPlan,
    'latency' | 'bytesPerMs' | 'disk' | 'faults' | 'faultEveryMs' | 'faultLastsMs'
  > {
  readonly firstNodes: number
  /** Further nodes are only brokers. */
  readonly controllersMax: number
  readonly topics: readonly string[]
  readonly steps: number
  readonly settings: Readonly<Record<string, string | number>>
}

export function operationsPlan(base: SimulationPlan, random: Random): OperationsPlan {
  const hasStore = randomChance(random, 40)
  const hasCache = randomChance(random, 25)
  const { latency, bytesPerMs, disk } = base
  const drawnSettings = Object.entries(base.settings).filter(([name]) =>
    /^(?:broker|controller|controlled|metadata|log\.journal|log\.tail)\./.test(name),
  )
  return {
    latency,
    bytesPerMs,
    disk,
    faults: base.faults.filter((name) => HARMLESS_FAULTS.includes(name)),
    faultEveryMs: randomElement(random, [300, 1_000]),
    faultLastsMs: randomElement(random, [200, 1_000]),
    firstNodes: randomElement(random, [1, 1, 1, 2, 3, 3, 3, 5]),
    controllersMax: randomElement(random, [3, 3, 5]),
    topics: [ORDERS, ...(hasStore ? [EVENTS] : []), ...(hasCache ? [CACHE] : [])],
    steps: randomIntBetween(random, 1, 3),
    settings: {
      ...Object.fromEntries(drawnSettings),
      'replica.lag.time.max.ms': 2_000,
      'recovery.cleanup.hold.ms': 2_000,
      'offsets.topic.num.partitions': 1,
      'transaction.state.log.num.partitions': 1,
      'timer.topic.num.partitions': 1,
      ...(hasStore && {
        'remote.storage.url': STORE_URL,
        'remote.storage.claim.wait.ms': 1_000,
        'remote.log.upload.interval.ms': 1_000,
        'remote.log.manager.task.interval.ms': 400,
        'log.retention.check.interval.ms': 500,
        'remote.storage.cleanup.interval.ms': 2_000,
        'remote.storage.delete.delay.ms': randomElement(random, [0, 1_000]),
      }),
    },
  }
}
