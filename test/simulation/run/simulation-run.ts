// Runs one seed: a cluster under load and faults, then the same cluster without faults, and the checks of the recorded history.

import { UNREGISTERED_REASON } from '../../../src/broker/cluster/broker-lifecycle.ts'
import { checkHistory } from '../../../src/core/history-checker/check-history.ts'
import {
  parseTopicPartitionKey,
  type TopicPartitionKey,
  topicPartitionKey,
} from '../../../src/core/history-checker/history.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import type { NodeId, Offset } from '../../../src/model/ids.ts'
import type { FaultName } from '../../../src/testing/cluster/faults.ts'
import type { SimulatedNetwork } from '../../../src/testing/network/simulated-network.ts'
import { RandomStreams, randomChance } from '../../../src/testing/process/random-choices.ts'
import { type FaultHooks, startNetworkOutage } from '../../../src/testing/simulation/nemesis.ts'
import type { RunningNodeView, SimulatedCluster } from '../../../src/testing/simulation/simulated-cluster.ts'
import { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'
import type {
  SimulationKernel,
  SimulationKernelOptions,
  StopReason,
} from '../../../src/testing/simulation/simulation-kernel.ts'
import { keepHalfBreaking } from '../gray/gray-faults.ts'
import { ClusterInvariants } from '../invariants/cluster-invariants.ts'
import { StaleLeaders } from '../invariants/stale-leaders.ts'
import { storeSettings } from '../object-storage/tiering-plan.ts'
import { planOfSeed } from '../plan-of-seed.ts'
import { hasWaitingRetention } from '../queues/waiting-retention.ts'
import { isFinalizedSeed } from '../seed-ranges.ts'
import { slowDown } from '../slow/slowness.ts'
import { accessSettings, loginOf } from './access.ts'
import { BitFlips } from './bit-flips.ts'
import { ClusterAtRest } from './cluster-at-rest.ts'
import { ForeignFiles } from './foreign-files.ts'
import { GrayFailure } from './gray-failure.ts'
import { KeptCopies } from './kept-copies.ts'
import { checkSingleConnections, cutOffMinority, LONG_CUT_MS, type LongCutOptions } from './long-cuts.ts'
import type { SimulationPlan } from './simulation-plan.ts'
import { SpareNodes } from './spare-nodes.ts'
import { recordKeyOf, Workload } from './workload.ts'

/** A cluster without faults must recover within this virtual time (SIM-12). */
const HEAL_BUDGET_MS = 180_000
const END_BUDGET_MS = 300_000
/**
 * After a gray failure (a lost link or disk that it can do without) a partition must acknowledge records within this virtual
 * time.
 */
const GO_ON_MAX_MS = 8_000
/**
 * After a cut of all links each partition must acknowledge records within this virtual time, plus the time on links and disks.
 */
const BACK_MAX_MS = 2_000
/** The number of successive messages and syncs until a record is acknowledged over new connections. */
const BACK_MESSAGES = 20
const BACK_SYNCS = 10
/** Scrubs often enough to find damage in unread records within a run. */
const QUICK_SCRUB = {
  'log.scrub.interval.ms': 3_000,
  'log.scrub.bytes.per.second': 16 * 1024 * 1024,
} as const
/** The number of events between two checks whether the cluster has recovered. */
const LOOK_EVERY_EVENTS = 50

export interface SimulationOptions {
  /** An integer from 0 to SEED_MAX. */
  readonly seed: number
  /** Allows only these faults. Default: all faults that the seed draws. */
  readonly faults?: readonly FaultName[]
  /** Whether the invariants are checked after each event. Default true; false measures their cost. */
  readonly invariants?: boolean
  /** Stops after this many events, to inspect the state there. */
  readonly eventsMax?: number
  readonly onLine?: (line: string) => void
  /** Called before and after all simulated code. */
  readonly onTurn?: SimulationKernelOptions['onTurn']
}

export interface SimulationResult {
  readonly seed: number
  readonly plan: SimulationPlan
  /** null for a clean run. */
  readonly failure: { readonly what: string; readonly atEvent: number; readonly atMs: number } | null
  /** SHA-256 of the trace. It is equal for every run of the same seed and build. */
  readonly digest: string
  readonly prefixes: readonly string[]
  readonly events: number
  readonly virtualMs: number
  /** Counts of faults, log events and outcomes of operations. */
  readonly marks: ReadonlyMap<string, number>
  readonly operations: number
  readonly acknowledged: number
  /** The last lines of the trace. */
  readonly recent: readonly string[]
}

/** Runs one seed. It never rejects: the result contains any failure. */
export function runSimulation(options: SimulationOptions): Promise<SimulationResult> {
  return new SimulationRun(options).run()
}

class SimulationRun {
  readonly #options: SimulationOptions
  readonly #streams: RandomStreams
  readonly #plan: SimulationPlan
  readonly #kernel: SimulationKernel
  readonly #world: SimulationEnvironment
  readonly #network: SimulatedNetwork
  readonly #cluster: SimulatedCluster
  readonly #copies: KeptCopies
  readonly #spareNodes: SpareNodes
  readonly #bitFlips: BitFlips
  readonly #foreignFiles: ForeignFiles
  readonly #workload: Workload
  readonly #invariants = new ClusterInvariants()
  readonly #staleLeaders = new StaleLeaders()
  readonly #marks = new Map<string, number>()
  /** The largest log start offset of any replica of each key. */
  readonly #logStarts = new Map<TopicPartitionKey, number>()
  #acknowledged = 0
  #isShuttingDown = false
  /** The first problem. It ends the run after the current event. */
  #problem: Error | null = null

  constructor(options: SimulationOptions) {
    this.#options = options
    this.#streams = new RandomStreams(options.seed)
    this.#plan = planOfSeed(this.#streams, options)
    this.#world = this.#newWorld()
    this.#kernel = this.#world.kernel
    this.#network = this.#world.network
    this.#cluster = this.#world.cluster
    this.#copies = new KeptCopies({
      newestMetadata: () => this.#invariants.newestMetadata,
      spoilt: ({ topic, partition }) => [
        ...this.#bitFlips.nodesLeft(topic, partition),
        ...this.#spareNodes.diskless,
      ],
    })
    this.#spareNodes = new SpareNodes({
      plan: this.#plan,
      cluster: this.#cluster,
      copies: this.#copies,
      newestMetadata: () => this.#invariants.newestMetadata,
      hasFlips: () => this.#bitFlips.left.length > 0,
      hasBlockedLinks: () => this.#network.hasBlockedLinks,
    })
    this.#bitFlips = new BitFlips({
      ...this.#common(),
      cpu: createNodeCpu(),
      random: this.#streams.stream('bit-flips'),
      newestMetadata: () => this.#invariants.newestMetadata,
      committedEnd: (key) => this.#invariants.committedEnd(key),
      isKeptByAnother: (...args) => this.#copies.isKeptByAnother(...args),
      logStartOf: (topic, partition) => this.#logStarts.get(topicPartitionKey(topic, partition)) ?? 0,
    })
    this.#foreignFiles = new ForeignFiles({
      ...this.#common(),
      random: this.#streams.stream('foreign-files'),
    })
    this.#workload = new Workload({
      ...this.#common(),
      copies: this.#copies,
      onMark: (name) => this.#mark(name),
      network: this.#network,
      onFailure: (thrown) => this.#fail(thrown),
      onAcknowledged: (key, offset) => this.#noteAcknowledged(key, offset),
      onDeleted: (key, offset) =>
        this.#demand(key, (partition) => this.#invariants.deleted(partition, offset)),
      logStartOf: (key) => this.#logStarts.get(key) ?? 0,
      onRead: (key, offset) => this.#demand(key, (partition) => this.#invariants.read(partition, offset)),
    })
  }

  #markPushes(): void {
    for (const { server } of this.#cluster.nodes)
      for (const [fetcher, count] of Object.entries(server?.broker?.counters.pushes ?? {}))
        this.#mark(`pushed to a ${fetcher}`, count)
  }

  async run(): Promise<SimulationResult> {
    let failure: SimulationResult['failure'] = null
    try {
      this.#world.log(`seed ${this.#options.seed} ${JSON.stringify(this.#plan)}`)
      await this.#safetyPhase()
      this.#markPushes()
      await this.#cutUnderLoad()
      await this.#livenessPhase()
      await this.#finalPhase()
      await this.#cutAtRest()
      await this.#shutDown()
      const load = this.#workload.modelledLoad
      if (load?.checkRestore !== undefined) await this.#whenDone('the restore', () => load.checkRestore!())
    } catch (thrown) {
      const what = thrown instanceof StoppedEarly ? null : describeError(thrown)
      if (what !== null)
        failure = { what, atEvent: this.#kernel.executedEventCount, atMs: this.#kernel.nowMs }
    }
    for (const [name, count] of Object.entries(this.#network.counts))
      this.#mark(`network ${name}`, count as number)
    this.#mark('partitions spread over racks', this.#invariants.spreadOverRacks)
    this.#mark('placed in a rack or on a host that is down', this.#invariants.placedDuringOutage)
    this.#mark('placed past a cordoned broker', this.#invariants.passedOver)
    return {
      seed: this.#options.seed,
      plan: this.#plan,
      failure,
      digest: this.#world.trace.digest(),
      prefixes: this.#world.trace.intermediateDigests,
      events: this.#kernel.executedEventCount,
      virtualMs: this.#kernel.nowMs,
      marks: this.#marks,
      operations: this.#workload.recorder.events.length / 2,
      acknowledged: this.#acknowledged,
      recent: this.#world.trace.recentLines,
    }
  }

  async #safetyPhase(): Promise<void> {
    const random = this.#streams.stream('start')
    for (const node of this.#cluster.nodes) {
      node.clockSettings = { wallAheadMs: this.#plan.clocksAheadMs?.[node.id - 1] ?? 0 }
      this.#kernel.schedule(random.below(200), () => node.start())
    }
    this.#inTurn(() => this.#workload.start())
    // Most clusters form without faults. The others must survive faults during their formation.
    if (this.#workload.modelledLoad === null) {
      if (randomChance(random, 70)) await this.#advance(3_000)
    } else if (randomChance(random, 90)) await this.#whenDone('the set-up', () => this.#workload.ready)
    this.#inTurn(() => this.#world.nemesis.start())
    const { slowness, safetyMs } = this.#plan
    if (slowness !== undefined)
      this.#inTurn(() =>
        this.#kernel.schedule(this.#kernel.nowMs + safetyMs, slowDown(this.#world, slowness)),
      )
    if (this.#plan.halfBreaks === true) this.#inTurn(() => keepHalfBreaking(this.#world, safetyMs))
    await this.#advance(safetyMs)
  }

  /** null for the seeds that go without this cut. */
  #drawLongCut(stream: string, percent: number): LongCutOptions | null {
    const random = this.#streams.stream(stream)
    const isAllowed = this.#plan.nodes >= 3 && (this.#options.faults?.includes('partition') ?? true)
    if (!isAllowed || !randomChance(random, percent)) return null
    return {
      cluster: this.#cluster,
      network: this.#network,
      random,
      image: () => this.#invariants.newestMetadata!,
    }
  }

  async #cutUnderLoad(): Promise<void> {
    const options = this.#drawLongCut('long-cut', 20)
    if (options === null || this.#marks.has('fault wipe')) return
    this.#mark('long cut')
    this.#inTurn(() => {
      this.#world.nemesis.stop()
      cutOffMinority(options)
    })
    await this.#advance(LONG_CUT_MS)
  }

  async #cutAtRest(): Promise<void> {
    const options = this.#drawLongCut('single-connection', 30)
    // A later restore is compared with the topics of the load.
    if (options === null || this.#plan.tiering !== undefined) return
    if (await this.#whenDone('clients leave a cut-off leader', () => checkSingleConnections(options)))
      this.#mark('single connections moved')
  }

  async #livenessPhase(): Promise<void> {
    this.#world.log('all faults are over')
    const rest = new ClusterAtRest(this.#cluster, {
      dead: this.#spareNodes.chooseDead(this.#streams.stream('dead')),
      plan: this.#plan,
    })
    this.#inTurn(() => {
      this.#world.nemesis.stop()
      this.#workload.calm()
      if (rest.dead !== null) this.#cluster.node(rest.dead).kill()
    })
    await this.#until(() => this.#isWhole(rest), {
      budgetMs: HEAL_BUDGET_MS,
      what: () => `the cluster is not whole: ${rest.whyNotWhole()}`,
    })
    if (this.#plan.failsGrayly === true) await this.#failGrayly(rest)
    await this.#whenDone('the clients stop', () => this.#workload.stop())
    await this.#until(() => this.#isLevel(rest), {
      budgetMs: HEAL_BUDGET_MS,
      what: () => `the replicas do not become equal: ${rest.whyNotLevel()}`,
    })
    const { modelledLoad } = this.#workload
    if (this.#plan.faults.includes('blackout') && modelledLoad === null) await this.#cutAllLinks()
    await this.#until(() => this.#bitFlips.left.length === 0, {
      budgetMs: HEAL_BUDGET_MS,
      what: () => `STO-05: flipped bits stay: ${this.#bitFlips.left.join('; ')}`,
    })
    await this.#until(() => this.#isLevel(rest), {
      budgetMs: HEAL_BUDGET_MS,
      what: () => `the replicas do not become equal again: ${rest.whyNotLevel()}`,
    })
    this.#invariants.checkDeep(this.#cluster.runningNodes())
    rest.checkEqual()
    if (modelledLoad === null) rest.checkLatest()
    else modelledLoad.checkFiles(this.#cluster.runningNodes())
    rest.checkTopics(this.#workload.extraTopics)
    rest.checkPartitions(this.#workload.partitionCounts)
    this.#foreignFiles.check()
  }

  /** @throws when a partition stops although it could go on. */
  async #failGrayly(rest: ClusterAtRest): Promise<void> {
    const random = this.#streams.stream('gray-failure')
    const failure = GrayFailure.draw({ ...this.#common(), random, network: this.#network })
    if (failure === null) return
    const { kind, key, leader } = failure.target
    this.#mark(`gray ${kind}`)
    this.#world.log(`gray failure of ${key}, led by ${leader}: ${kind}`)
    // A replica with a flipped bit is a second failure: it leaves the ISR until it is repaired.
    const { topic, partition } = parseTopicPartitionKey(key)
    const isDamaged = this.#bitFlips.nodesLeft(topic, partition).length > 0
    this.#inTurn(() => failure.begin())
    const goesOn = await this.#whenDone('a record', () => this.#workload.isAcknowledged(key, GO_ON_MAX_MS))
    const hasMoved = failure.hasMoved()
    this.#inTurn(() => failure.end())
    if (!goesOn && !hasMoved && !isDamaged)
      throw new Error(`GRAY: ${key} could go on, but ${GO_ON_MAX_MS} ms were not enough (${kind})`)
    await this.#until(() => this.#isWhole(rest), {
      budgetMs: HEAL_BUDGET_MS,
      what: () => `the cluster is not whole after ${kind}: ${rest.whyNotWhole()}`,
    })
  }

  /** @throws when partitions do not recover soon after a cut of all links. */
  async #cutAllLinks(): Promise<void> {
    const random = this.#streams.stream('blackout')
    const write = this.#workload.writerToAll()
    await this.#whenDone('records before a cut of all links', write)
    let healedAtMs = 0
    this.#inTurn(() => {
      const cutMs = startNetworkOutage({ network: this.#network, cluster: this.#cluster, random })
      this.#kernel.schedule(this.#kernel.nowMs + cutMs, () => {
        this.#network.heal()
        healedAtMs = this.#kernel.nowMs
      })
    })
    const areAcknowledged = await this.#whenDone('records after a cut of all links', write)
    const backMs = this.#kernel.nowMs - healedAtMs
    const { latency, disk } = this.#plan
    if (areAcknowledged && backMs <= BACK_MAX_MS + BACK_MESSAGES * latency.meanMs + BACK_SYNCS * disk.syncMs)
      return
    const outcome = areAcknowledged ? 'were acknowledged' : 'failed'
    throw new Error(`BLACKOUT: records ${outcome} ${Math.round(backMs)} ms after a cut of all links`)
  }

  async #finalPhase(): Promise<void> {
    const { modelledLoad } = this.#workload
    if (modelledLoad !== null) return this.#whenDone('the checks at rest', () => modelledLoad.checkAtRest())
    const ends = this.#committedEnds()
    const behind = await this.#whenDone('everything is read once more', () => this.#workload.readAll(ends))
    if (behind.length > 0) throw new Error(`LIVENESS: not everything could be read: ${behind.join('; ')}`)
    // No election is unclean. So every offset that a consumer got stays valid, unless its record was deleted.
    const lost = this.#workload.recorder.events.find(
      ({ error }) =>
        (error === 'OFFSET_OUT_OF_RANGE' && !this.#plan.deletesRecords) || error === 'LOG_TRUNCATED',
    )
    if (lost !== undefined)
      throw new Error(
        lost.error === 'LOG_TRUNCATED'
          ? `REP-13: at ${lost.timeMs} ms a consumer was told that records which it had read are lost`
          : `REP-33: at ${lost.timeMs} ms a consumer was told that its offset is out of range`,
      )
    const { recordKeys } = this.#plan
    const { findings } = checkHistory(this.#workload.recorder.events, {
      logStartOffsets: this.#logStarts,
      ...(recordKeys === null ? {} : { recordKeyOf: (value) => recordKeyOf(String(value), recordKeys) }),
    })
    const errors = findings.filter((finding) =>
      finding.name === 'duplicate'
        ? !this.#workload.wasDeletedInFlight(finding.evidence.value, finding.evidence.offsets)
        : !finding.isAllowed,
    )
    if (errors.length > 0)
      throw new Error(errors.map(({ check, message }) => `${check}: ${message}`).join('; '))
  }

  /** The high watermarks of all leaders. They include records whose sends had no answer and that no client has read. */
  #committedEnds(): ReadonlyMap<TopicPartitionKey, Offset> {
    const ends = new Map<TopicPartitionKey, Offset>()
    for (const { server } of this.#cluster.runningNodes()) {
      for (const { leader, topicId, partition } of server.broker?.registry.hostedPartitions ?? []) {
        const topic = server.broker!.image.topics.get(topicId)
        if (leader !== null && topic !== undefined)
          ends.set(topicPartitionKey(topic.name, partition), leader.highWatermark)
      }
    }
    return ends
  }

  /** @param changed the nodes that may have changed; null for any node */
  #look(changed: ReadonlySet<NodeId> | null, checks: boolean): void {
    const nodes = this.#cluster.runningNodes()
    if (changed?.size !== 0) this.#noteLogStarts(nodes)
    if (checks) this.#invariants.check(nodes, changed)
    if (checks) this.#staleLeaders.check(nodes, this.#kernel.nowMs)
    this.#workload.modelledLoad?.observe(nodes.filter(({ id }) => changed?.has(id) ?? true))
  }

  #noteLogStarts(nodes: readonly RunningNodeView[]): void {
    const { deletesRecords, tiering, keys } = this.#plan
    if (!deletesRecords && tiering === undefined && keys === undefined && !hasWaitingRetention(this.#plan))
      return
    for (const { server } of nodes) {
      for (const { log, topicId, partition } of server.broker?.registry.hostedPartitions ?? []) {
        if (log.logStartOffset === 0) continue
        const topic = server.broker!.image.topics.get(topicId)
        if (topic === undefined) continue
        const key = topicPartitionKey(topic.name, partition)
        if (log.logStartOffset > (this.#logStarts.get(key) ?? 0)) this.#logStarts.set(key, log.logStartOffset)
      }
    }
  }

  #isWhole(rest: ClusterAtRest): boolean {
    // Stopped nodes start again, as under a supervisor, except for the dead one.
    for (const node of this.#cluster.nodes) if (node.id !== rest.dead) node.start()
    const why = rest.whyNotWhole()
    if (why !== null && rest.needsTheDead()) {
      // Proven and not assumed (SIM-13): no other replica is eligible. So the dead node must return.
      this.#mark('needs-the-dead')
      rest.reviveTheDead()
    }
    return why === null
  }

  /** Late consequences of faults can make a partition need the dead node after the cluster was whole. */
  #isLevel(rest: ClusterAtRest): boolean {
    return this.#isWhole(rest) && rest.whyNotLevel() === null
  }

  /** Stops all clients and nodes in order, and checks that no connection, listener or timer remains. */
  async #shutDown(): Promise<void> {
    this.#isShuttingDown = true
    const { nodes } = this.#cluster
    const clients = this.#cluster.clients.filter(({ clock }) => !clock.isHalted)
    await this.#whenDone('the clients close', () => Promise.all(clients.map(({ client }) => client.close())))
    this.#inTurn(() => {
      for (const node of nodes) node.stop()
    })
    await this.#until(
      () => nodes.every(({ currentIncarnation: run }) => run === null) && this.#network.isQuiescent,
      {
        budgetMs: END_BUDGET_MS,
        lookEveryEvents: 1,
        what: () =>
          `nodes do not stop: ${nodes
            .filter(({ currentIncarnation: run }) => run !== null)
            .map(({ name }) => name)
            .join(', ')}`,
      },
    )
    if (!this.#network.isQuiescent)
      throw new Error(
        `SIM-14: everybody has left, but ${this.#network.openChannelCount} channels, ${this.#network.pendingDialCount} dials and ${this.#network.openListenerCount} listeners are open`,
      )
    for (const { timerCountingClock: counted, name } of clients) {
      if (counted.pendingTimers > 0)
        throw new Error(`SIM-14: ${name} is closed, but ${counted.pendingTimers} of its timers wait`)
    }
  }

  /** Runs a callback as an event, so that all its consequences are part of the run. */
  #inTurn(act: () => void): void {
    this.#kernel.schedule(this.#kernel.nowMs, act)
  }

  async #advance(ms: number): Promise<void> {
    await this.#run(this.#kernel.nowMs + ms, () => false)
  }

  async #until(
    condition: () => boolean,
    budget: { readonly budgetMs: number; readonly what: () => string; readonly lookEveryEvents?: number },
  ): Promise<void> {
    const { budgetMs, what, lookEveryEvents = LOOK_EVERY_EVENTS } = budget
    let events = 0
    const end = await this.#run(
      this.#kernel.nowMs + budgetMs,
      () => ++events % lookEveryEvents === 0 && condition(),
    )
    if (end !== 'condition' && !condition()) throw new Error(`LIVENESS: ${what()}`)
  }

  async #whenDone<T>(what: string, start: () => Promise<T>): Promise<T> {
    let result: { readonly value: T } | null = null
    this.#inTurn(() => {
      start().then(
        (value) => {
          result = { value }
        },
        (thrown: unknown) => this.#fail(thrown),
      )
    })
    const end = await this.#run(this.#kernel.nowMs + END_BUDGET_MS, () => result !== null)
    if (result === null) throw new Error(`LIVENESS: not within ${END_BUDGET_MS} ms: ${what} (${end})`)
    return (result as { readonly value: T }).value
  }

  async #run(untilMs: number, isDone: () => boolean): Promise<StopReason> {
    const { eventsMax } = this.#options
    const checks = this.#options.invariants ?? true
    const end = await this.#kernel.run({
      untilMs,
      ...(eventsMax === undefined ? {} : { eventsMax }),
      afterEvent: () => {
        if (this.#problem !== null) throw this.#problem
        const changed = this.#cluster.takeChangedNodeIds()
        this.#look(changed, checks)
        return isDone()
      },
    })
    if (end === 'events') throw new StoppedEarly()
    return end
  }

  #common(): {
    readonly kernel: SimulationKernel
    readonly streams: RandomStreams
    readonly cluster: SimulatedCluster
    readonly plan: SimulationPlan
    readonly onTrace: (line: string) => void
  } {
    return {
      kernel: this.#kernel,
      streams: this.#streams,
      cluster: this.#cluster,
      plan: this.#plan,
      onTrace: (line) => this.#world.log(line),
    }
  }

  #newWorld(): SimulationEnvironment {
    return new SimulationEnvironment({
      streams: this.#streams,
      config: this.#plan,
      fileRules: this.#options.seed % 2 === 1 ? 'windows' : 'posix',
      faultHooks: this.#faultHooks(),
      onTraceLine: this.#options.onLine,
      onTurn: this.#options.onTurn,
      onStray: () => this.#fail(new Error('SIM-5: something real has woken simulated code')),
      settings: {
        ...this.#plan.settings,
        ...QUICK_SCRUB,
        // A cluster that is formed without being finalized gets its metadata version from the migration, as an upgraded one does.
        'auto.finalize': isFinalizedSeed(this.#options.seed) ? 'new-cluster' : 'never',
        ...accessSettings(this.#plan),
        ...storeSettings(this.#plan),
      },
      ...loginOf(this.#plan, 'admin'),
      onLogEvent: (event) => this.#noteLogged(event),
      onDiskFault: (_, name) => this.#mark(`disk ${name}`),
      onFailure: ({ node, reason, error }) => {
        this.#mark(`node-ended-itself`)
        const isUnregistered =
          reason === UNREGISTERED_REASON && this.#invariants.newestMetadata?.brokers.has(node) === false
        if (isUnregistered) this.#mark('unregistered broker ended')
        else if (!this.#world.hasRecentDiskFault(node))
          this.#fail(new Error(`JEP-4: node ${node}: ${reason}: ${describeError(error)}`))
        if (this.#isShuttingDown || (isUnregistered && this.#world.nemesis.isStopped)) return
        this.#world.nemesis.restartCrashedNode(this.#cluster.node(node))
      },
      onLoggedError: (node, text) => {
        const hasFlips = this.#marks.has('fault bit-flip') || this.#marks.has('fault dead-flip')
        const isFound = hasFlips && /^log-damaged|^compaction-failed .*CorruptLogError/.test(text)
        // Metadata can be staler than the collector's short grace period. LOST-OBJECT catches the objects that still count.
        const isCollected = /^remote-producer-state-lost .* is missing/.test(text)
        // A read or a compaction can outlive its log for a moment, and the broker retries the deletion.
        const isPinned = /^partition-not-deleted .*the directory of an open file/.test(text)
        if (!isFound && !isCollected && !isPinned && !this.#world.hasRecentDiskFault(node))
          this.#fail(new Error(`JEP-4: node ${node} logged an error: ${text}`))
      },
    })
  }

  #faultHooks(): FaultHooks {
    return {
      onFault: (name) => this.#mark(`fault ${name}`),
      mayWipe: (id) => this.#spareNodes.mayWipe(id),
      onWiped: (id) => {
        this.#invariants.diskReplaced(id)
        this.#foreignFiles.forget(id)
        this.#spareNodes.wiped(id)
      },
      flipBit: (node, where) => this.#bitFlips.strike(node, where),
      addForeignFiles: (node) => this.#foreignFiles.add(node),
      mayInjectAfterWipe: (id) => this.#spareNodes.mayStrikeAfterWipe(id),
    }
  }

  #noteLogged(event: string): void {
    this.#mark(`log ${event}`)
    // The first nodes are the voters with their original disks. Only a voter that lost its disk may refuse to vote.
    if (event === 'not-a-voter' && !this.#marks.has('fault wipe'))
      this.#fail(new Error('RAFT-23: a voter does not vote any more although no disk was lost'))
  }

  #noteAcknowledged(key: TopicPartitionKey, offset: number): void {
    this.#acknowledged++
    this.#demand(key, (partition) => this.#invariants.acknowledged(partition, offset))
  }

  /** Checks an answer that a client got for a partition. */
  #demand(
    key: TopicPartitionKey,
    check: (target: { readonly topicId: string; readonly partition: number }) => void,
  ): void {
    if (this.#options.invariants === false) return
    const { topic, partition } = parseTopicPartitionKey(key)
    const topicId = this.#invariants.topicId(topic)
    try {
      if (topicId === null) throw new Error(`CHK-19: ${key} was used, but no node knows it`)
      check({ topicId, partition })
    } catch (thrown) {
      this.#fail(thrown)
    }
  }

  #mark(name: string, count = 1): void {
    if (count > 0) this.#marks.set(name, (this.#marks.get(name) ?? 0) + count)
  }

  #fail(thrown: unknown): void {
    this.#problem ??= thrown instanceof Error ? thrown : new Error(String(thrown))
  }
}

/** The run reached `eventsMax`. */
class StoppedEarly extends Error {}

export function describeError(thrown: unknown): string {
  if (!(thrown instanceof Error)) return String(thrown)
  const cause = thrown.cause === undefined ? '' : ` (because of ${describeError(thrown.cause)})`
  return `${thrown.name === 'Error' ? '' : `${thrown.name}: `}${thrown.message}${cause}`
}
