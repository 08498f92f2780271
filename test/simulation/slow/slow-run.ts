// Runs features on a cluster whose disks and links stay slow. Beside the invariants of replicas, metadata and transactions:
//
// - PROGRESS: every feature finishes its work while the cluster is slow

import { RandomStreams } from '../../../src/testing/process/random-choices.ts'
import { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'
import { ClusterInvariants } from '../invariants/cluster-invariants.ts'
import { LogObserver } from '../modelled/log-observer.ts'
import { BUCKET, STORE_URL } from '../object-storage/tiering-plan.ts'
import type { OperationsResult } from '../operations/operations-run.ts'
import { outcomeOf, strictHooks } from '../run/run-outcome.ts'
import { describeError, type SimulationOptions } from '../run/simulation-run.ts'
import { SlowApplication } from './slow-application.ts'
import { FEATURES, type SlowPlan, slowPlan } from './slow-plan.ts'
import { slowDown } from './slowness.ts'

/** A run may take this long, plus the time of BUDGET_WRITES replicated writes. */
const BUDGET_MS = 300_000
const BUDGET_WRITES = 400

export const HEALTHY = {
  latency: { minMs: 0.1, meanMs: 0.5 },
  bytesPerMs: 100_000,
  disk: { syncMs: 1, otherMs: 0.1 },
  faults: [],
  faultEveryMs: 0,
  faultLastsMs: 0,
}

/** A run lasts minutes, and most of its events are heartbeats and empty fetches. */
export const RARE_HEARTBEATS = {
  'controller.quorum.heartbeat.interval.ms': 450,
  'broker.heartbeat.interval.ms': 1_000,
  'replica.fetch.wait.max.ms': 2_000,
}

/** As docs/reference/failures.md advises. With the defaults, a node at this distance counts as dead. */
const DISTANT_NODES = { 'controller.quorum.election.timeout.ms': 5_000, 'broker.session.timeout.ms': 20_000 }

function settingsOf({ features, hasJournal, slowness }: SlowPlan): Record<string, string | number> {
  return {
    'offsets.topic.num.partitions': 1,
    'transaction.state.log.num.partitions': 1,
    'timer.topic.num.partitions': 1,
    'log.journal.bytes': hasJournal ? 256 * 1024 : 0,
    ...RARE_HEARTBEATS,
    ...(slowness.linkMs > 250 ? DISTANT_NODES : {}),
    'log.retention.check.interval.ms': 10_000,
    ...(features.includes('tiering') || features.includes('backup')
      ? { 'remote.storage.url': STORE_URL }
      : {}),
  }
}

/** It never rejects: the result contains any failure. @param plan default: that of the seed */
export function runSlow(options: SimulationOptions, plan?: SlowPlan): Promise<OperationsResult> {
  return new SlowRun(options, plan).run()
}

class SlowRun {
  readonly #options: SimulationOptions
  readonly #plan: SlowPlan
  readonly #world: SimulationEnvironment
  readonly #marks = new Map<string, number>()
  readonly #problems: unknown[] = []
  readonly #unfinished = new Set<SlowApplication>()
  readonly #invariants = new ClusterInvariants()
  readonly #logs = new LogObserver({ onMark: (name) => this.#mark(name) })
  readonly #fail = (thrown: unknown): void => {
    this.#problems.push(thrown)
  }

  constructor(options: SimulationOptions, plan?: SlowPlan) {
    const streams = new RandomStreams(options.seed)
    this.#options = options
    this.#plan = plan ?? slowPlan(streams.stream('slow'))
    this.#world = new SimulationEnvironment({
      streams,
      config: { ...HEALTHY, ...this.#plan },
      settings: settingsOf(this.#plan),
      ...strictHooks(options, this.#fail, (name) => this.#mark(name)),
    })
  }

  async run(): Promise<OperationsResult> {
    const { seed, eventsMax, invariants = true } = this.#options
    const { kernel } = this.#world
    const { syncMs, readMs, linkMs } = this.#plan.slowness
    this.#world.log(`seed ${seed} ${JSON.stringify(this.#plan)}`)
    kernel.schedule(0, () => {
      this.#useFeatures().catch(this.#fail)
    })
    const end = await kernel
      .run({
        untilMs: BUDGET_MS + BUDGET_WRITES * (syncMs + readMs + 2 * linkMs),
        ...(eventsMax === undefined ? {} : { eventsMax }),
        afterEvent: () => {
          if (invariants) this.#checkSafety()
          return this.#unfinished.size === 0 || this.#problems.length > 0
        },
      })
      .catch(this.#fail)
    const stuck = [...this.#unfinished].map(({ name, status }) => `${name} still ${status}`)
    if (end === 'time') this.#fail(new Error(`PROGRESS: ${stuck.join('; ')}`))
    const [what] = this.#problems.map(describeError)
    return { seed, plan: HEALTHY, marks: this.#marks, acknowledged: 0, ...outcomeOf(this.#world, what) }
  }

  async #useFeatures(): Promise<void> {
    const world = this.#world
    const { features, slowness, startsSlow, isBusy } = this.#plan
    const apps = features.map((name) => new SlowApplication(world, name))
    for (const app of apps) this.#unfinished.add(app)
    const bucket = world.cluster.buckets.get(BUCKET)
    bucket.faults.delayMs += slowness.readMs
    if (startsSlow) slowDown(world, slowness)
    for (const node of world.cluster.nodes) node.start()
    await apps[0]!.untilInSync('waits for the cluster')
    await Promise.all(apps.map((app) => app.createTopic()))
    if (!startsSlow) slowDown(world, slowness)
    if (isBusy) keepBusy(new SlowApplication(world, 'load')).catch(this.#fail)
    await Promise.all(
      apps.map(async (app, i) => {
        await FEATURES[features[i]!](app)
        this.#mark(`slow ${app.name}`)
        this.#unfinished.delete(app)
      }),
    )
  }

  #checkSafety(): void {
    const { cluster } = this.#world
    const changed = cluster.takeChangedNodeIds()
    const nodes = cluster.runningNodes()
    this.#invariants.check(nodes, changed)
    // The models cannot follow a restored log, which has no first replica that wrote it.
    if (this.#plan.features.includes('backup')) return
    for (const node of nodes) if (changed?.has(node.id) ?? true) this.#logs.observe(node)
  }

  #mark(name: string): void {
    this.#marks.set(name, (this.#marks.get(name) ?? 0) + 1)
  }
}

/** Ends with the run. */
async function keepBusy(app: SlowApplication): Promise<void> {
  await app.createTopic()
  const commit = (): Promise<unknown> => app.client.transaction((tx) => app.topic.send('load', { tx }))
  await Promise.all([
    app.until('commits', () => commit().then(() => false)),
    app.topic
      .send('load')
      .catch(() => {})
      .then(() => app.until('commits', () => commit().then(() => false))),
    app.until('sends', () => app.topic.send('load', { partition: 0 }).then(() => false)),
  ])
}
