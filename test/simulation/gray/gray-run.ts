// Runs every feature through one gray failure. Beside the invariants of replicas and metadata:
//
// - PROGRESS: writes go on within 5 s, and every other feature soon after; on a slow disk, all are quick again within 30 s
// - CALM: no leader changes without need, and a disk that comes and goes is not sidelined again and again
// - NAMED: health names the node
// - RETURN: once the fault is over, the cluster becomes healthy without an operator

import type { NodeId } from '../../../src/model/ids.ts'
import { RandomStreams } from '../../../src/testing/process/random-choices.ts'
import { activeControllerImage, unhealthyReason } from '../../../src/testing/simulation/simulated-cluster.ts'
import { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'
import { ClusterInvariants } from '../invariants/cluster-invariants.ts'
import { demand } from '../invariants/violation.ts'
import type { OperationsResult } from '../operations/operations-run.ts'
import { outcomeOf, strictHooks } from '../run/run-outcome.ts'
import { describeError, type SimulationOptions } from '../run/simulation-run.ts'
import { HEALTHY } from '../slow/slow-run.ts'
import { GrayLoad } from './gray-load.ts'
import { type Expectation, GRAY_FAULTS, type GrayPlan, grayPlan } from './gray-plan.ts'

const WRITE_PAUSE_MAX_MS = 5_000
const FEATURE_PAUSE_MAX_MS = 5_000
const QUICK_AFTER_MS = 30_000
const QUICK_MAX_MS = 550
const NAMED_AFTER_MS = 10_000
/** Long enough for the consequences of a fault that has just ended. */
const AFTERMATH_MS = 4_000
const BUDGET_MS = 400_000

/** It never rejects: the result contains any failure. @param plan default: that of the seed */
export function runGray(options: SimulationOptions, plan?: GrayPlan): Promise<OperationsResult> {
  return new GrayRun(options, plan).run()
}

class GrayRun {
  readonly #options: SimulationOptions
  readonly #plan: GrayPlan
  readonly #world: SimulationEnvironment
  readonly #marks = new Map<string, number>()
  readonly #problems: unknown[] = []
  readonly #invariants = new ClusterInvariants()
  #step = 'the start'
  #isDone = false
  readonly #fail = (thrown: unknown): void => {
    this.#problems.push(thrown)
  }

  constructor(options: SimulationOptions, plan?: GrayPlan) {
    const streams = new RandomStreams(options.seed)
    this.#options = options
    this.#plan = plan ?? grayPlan(streams.stream('gray'))
    this.#world = new SimulationEnvironment({
      streams,
      config: { ...HEALTHY, ...this.#plan },
      settings: {
        'offsets.topic.num.partitions': 2,
        'transaction.state.log.num.partitions': 1,
        'timer.topic.num.partitions': 1,
        'log.journal.bytes': this.#plan.hasJournal ? 256 * 1024 : 0,
        // Old records come from the disk.
        'log.tail.cache.bytes': 4_096,
      },
      ...strictHooks(options, this.#fail, (name) => this.#mark(name)),
    })
  }

  async run(): Promise<OperationsResult> {
    const { seed, eventsMax, invariants = true } = this.#options
    const { kernel, cluster } = this.#world
    this.#world.log(`seed ${seed} ${JSON.stringify(this.#plan)}`)
    kernel.schedule(0, () => {
      this.#goThroughFault().catch(this.#fail)
    })
    const end = await kernel
      .run({
        untilMs: BUDGET_MS,
        ...(eventsMax === undefined ? {} : { eventsMax }),
        afterEvent: () => {
          const changed = cluster.takeChangedNodeIds()
          if (invariants) this.#invariants.check(cluster.runningNodes(), changed)
          return this.#isDone || this.#problems.length > 0
        },
      })
      .catch(this.#fail)
    if (end === 'time') this.#fail(new Error(`RETURN: still waiting for ${this.#step}`))
    const [what] = this.#problems.map((problem) => `${describeError(problem)} (${this.#plan.fault})`)
    return { seed, plan: HEALTHY, marks: this.#marks, acknowledged: 0, ...outcomeOf(this.#world, what) }
  }

  async #goThroughFault(): Promise<void> {
    const world = this.#world
    const { cluster, kernel } = world
    const random = world.randomStreams.stream('gray-fault')
    for (const node of cluster.nodes) node.start()
    const load = new GrayLoad(world)
    while (unhealthyReason(cluster) !== null) await this.#sleep(100)
    const stop = await load.start(this.#fail)
    await this.#sleep(1_000 + random.below(1_000))
    const { fault, victim } = this.#plan
    const victimId = victim === 'controller' ? this.#activeController().id : victim
    const [startMs, epochs] = [kernel.nowMs, this.#epochs()]
    world.log(`fault ${fault} at node ${victimId}`)
    const expected: Expectation = GRAY_FAULTS[fault](world, cluster.node(victimId), random)
    this.#step = 'the end of the fault'
    await Promise.all([this.#sleep(expected.lastsMs), this.#checkNamed(load, victimId, expected)])
    await this.#sleep(AFTERMATH_MS)
    this.#checkProgress(load, startMs, expected)
    this.#step = 'the end of the load'
    await stop()
    for (;;) {
      const { problems } = await load.client.admin.cluster.health()
      const left = problems.filter(({ code, severity }) => severity !== 'warning' || /^(disk|cpu)/.test(code))
      if (left.length === 0 && unhealthyReason(cluster) === null) break
      this.#step = left[0]?.message ?? 'full ISRs'
      await this.#sleep(5_000)
    }
    this.#checkCalm(epochs, expected)
    this.#mark(`gray ${fault}`)
    this.#isDone = true
  }

  async #checkNamed(load: GrayLoad, victimId: NodeId, { named }: Expectation): Promise<void> {
    if (named.length === 0) return
    await this.#sleep(NAMED_AFTER_MS)
    const { problems } = await load.client.admin.cluster.health()
    const isNamed = problems.some(
      ({ code, brokerId, subject }) =>
        named.some((one) => one === code) && (subject?.nodeId ?? brokerId) === victimId,
    )
    demand(isNamed, 'NAMED', () => `health says only: ${problems.map(({ message }) => message).join('; ')}`)
  }

  #checkProgress({ uses }: GrayLoad, faultAtMs: number, { progress, lastsMs }: Expectation): void {
    if (progress === null) return
    for (const { feature, startMs, endMs, errors } of uses) {
      const tookMs = Math.round((endMs ?? this.#world.kernel.nowMs) - startMs)
      const isLate = startMs + tookMs > faultAtMs + QUICK_AFTER_MS && startMs < faultAtMs + lastsMs
      const pauseMaxMs = feature === 'write' ? WRITE_PAUSE_MAX_MS : FEATURE_PAUSE_MAX_MS
      const maxMs = progress === 'pause' ? pauseMaxMs : isLate ? QUICK_MAX_MS : Number.POSITIVE_INFINITY
      if (startMs + tookMs < faultAtMs) continue
      const when = `${Math.round(startMs - faultAtMs)} ms after the fault began`
      demand(
        tookMs <= maxMs,
        'PROGRESS',
        () => `a ${feature} took ${tookMs} ms, from ${when} [${errors.join()}]`,
      )
      demand(
        feature !== 'write' || errors.length === 0,
        'PROGRESS',
        () => `a write failed with ${errors.join()}`,
      )
    }
  }

  #checkCalm(before: ReadonlyMap<string, number>, { sidelinedMax }: Expectation): void {
    const sidelined = this.#marks.get('log node-sidelined') ?? 0
    demand(sidelined <= (sidelinedMax ?? 0), 'CALM', () => `nodes were sidelined ${sidelined} times`)
    // A leadership may leave the victim and return each time. A closed port may also have the victim fenced for a moment.
    const electionsMax = sidelinedMax === null ? 0 : 2 * Math.max(1, sidelinedMax)
    for (const [name, epoch] of this.#epochs()) {
      const elections = epoch - (before.get(name) ?? epoch)
      // Raft may replace a controller that stood still. That moves no partition.
      if (name === 'the controller' && (sidelinedMax !== null || /paused|starved/.test(this.#plan.fault)))
        continue
      demand(elections <= electionsMax, 'CALM', () => `${name} had ${elections} elections`)
    }
  }

  #activeController(): { readonly id: NodeId; readonly term: number } {
    const { id, server } = this.#world.cluster
      .runningNodes()
      .find((node) => node.server.controller?.isActive)!
    return { id, term: server.controller!.voter!.driver.term }
  }

  #epochs(): ReadonlyMap<string, number> {
    const epochs = new Map([['the controller', this.#activeController().term]])
    for (const { name, partitions } of activeControllerImage(this.#world.cluster)!.topics.values())
      for (const { partition, leaderEpoch } of partitions) epochs.set(`${name}/${partition}`, leaderEpoch)
    return epochs
  }

  /** Unlike the application's clock, this one never pauses. */
  #sleep(ms: number): Promise<void> {
    const { kernel } = this.#world
    return new Promise((resolve) => kernel.schedule(kernel.nowMs + ms, resolve))
  }

  #mark(name: string): void {
    this.#marks.set(name, (this.#marks.get(name) ?? 0) + 1)
  }
}
