// Runs a queue on a cluster without faults, because a fault excuses any wait, and IDLE-SLOT is about those without an excuse.

import type { Random } from '../../../../src/base/random.ts'
import { text } from '../../../../src/client/typed/codecs/schema-codecs.ts'
import {
  RandomStreams,
  randomElement,
  randomIntBetween,
} from '../../../../src/testing/process/random-choices.ts'
import { unhealthyReason } from '../../../../src/testing/simulation/simulated-cluster.ts'
import { SimulationEnvironment } from '../../../../src/testing/simulation/simulation-environment.ts'
import type { OperationsResult } from '../../operations/operations-run.ts'
import { sleep } from '../../run/operator.ts'
import { outcomeOf, strictHooks } from '../../run/run-outcome.ts'
import { describeError, type SimulationOptions } from '../../run/simulation-run.ts'
import { HEALTHY, RARE_HEARTBEATS } from '../../slow/slow-run.ts'
import { controlOptions, reporting } from '../queue-workers.ts'
import { CONCURRENCIES, type FairnessPlan, type FairnessWorker, fairnessPlan } from './fairness-plan.ts'
import { IdleSlotLedger } from './idle-slot-ledger.ts'

const SET_UP_MAX_MS = 60_000
const CHECK_EVERY_MS = 100
const KEY_COUNT = 12
/** Of each topic. */
const SENDS_PER_RUN = 6

/** It never rejects: the result contains any failure. */
export function runFairness(options: SimulationOptions): Promise<OperationsResult> {
  return new FairnessRun(options).run()
}

class FairnessRun {
  readonly #options: SimulationOptions
  readonly #random: Random
  readonly #plan: FairnessPlan
  readonly #world: SimulationEnvironment
  readonly #ledger: IdleSlotLedger
  readonly #marks = new Map<string, number>()
  readonly #problems: unknown[] = []
  readonly #fail = (thrown: unknown): void => {
    this.#problems.push(thrown)
  }
  #isDone = false

  constructor(options: SimulationOptions) {
    const streams = new RandomStreams(options.seed)
    this.#options = options
    this.#random = streams.stream('fairness')
    this.#plan = fairnessPlan(this.#random)
    this.#world = new SimulationEnvironment({
      streams,
      config: { ...HEALTHY, nodes: this.#plan.nodes, voters: 1 },
      settings: { ...RARE_HEARTBEATS, 'offsets.topic.num.partitions': 1 },
      ...strictHooks(options, this.#fail, (name) => this.#mark(name)),
    })
    this.#ledger = new IdleSlotLedger(this.#plan.controls, () => this.#world.kernel.nowMs)
  }

  async run(): Promise<OperationsResult> {
    const { seed, eventsMax } = this.#options
    const { kernel } = this.#world
    this.#world.log(`seed ${seed} ${JSON.stringify(this.#plan)}`)
    kernel.schedule(0, () => {
      this.#useQueue().catch(this.#fail)
    })
    const end = await kernel
      .run({
        untilMs: SET_UP_MAX_MS + this.#plan.durationMs,
        ...(eventsMax === undefined ? {} : { eventsMax }),
        afterEvent: () => this.#isDone || this.#problems.length > 0,
      })
      .catch(this.#fail)
    if (end === 'time') this.#fail(new Error('LIVENESS: the queue was not set up in time'))
    const [what] = this.#problems.map(describeError)
    return { seed, plan: HEALTHY, marks: this.#marks, acknowledged: 0, ...outcomeOf(this.#world, what) }
  }

  async #useQueue(): Promise<void> {
    const { cluster } = this.#world
    const { topics, workers, durationMs } = this.#plan
    const { client, clock } = cluster.client()
    for (const node of cluster.nodes) node.start()
    while (unhealthyReason(cluster) !== null) await sleep(clock, CHECK_EVERY_MS)
    for (const { name, partitions } of topics) await client.admin.createTopic({ name, partitions })
    for (const worker of workers) await this.#startWorker(worker)
    for (const { name } of topics) this.#produce(name).catch(this.#fail)
    for (let passedMs = 0; passedMs < durationMs; passedMs += CHECK_EVERY_MS) {
      await sleep(clock, CHECK_EVERY_MS)
      this.#ledger.check()
    }
    this.#isDone = true
  }

  async #produce(topic: string): Promise<void> {
    const { client, clock } = this.#world.cluster.client()
    const random = this.#random
    const jobs = client.topic(topic, { value: text() })
    for (let i = 0; i < SENDS_PER_RUN; i++) {
      const keys = Array.from(
        { length: randomElement(random, [1, 5, 30]) },
        () => `${random.below(KEY_COUNT)}`,
      )
      await jobs.sendAll(keys.map((key) => ({ key, value: 'job' })))
      for (const key of keys) this.#ledger.onSent({ topic, key })
      await sleep(clock, random.below(Math.ceil((2 * this.#plan.durationMs) / SENDS_PER_RUN)))
    }
  }

  async #startWorker({ topics, concurrency }: FairnessWorker): Promise<void> {
    const { client, clock, name } = this.#world.cluster.client()
    const observed = { topics, concurrency, runningCount: 0 }
    const worker = client.work(
      topics.map((topic) => client.topic(topic, { value: text() })),
      'shared',
      async (job) => {
        const { jobMs } = this.#plan.topics.find((topic) => topic.name === job.topic)!
        const lengthMs = randomIntBetween(this.#random, Math.ceil(jobMs / 2), jobMs)
        this.#world.log(`${name} starts ${job.topic}/${job.partition}@${job.offset} for ${lengthMs} ms`)
        reporting(this.#fail, () => this.#ledger.onStart(job, observed))
        await sleep(clock, lengthMs)
        this.#ledger.onEnd(job, observed)
        if (job.topic !== topics[0]) this.#mark('less urgent job finished')
        if (lengthMs >= 30_000) this.#mark('long job finished')
      },
      { concurrency, ...controlOptions(this.#plan.controls) },
    )
    worker.done.catch(this.#fail)
    await worker.ready()
    this.#ledger.workers.push(observed)
    clock.setTimer(this.#random.below(2 * this.#plan.durationMs), () => {
      observed.concurrency = randomElement(this.#random, CONCURRENCIES)
      worker.setConcurrency(observed.concurrency)
      this.#world.log(`${name} has a concurrency of ${observed.concurrency}`)
    })
  }

  #mark(name: string): void {
    this.#marks.set(name, (this.#marks.get(name) ?? 0) + 1)
  }
}
