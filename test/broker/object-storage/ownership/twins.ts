// A cluster and its copies on virtual time. They share one bucket, and their clocks advance in turns.

import type { Client } from '../../../../src/client/client.ts'
import { text } from '../../../../src/client/typed/codecs/schema-codecs.ts'
import { MemoryBuckets } from '../../../../src/io/object-storage/store/memory-store.ts'
import type { FileSystem } from '../../../../src/io/storage/files/file-system.ts'
import { DATA_DIR } from '../../../../src/testing/simulation/simulated-cluster.ts'
import type { SimulatedNode } from '../../../../src/testing/simulation/simulated-node.ts'
import { Stage } from '../../../support/stage.ts'

export const WAIT_MS = 70_000
const TURN_MS = 500
const SETTINGS = {
  'remote.storage.url': 'memory://store',
  'remote.storage.claim.wait.ms': WAIT_MS,
  'remote.storage.cleanup.interval.ms': 1_000,
  'remote.storage.delete.delay.ms': 0,
  'remote.log.manager.task.interval.ms': 500,
  'log.retention.check.interval.ms': 1_000,
  'log.journal.bytes': 0,
}
const TIERED = {
  'remote.storage.enable': 'true',
  'retention.ms': '-1',
  'local.retention.bytes': '0',
  'segment.ms': '1000',
}

/** The files of each node, by their paths inside its data directory. */
export type Snapshot = readonly ReadonlyMap<string, Uint8Array>[]

/** Where a node runs. A copy of the files has another `createdAt`; a snapshot of the volume keeps it. */
export interface Place {
  readonly path: string
  readonly createdAt: string
}

export const HOME: Place = { path: DATA_DIR, createdAt: '1' }
export const FILE_COPY: Place = { path: '/copy', createdAt: '2' }
export const DISK_SNAPSHOT: Place = { path: '/mounted', createdAt: '1' }

export class Twin {
  readonly stage: Stage
  readonly #family: Twin[]
  readonly #places = new Map<SimulatedNode, Place>()
  #client: Client | null = null

  private constructor(nodes: number, buckets: MemoryBuckets, family: Twin[]) {
    this.#family = family
    this.stage = new Stage({
      seed: family.push(this),
      nodes,
      buckets,
      settings: SETTINGS,
      doneLimitMs: 120_000,
    })
  }

  /** With the tiered topic `events`, whose three records are only in the store. */
  static async original(nodes = 1): Promise<Twin> {
    const twin = new Twin(nodes, new MemoryBuckets(), [])
    await twin.start()
    await twin.stage.done(twin.admin.createTopic({ name: 'events', configs: TIERED }))
    await twin.send('a', 'b', 'c')
    return twin
  }

  get bucket() {
    return this.stage.cluster.buckets.get('store')
  }

  get admin() {
    return this.client.admin
  }

  get client(): Client {
    this.#client ??= this.stage.newClient()
    return this.#client
  }

  get brokers() {
    return this.stage.cluster.runningNodes().map(({ server }) => server.broker!)
  }

  get problems(): string[] {
    return [
      ...new Set(this.brokers.flatMap(({ featureProblems }) => featureProblems.map(({ code }) => code))),
    ]
  }

  get isOwner(): boolean {
    return this.brokers.every(({ remote }) => remote.probe.problem === null)
  }

  get localStartOffset(): number {
    return [...this.brokers[0]!.registry.hostedPartitions][0]!.log.localLogStartOffset
  }

  snapshot(): Snapshot {
    return this.stage.nodes.map((node) => {
      const { fileSystem } = node.disk
      const root = this.#placeOf(node).path
      const files = new Map<string, Uint8Array>()
      const visit = (path: string): void => {
        const bytes = fileSystem.peek(root + path)
        if (bytes !== null) files.set(path, bytes.slice())
        for (const name of fileSystem.peekNames(root + path))
          if (!name.includes('lock')) visit(`${path}/${name}`)
      }
      visit('')
      return files
    })
  }

  /** Another cluster with these files. It is not started. */
  copy(place: Place, snapshot = this.snapshot()): Twin {
    const twin = new Twin(snapshot.length, this.stage.cluster.buckets, this.#family)
    twin.replaceFiles(place, snapshot)
    return twin
  }

  /** Kills the nodes, and gives them these files. */
  replaceFiles(place: Place, snapshot: Snapshot, nodes = this.stage.nodes): void {
    for (const node of nodes) {
      node.kill()
      node.wipeDisk()
      this.#places.set(node, place)
      for (const [path, bytes] of snapshot[node.id - 1]!) node.disk.fileSystem.plant(place.path + path, bytes)
    }
  }

  kill(): void {
    for (const node of this.stage.nodes) node.kill()
    this.#client = null
  }

  launch(): void {
    for (const node of this.stage.nodes) {
      const { path, createdAt } = this.#placeOf(node)
      const fileSystem: FileSystem = node.disk.fileSystem
      fileSystem.identify = () => Promise.resolve({ inode: '7', createdAt })
      node.settings = { 'log.dir': path }
      node.start()
    }
  }

  async start(): Promise<this> {
    this.launch()
    await this.stage.untilAllReady()
    await this.stage.pass(1_000)
    return this
  }

  /** For all clusters. */
  async pass(ms: number, turnMs = TURN_MS): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += turnMs)
      for (const { stage } of this.#family) await stage.pass(turnMs)
  }

  /** Each in an object of its own, if the cluster may upload. */
  async send(...values: string[]): Promise<void> {
    for (const value of values) {
      await this.stage.done(this.client.topic('events', { value: text() }).send(value))
      await this.stage.pass(2_500)
    }
  }

  read(): Promise<string> {
    const readAll = async (): Promise<string> => {
      let values = ''
      for await (const { value } of this.client.topic('events', { value: text() }).records({ follow: false }))
        values += value
      return values
    }
    return this.stage.done(readAll())
  }

  #placeOf(node: SimulatedNode): Place {
    return this.#places.get(node) ?? HOME
  }
}
