// `startCluster()` and the cluster that it returns: real brokers inside the test's process, which the test can kill, partition and move
// through time.

import { assert } from '../../base/assert.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { type Log, silentLog, toLog } from '../../base/log.ts'
import { type Random, seededRandom } from '../../base/random.ts'
import type { Duration } from '../../base/units.ts'
import type { Client } from '../../client/client.ts'
import type { Auth } from '../../client/common/auth.ts'
import { LOG_OPTION } from '../../client/common/client-options.ts'
import {
  choiceOption,
  customOption,
  integerOption,
  type OptionsInput,
  resolveOptions,
} from '../../client/common/options.ts'
import { MemoryNetwork } from '../../io/net/memory-transport.ts'
import { WsListenerFactory } from '../../io/net/node/ws-listener.ts'
import { WsTransport } from '../../io/net/node/ws-transport.ts'
import { formatHostPort, type HostPort } from '../../io/net/server-address.ts'
import type { ListenerFactory, Transport } from '../../io/net/transport.ts'
import { MemoryBuckets } from '../../io/object-storage/store/memory-store.ts'
import { createNodeClock, offerTestClock } from '../../io/platform/node/node-clock.ts'
import { createNodeRandom } from '../../io/platform/node/node-crypto.ts'
import {
  makeTemporaryDirectory,
  removeTemporaryDirectory,
} from '../../io/platform/node/temporary-directory.ts'
import type { FileSystem } from '../../io/storage/files/file-system.ts'
import type { MemoryFileSystemOptions, PowerLoss } from '../../io/storage/files/memory-file-system.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { parseOrigins } from '../../server/config.ts'
import type { ConfigSource } from '../../server/config-sources.ts'
import type { NodeServer } from '../../server/node-server.ts'
import type { RunningBrokers } from '../time/cluster-survey.ts'
import { ClusterTime } from '../time/cluster-time.ts'
import { type AdvanceTimeOptions, TimeAdvancer, type WhenIdleOptions } from '../time/time-advancer.ts'
import { ClusterNode } from './cluster-node.ts'
import { nodeName } from './node-lifecycle.ts'
import { HOST, KafkaPort, NodePort } from './node-port.ts'
import { DirectoryStorage, MemoryStorage } from './node-storage.ts'
import { PartitionableNetwork } from './partitionable-network.ts'
import { createMistakeLog, createTestClient, operatorAuth, type TestClientOptions } from './test-client.ts'
import {
  checkRealTimers,
  checkTestSettings,
  isSeed,
  settingsOption,
  type TestSettings,
} from './test-settings.ts'

/**
 * Short intervals, so that the cluster forms, detects a crash and elects new leaders within a few hundred milliseconds. The
 * session timeout stays long, because it matters only when a node fails without closing its connections. A broker that loses its
 * controller needs 3 s to find the next (2 s heartbeat timeout, 1 s to query the others), and must not be fenced meanwhile.
 */
const SHORT_TIMEOUT_SETTINGS: TestSettings = {
  'broker.heartbeat.interval.ms': 100,
  'broker.session.timeout.ms': 4_000,
  'broker.disconnect.grace.ms': 50,
  'controller.quorum.election.timeout.ms': 150,
  'controller.quorum.heartbeat.interval.ms': 30,
  'controlled.shutdown.timeout.ms': 1_000,
}

const START_CLUSTER_OPTIONS = {
  /** The number of nodes, 1 to 9. Each is both broker and controller. Default 3. */
  brokers: integerOption({ min: 1, max: 9, fallback: 3 }),
  /**
   * Set to true to listen on free loopback ports, so that other processes can connect: Vltava clients through
   * `cluster.bootstrap`, Kafka clients through `cluster.kafka`. Default false: an in-memory network.
   */
  sockets: customOption<boolean>({
    fallback: false,
    allowed: 'true or false',
    check: (value) => typeof value === 'boolean',
  }),
  /** `'memory'` (the default) is faster and supports `losePower`. `'directory'` uses a temporary directory, deleted on `stop`. */
  storage: choiceOption(['memory', 'directory'], 'memory'),
  /** Seeds the random numbers of nodes and clients, 0 to 2^32-1. Timing still varies between runs. Default null: unseeded. */
  seed: customOption<number | null>({
    fallback: null,
    allowed: 'an integer from 0 to 4294967295, or null',
    check: (value) => value === null || isSeed(value),
  }),
  /** A logger for the nodes, such as `console`; any logger that `createClient` accepts. Default: no logging. */
  log: LOG_OPTION,
  /** Settings for every node. They override the test cluster's fast-failover defaults. */
  settings: settingsOption,
} as const

/** The options of `startCluster()`. All are optional. */
export type StartClusterOptions = OptionsInput<typeof START_CLUSTER_OPTIONS>

/**
 * Starts a cluster of real brokers in this process. Resolves when all are ready, usually within half a second. Call `stop()` when
 * done, or declare it with `await using`.
 * @throws VltavaError INVALID_ARGUMENT for an invalid option or unknown setting; INVALID_CONFIG for an invalid setting value;
 * REQUEST_TIMED_OUT if the nodes are not ready within 30 s
 * @example
 * ```ts
 * import { text } from 'vltava/client'
 * import { startCluster } from 'vltava/testing'
 *
 * await using cluster = await startCluster({ brokers: 1 })
 * const greetings = cluster.client().topic('greetings', { value: text() })
 * await greetings.create()
 * await greetings.send('hello')
 * ```
 */
export async function startCluster(options: StartClusterOptions = {}): Promise<TestCluster> {
  const resolved = resolveOptions(START_CLUSTER_OPTIONS, options, 'startCluster')
  const settings = checkTestSettings('startCluster', resolved.settings, SHORT_TIMEOUT_SETTINGS)
  checkRealTimers('startCluster')
  return await TestCluster.start({
    ...resolved,
    settings,
    canSkipTime: true,
    log: toLog(resolved.log ?? null),
  })
}

const READY_POLL_MS = 2
const READY_TIMEOUT_MS = 30_000
/** Covers the failover from a broker that is cut off. */
const IDLE_TIMEOUT_MS = 15_000
const SECRET_BYTES = 32
/** The port of every node on the in-memory network. */
const MEMORY_NETWORK_PORT = 1
/** How long `stop` lets clients flush. It is short because those records will never be read. */
const CLIENT_CLOSE_TIMEOUT_MS = 100

const CLIENTS_HOST_NAME = 'clients'
/** One side of a network partition: a node id, or `'clients'` for all clients created by `cluster.client()`. */
export type Party = NodeId | typeof CLIENTS_HOST_NAME

interface TestClusterConfig {
  readonly brokers: number
  /** Adds a dedicated controller node after the brokers. By default every broker is also a controller. */
  readonly isControllerApart?: boolean
  /** Adds a node after all others, without starting it. Make it a standby, and then call `restart`. */
  readonly hasStandby?: boolean
  readonly sockets: boolean
  readonly storage: 'memory' | 'directory'
  readonly settings?: ConfigSource
  /** The seed for random numbers; null for unseeded ones. */
  readonly seed?: number | null
  readonly log?: Log
  /** The object stores behind `memory://` URLs. Default: new, empty ones. */
  readonly buckets?: MemoryBuckets
  /** Default: the system clock. */
  readonly clock?: Clock
  /** Enables `advanceTime` and `whenIdle`. By default, nodes and clients keep time exactly as in production. */
  readonly canSkipTime?: boolean
  /** Disk faults that apply until a node's first restart. In-memory storage only. */
  readonly disk?: (id: NodeId) => MemoryFileSystemOptions
}

/**
 * An in-process cluster for tests. Create one with `startCluster()`.
 * @example
 * ```ts
 * import { text } from 'vltava/client'
 * import { startCluster } from 'vltava/testing'
 *
 * await using cluster = await startCluster()
 * const client = cluster.client()
 * const orders = client.topic('orders', { value: text() })
 * await orders.create()
 *
 * const { partitions } = await client.admin.describeTopic('orders')
 * await cluster.kill(partitions[0]!.leader!)
 * await orders.send('3 apples') // Resolves once another broker has taken over.
 * ```
 */
export class TestCluster {
  /** The real-time clock, which `advanceTime` does not move. `now()` returns the time of the cluster. */
  readonly clock: Clock
  /** The broker URLs, comma-separated. With `sockets: true` they also work from other processes, such as the CLI. */
  readonly bootstrap: string
  /** The parent of the nodes' data directories; null with in-memory storage. */
  readonly directory: string | null
  /** An `auth` option that authenticates with the cluster secret, and so has all permissions. */
  readonly operator: Auth
  readonly #config: TestClusterConfig
  readonly #random: Random
  readonly #network: PartitionableNetwork
  readonly #nodes: readonly ClusterNode[]
  readonly #ports: readonly NodePort[]
  readonly #clients: Client[] = []
  readonly #clientClock: Clock
  readonly #clockOffer: Timer | undefined
  readonly #advancer: TimeAdvancer | undefined
  #stopping: Promise<void> | null = null

  private constructor(resources: ClusterResources) {
    const { config, clock, random, ports, directory } = resources
    this.clock = clock
    this.directory = directory
    this.#config = config
    this.#random = random
    this.#ports = ports
    const time = config.canSkipTime ? new ClusterTime(clock) : undefined
    this.#clientClock = time?.clockFor(clock) ?? clock
    this.#advancer =
      time && new TimeAdvancer({ time, brokers: () => this.#runningBrokers(), timeoutMs: IDLE_TIMEOUT_MS })
    const portNumbers = ports.map(({ port }) => port)
    this.#clockOffer = time && config.sockets ? offerTestClock(portNumbers, this.#clientClock) : undefined
    const ids = Array.from({ length: nodeCount(config) }, (_, i) => i + 1)
    const addresses = ids.map((id) => nodeAddress(resources, id))
    const urls = addresses.map(({ host, port }) => `ws://${host}:${port}`)
    this.bootstrap = urls.filter((_, i) => processRoles(config, i + 1) !== 'controller').join(',')
    this.#network = new PartitionableNetwork(clock, endpointFactory(resources))
    for (const id of ids) this.#network.registerNodeAddress(urls[id - 1]!, nodeName(id))
    const votersFor = (ownId: NodeId): string =>
      ids
        .filter((id) => processRoles(config, id) !== 'broker' && (id === ownId || !isStandby(config, id)))
        .map((id) => `${id}@${formatHostPort(addresses[id - 1]!)}`)
        .join(',')
    const secret = new Uint8Array(SECRET_BYTES)
    createNodeRandom().fill(secret)
    this.operator = operatorAuth(secret, clock)
    const kafkaPort = Number(config.settings?.['kafka.listener.port'] ?? (config.sockets ? 0 : -1))
    const buckets = config.buckets ?? new MemoryBuckets()
    this.#nodes = ids.map(
      (id) =>
        new ClusterNode({
          id,
          clock,
          time,
          random,
          secret,
          buckets,
          log: config.log ?? silentLog,
          network: this.#network,
          storage:
            directory === null
              ? new MemoryStorage(config.disk?.(id))
              : new DirectoryStorage(`${directory}/${nodeName(id)}`),
          kafkaPort: config.sockets ? new KafkaPort(clock, config.log ?? silentLog) : null,
          config: {
            ...config.settings,
            'process.roles': processRoles(config, id),
            'listener.host': addresses[id - 1]!.host,
            'listener.port': addresses[id - 1]!.port,
            'kafka.listener.port': kafkaPort > 0 ? kafkaPort + id - 1 : kafkaPort,
            'controller.quorum.voters': votersFor(id),
          },
        }),
    )
  }

  /**
   * Internal; use `startCluster()`. Starts all nodes and waits until they are ready.
   * @throws VltavaError like NodeServer.start and `whenReady`, after cleaning up
   */
  static async start(config: TestClusterConfig): Promise<TestCluster> {
    const cluster = new TestCluster(await createResources(config))
    try {
      await Promise.all(cluster.#nodes.filter(({ id }) => !isStandby(config, id)).map((node) => node.start()))
      await cluster.whenReady()
    } catch (error) {
      await cluster.stop()
      throw error
    }
    return cluster
  }

  /** The `host:port` of each broker's Kafka listener, ordered by id. Empty unless `sockets` is true. */
  get kafka(): string[] {
    return this.#nodes.flatMap((node) => node.kafkaAddress ?? [])
  }

  /**
   * Creates a client of this cluster; `stop` closes it. With the setting `login: 'required'`, `auth` defaults to `operator`.
   * Tests cause failures on purpose, so without `log` it warns only of likely mistakes, such as a due time that has already passed.
   * @throws VltavaError INVALID_ARGUMENT for an invalid option; CLOSED after `stop`
   */
  client(options: TestClientOptions = {}): Client {
    this.#checkOpen()
    const client = createTestClient(options, {
      bootstrap: this.bootstrap,
      nodeSettings: this.#config.settings,
      defaultAuth: this.operator,
      defaultLog: createMistakeLog(this.clock),
      clock: this.#clientClock,
      random: this.#random,
      transport: () => this.#network.endpoint(CLIENTS_HOST_NAME),
    })
    this.#clients.push(client)
    return client
  }

  /**
   * Kills a node, like SIGKILL. Its connections drop and its port is released. All written data is kept.
   * @throws VltavaError INVALID_ARGUMENT if the node is unknown or not running; CLOSED after `stop`
   */
  async kill(id: NodeId): Promise<void> {
    await this.#node(id).kill()
  }

  /**
   * Simulates a power failure of the node's machine. Requires `storage: 'memory'`.
   * @param loss which unsynced data survives. By default none does.
   * @throws VltavaError like `kill`
   */
  async losePower(id: NodeId, loss: PowerLoss = {}): Promise<void> {
    await this.#node(id).losePower(loss)
  }

  /**
   * Shuts a node down gracefully, like SIGTERM. It first transfers its partition leaderships.
   * @throws VltavaError like `kill`; STORAGE_ERROR
   */
  async stopNode(id: NodeId): Promise<void> {
    await this.#node(id).stop()
  }

  /**
   * Starts a stopped node with its previous address and data. Resolves once it is listening; `whenReady` waits until it is ready.
   * @throws VltavaError INVALID_ARGUMENT if the node is unknown or already running; STORAGE_ERROR; CLOSED after `stop`
   */
  async restart(id: NodeId): Promise<void> {
    await this.#node(id).start()
  }

  /**
   * Replaces the disk of a stopped node with an empty one.
   * @throws VltavaError INVALID_ARGUMENT if the node is unknown or running; CLOSED after `stop`
   */
  replaceDisk(id: NodeId): void {
    const node = this.#node(id)
    if (node.isRunning) throw new VltavaError('INVALID_ARGUMENT', `node ${id} runs`)
    node.storage.replaceWithEmptyDisk()
  }

  /**
   * Partitions the network between two groups until `heal`: messages are held back and connection attempts time out. Earlier
   * partitions stay in effect. Only clients created by `client()` are affected.
   * @param groupA, groupB node ids, and `'clients'` for all clients of this cluster
   * @throws VltavaError INVALID_ARGUMENT if a member is unknown or in both groups; CLOSED after `stop`
   */
  partition(groupA: readonly Party[], groupB: readonly Party[]): void {
    checkDisjointGroups(groupA, groupB)
    this.#network.partition(this.#resolveHostNames(groupA), this.#resolveHostNames(groupB))
  }

  /** Removes all network partitions and delivers the messages that were held back. */
  heal(): void {
    this.#checkOpen()
    this.#network.heal()
  }

  /**
   * Resolves when every running node is ready to serve requests.
   * @param timeoutMs default 30,000
   * @throws VltavaError REQUEST_TIMED_OUT; UNKNOWN_SERVER_ERROR if a node has crashed with a fatal error
   */
  async whenReady(timeoutMs: number = READY_TIMEOUT_MS): Promise<void> {
    const deadlineMs = this.clock.monotonicMs() + timeoutMs
    for (;;) {
      this.#checkOpen()
      this.#checkNoNodeFailed()
      const notReady = this.#nodes.filter(({ isRunning, isReady }) => isRunning && !isReady)
      if (notReady.length === 0) return
      if (this.clock.monotonicMs() > deadlineMs) {
        const ids = notReady.map(({ id }) => id).join(', ')
        throw new VltavaError('REQUEST_TIMED_OUT', `Not ready within ${timeoutMs} ms: node ${ids}.`)
      }
      await new Promise<void>((resolve) => this.clock.setTimer(READY_POLL_MS, resolve))
    }
  }

  /**
   * Moves the cluster's time forward, so that delays, retry backoffs and retention come due at once. It stops at each due time,
   * and resolves when brokers and workers have done what came due. Sessions, locks, timeouts and tokens stay on real time.
   * Concurrent calls run one after another.
   * @param duration milliseconds, or a duration such as `'1h'`; at most `'3650d'`
   * @throws VltavaError INVALID_ARGUMENT for an invalid argument, after 2,000 due times, or if only a minority of the nodes runs;
   * REQUEST_TIMED_OUT if the cluster stays busy; CLOSED after
   * `stop`. The time may then have moved part of the way.
   * @example
   * ```ts
   * import { text } from 'vltava/client'
   * import { startCluster } from 'vltava/testing'
   *
   * await using cluster = await startCluster({ brokers: 1 })
   * const reminders = cluster.client().topic('reminders', { value: text() })
   * await reminders.create()
   * await reminders.send('Your trial ends tomorrow', { delay: '13d' })
   * await cluster.advanceTime('13d') // The record is now in the topic.
   * ```
   */
  advanceTime(duration: Duration, options: AdvanceTimeOptions = {}): Promise<void> {
    return this.#requireAdvancer().advance(duration, options)
  }

  /**
   * Resolves when the workers of `work` and `consume` have handled every record that is due, including those that their handlers
   * sent. It does not wait for a delay or a backoff to end; `advanceTime` ends those. It finishes the jobs under a rate limit of at
   * least one a second if they need at most twice `timeout`, and skips the cluster's time once it has waited two seconds for them. If
   * a limit holds back other jobs, it resolves with a warning on the console.
   * @throws VltavaError REQUEST_TIMED_OUT, which names what is still busy; INVALID_ARGUMENT; CLOSED after `stop`
   */
  whenIdle(options: WhenIdleOptions = {}): Promise<void> {
    return this.#requireAdvancer().whenIdle(options)
  }

  /** The time of the cluster in milliseconds since 1970: like `Date.now()`, plus all that `advanceTime` has added. */
  now(): number {
    return this.#clientClock.wallMs()
  }

  /** Closes the clients, kills all nodes and deletes the temporary directory. Safe to call more than once. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  /** `await using cluster = await startCluster()` stops it at the end of the block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /**
   * The node's server, for tests of Vltava's internals.
   * @throws VltavaError INVALID_ARGUMENT if the node is down
   */
  server(id: NodeId): NodeServer {
    return this.#node(id).server
  }

  /** The node's file system, to inspect or corrupt its files while it is down. */
  fileSystem(id: NodeId): FileSystem {
    return this.#node(id).storage.fileSystem
  }

  /** The fatal errors with which the node's latest process crashed, if any. */
  failures(id: NodeId): readonly string[] {
    return this.#node(id).failures
  }

  #requireAdvancer(): TimeAdvancer {
    assert(this.#advancer !== undefined, 'the cluster was started without canSkipTime')
    return this.#advancer
  }

  #runningBrokers(): RunningBrokers {
    this.#checkOpen()
    this.#checkNoNodeFailed()
    const running = this.#nodes.filter(({ isRunning }) => isRunning)
    if (running.length > 0 && 2 * running.length <= this.#nodes.length) {
      const detail = `With ${running.length} of ${this.#nodes.length} nodes running, the cluster cannot finish its work. Restart a majority first.`
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    return new Map(running.map(({ id, broker }) => [id, broker]))
  }

  #checkNoNodeFailed(): void {
    const failed = this.#nodes.find(({ isRunning, failures }) => !isRunning && failures.length > 0)
    if (failed === undefined) return
    const detail = `Node ${failed.id} has ended by itself: ${failed.failures.join('; ')}`
    throw new VltavaError('UNKNOWN_SERVER_ERROR', detail)
  }

  async #stop(): Promise<void> {
    this.#clockOffer?.cancel()
    this.#network.heal()
    await Promise.allSettled(
      this.#clients.map((client) => client.close({ timeoutMs: CLIENT_CLOSE_TIMEOUT_MS })),
    )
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
    const range = this.#config.brokers === 1 ? '1 is the only one' : `they are 1 to ${this.#config.brokers}`
    throw new VltavaError('INVALID_ARGUMENT', `There is no node ${String(id)}; ${range}.`)
  }

  #resolveHostNames(group: readonly Party[]): readonly string[] {
    return group.map((member) => (member === CLIENTS_HOST_NAME ? CLIENTS_HOST_NAME : this.#node(member).name))
  }
}

export function checkDisjointGroups(
  groupA: readonly (NodeId | string)[],
  groupB: readonly (NodeId | string)[],
): void {
  const both = groupA.find((member) => groupB.includes(member))
  if (both === undefined) return
  throw new VltavaError('INVALID_ARGUMENT', `partition: ${both} is in both groups; the groups must differ.`)
}

interface ClusterResources {
  readonly config: TestClusterConfig
  readonly clock: Clock
  readonly random: Random
  /** One port for each node; empty without sockets. */
  readonly ports: readonly NodePort[]
  readonly directory: string | null
}

async function createResources(config: TestClusterConfig): Promise<ClusterResources> {
  const clock = config.clock ?? createNodeClock()
  const seed = config.seed ?? null
  const random = seed === null ? createNodeRandom() : seededRandom(seed)
  const listeners = new WsListenerFactory({ clock, log: config.log ?? silentLog })
  const allowedOrigins = parseOrigins(String(config.settings?.['allowed.origins'] ?? ''))
  const ports = await Promise.all(
    Array.from({ length: config.sockets ? nodeCount(config) : 0 }, () =>
      NodePort.reserve(clock, listeners, allowedOrigins),
    ),
  )
  const directory =
    config.storage === 'directory' ? await makeTemporaryDirectory('vltava-test-cluster-') : null
  return { config, clock, random, ports, directory }
}

function nodeCount({ brokers, isControllerApart = false, hasStandby = false }: TestClusterConfig): number {
  return brokers + Number(isControllerApart) + Number(hasStandby)
}

function isStandby(config: TestClusterConfig, id: NodeId): boolean {
  return config.hasStandby === true && id === nodeCount(config)
}

function processRoles(config: TestClusterConfig, id: NodeId): string {
  if (config.isControllerApart !== true || isStandby(config, id)) return 'broker,controller'
  return id > config.brokers ? 'controller' : 'broker'
}

function nodeAddress({ ports }: ClusterResources, id: NodeId): HostPort {
  const port = ports[id - 1]
  return port === undefined
    ? { host: nodeName(id), port: MEMORY_NETWORK_PORT }
    : { host: HOST, port: port.port }
}

function endpointFactory({
  config,
  clock,
  ports,
}: ClusterResources): (hostName: string) => Transport & ListenerFactory {
  if (!config.sockets) {
    const network = new MemoryNetwork(clock)
    return (hostName) => network.endpoint(hostName)
  }
  const transport = new WsTransport(clock)
  return () => ({
    connect: (url, options) => transport.connect(url, options),
    listen: (options) => ports.find(({ port }) => port === options.port)!.listen(options),
  })
}
