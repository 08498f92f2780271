// The plan of one seed: size and settings of the cluster, load, faults and their frequency. Everything is drawn, so each run tests
// another combination (swarm testing, SIM-9). A new choice draws last or from a stream of its own, so that earlier seeds keep
// their runs.
import type { Random } from '../../../src/base/random.ts'
import { FAULT_NAMES, type FaultName } from '../../../src/testing/cluster/faults.ts'
import { randomChance, randomElement, randomIntBetween } from '../../../src/testing/process/random-choices.ts'
import type { EnvironmentConfig } from '../../../src/testing/simulation/simulation-environment.ts'
import type { Slowness } from '../slow/slowness.ts'

/** Faults that were added later. They are drawn last. */
const LATER_FAULTS: readonly FaultName[] = ['dead-flip', 'stop-power-loss', 'foreign-files', 'blackout']
/** In a cluster of one node, these would lose records for good. */
const NEEDS_ANOTHER: readonly FaultName[] = ['wipe', 'bit-flip', 'dead-flip']

export interface TopicPlan {
  readonly name: string
  readonly partitions: number
  readonly replicationFactor: number
  /** Asynchronous replicas besides the replication factor; default 0. */
  readonly observers?: number
  readonly configs: Readonly<Record<string, string>>
  /** Absent: the recorded producers and consumers use the topic. */
  readonly usedBy?: 'sessions' | 'groups' | 'transactions' | 'queues' | 'keys'
}

export interface TransactionsPlan {
  /** The transactional id of each producer; null for automatic ids. */
  readonly producerIds: readonly (string | null)[]
  readonly workers: number
  readonly timeoutMs: number
  readonly recordKeys: number
  /** Whether an operator moves leaders and coordinators, and aborts transactions. */
  readonly hasOperator: boolean
  readonly recreatesTopic: boolean
  /** The leader that appends the nth marker of the run loses its links; null for none. */
  readonly isolatesLeaderAtMarker: number | null
}

/** The options of a worker that decide how its group treats records. */
export interface WorkerPolicy {
  readonly attempts: number
  readonly backoffMs: number
  readonly backoffMaxMs: number
  readonly lockMs: number
}

/** Strikes the leader that confirms the nth accept of the run, or that begins to publish the nth timer. */
export interface TimedFault {
  readonly step: 'accept' | 'publication'
  readonly nth: number
  readonly effect: 'kill' | 'isolate'
}

/** The same for all workers. */
export interface QueueControls {
  readonly ordersByKey: boolean
  readonly concurrencyLimit: number | null
  readonly ratePerSecond: number | null
  /** Of the rate limit; absent: the default. */
  readonly burst?: number
}

export interface QueuesPlan {
  /** The group of each worker. */
  readonly workerGroups: readonly string[]
  /** A worker starts with any of these, and so changes the policy of its group. */
  readonly policies: readonly WorkerPolicy[]
  readonly controls: QueueControls
  readonly failurePercent: number
  /** How many operations of a producer concern timers. */
  readonly timerPercent: number
  /** Whether an operator moves leaders and coordinators. */
  readonly hasOperator: boolean
  readonly timedFaults: readonly TimedFault[]
}

export interface KeysPlan {
  /** How many keys get most of the writes. */
  readonly hotKeys: number
  readonly isCompacted: boolean
  readonly hasErasures: boolean
  /** Whether transactions and timers write the keys too. */
  readonly hasTransactions: boolean
  /** Whether an operator moves leaders. */
  readonly hasOperator: boolean
  /** How often a writer loses its connections just when its item is committed. */
  readonly lostResponsePercent: number
}

export const STORE_FAULTS = [
  'down',
  'denied',
  'slow',
  'errors',
  'lost-responses',
  'late',
  'one-node',
  'writer-stalls',
  'writer-dies',
] as const

export type StoreFault = (typeof STORE_FAULTS)[number]

export interface TieringPlan {
  readonly storeFaults: readonly StoreFault[]
  readonly storeDelayMs: number
  readonly listingPageSize: number
  /** `retention.bytes` of the events; null for no limit. */
  readonly retentionBytes: number | null
  /** Whether an operator pauses the uploads of the events, and turns its tiering off and on. */
  readonly switchesTiering: boolean
  /** Whether an operator adds empty replicas to partitions with history in the store, and elects them. */
  readonly replacesReplicas: boolean
  readonly hasBackups: boolean
  /** Whether a group commits offsets of the events outside of transactions. */
  readonly hasGroup: boolean
  /** The cluster into which a backup is restored at the end; null for none. */
  readonly restore: { readonly nodes: number; readonly hasStore: boolean } | null
}

export interface SimulationPlan extends EnvironmentConfig {
  readonly settings: Readonly<Record<string, number>>
  readonly topics: readonly TopicPlan[]
  /** Virtual milliseconds with faults. */
  readonly safetyMs: number
  /** Whether one node may stay away for good in the end, when the others could go on without it. */
  readonly leavesOneDead: boolean
  readonly producers: number
  readonly consumers: number
  /** Mean milliseconds between two operations of one client. */
  readonly thinkMs: number
  readonly recordsPerSendMax: number
  readonly valuePadding: number
  /** How many keys the records have that producers send to each partition; null: they have none, and nothing is compacted. */
  readonly recordKeys: number | null
  readonly deliveryTimeoutMs: number
  readonly makesTopics: boolean
  /** Whether records leave the logs while the run goes on: by age and size, and by request. */
  readonly deletesRecords: boolean
  /** Whether an operator promotes and demotes replicas. */
  readonly changesRoles: boolean
  /** Whether an operator changes flush.messages; only without crashes, which can lose what is only written. */
  readonly changesFlush: boolean
  /** Whether an operator moves replicas to other brokers, and cancels that. */
  readonly movesReplicas: boolean
  /** Whether an operator moves the controller, takes and gives votes, and replaces voters that lost their disks. */
  readonly changesVoters: boolean
  /** Whether some consumers read from followers and observers. */
  readonly readsReplicas: boolean
  /** Whether an operator cordons, drains, stops and unregisters brokers; absent: no. */
  readonly removesBrokers?: boolean
  /** Whether an operator changes settings of brokers and what moves may copy; absent: no. */
  readonly changesSettings?: boolean
  /** Whether an operator gives topics more partitions; absent: no. */
  readonly addsPartitions?: boolean
  /** How far the wall clock of each node is ahead from its first start on; absent: all begin right. */
  readonly clocksAheadMs?: readonly number[]
  /** Whether a partition must go on without a link or a disk, once all other faults are over; absent: no. */
  readonly failsGrayly?: boolean
  /** Clients log in and are bound by rules, and by this quota unless it is null; absent: the cluster is open. */
  readonly access?: { readonly bytesPerSecond: number | null }
  /** Absent: the run has no transactions. */
  readonly transactions?: TransactionsPlan
  /** Absent: the run has no queues and no timers. */
  readonly queues?: QueuesPlan
  /** Absent: the run has no conditional appends and no reads by key. */
  readonly keys?: KeysPlan
  /** Absent: the cluster has no object store. */
  readonly tiering?: TieringPlan
  /** Lasts as long as the faults. */
  readonly slowness?: Slowness
  /** Whether disks also hang or turn slow, and ports close, during the faults. */
  readonly halfBreaks?: true
}

/**
 * Draws the plan of a seed.
 * @param streams the random streams of the seed
 * @param only replays the seed with these faults alone
 */
export function planOf(
  streams: { readonly stream: (name: string) => Random },
  only?: readonly FaultName[],
): SimulationPlan {
  const drawn = drawPlan(streams.stream('plan'), only)
  const operated = withOperator(drawn, streams.stream('operator'))
  const moved = withMoves(operated, streams.stream('moves'))
  const controlled = withQuorumOperator(moved, streams.stream('controller'))
  const placed = withRacks(controlled, streams.stream('zones'))
  const reading = withReplicaReads(placed, streams.stream('reads'))
  const removing = withBrokerRemoval(reading, streams.stream('removals'))
  const setting = withSettingsOperator(removing, streams.stream('settings'))
  const growing = withGrowth(setting, streams.stream('growth'))
  const hosted = withHosts(growing, streams.stream('hosts'))
  const failing = withGrayFailure(hosted, streams.stream('gray'))
  const timed = withWrongClocks(failing, streams.stream('clocks'))
  const journaled = withJournal(timed, streams.stream('journal'))
  const locked = withAccess(withSteadyLinks(journaled, streams.stream('links')), streams.stream('access'))
  if (randomChance(streams.stream('sessions'), 25)) return withSideTopic(locked, 'sessions')
  return withGroup(locked, streams.stream('groups'))
}

/** Brokers push records only over links whose latency is mostly distance. */
function withSteadyLinks(plan: SimulationPlan, random: Random): SimulationPlan {
  const { meanMs } = plan.latency
  return meanMs > 1 && randomChance(random, 60)
    ? { ...plan, latency: { minMs: 0.75 * meanMs, meanMs } }
    : plan
}

/** Journals that wrap, fill up and are bypassed within a run, and sometimes none. */
function withJournal(plan: SimulationPlan, random: Random): SimulationPlan {
  const settings = {
    ...plan.settings,
    'log.journal.bytes': randomElement(random, [0, 16, 64, 64, 256, 256]) * 1024,
    'log.journal.buffer.bytes': randomElement(random, [8, 64]) * 1024,
    'log.journal.append.max.bytes': randomElement(random, [300, 2_000, 32_768]),
    'log.journal.checkpoint.interval.ms': randomElement(random, [200, 2_000, 60_000]),
  }
  return { ...plan, settings }
}

function withAccess(plan: SimulationPlan, random: Random): SimulationPlan {
  if (!randomChance(random, 15)) return plan
  return { ...plan, access: { bytesPerSecond: randomElement(random, [null, 5_000, 50_000]) } }
}

/** A consumer group, with times so short that faults cost members their partitions. */
function withGroup(plan: SimulationPlan, random: Random): SimulationPlan {
  if (!randomChance(random, 33)) return plan
  const settings = {
    ...plan.settings,
    'offsets.topic.num.partitions': 1,
    'offsets.topic.replication.factor': Math.min(3, plan.nodes),
    'group.consumer.session.timeout.ms': randomElement(random, [2_000, 6_000]),
    'group.consumer.disconnect.grace.ms': randomElement(random, [0, 300, 1_000]),
    'group.consumer.failover.grace.ms': randomElement(random, [500, 3_000]),
  }
  // The internal topic may still be missing when the dead node is chosen.
  return { ...withSideTopic(plan, 'groups'), settings, leavesOneDead: false }
}

/** A topic like the first for other clients. It is not compacted, because their checkers expect every offset. */
function withSideTopic(plan: SimulationPlan, usedBy: NonNullable<TopicPlan['usedBy']>): SimulationPlan {
  const first = plan.topics[0]!
  const configs = { ...first.configs, 'cleanup.policy': 'delete' }
  return { ...plan, topics: [...plan.topics, { ...first, name: usedBy, partitions: 3, configs, usedBy }] }
}

/** @param only replays the seed with these faults alone */
export function drawPlan(random: Random, only: readonly FaultName[] = FAULT_NAMES): SimulationPlan {
  const nodes = randomElement(random, [1, 2, 3, 3, 3, 3, 3, 3, 4, 5])
  const voters = nodes >= 5 ? randomElement(random, [3, 5]) : nodes >= 3 ? 3 : 1
  const isPossible = (name: FaultName): boolean =>
    only.includes(name) && (nodes > 1 || !NEEDS_ANOTHER.includes(name))
  const drawn = FAULT_NAMES.filter((name) => !LATER_FAULTS.includes(name) && randomChance(random, 45))
  const faults = drawn.filter(isPossible)
  const isFast = randomChance(random, 50)
  const plan: SimulationPlan = {
    nodes,
    voters,
    settings: drawSettings(random, isFast),
    topics: Array.from({ length: randomIntBetween(random, 1, 2) }, (_, i) =>
      drawTopic(random, { nodes, name: `t${i + 1}` }),
    ),
    latency: randomElement(random, [
      { minMs: 0.1, meanMs: 0.5 },
      { minMs: 0.5, meanMs: 3 },
      { minMs: 2, meanMs: 20 },
    ]),
    bytesPerMs: randomElement(random, [Number.MAX_SAFE_INTEGER, 100_000, 2_000]),
    disk: randomElement(random, [
      { syncMs: 0.5, otherMs: 0.05 },
      { syncMs: 3, otherMs: 0.3 },
      { syncMs: 25, otherMs: 1 },
    ]),
    faults,
    faultEveryMs: randomElement(random, [500, 1_500, 4_000]),
    faultLastsMs: randomElement(random, [300, 1_500, 5_000]),
    safetyMs: randomIntBetween(random, 8_000, 24_000),
    leavesOneDead: randomChance(random, 40),
    producers: randomIntBetween(random, 1, 3),
    consumers: randomIntBetween(random, 1, 2),
    thinkMs: randomElement(random, [5, 30, 120]),
    recordsPerSendMax: randomElement(random, [1, 5, 30]),
    valuePadding: randomElement(random, [0, 50, 600]),
    recordKeys: null,
    deliveryTimeoutMs: randomElement(random, [1_500, 5_000, 15_000]),
    makesTopics: randomChance(random, 30),
    deletesRecords: false,
    changesRoles: false,
    changesVoters: false,
    readsReplicas: false,
    changesFlush: false,
    movesReplicas: false,
  }
  // Later additions, drawn last.
  const deleting = randomChance(random, 35) ? withDeletion(random, plan) : plan
  const isLoose = randomChance(random, 15)
  const flushing = isLoose ? withLooseFlush(random, deleting) : deleting
  const compacting = randomChance(random, 20) ? withCompaction(random, flushing) : flushing
  const later = LATER_FAULTS.filter((name) => randomChance(random, 35) && isPossible(name))
  const possible = isLoose ? later.filter((name) => !CRASHES.includes(name)) : later
  return { ...compacting, faults: [...compacting.faults, ...possible] }
}

/** Topics with log compaction, which runs as often as possible. */
function withCompaction(random: Random, plan: SimulationPlan): SimulationPlan {
  const configs = {
    'cleanup.policy': plan.deletesRecords ? randomElement(random, ['compact', 'compact,delete']) : 'compact',
    'min.cleanable.dirty.ratio': randomElement(random, ['0', '0.5']),
    'min.compaction.lag.ms': randomElement(random, ['0', '2000']),
    'segment.ms': randomElement(random, ['500', '2000']),
  }
  return {
    ...plan,
    recordKeys: randomElement(random, [1, 10, 100]),
    settings: { ...plan.settings, 'log.cleaner.backoff.ms': randomElement(random, [50, 500, 3_000]) },
    topics: plan.topics.map((topic) => ({ ...topic, configs: { ...topic.configs, ...configs } })),
  }
}

/** Topics with observers, and an operator who changes replica roles and flush.messages under load. */
export function withOperator(plan: SimulationPlan, random: Random): SimulationPlan {
  const isObserved = randomChance(random, 25)
  const changesFlush = randomChance(random, 70) && !plan.faults.some((name) => CRASHES.includes(name))
  if (!isObserved) return { ...plan, changesFlush }
  const topics = plan.topics.map((topic) => withFewerVoters(random, topic, plan.nodes))
  const changesRoles = randomChance(random, 60)
  // A role change in progress could leave too few replicas without the dead node.
  return { ...plan, topics, changesFlush, changesRoles, leavesOneDead: plan.leavesOneDead && !changesRoles }
}

/** An operator who moves replicas to other brokers under load. */
function withMoves(plan: SimulationPlan, random: Random): SimulationPlan {
  const movesReplicas = plan.nodes > 1 && randomChance(random, 20)
  // The last copies of a partition could have moved to the dead node.
  return movesReplicas ? { ...plan, movesReplicas, leavesOneDead: false } : plan
}

/** An operator who changes the voters of the controller quorum and moves the active controller. */
export function withQuorumOperator(plan: SimulationPlan, random: Random): SimulationPlan {
  if (!randomChance(random, 25) || plan.voters < 3) return plan
  // A removed voter could leave too few without the dead node.
  return { ...plan, changesVoters: true, leavesOneDead: false }
}

/** Nodes in racks, some of which hold several nodes. Seeds without racks keep the same plan, and so the same trace. */
export function withRacks(plan: SimulationPlan, random: Random): SimulationPlan {
  if (!randomChance(random, 30) || plan.nodes < 3) return plan
  return { ...plan, racks: randomIntBetween(random, 2, plan.nodes - 1) }
}

/** Nodes that share hosts, and can die with their host or rack. Topics and partitions are created meanwhile. */
function withHosts(plan: SimulationPlan, random: Random): SimulationPlan {
  if (!randomChance(random, 60) || plan.nodes < 4) return plan
  const hosts = randomIntBetween(random, plan.racks ?? 2, plan.nodes - 1)
  return { ...plan, hosts, makesTopics: true, addsPartitions: true }
}

/** Consumers that read from followers and observers. */
function withReplicaReads(plan: SimulationPlan, random: Random): SimulationPlan {
  const readsReplicas = randomChance(random, 35) && plan.topics.some(hasFollowers)
  return { ...plan, readsReplicas }
}

/** An operator who drains and unregisters brokers. */
function withBrokerRemoval(plan: SimulationPlan, random: Random): SimulationPlan {
  if (!randomChance(random, 20) || plan.nodes < 2) return plan
  // The last copies of a partition could have moved to the dead node.
  return { ...plan, removesBrokers: true, leavesOneDead: false }
}

/** An operator who changes settings of brokers. */
function withSettingsOperator(plan: SimulationPlan, random: Random): SimulationPlan {
  return randomChance(random, 20) ? { ...plan, changesSettings: true } : plan
}

/** An operator who adds partitions to topics. */
function withGrowth(plan: SimulationPlan, random: Random): SimulationPlan {
  return randomChance(random, 20) ? { ...plan, addsPartitions: true } : plan
}

const HOUR_MS = 3_600_000

/**
 * Wall clocks that are wrong by days from the start, and topics with a retention of half a day. No run lasts that long and no two
 * wrong clocks agree, so nothing may be deleted.
 */
function withWrongClocks(plan: SimulationPlan, random: Random): SimulationPlan {
  // Without other voters a controller has no clock to compare its own with.
  if (!randomChance(random, 25) || plan.voters < 3 || plan.changesVoters || plan.deletesRecords) return plan
  const clocksAheadMs = Array.from(
    { length: plan.nodes },
    (_, i) => randomElement(random, [0, 0, 24, -24]) * (i + 1) * HOUR_MS,
  )
  const configs = { 'retention.ms': String(12 * HOUR_MS) }
  return {
    ...plan,
    clocksAheadMs,
    settings: { ...plan.settings, 'log.retention.check.interval.ms': randomElement(random, [200, 1_000]) },
    topics: plan.topics.map((topic) => ({ ...topic, configs: { ...topic.configs, ...configs } })),
  }
}

/**
 * One link or disk that fails after all other faults are over. The partition needs replicas apart from the active controller, and a
 * lag time so long that it does not end the failure first.
 */
export function withGrayFailure(plan: SimulationPlan, random: Random): SimulationPlan {
  if (!randomChance(random, 25) || plan.nodes < 3) return plan
  const [first, ...others] = plan.topics
  const configs = { ...first!.configs, 'min.insync.replicas': '2' }
  return {
    ...plan,
    failsGrayly: true,
    leavesOneDead: false,
    nodes: Math.max(5, plan.nodes),
    settings: { ...plan.settings, 'replica.lag.time.max.ms': 30_000 },
    topics: [{ ...first!, partitions: 3, replicationFactor: 3, configs }, ...others],
  }
}

function hasFollowers({ replicationFactor, observers = 0 }: TopicPlan): boolean {
  return replicationFactor + observers > 1
}

function withFewerVoters(random: Random, topic: TopicPlan, nodes: number): TopicPlan {
  const free = nodes - topic.replicationFactor
  // When every node has a replica, one of them becomes an observer.
  const isFull = free === 0 && topic.replicationFactor >= 3
  const replicationFactor = topic.replicationFactor - (isFull ? 1 : 0)
  const observers = isFull ? 1 : randomIntBetween(random, 0, Math.min(free, 2))
  const minIsr = Math.min(replicationFactor, Number(topic.configs['min.insync.replicas']))
  // At most the number of voting replicas, or role changes would change the effective minimum.
  const configs = { ...topic.configs, 'min.insync.replicas': String(minIsr) }
  return { ...topic, replicationFactor, observers, configs }
}

function withDeletion(random: Random, plan: SimulationPlan): SimulationPlan {
  const limits = randomElement(random, [
    { 'retention.bytes': '20000' },
    { 'retention.bytes': '60000' },
    { 'retention.ms': '4000', 'segment.ms': '2000' },
    { 'retention.ms': '-1', 'segment.ms': '500' },
  ])
  const configs = { ...limits, 'file.delete.delay.ms': String(randomElement(random, [0, 500, 60_000])) }
  return {
    ...plan,
    deletesRecords: true,
    settings: {
      ...plan.settings,
      'log.retention.check.interval.ms': randomElement(random, [100, 500, 2_000]),
    },
    topics: plan.topics.map((topic) => ({ ...topic, configs: { ...topic.configs, ...configs } })),
  }
}

/**
 * After these faults, records that were written but not fsynced can be lost. A process that ended by itself counts too, because the
 * controller cannot tell it from a machine that lost power.
 */
export const CRASHES: readonly FaultName[] = [
  'kill',
  'kill-all',
  'power-loss',
  'power-loss-all',
  'pause-kill',
  'failed-sync',
  'full-disk',
  'wipe',
  'dead-flip',
  'stop-power-loss',
]

/** Topics that fsync rarely, and no crashes, because with flush.messages above 1 these could lose records. */
function withLooseFlush(random: Random, plan: SimulationPlan): SimulationPlan {
  const topics = plan.topics.map((topic) => ({
    ...topic,
    configs: { ...topic.configs, 'flush.messages': String(randomElement(random, [1, 2, 50, 1_000_000])) },
  }))
  return {
    ...plan,
    topics,
    faults: plan.faults.filter((name) => !CRASHES.includes(name)),
    leavesOneDead: false,
  }
}

function drawSettings(random: Random, isFast: boolean): Record<string, number> {
  return {
    'broker.heartbeat.interval.ms': isFast ? 100 : 500,
    'broker.session.timeout.ms': isFast ? 600 : 3_000,
    'broker.disconnect.grace.ms': randomElement(random, [0, 50, 250]),
    'controller.quorum.election.timeout.ms': isFast ? 300 : 1_000,
    'controller.quorum.heartbeat.interval.ms': isFast ? 50 : 100,
    'replica.lag.time.max.ms': randomElement(random, [500, 2_000, 10_000]),
    'replica.fetch.wait.max.ms': randomElement(random, [20, 100, 500]),
    'replica.fetch.max.bytes': randomElement(random, [1_024, 16_384, 4 * 1024 * 1024]),
    'replica.high.watermark.checkpoint.interval.ms': randomElement(random, [200, 1_000, 5_000]),
    'log.tail.cache.bytes': randomElement(random, [0, 4_096, 64 * 1024 * 1024]),
    'controlled.shutdown.timeout.ms': randomElement(random, [100, 2_000]),
    // Small values make voters and brokers that were down start from a snapshot.
    'metadata.log.max.record.bytes.between.snapshots': randomElement(random, [
      1_024,
      2_048,
      8_192,
      20 * 1024 * 1024,
    ]),
  }
}

function drawTopic(random: Random, topic: { readonly nodes: number; readonly name: string }): TopicPlan {
  const replicationFactor = Math.min(topic.nodes, randomElement(random, [1, 2, 3, 3, 3]))
  return {
    name: topic.name,
    partitions: randomIntBetween(random, 1, 3),
    replicationFactor,
    configs: {
      'min.insync.replicas': String(randomElement(random, [1, 2, 2, replicationFactor])),
      'segment.bytes': String(randomElement(random, [16 * 1024, 64 * 1024, 1024 * 1024])),
      'index.interval.bytes': String(randomElement(random, [0, 256, 4_096])),
    },
  }
}
