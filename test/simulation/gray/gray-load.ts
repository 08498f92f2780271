// An application that uses every feature all the time, with default options, and notes how long each use takes.
import { text } from '../../../src/client/node.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import type { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'
import { demand } from '../invariants/violation.ts'
import { sleep } from '../run/operator.ts'
import { APPLICATION_HOST } from '../slow/slowness.ts'

const PAUSE_MS = 400

/** One use of a feature, from its first attempt to its result. */
export interface Use {
  readonly feature: string
  readonly startMs: number
  endMs: number | null
  errors: readonly string[]
}

export class GrayLoad {
  readonly uses: Use[] = []
  readonly client
  readonly #world: SimulationEnvironment
  readonly #clock
  readonly #partitions: readonly number[]
  readonly #acknowledged = new Set<string>()
  readonly #awaited = new Map<string, () => void>()
  #count = 0
  #isStopped = false

  constructor(world: SimulationEnvironment) {
    const { client, clock } = world.cluster.client({ name: APPLICATION_HOST })
    this.#world = world
    this.client = client
    this.#clock = clock
    this.#partitions = world.cluster.nodes.map((_, i) => i)
  }

  sleep(ms: number): Promise<void> {
    return sleep(this.#clock, ms)
  }

  /** Resolves once each feature has been used, to a function that stops the load and checks the records. */
  async start(onFailure: (error: unknown) => void): Promise<() => Promise<void>> {
    const { client } = this
    const names = ['writes', 'events', 'jobs', 'timers', 'transfers'] as const
    for (const name of names) await client.admin.createTopic({ name, partitions: this.#partitions.length })
    const [writes, events, jobs, timers, transfers] = names.map((name) =>
      client.topic(name, { value: text() }),
    )
    const onRecord = ({ value }: { readonly value: string }): void => this.#awaited.get(value)?.()
    const workers = [
      events!.consume('readers', onRecord, { from: 'beginning' }),
      jobs!.work('workers', onRecord, { deadLetter: false }),
      timers!.consume('alarms', onRecord, { from: 'beginning' }),
      transfers!.consume('auditors', onRecord, { from: 'beginning' }),
    ]
    for (const { done } of workers) done.catch(onFailure)
    const features: Record<string, (value: string, partition: number) => Promise<unknown>> = {
      write: (value) => this.#toAll(value, (one, partition) => writes!.send(one, { partition })),
      read: (_, partition) => client.read({ topic: 'writes', partition, from: 'beginning' }),
      group: (value, partition) => this.#untilHandled(value, events!.send(value, { partition })),
      commit: () => this.#commit(),
      queue: (value, partition) => this.#untilHandled(value, jobs!.send(value, { partition })),
      timer: (value, partition) => this.#untilHandled(value, timers!.send(value, { partition, delay: 100 })),
      transaction: (value, partition) =>
        this.#untilHandled(
          value,
          client.transaction((tx) => transfers!.send(value, { partition, tx })),
        ),
    }
    for (const partition of this.#partitions)
      for (const [name, use] of Object.entries(features))
        await this.#use(name, (value) => use(value, partition))
    const loops = Object.entries(features).map(async ([name, use]) => {
      for (let round = 0; !this.#isStopped; round++) {
        await this.#use(name, (value) => use(value, round % this.#partitions.length))
        await this.sleep(PAUSE_MS)
      }
    })
    for (const loop of loops) loop.catch(onFailure)
    return async () => {
      this.#isStopped = true
      await Promise.all(loops)
      await Promise.all(workers.map((worker) => worker.close()))
      const stored: string[] = []
      for await (const { value } of writes!.records({ follow: false })) stored.push(value)
      const distinct = new Set(stored)
      demand(distinct.size === stored.length, 'STORED-ONCE', () => 'a record is stored twice')
      for (const value of this.#acknowledged)
        demand(distinct.has(value), 'STORED-ONCE', () => `${value} is lost`)
    }
  }

  /** Repeats a use that fails, each time with a new value. */
  async #use(feature: string, attempt: (value: string) => Promise<unknown>): Promise<void> {
    const { kernel } = this.#world
    const use: Use = { feature, startMs: kernel.nowMs, endMs: null, errors: [] }
    this.uses.push(use)
    while (use.endMs === null) {
      try {
        await attempt(`${feature}-${this.#count++}`)
        use.endMs = kernel.nowMs
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        this.#world.log(`application ${feature} failed: ${error.code} ${error.message}`)
        use.errors = [...use.errors, error.code]
        await this.sleep(100)
      }
    }
  }

  #toAll(value: string, send: (value: string, partition: number) => Promise<unknown>): Promise<unknown> {
    return Promise.all(
      this.#partitions.map(async (partition) => {
        await send(`${value}/${partition}`, partition)
        this.#acknowledged.add(`${value}/${partition}`)
      }),
    )
  }

  async #untilHandled(value: string, sent: Promise<unknown>): Promise<void> {
    const handled = new Promise<void>((resolve) => this.#awaited.set(value, resolve))
    await Promise.all([sent, handled]).finally(() => this.#awaited.delete(value))
  }

  #commit(): Promise<unknown> {
    return this.client.admin.groups.reset({
      group: 'idle',
      topics: ['writes'],
      to: 'end',
    })
  }
}
