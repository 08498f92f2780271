// The plan of a seed with standbys: the two regions, the topics, and what happens after the loss of the first region.
import type { Random } from '../../../src/base/random.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { WAIT_FOR_QUEUES } from '../../../src/model/queues/queue-policy.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import type { FaultName } from '../../../src/testing/cluster/faults.ts'
import { randomChance, randomElement } from '../../../src/testing/process/random-choices.ts'
import { STORE_URL } from '../object-storage/tiering-plan.ts'
import { CRASHES, type SimulationPlan } from '../run/simulation-plan.ts'
import { KEEPS_ALL, TINY_SEGMENTS } from '../transactions/transaction-plan.ts'

/** The input of the group. In some seeds it is tiered. */
export const ORDERS = 'orders'
/** The input of the queue, and the target of the timers. */
export const JOBS = 'jobs'
/** Of the group and of the queue, and the target of the schedule. */
export const OUTPUTS = 'outputs'
/** Compacted, with hot keys and tombstones. */
export const TABLE = 'table'
/** Subject to a short retention and to deletions. */
export const RECENT = 'recent'
/** Created and given more partitions under load. */
export const LATE = 'late'

export const GROUP = 'billing'
export const QUEUE = 'mail'

/** The others destroy fsynced records, move timers by an hour, or outlast the run. */
const FAULTS: readonly FaultName[] = [
  'kill',
  'kill-all',
  'power-loss',
  'power-loss-all',
  'stop-power-loss',
  'restart',
  'restart-all',
  'pause',
  'pause-kill',
  'partition',
  'cut',
  'break',
  'slow-link',
  'slow-disk',
  'short-writes',
  'failed-sync',
  'full-disk',
]
const STANDBY_FAULTS: readonly FaultName[] = ['kill', 'power-loss', 'pause', 'slow-disk', 'full-disk']

export interface StandbyPlan
  extends Pick<
    SimulationPlan,
    'latency' | 'bytesPerMs' | 'disk' | 'faults' | 'faultEveryMs' | 'faultLastsMs'
  > {
  readonly ordinaryNodes: number
  readonly standbys: number
  /** One way between the regions. */
  readonly distanceMs: number
  readonly standbyClockAheadMs: number
  /** Only the standbys get these, in addition to `faults`. */
  readonly standbyFaults: readonly FaultName[]
  readonly cutsLinks: boolean
  /** On a standby. It must repair them before the region is lost. */
  readonly flipsBits: boolean
  readonly addsStandbysUnderLoad: boolean
  /** Records are deleted just before the region is lost, and none afterwards. So the recovered log stays longer at its start. */
  readonly deletesAfterPoint: boolean
  readonly isExactlyOnce: boolean
  readonly flushesRarely: boolean
  /** These get tiny segments. Not all in each run, because compaction causes most of its events. */
  readonly compactedInternalTopics: readonly string[]
  /** What the lost nodes do after the first recovery. All but `gone` begin with their return as standbys. */
  readonly ending: 'gone' | 'standbys' | 'promoted' | 'second failover' | 'moved back' | 'back twice'
  readonly topics: readonly {
    readonly name: string
    readonly partitions: number
    readonly configs: Readonly<Record<string, string>>
  }[]
  readonly settings: Readonly<Record<string, string | number>>
}

export function standbyPlan(base: SimulationPlan, random: Random, only?: readonly FaultName[]): StandbyPlan {
  const { latency, bytesPerMs, disk } = base
  const isAllowed = (name: FaultName): boolean => only?.includes(name) ?? true
  const flushesRarely = randomChance(random, 25)
  const hasStore = randomChance(random, 25)
  const flipsBits = randomChance(random, 15) && isAllowed('bit-flip')
  const deletesAfterPoint = randomChance(random, 50)
  const drawnSettings = Object.entries(base.settings).filter(([name]) =>
    /^(?:broker|controller|controlled|metadata|log\.journal|log\.tail|replica\.(?:high|fetch\.max))\./.test(
      name,
    ),
  )
  return {
    ...{ latency, bytesPerMs, disk, flushesRarely, flipsBits, deletesAfterPoint },
    // A replica that fsyncs rarely may lose committed records in a crash. A standby may not lose its point.
    faults: base.faults.filter((name) => FAULTS.includes(name) && !(flushesRarely && CRASHES.includes(name))),
    standbyFaults: STANDBY_FAULTS.filter((name) => randomChance(random, 40) && isAllowed(name)),
    cutsLinks: randomChance(random, 80) && isAllowed('cut'),
    faultEveryMs: randomElement(random, [700, 1_500, 3_000]),
    faultLastsMs: randomElement(random, [200, 1_000]),
    ordinaryNodes: randomElement(random, [1, 3, 3]),
    standbys: randomElement(random, [1, 1, 2]),
    distanceMs: randomElement(random, [10, 50]),
    standbyClockAheadMs: randomElement(random, [0, 0, 1_500, -1_500]),
    addsStandbysUnderLoad: randomChance(random, 30),
    isExactlyOnce: randomChance(random, 60),
    ending: randomElement(random, [
      'gone',
      'gone',
      'standbys',
      'promoted',
      'second failover',
      'moved back',
      'moved back',
      'back twice',
    ]),
    compactedInternalTopics: [OFFSETS_TOPIC, TIMERS_TOPIC, TRANSACTIONS_TOPIC].filter((topic) =>
      randomChance(random, topic === TRANSACTIONS_TOPIC ? 15 : 50),
    ),
    topics: randomTopics(random, { flushesRarely, hasStore }),
    settings: {
      ...Object.fromEntries(drawnSettings),
      'standby.point.interval.ms': randomElement(random, [300, 1_000, 2_000]),
      'replica.lag.time.max.ms': 2_000,
      'replica.fetch.wait.max.ms': 500,
      'recovery.cleanup.hold.ms': deletesAfterPoint ? 3_600_000 : randomElement(random, [0, 2_000]),
      'offsets.topic.num.partitions': 1,
      'transaction.state.log.num.partitions': 1,
      'timer.topic.num.partitions': 1,
      'transaction.max.timeout.ms': 5_000,
      'group.consumer.session.timeout.ms': 2_000,
      'group.consumer.failover.grace.ms': 500,
      'log.cleaner.backoff.ms': randomElement(random, [200, 700]),
      'log.retention.check.interval.ms': randomElement(random, [300, 1_000]),
      ...(flipsBits && { 'log.scrub.interval.ms': 2_000, 'log.scrub.bytes.per.second': 16 * 1024 * 1024 }),
      ...(hasStore && {
        'remote.storage.url': STORE_URL,
        'remote.storage.claim.wait.ms': 500,
        'remote.log.upload.interval.ms': 700,
        'remote.log.manager.task.interval.ms': 400,
        'remote.storage.cleanup.interval.ms': 1_000,
        'remote.storage.delete.delay.ms': randomElement(random, [1_000, 60_000]),
      }),
    },
  }
}

function randomTopics(
  random: Random,
  { flushesRarely, hasStore }: { readonly flushesRarely: boolean; readonly hasStore: boolean },
): StandbyPlan['topics'] {
  // The shorter one is below a standby's usual lag.
  const retentionMs = randomElement(random, ['100', '1200', '1200'])
  const tiered = { 'remote.storage.enable': 'true', 'segment.ms': '700', 'local.retention.ms': retentionMs }
  const waiting = { ...TINY_SEGMENTS, 'retention.ms': retentionMs, [WAIT_FOR_QUEUES]: 'true' }
  const compacted = {
    ...TINY_SEGMENTS,
    'cleanup.policy': 'compact',
    'delete.retention.ms': randomElement(random, ['0', '500']),
  }
  return [
    { name: ORDERS, partitions: 2, configs: { ...KEEPS_ALL, ...(hasStore && tiered) } },
    { name: JOBS, partitions: 1, configs: randomChance(random, 60) ? waiting : KEEPS_ALL },
    { name: OUTPUTS, partitions: 1, configs: KEEPS_ALL },
    { name: TABLE, partitions: 1, configs: compacted },
    {
      name: RECENT,
      partitions: 1,
      configs: { ...TINY_SEGMENTS, 'retention.ms': randomElement(random, ['1500', '-1']) },
    },
  ].map((topic) => ({
    ...topic,
    configs: { ...topic.configs, ...(flushesRarely && { 'flush.messages': '1000000' }) },
  }))
}
