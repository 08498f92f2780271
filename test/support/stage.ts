// The one setup for tests of a whole cluster: real nodes and clients on a simulated network, with simulated disks and virtual time.
// What only one feature needs is a function beside that feature's tests, which takes the stage.
import { expect, onTestFinished, TestRunner } from 'vitest'
import type { BrokerNode } from '../../src/broker/broker-node.ts'
import type { Partition } from '../../src/broker/partition/partition.ts'
import type { Client } from '../../src/client/client.ts'
import type { ProducerOptions } from '../../src/client/producer/producer-options.ts'
import type { PartitionImage } from '../../src/core/metadata/cluster-image.ts'
import type { MemoryBuckets } from '../../src/io/object-storage/store/memory-store.ts'
import { createMacrotaskRunner } from '../../src/io/platform/node/node-clock.ts'
import { toVltavaError, type VltavaError } from '../../src/model/errors.ts'
import { type PartitionKey, partitionKey, type TopicId } from '../../src/model/ids.ts'
import { SimulatedNetwork } from '../../src/testing/network/simulated-network.ts'
import { RandomStreams } from '../../src/testing/process/random-choices.ts'
import {
  type SimulatedClientOptions,
  SimulatedCluster,
} from '../../src/testing/simulation/simulated-cluster.ts'
import type { SimulatedNode } from '../../src/testing/simulation/simulated-node.ts'
import { SimulationKernel } from '../../src/testing/simulation/simulation-kernel.ts'

export interface StageOptions {
  /** Default 1. */
  readonly seed?: number
  readonly nodes: number
  /** How many of them, from the first on, are controllers as well. Default: all. */
  readonly voters?: number
  /** In how many racks they stand, in turns. Default: none has one. */
  readonly racks?: number
  /** On how many hosts they run, in turns. Default: none has one. */
  readonly hosts?: number
  readonly settings?: Readonly<Record<string, string | number>>
  /** As of SimulatedNetworkOptions. */
  readonly backsOff?: boolean
  /** The object stores of another stage, which must have another seed to get another cluster id. */
  readonly buckets?: MemoryBuckets
  /** How long `done` waits, unless the call says so. Default 30 s. */
  readonly doneLimitMs?: number
  /** Whether nodes may end by themselves. Otherwise the test fails if `failures` is not empty at its end. */
  readonly mayFail?: boolean
  readonly onTrace?: (line: string) => void
}

/** A stage whose nodes are all ready. `new Stage()` leaves it to the test to start them. */
export async function startStage(options: StageOptions): Promise<Stage> {
  const stage = new Stage(options)
  await stage.start()
  return stage
}

export class Stage {
  readonly seed: number
  readonly kernel: SimulationKernel
  readonly network: SimulatedNetwork
  readonly cluster: SimulatedCluster
  readonly nodes: readonly SimulatedNode[]
  /** The nodes that are controllers at the start. */
  readonly voterIds: readonly number[]
  /** Why nodes ended by themselves. */
  readonly failures: string[] = []
  /** The errors that nodes logged. */
  readonly logged: string[] = []
  /** The names of all events that nodes logged. */
  readonly events: string[] = []
  readonly #options: StageOptions
  #client: Client | undefined

  constructor(options: StageOptions) {
    const { seed = 1, backsOff = false } = options
    const streams = new RandomStreams(seed)
    this.#options = options
    this.seed = seed
    this.kernel = new SimulationKernel({
      random: streams.stream('order'),
      runInOneLoopTurn: createMacrotaskRunner(),
    })
    this.network = new SimulatedNetwork({ random: streams.stream('network'), backsOff })
    this.cluster = new SimulatedCluster({
      kernel: this.kernel,
      streams,
      network: this.network,
      nodes: options.nodes,
      voters: options.voters ?? options.nodes,
      racks: options.racks ?? null,
      hosts: options.hosts ?? null,
      settings: options.settings ?? {},
      buckets: options.buckets,
      diskSpeed: { syncMs: 1, otherMs: 0.1 },
      onTrace: options.onTrace ?? (() => {}),
      onDiskFault: () => {},
      onFailure: ({ node, reason, error }) => this.failures.push(`node ${node}: ${reason}: ${String(error)}`),
      onLoggedError: (node, text) => this.logged.push(`node ${node}: ${text}`),
      onLogEvent: (event) => this.events.push(event),
    })
    this.nodes = this.cluster.nodes
    this.voterIds = this.nodes.slice(0, options.voters).map(({ id }) => id)
    // A stage that `beforeAll` makes is shared by several tests, and ends with none of them.
    if (TestRunner.getCurrentTest() !== undefined) onTestFinished(() => this.#end())
  }

  node(id: number): SimulatedNode {
    return this.cluster.node(id)
  }

  /** Starts these nodes, or else all, and waits until they are ready. */
  async start(...ids: readonly number[]): Promise<void> {
    const nodes = ids.length === 0 ? this.nodes : ids.map((id) => this.node(id))
    for (const node of nodes) node.start()
    await this.until(() => nodes.every((node) => node.isReady))
  }

  kill(...ids: readonly number[]): void {
    for (const id of ids) this.node(id).kill()
  }

  /** The test's own client, which is made at its first use. */
  get client(): Client {
    this.#client ??= this.newClient()
    return this.#client
  }

  get admin(): Client['admin'] {
    return this.client.admin
  }

  newClient(options?: SimulatedClientOptions): Client {
    return this.cluster.client(options).client
  }

  /** Creates a topic with three replicas. */
  async createTopic(topic: {
    readonly name: string
    readonly partitions?: number
    readonly configs?: Readonly<Record<string, string>>
  }): Promise<VirtualTopic> {
    const client = this.newClient()
    const { name, partitions = 1, configs = {} } = topic
    await this.done(client.admin.createTopic({ name, partitions, replicationFactor: 3, configs }))
    await this.done(client.close())
    return this.findTopic(name)
  }

  /** The topic that has this name now. */
  async findTopic(name: string): Promise<VirtualTopic> {
    const client = this.newClient()
    const { id } = await this.done(client.admin.describeTopic(name))
    await this.done(client.close())
    return new VirtualTopic(this, { name, id })
  }

  get nowMs(): number {
    return this.kernel.nowMs
  }

  async pass(ms: number): Promise<void> {
    await this.kernel.run({ untilMs: this.nowMs + ms })
  }

  /** Lets time pass until the condition holds. @returns how many milliseconds that took. */
  async until(condition: () => boolean, limitMs = 30_000): Promise<number> {
    const startMs = this.nowMs
    const end = await this.kernel.run({ untilMs: startMs + limitMs, afterEvent: condition })
    // An idle cluster may have no event within a short limit.
    if (end !== 'condition' && !condition()) throw new Error(`not within ${limitMs} ms of virtual time`)
    return this.nowMs - startMs
  }

  untilAllReady(): Promise<number> {
    return this.until(() => this.nodes.every((node) => node.isReady))
  }

  /** Lets time pass until the work is done. @throws what the work throws */
  async done<T>(work: Promise<T>, limitMs = this.#options.doneLimitMs): Promise<T> {
    let isDone = false
    const settle = (): void => {
      isDone = true
    }
    work.then(settle, settle)
    await this.until(() => isDone, limitMs)
    return await work
  }

  #end(): void {
    for (const node of this.nodes) node.kill()
    for (const { clock } of this.cluster.clients) clock.halt()
    if (this.#options.mayFail !== true) expect(this.failures).toEqual([])
  }
}

/** How the sending of some records ended. */
interface Sent {
  readonly acknowledged: string[]
  readonly errors: VltavaError[]
}

/** One partition from all sides: as clients write and read it, as the controller knows it, and as each node has it. */
export class VirtualTopic {
  readonly stage: Stage
  readonly name: string
  readonly id: TopicId
  /** The one that is looked at. */
  partition = 0

  constructor(stage: Stage, topic: { readonly name: string; readonly id: TopicId }) {
    this.stage = stage
    this.name = topic.name
    this.id = topic.id
  }

  get key(): PartitionKey {
    return partitionKey(this.id, this.partition)
  }

  /** As the active controller has committed it. */
  get image(): PartitionImage {
    const controllers = this.stage.nodes.flatMap(({ server }) => server?.controller ?? [])
    const active = controllers.filter(({ isActive }) => isActive)
    return active.at(-1)!.image.topics.get(this.id)!.partitions[this.partition]!
  }

  /** null where the node does not run or does not host it. */
  replicaOn(node: SimulatedNode): Partition | null {
    return node.server?.broker?.registry.find(this.key) ?? null
  }

  /** The leaders, as the nodes themselves see it, the newest leader epoch first. */
  get leaders(): SimulatedNode[] {
    const epochOf = (node: SimulatedNode): number => this.replicaOn(node)?.leader?.leaderEpoch ?? -1
    const leading = this.stage.nodes.filter((node) => epochOf(node) >= 0)
    return leading.sort((a, b) => epochOf(b) - epochOf(a))
  }

  async untilFull(limitMs?: number): Promise<void> {
    await this.stage.until(
      () => this.hasController && this.image.isr.length === 3 && this.leaders.length > 0,
      limitMs,
    )
  }

  get hasController(): boolean {
    return this.stage.nodes.some(({ server }) => server?.controller?.isActive === true)
  }

  /** Sends one after the other and waits for how each ended. */
  async send(
    values: readonly string[],
    options: ProducerOptions & { readonly client?: Client } = {},
  ): Promise<Sent> {
    const { client = this.stage.newClient(), ...rest } = options
    const producer = client.producer({ requestTimeoutMs: 1_000, deliveryTimeoutMs: 20_000, ...rest })
    const sent: Sent = { acknowledged: [], errors: [] }
    const { partition } = this
    for (const value of values) {
      await this.stage.done(
        producer.send({ topic: this.name, partition, value }).then(
          () => sent.acknowledged.push(value),
          (error: unknown) => sent.errors.push(toVltavaError(error)),
        ),
        60_000,
      )
    }
    await this.stage.done(producer.close())
    return sent
  }

  /** All values from the beginning to the high watermark, by a new client. */
  async readAll(): Promise<string[]> {
    return this.stage.done(this.#readAll(), 60_000)
  }

  async #readAll(): Promise<string[]> {
    const client = this.stage.newClient()
    const consumer = client.consumer({
      topic: this.name,
      partitions: [this.partition],
      from: 'beginning',
    })
    const end = (await consumer.endOffsets()).get(this.partition)!
    const values: string[] = []
    if (end > 0) {
      for await (const record of consumer) {
        values.push(new TextDecoder().decode(record.value!))
        if (record.offset + 1 === end) break
      }
    }
    await client.close()
    return values
  }
}

export const servicesOf = (node: SimulatedNode): BrokerNode => node.server!.broker!

export const isActiveController = ({ server }: SimulatedNode): boolean =>
  server?.controller?.isActive === true

export const lines = (name: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${name} ${i}`)
