// A test cluster: real brokers and controllers in one process, on real or in-memory sockets, and on in-memory disks or a
// temporary directory. This room has the parts that let a test kill nodes, cut links and take away power.

import type { Clock } from '../../base/clock.ts'
import { type Log, silentLog } from '../../base/log.ts'
import { type Random, seededRandom } from '../../base/random.ts'
import type { Client } from '../../client/client.ts'
import type { Auth } from '../../client/common/auth.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { MemoryNetwork } from '../../net/memory-transport.ts'
import { WsListenerFactory } from '../../net/node/ws-listener.ts'
import { WsTransport } from '../../net/node/ws-transport.ts'
import type { ListenerFactory, Transport } from '../../net/transport.ts'
import { createNodeClock } from '../../platform/node/node-clock.ts'
import { createNodeRandom } from '../../platform/node/node-crypto.ts'
import { makeTemporaryDirectory, removeTemporaryDirectory } from '../../platform/node/temporary-directory.ts'
import type { ConfigSource } from '../../server/config-sources.ts'
import type { NodeServer } from '../../server/node-server.ts'
import { originsIn } from '../../server/setting-readers.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import type { MemoryFileSystemOptions, PowerLoss } from '../../storage/files/memory-file-system.ts'
import { NodeFileSystem } from '../../storage/files/node-file-system.ts'
import { ClusterNode } from './cluster-node.ts'
import { ControlledNetwork } from './controlled-network.ts'
import { KafkaPort } from './kafka-port.ts'
import { nodeName } from './node-lifecycle.ts'
import { NodePort } from './node-port.ts'
import { DirectoryStorage, MemoryStorage, type NodeStorage } from './node-storage.ts'
import { operatorAuth } from './operator-auth.ts'
import { createTestClient, type TestClientOptions } from './test-client.ts'

const READY_POLL_MS = 2
const READY_TIMEOUT_MS = 30_000
const SECRET_BYTES = 32
const HOST = '127.0.0.1'
/** The port of each node on a network in memory. */
const MEMORY_PORT = 1
/** How long a stopping cluster waits for records in flight. No client will read them, so it is short. */
const CLIENT_CLOSE_MS = 100

/** The party name of all clients that the cluster made. */
const CLIENTS = 'clients'
/** A node by its id, or all clients that the cluster made. */
export type Party = NodeId | typeof CLIENTS

/** The checked options of a cluster. */
export interface TestClusterParts {
  readonly brokers: number
  /** Whether one more node, with the last id, is the only controller. Default: every broker is a controller too. */
  readonly isControllerApart?: boolean
  readonly sockets: boolean
  readonly storage: 'memory' | 'directory'
  /** Settings of every node, by names of the configuration table. */
  readonly settings?: ConfigSource
  /** null for different random numbers each time. */
  readonly seed?: number | null
  readonly log?: Log
  /** Default: the clock of this machine. */
  readonly clock?: Clock
  /** The disk faults in the first run of a node. Only for storage in memory. Default: none. */
  readonly disk?: (id: NodeId) => MemoryFileSystemOptions
}

/** A cluster for tests, made by `startCluster()`. */
export class TestCluster {
  /** The clock of nodes and clients: that of this machine. */
  readonly clock: Clock
  /** The addresses of the brokers. With sockets they also work in the command line. */
  readonly bootstrap: string
  /** The parent of the data directories; null with storage in memory. */
  readonly directory: string | null
  /** The `auth` of the holder of the cluster secret, who may do everything. */
  readonly operator: Auth
  readonly #parts: TestClusterParts
  readonly #random: Random
  readonly #network: ControlledNetwork
  readonly #nodes: readonly ClusterNode[]
  readonly #ports: readonly NodePort[]
  readonly #clients: Client[] = []
  #stopping: Promise<void> | null = null

  private constructor(base: Base) {
    const { parts, clock, random, ports, directory } = base
    this.clock = clock
    this.directory = directory
    this.#parts = parts
    this.#random = random
    this.#ports = ports
    const ids = Array.from({ length: nodesCountOf(parts) }, (_, i) => i + 1)
    const addresses = ids.map((id) => addressOf(base, id))
    const urls = addresses.map(({ host, port }) => `ws://${host}:${port}`)
    this.bootstrap = urls.slice(0, parts.brokers).join(',')
    this.#network = new ControlledNetwork({ clock, endpoint: endpointsOf(base) })
    for (const id of ids) this.#network.setOwner(urls[id - 1]!, nodeName(id))
    const voters = ids
      .filter((id) => rolesOf(parts, id) !== 'broker')
      .map((id) => `${id}@${addresses[id - 1]!.host}:${addresses[id - 1]!.port}`)
      .join(',')
    const secret = new Uint8Array(SECRET_BYTES)
    createNodeRandom().fill(secret)
    this.operator = operatorAuth(secret, clock)
    const kafkaPort = Number(parts.settings?.['kafka.listener.port'] ?? (parts.sockets ? 0 : -1))
    this.#nodes = ids.map(
      (id) =>
        new ClusterNode({
          id,
          clock,
          random,
          secret,
          log: parts.log ?? silentLog,
          network: this.#network,
          storage: storageOf(base, id),
          kafkaPort: parts.sockets ? new KafkaPort({ clock, log: parts.log ?? silentLog }) : null,
          config: {
            ...parts.settings,
            'process.roles': rolesOf(parts, id),
            'listener.host': addresses[id - 1]!.host,
            'listener.port': addresses[id - 1]!.port,
            'kafka.listener.port': kafkaPort > 0 ? kafkaPort + id - 1 : kafkaPort,
            'controller.quorum.voters': voters,
          },
        }),
    )
  }

  /**
   * Starts all nodes, and resolves when they serve. Users call `startCluster()`.
   * @throws VltavaError as NodeServer.start and `whenReady` do; nothing of the cluster is left then.
   */
  static async start(parts: TestClusterParts): Promise<TestCluster> {
    const cluster = new TestCluster(await makeBase(parts))
    try {
      await Promise.all(cluster.#nodes.map((node) => node.start()))
      await cluster.whenReady()
    } catch (error) {
      await cluster.stop()
      throw error
    }
    return cluster
  }

  /** The addresses of the brokers for Kafka's clients, as host:port in the order of their ids. Empty without sockets. */
  get kafka(): string[] {
    return this.#nodes.flatMap((node) => node.kafka ?? [])
  }

  /**
   * Makes a client of this cluster. `stop` closes it. With the setting `login: 'required'`, `auth` defaults to `operator`.
   * Without `log` it prints no warnings, because tests cause failures on purpose.
   * @throws VltavaError INVALID_ARGUMENT that names the option, CLOSED
   */
  client(options: TestClientOptions = {}): Client {
    this.#checkOpen()
    const client = createTestClient(options, {
      bootstrap: this.bootstrap,
      nodeSettings: this.#parts.settings,
      defaultAuth: this.operator,
      clock: this.clock,
      random: this.#random,
      transport: () => this.#network.endpoint(CLIENTS),
    })
    this.#clients.push(client)
    return client
  }

  /**
   * Kills a node as SIGKILL does. Its sockets break, its port becomes free, and its storage keeps everything that was written.
   * @throws VltavaError INVALID_ARGUMENT for an id that there is not, or a node that does not run; CLOSED
   */
  async kill(id: NodeId): Promise<void> {
    await this.#node(id).kill()
  }

  /**
   * Ends a node by a power loss of its machine. Only with storage in memory.
   * @param loss which bytes and names survive although they were not synced. By default none does; `randomPowerLoss()` keeps
   * some.
   * @throws VltavaError as `kill` does
   */
  async losePower(id: NodeId, loss: PowerLoss = {}): Promise<void> {
    await this.#node(id).losePower(loss)
  }

  /**
   * Stops a node as SIGTERM does. It first hands over its leaderships.
   * @throws VltavaError as `kill` does, and STORAGE_ERROR
   */
  async stopNode(id: NodeId): Promise<void> {
    await this.#node(id).stop()
  }

  /**
   * Starts a stopped node with its old address and storage. Resolves when the node answers; `whenReady` waits until it serves.
   * @throws VltavaError INVALID_ARGUMENT for an id that there is not, or a node that runs; STORAGE_ERROR, CLOSED
   */
  async restart(id: NodeId): Promise<void> {
    await this.#node(id).start()
  }

  /**
   * Gives a stopped node an empty disk.
   * @throws VltavaError INVALID_ARGUMENT for an id that there is not, or a node that runs; CLOSED
   */
  replaceDisk(id: NodeId): void {
    const node = this.#node(id)
    if (node.isRunning) throw new VltavaError('INVALID_ARGUMENT', `node ${id} runs`)
    node.storage.replace()
  }

  /**
   * Cuts every link between the two groups in both directions: messages wait, and dials hang until they time out. Earlier cuts
   * stay. Clients that the cluster did not make are not affected.
   * @param groupA, groupB ids of nodes, and `'clients'` for all clients of this cluster
   * @throws VltavaError INVALID_ARGUMENT for a party that there is not, or one that is in both groups; CLOSED
   */
  partition(groupA: readonly Party[], groupB: readonly Party[]): void {
    checkGroups(groupA, groupB)
    this.#network.partition(this.#namesOf(groupA), this.#namesOf(groupB))
  }

  /** Ends all partitions. Waiting messages are delivered. */
  heal(): void {
    this.#checkOpen()
    this.#network.heal()
  }

  /**
   * Resolves when every running node serves.
   * @param timeoutMs milliseconds, default 30,000.
   * @throws VltavaError REQUEST_TIMED_OUT; UNKNOWN_SERVER_ERROR when a node has ended by itself
   */
  async whenReady(timeoutMs: number = READY_TIMEOUT_MS): Promise<void> {
    const deadlineMs = this.clock.monotonicMs() + timeoutMs
    for (;;) {
      this.#checkOpen()
      const failed = this.#nodes.find(({ isRunning, failures }) => !isRunning && failures.length > 0)
      if (failed !== undefined) {
        const detail = `Node ${failed.id} has ended by itself: ${failed.failures.join('; ')}`
        throw new VltavaError('UNKNOWN_SERVER_ERROR', detail)
      }
      const late = this.#nodes.filter(({ isRunning, isReady }) => isRunning && !isReady)
      if (late.length === 0) return
      if (this.clock.monotonicMs() > deadlineMs) {
        const ids = late.map(({ id }) => id).join(', ')
        throw new VltavaError('REQUEST_TIMED_OUT', `Not ready within ${timeoutMs} ms: node ${ids}.`)
      }
      await new Promise<void>((resolve) => this.clock.setTimer(READY_POLL_MS, resolve))
    }
  }

  /** Closes the clients, ends all nodes and deletes the temporary directory. Later calls wait for the first one. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  /** `await using cluster = await startCluster()` stops it at the end of the block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /** The server of a node, for tests of internals. @throws VltavaError INVALID_ARGUMENT when the node does not run. */
  server(id: NodeId): NodeServer {
    return this.#node(id).server
  }

  /** The files of a node, for tests that inspect or damage them between two runs. */
  fileSystem(id: NodeId): FileSystem {
    return this.#node(id).storage.fileSystem
  }

  /** The reasons why the newest process of a node ended by itself; empty when it did not. */
  failures(id: NodeId): readonly string[] {
    return this.#node(id).failures
  }

  async #stop(): Promise<void> {
    this.#network.heal()
    await Promise.allSettled(this.#clients.map((client) => client.close({ timeoutMs: CLIENT_CLOSE_MS })))
    await Promise.all(this.#nodes.filter(({ isRunning }) => isRunning).map((node) => node.kill()))
    this.#network.destroy()
    await Promise.all(this.#ports.map((port) => port.close()))
    if (this.directory !== null) await removeTemporaryDirectory(this.directory)
  }

  #checkOpen(): void {
    if (this.#stopping !== null) throw new VltavaError('CLOSED', 'The cluster has been stopped.')
  }

  #node(id: NodeId): ClusterNode {
    this.#checkOpen()
    const node = this.#nodes.find((candidate) => candidate.id === id)
    if (node !== undefined) return node
    const range = this.#parts.brokers === 1 ? '1 is the only one' : `they are 1 to ${this.#parts.brokers}`
    throw new VltavaError('INVALID_ARGUMENT', `There is no node ${String(id)}; ${range}.`)
  }

  #namesOf(group: readonly Party[]): readonly string[] {
    return group.map((party) => (party === CLIENTS ? CLIENTS : this.#node(party).name))
  }
}

/** @throws VltavaError INVALID_ARGUMENT when a party is in both groups of a partition */
export function checkGroups(
  groupA: readonly (NodeId | string)[],
  groupB: readonly (NodeId | string)[],
): void {
  const both = groupA.find((party) => groupB.includes(party))
  if (both === undefined) return
  throw new VltavaError('INVALID_ARGUMENT', `partition: ${both} is in both groups; the groups must differ.`)
}

/** Everything that exists before the nodes are made. */
interface Base {
  readonly parts: TestClusterParts
  readonly clock: Clock
  readonly random: Random
  /** One port for each node; empty without sockets. */
  readonly ports: readonly NodePort[]
  readonly directory: string | null
}

async function makeBase(parts: TestClusterParts): Promise<Base> {
  const clock = parts.clock ?? createNodeClock()
  const seed = parts.seed ?? null
  const random = seed === null ? createNodeRandom() : seededRandom(seed)
  const listeners = new WsListenerFactory({ clock, log: parts.log ?? silentLog })
  const allowedOrigins = originsIn(String(parts.settings?.['allowed.origins'] ?? ''))
  const ports = await Promise.all(
    Array.from({ length: parts.sockets ? nodesCountOf(parts) : 0 }, () =>
      NodePort.reserve({ clock, listeners, host: HOST, allowedOrigins }),
    ),
  )
  const directory =
    parts.storage === 'directory' ? await makeTemporaryDirectory('vltava-test-cluster-') : null
  return { parts, clock, random, ports, directory }
}

function nodesCountOf({ brokers, isControllerApart = false }: TestClusterParts): number {
  return isControllerApart ? brokers + 1 : brokers
}

function rolesOf({ brokers, isControllerApart = false }: TestClusterParts, id: NodeId): string {
  if (!isControllerApart) return 'broker,controller'
  return id > brokers ? 'controller' : 'broker'
}

function addressOf({ ports }: Base, id: NodeId): { readonly host: string; readonly port: number } {
  const port = ports[id - 1]
  return port === undefined ? { host: nodeName(id), port: MEMORY_PORT } : { host: HOST, port: port.port }
}

/** The network below the controlled one. */
function endpointsOf({ parts, clock, ports }: Base): (party: string) => Transport & ListenerFactory {
  if (!parts.sockets) {
    const network = new MemoryNetwork(clock)
    return (party) => network.endpoint(party)
  }
  const transport = new WsTransport(clock)
  return () => ({
    connect: (url, options) => transport.connect(url, options),
    listen: (options) => ports.find(({ port }) => port === options.port)!.listen(options),
  })
}

function storageOf({ parts, directory }: Base, id: NodeId): NodeStorage {
  if (directory === null) return new MemoryStorage(parts.disk?.(id))
  return new DirectoryStorage({ fileSystem: new NodeFileSystem(), directory, name: nodeName(id) })
}
