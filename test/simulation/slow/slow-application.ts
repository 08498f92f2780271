// One user of a slow cluster. It has the default request timeouts and repeats a call that fails, so only work that never ends is a violation.
import type { Client } from '../../../src/client/client.ts'
import { text } from '../../../src/client/node.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { type SimulatedClient, unhealthyReason } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'
import { sleep } from '../run/operator.ts'
import { describeError } from '../run/simulation-run.ts'
import { APPLICATION_HOST } from './slowness.ts'

export const PARTITIONS = 2
const POLL_MS = 1_000

export class SlowApplication {
  readonly world: SimulationEnvironment
  readonly client: Client
  /** Of its feature, its topic and its group. */
  readonly name: string
  readonly topic
  /** What it is waiting for, and the last error. */
  status = 'starts'
  readonly #clock: SimulatedClient['clock']

  constructor(world: SimulationEnvironment, name: string) {
    const { client, clock } = world.cluster.client({
      name: APPLICATION_HOST,
      options: { connectTimeoutMs: 15_000 },
    })
    this.world = world
    this.client = client
    this.name = name
    this.topic = client.topic(name, { value: text() })
    this.#clock = clock
  }

  async retry<T>(step: string, call: () => Promise<T>): Promise<T> {
    this.#report(step)
    for (;;) {
      try {
        return await call()
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        this.#report(`${step}, after ${error.code}: ${describeError(error)}`)
        await this.pause()
      }
    }
  }

  until(step: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
    return this.retry(step, async () => {
      while (!(await isDone())) await this.pause()
    })
  }

  /** A node that is much slower than the others stays out of the ISRs, and takes no moves. */
  get sidelinedIds(): readonly NodeId[] {
    return this.world.cluster.nodes.flatMap(({ id, server }) =>
      server?.broker?.context.vitals.sidelined ? id : [],
    )
  }

  untilInSync(step: string): Promise<void> {
    return this.until(
      step,
      () => unhealthyReason(this.world.cluster, { excused: this.sidelinedIds, topics: [] }) === null,
    )
  }

  pause(): Promise<void> {
    return sleep(this.#clock, POLL_MS)
  }

  async createTopic(name = this.name, configs: Readonly<Record<string, string>> = {}): Promise<void> {
    const topic = { name, partitions: PARTITIONS, configs, ifNotExists: true }
    await this.retry(`creates ${name}`, () => this.client.admin.createTopic(topic))
  }

  /** Sends one record to each partition. Resolves to their values. */
  send(prefix: string, options: { readonly delay?: number } = {}): Promise<readonly string[]> {
    return Promise.all(
      valuesOf(prefix).map(async (value, partition) => {
        await this.retry<unknown>(`sends ${value}`, () => this.topic.send(value, { partition, ...options }))
        return value
      }),
    )
  }

  /** Reads committed records from the beginning until it has seen these values. Resolves to all that it saw. */
  read(values: readonly string[], name = this.name): Promise<readonly string[]> {
    return this.retry(`reads ${values.join()} from ${name}`, async () => {
      const seen: string[] = []
      for await (const { value } of this.client
        .topic(name, { value: text() })
        .records({ from: 'beginning' })) {
        seen.push(value)
        if (values.every((one) => seen.includes(one))) break
      }
      return seen
    })
  }

  #report(status: string): void {
    this.status = status
    this.world.log(`application ${this.name} ${status}`)
  }
}

export function valuesOf(prefix: string): readonly string[] {
  return Array.from({ length: PARTITIONS }, (_, partition) => `${prefix}-${partition}`)
}
