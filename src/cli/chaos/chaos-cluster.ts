// The cluster of a chaos test: real processes whose peer and client connections pass through fault-injecting proxies.
import { setTimeout as delay } from 'node:timers/promises'
import { lastLines } from '../local/broker-processes.ts'
import type { LocalNode } from '../local/cluster-directory.ts'
import { LocalCluster } from '../local/local-cluster.ts'
import { freePorts } from '../local/ports.ts'
import { ChaosNetwork } from './chaos-network.ts'

const CRASH_CHECK_INTERVAL_MS = 100
const STOP_TIMEOUT_MS = 30_000
/** A node that has crashed this many times is not restarted again. */
const UNEXPECTED_EXITS_MAX = 5
const CRASH_LOG_LINES = 5

export class ChaosCluster {
  readonly network: ChaosNetwork
  /** The exits of nodes that no injected fault caused. */
  readonly unexpectedExits: { readonly node: number; readonly lastLines: readonly string[] }[] = []
  readonly nodesKilledAfterStopTimeout: number[] = []
  readonly #cluster: LocalCluster
  readonly #settings: Readonly<Record<string, string>>
  /** The ids of the nodes that should be running; an id is removed before a deliberate kill or stop. */
  readonly #nodesExpectedRunning = new Set<number>()
  readonly #pausedNodes = new Set<number>()
  readonly #crashCheckTimer: NodeJS.Timeout
  readonly #removeExitHook: () => void

  private constructor(
    cluster: LocalCluster,
    network: ChaosNetwork,
    settings: Readonly<Record<string, string>>,
  ) {
    this.#cluster = cluster
    this.network = network
    this.#settings = settings
    this.#crashCheckTimer = setInterval(() => this.#restartCrashed(), CRASH_CHECK_INTERVAL_MS)
    // The nodes are detached processes, and would otherwise outlive this command if it crashed.
    this.#removeExitHook = cluster.killAtExit()
  }

  /** Creates the data directories and fault-injecting proxies, without starting the nodes. */
  static async create(
    dataDir: string,
    brokers: number,
    settings: Readonly<Record<string, string>>,
  ): Promise<ChaosCluster> {
    const cluster = LocalCluster.create({ dataDir, brokers, ports: await freePorts(brokers) })
    return new ChaosCluster(cluster, await ChaosNetwork.open(cluster.nodes), settings)
  }

  get nodes(): readonly LocalNode[] {
    return this.#cluster.nodes
  }

  get bootstrap(): string {
    return this.nodes.map(({ id }) => this.#clientUrl(id)).join(',')
  }

  isRunning(id: number): boolean {
    return this.#cluster.isRunning(this.#cluster.node(id))
  }

  start(id: number): void {
    this.#cluster.start(id, {
      // The final check compares segment files, which get the last records only at a checkpoint.
      'log.journal.checkpoint.interval.ms': '2000',
      ...this.#settings,
      'controller.quorum.voters': this.#voterList(id),
      'advertised.url': this.#clientUrl(id),
    })
    this.#nodesExpectedRunning.add(id)
  }

  startAll(): void {
    for (const { id } of this.nodes) {
      this.resume(id)
      this.start(id)
    }
  }

  async whenReady(timeoutMs: number, signal: AbortSignal): Promise<void> {
    await this.#cluster.whenReady(timeoutMs, signal)
  }

  async kill(id: number): Promise<void> {
    this.#nodesExpectedRunning.delete(id)
    this.#pausedNodes.delete(id)
    this.#cluster.signal(id, 'SIGKILL')
    await this.#cluster.whenStopped(id, STOP_TIMEOUT_MS)
  }

  async killAll(): Promise<void> {
    await Promise.all(this.nodes.map(({ id }) => this.kill(id)))
  }

  pause(id: number): void {
    if (!this.isRunning(id)) return
    this.#pausedNodes.add(id)
    this.#cluster.signal(id, 'SIGSTOP')
  }

  resume(id: number): void {
    if (this.#pausedNodes.delete(id)) this.#cluster.signal(id, 'SIGCONT')
  }

  async stop(id: number): Promise<void> {
    this.#nodesExpectedRunning.delete(id)
    this.resume(id)
    this.#cluster.signal(id, 'SIGTERM')
    if (await this.#cluster.whenStopped(id, STOP_TIMEOUT_MS)) return
    this.nodesKilledAfterStopTimeout.push(id)
    await this.kill(id)
  }

  async stopAll(): Promise<void> {
    await Promise.all(this.nodes.map(({ id }) => this.stop(id)))
  }

  async close(): Promise<void> {
    clearInterval(this.#crashCheckTimer)
    this.network.heal()
    await this.killAll()
    await this.network.close()
    this.#removeExitHook()
  }

  /** The controller.quorum.voters of node `id`, which reaches the other voters through fault-injecting proxies. */
  #voterList(id: number): string {
    return this.nodes
      .map((node) => `${node.id}@127.0.0.1:${node.id === id ? node.port : this.network.port(id, node.id)}`)
      .join(',')
  }

  #clientUrl(id: number): string {
    return `ws://127.0.0.1:${this.network.port('clients', id)}`
  }

  #restartCrashed(): void {
    for (const id of [...this.#nodesExpectedRunning]) {
      if (this.isRunning(id)) continue
      this.#nodesExpectedRunning.delete(id)
      this.unexpectedExits.push({
        node: id,
        lastLines: lastLines(this.#cluster.node(id).logFile, CRASH_LOG_LINES),
      })
      const exitCount = this.unexpectedExits.filter(({ node }) => node === id).length
      if (exitCount < UNEXPECTED_EXITS_MAX) this.start(id)
    }
  }
}

export async function sleep(ms: number, signal: AbortSignal): Promise<void> {
  await delay(ms, undefined, { signal }).catch(() => {})
}
