// One node of an in-process test cluster, which a test can start, kill and restart. Each start begins a new incarnation (`run`), which
// stands for one process; the storage and the address outlive it. Unlike a simulated node, it uses real time and reports misuse as errors.

import { type Deferred, deferred } from '../../base/async/promises.ts'
import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { Random } from '../../base/random.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { openNodeStore } from '../../io/object-storage/node/open-store.ts'
import { type MemoryBuckets, MemoryObjectStore } from '../../io/object-storage/store/memory-store.ts'
import type { PowerLoss } from '../../io/storage/files/memory-file-system.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ConfigSource } from '../../server/config-sources.ts'
import type { NodeServer } from '../../server/node-server.ts'
import type { ProcessFailure } from '../process/memory-process.ts'
import type { ClusterTime } from '../time/cluster-time.ts'
import { type NodeIncarnation, NodeLifecycle, nodeName, startServer } from './node-lifecycle.ts'
import type { KafkaPort } from './node-port.ts'
import type { NodeStorage } from './node-storage.ts'
import type { KillableEndpoint, PartitionableNetwork } from './partitionable-network.ts'

interface ClusterNodeOptions {
  readonly id: NodeId
  readonly clock: Clock
  readonly time: ClusterTime | undefined
  readonly random: Random
  readonly log: Log
  readonly network: PartitionableNetwork
  readonly storage: NodeStorage
  readonly buckets: MemoryBuckets
  /** null if the cluster uses the in-memory network. */
  readonly kafkaPort: KafkaPort | null
  readonly secret: Uint8Array
  /** All settings except the id and the data directory. */
  readonly config: ConfigSource
}

interface IncarnationState {
  readonly clock: Clock
  readonly endpoint: KillableEndpoint
  /** Rejects when the node is killed or exits, which fails any start() or stop() in progress. */
  readonly terminated: Deferred<never>
  stopping: Promise<void> | null
}

export class ClusterNode {
  readonly id: NodeId
  /** Identifies the node in network partitions. */
  readonly name: string
  readonly storage: NodeStorage
  /** The Kafka listener's address, stable across restarts; null without a listener. */
  kafkaAddress: string | null = null
  readonly #options: ClusterNodeOptions
  readonly #lifecycle = new NodeLifecycle<IncarnationState>()
  #latestProcessFailures: readonly ProcessFailure[] = []
  /** Resolves when the files and sockets of the node's earlier processes are closed. */
  #earlierProcessesClosed: Promise<unknown> = Promise.resolve()

  constructor(options: ClusterNodeOptions) {
    this.#options = options
    this.id = options.id
    this.name = nodeName(options.id)
    this.storage = options.storage
  }

  get isRunning(): boolean {
    return this.#lifecycle.run !== null
  }

  get server(): NodeServer {
    const { server } = this.#requireRunning()
    if (server === null) throw new VltavaError('INVALID_ARGUMENT', `node ${this.id} is starting`)
    return server
  }

  /** null while the node is down or starting. */
  get broker(): BrokerNode | null {
    return this.#lifecycle.run?.server?.broker ?? null
  }

  get isReady(): boolean {
    return this.#lifecycle.run?.server?.isReady === true
  }

  /** The fatal errors with which the latest process crashed, if any. */
  get failures(): readonly string[] {
    return this.#latestProcessFailures.map(({ reason, error }) => `${reason}: ${String(error)}`)
  }

  /** Throws like NodeServer.start, and INVALID_ARGUMENT if the node is already running or is killed during startup. */
  async start(): Promise<void> {
    if (this.isRunning) throw new VltavaError('INVALID_ARGUMENT', `node ${this.id} runs already`)
    const { network, clock, log } = this.#options
    const terminated = deferred<never>()
    // Avoid an unhandled rejection: usually no start() or stop() is awaiting this promise.
    terminated.promise.catch(() => {})
    const state = { clock, endpoint: network.endpoint(this.name), terminated, stopping: null }
    const run = this.#lifecycle.begin(state, ({ reason, error }) => {
      log.error('node-ended-itself', { nodeId: this.id, reason, error })
      this.#terminate(run).catch((failure: unknown) => {
        log.error('node-not-tidied-away', { nodeId: this.id, error: failure })
      })
    })
    this.#latestProcessFailures = run.process.failures
    await this.#earlierProcessesClosed
    try {
      run.server = await Promise.race([this.#startServer(run), run.terminated.promise])
      this.kafkaAddress = run.server.kafka
    } catch (error) {
      await this.#terminate(run)
      throw error
    }
  }

  /** Ends the node's process without a shutdown, like SIGKILL. */
  async kill(): Promise<void> {
    await this.#terminate(this.#requireRunning())
  }

  /** Throws INVALID_ARGUMENT unless the node's storage is in memory. */
  async losePower(loss: PowerLoss): Promise<void> {
    const run = this.#requireRunning()
    this.storage.afterPowerLoss(loss)
    await this.#terminate(run, () => Promise.resolve())
    this.#lifecycle.machine.reboot()
  }

  /** Shuts the node down gracefully, like SIGTERM. Throws any shutdown error, or INVALID_ARGUMENT if it is killed meanwhile. */
  async stop(): Promise<void> {
    const run = this.#requireRunning()
    const { server } = this
    run.stopping ??= (async () => {
      try {
        await Promise.race([server.stop(), run.terminated.promise])
      } finally {
        await this.#terminate(run)
      }
    })()
    await run.stopping
  }

  #requireRunning(): NodeIncarnation & IncarnationState {
    const { run } = this.#lifecycle
    if (run === null) throw new VltavaError('INVALID_ARGUMENT', `node ${this.id} does not run`)
    return run
  }

  #startServer(run: NodeIncarnation & IncarnationState): Promise<NodeServer> {
    const { id, random, secret, config, log, kafkaPort, buckets, clock, time } = this.#options
    return startServer(run, {
      environment: {
        random,
        fileSystem: this.storage.fileSystem,
        openObjectStore: (url, access) =>
          url.startsWith('memory:')
            ? new MemoryObjectStore({
                url,
                buckets,
                clock: run.haltableClock,
                bucketClock: time?.clockFor(clock) ?? clock,
                random,
                nodeId: id,
              })
            : openNodeStore(url, access, { clock: run.haltableClock, random, variables: {} }),
        transport: run.endpoint,
        listeners: run.endpoint,
        ...(kafkaPort !== null && {
          frameListeners: kafkaPort.listenerFactory(() => this.#lifecycle.run === run),
        }),
        log: log.child({ nodeId: id }),
      },
      flags: { ...config, 'node.id': id, 'log.dir': this.storage.path },
      secret,
      time,
      software: 'vltava-testing',
    })
  }

  /**
   * Kills the node's process, unless it has already ended. Resolves when its files and sockets are closed. `losePower` passes an
   * `endStorage` that does nothing, because it has ended the storage already.
   */
  async #terminate(
    run: NodeIncarnation & IncarnationState,
    endStorage = (): Promise<void> => this.storage.afterKill(),
  ): Promise<void> {
    if (this.#lifecycle.run !== run) return
    this.#lifecycle.end()
    const detail = `node ${this.id} ended meanwhile${this.failures.map((failure) => `: ${failure}`).join('')}`
    run.terminated.reject(new VltavaError('INVALID_ARGUMENT', detail))
    this.#earlierProcessesClosed = Promise.all([
      this.#earlierProcessesClosed,
      endStorage(),
      run.endpoint.closeOnProcessExit(),
      this.#options.kafkaPort?.close(),
    ])
    await this.#earlierProcessesClosed
  }
}
