// A node of a simulated cluster, across restarts: a real NodeServer on a simulated network, disk and clock.

import { type MemoryBuckets, MemoryObjectStore } from '../../io/object-storage/store/memory-store.ts'
import type { FileRules } from '../../io/storage/files/memory-file-system.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ConfigSource } from '../../server/config-sources.ts'
import type { NodeServer } from '../../server/node-server.ts'
import { type NodeIncarnation, NodeLifecycle, nodeName, startServer } from '../cluster/node-lifecycle.ts'
import type { SimulatedNetwork } from '../network/simulated-network.ts'
import type { MemoryMachine, ProcessFailure } from '../process/memory-process.ts'
import type { RandomStreams } from '../process/random-choices.ts'
import type { ClusterTime } from '../time/cluster-time.ts'
import { SimulatedClock, type SimulatedClockOptions } from './simulated-clock.ts'
import { type DiskFaultName, type DiskSpeed, SimulatedDisk } from './simulated-disk.ts'
import type { SimulationKernel } from './simulation-kernel.ts'
import { TraceLog } from './trace.ts'

const SECRET_BYTES = 32

export const simulatedSecret = (): Uint8Array => new Uint8Array(SECRET_BYTES).fill(7)

export interface SimulatedNodeOptions {
  readonly kernel: SimulationKernel
  readonly streams: RandomStreams
  readonly network: SimulatedNetwork
  readonly diskSpeed: DiskSpeed
  readonly fileRules?: FileRules
  /** The time that the cluster's nodes and clients share, with which a test can make their wall clocks skip ahead. */
  readonly time?: ClusterTime | undefined
  readonly onTrace: (line: string) => void
  /** Called when a node crashes by itself (not by an injected kill), or fails to start or stop. */
  readonly onFailure: (failure: ProcessFailure & { readonly node: NodeId }) => void
  readonly onDiskFault?: (node: NodeId, name: DiskFaultName) => void
  readonly onLoggedError?: (node: NodeId, text: string) => void
  readonly onLogEvent?: (event: string) => void
}

interface PerNodeOptions extends SimulatedNodeOptions {
  readonly id: NodeId
  readonly config: ConfigSource
  readonly buckets: MemoryBuckets
  /** Called before each timer callback of the node, so that the cluster knows which nodes may have changed. */
  readonly beforeTimerCallback: () => void
}

interface IncarnationState {
  readonly clock: SimulatedClock
  isStopping: boolean
}

export class SimulatedNode {
  readonly id: NodeId
  readonly name: string
  readonly disk: SimulatedDisk
  /** Takes effect at the next start. */
  clockSettings: Pick<SimulatedClockOptions, 'rate' | 'wallAheadMs'> = {}
  /** Overrides the cluster's settings for this node, from its next start. */
  settings: ConfigSource = {}
  readonly #options: PerNodeOptions
  readonly #lifecycle = new NodeLifecycle<IncarnationState>()

  constructor(options: PerNodeOptions) {
    this.#options = options
    this.id = options.id
    this.name = nodeName(options.id)
    this.disk = new SimulatedDisk({
      random: options.streams.stream(`${this.name}/disk`),
      speed: options.diskSpeed,
      rules: options.fileRules,
      onEvent: (text) => this.#trace(text),
      onFault: (fault) => options.onDiskFault?.(this.id, fault),
    })
  }

  /** The state of the node's current process, from its start to its exit; null while the node is down. */
  get currentIncarnation(): (NodeIncarnation & IncarnationState) | null {
    return this.#lifecycle.run
  }

  /** The node's fake machine. Commands that work on a stopped node's files need it to see whether the node's process runs. */
  get machine(): MemoryMachine {
    return this.#lifecycle.machine
  }

  get server(): NodeServer | null {
    return this.currentIncarnation?.server ?? null
  }

  get isReady(): boolean {
    const { currentIncarnation } = this
    return (
      currentIncarnation !== null &&
      !currentIncarnation.clock.isPaused &&
      currentIncarnation.server?.isReady === true
    )
  }

  /** Begins startup; `server` is set once it completes. Does nothing if the node is running. */
  start(): void {
    if (this.currentIncarnation !== null) return
    const { kernel, streams, network, onTrace, onLoggedError, onLogEvent, beforeTimerCallback, id } =
      this.#options
    const clock = new SimulatedClock({ kernel, ...this.clockSettings, onCall: beforeTimerCallback })
    // A run, or incarnation, is one process of the node. The server uses `run.haltableClock`, which wraps `clock` and counts pending
    // timers.
    const run = this.#lifecycle.begin({ clock, isStopping: false }, ({ reason, error }) =>
      this.#onFailed(run, reason, error),
    )
    this.disk.attach(clock)
    network.onPoweredOn(this.name)
    const endpoint = network.endpoint({ name: this.name, clock })
    this.#trace(`starts run ${run.number}`)
    // Requests to the object store run on a clock of their own, so that they arrive even after the node was killed.
    const bucketClock = new SimulatedClock({ kernel })
    startServer(run, {
      environment: {
        random: streams.stream(`${this.name}/run-${run.number}`),
        fileSystem: this.disk.fileSystem,
        openObjectStore: (url) =>
          new MemoryObjectStore({
            url,
            buckets: this.#options.buckets,
            clock: run.haltableClock,
            bucketClock: this.#options.time?.clockFor(bucketClock) ?? bucketClock,
            random: streams.stream(`${this.name}/run-${run.number}/${url}`),
            nodeId: id,
          }),
        transport: endpoint,
        listeners: endpoint,
        log: new TraceLog({
          name: this.name,
          onLine: onTrace,
          onEvent: (event) => onLogEvent?.(event),
          onError: (text) => onLoggedError?.(id, text),
        }),
      },
      flags: { ...this.#options.config, ...this.settings },
      secret: simulatedSecret(),
      time: this.#options.time,
      software: 'vltava-simulation',
    }).then(
      (server) => {
        run.server = server
      },
      (error: unknown) => this.#onFailed(run, 'the node could not be started', error),
    )
  }

  /** Like SIGKILL. Written data is kept. */
  kill(): void {
    if (this.currentIncarnation !== null) this.#exitProcess('is killed')
  }

  /** Simulates a power failure, which loses a random part of the unsynced data. Also applies to a stopped node. */
  losePower(): void {
    this.#haltProcess('loses power')
    this.disk.afterPowerLoss()
    this.#lifecycle.machine.reboot()
    this.#options.network.onPowerLost(this.name)
  }

  pause(): void {
    if (this.currentIncarnation === null) return
    this.#trace('is paused')
    this.currentIncarnation.clock.pause()
  }

  resume(): void {
    if (this.currentIncarnation?.clock.isPaused !== true) return
    this.#trace('is resumed')
    this.currentIncarnation.clock.resume()
  }

  /** Begins a graceful shutdown, like SIGTERM. `currentIncarnation` becomes null once it completes. */
  stop(): void {
    const { currentIncarnation } = this
    if (currentIncarnation === null || currentIncarnation.server === null || currentIncarnation.isStopping)
      return
    this.#trace('is told to stop')
    currentIncarnation.isStopping = true
    const { server } = currentIncarnation
    server.stop().then(
      () => {
        const taskCount = server.broker?.tasks.runningCount ?? 0
        if (taskCount === 0) this.#onStopped(currentIncarnation)
        else this.#onFailed(currentIncarnation, `${taskCount} background tasks outlived the node`, null)
      },
      (error: unknown) => this.#onFailed(currentIncarnation, 'the node could not be stopped in order', error),
    )
  }

  wipeDisk(): void {
    if (this.currentIncarnation !== null) throw new VltavaError('INVALID_ARGUMENT', `${this.name} runs`)
    this.#trace('gets an empty disk')
    this.disk.replaceWithEmptyDisk()
  }

  #onStopped(run: NodeIncarnation): void {
    if (this.currentIncarnation !== run) return
    if (run.haltableClock.pendingTimers > 0) {
      const left = new Error(`${run.haltableClock.pendingTimers} of its timers wait (SIM-14)`)
      this.#onFailed(run, 'the node has stopped in order, but', left)
      return
    }
    this.#exitProcess('has stopped')
  }

  #onFailed(run: NodeIncarnation, reason: string, error: unknown): void {
    if (this.currentIncarnation !== run) return
    this.#trace(`fails: ${reason}: ${String(error)}`)
    this.#exitProcess('has ended itself')
    this.#options.onFailure({ node: this.id, reason, error })
  }

  /** Ends the process while its machine stays up. */
  #exitProcess(how: string): void {
    this.#haltProcess(how)
    this.disk.afterKill()
    this.#options.network.onProcessKilled(this.name)
  }

  #haltProcess(how: string): void {
    if (this.currentIncarnation === null) return
    this.#trace(how)
    this.currentIncarnation.clock.halt()
    this.#lifecycle.end()
  }

  #trace(text: string): void {
    this.#options.onTrace(`${this.name} ${text}`)
  }
}
