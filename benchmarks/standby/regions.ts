// Three nodes, and a standby behind a slow link. The standby's --peers and its advertised address both lead through the proxy, so
// every connection between the regions crosses it, whichever side opens it.
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { LocalCluster } from '../../dist/cli/local/local-cluster.js'
import type { Client } from '../../dist/client/client.js'
import { createClient } from '../../dist/client/node.js'
import { READY_MS, withCluster } from '../cluster.js'
import type { LinkState } from '../link.js'

export const ROUND_TRIP_MS = 100
export const ORDINARY = [1, 2, 3]
export const STANDBY = 4

const POLL_MS = 100
const POINT_TIMEOUT_MS = 240_000

type Settings = Readonly<Record<string, string>>

export class Regions {
  readonly cluster: LocalCluster
  /** It runs among the three nodes, and also knows the standby's address. */
  readonly client: Client
  readonly #proxy: ChildProcess
  /** By node id, minus one. */
  readonly #proxyPorts: readonly number[]
  readonly #settings: Settings

  private constructor(cluster: LocalCluster, proxy: ChildProcess, ports: number[], settings: Settings) {
    this.cluster = cluster
    this.#proxy = proxy
    this.#proxyPorts = ports
    this.#settings = settings
    const bootstrap = [...ORDINARY.map((id) => cluster.node(id).url), this.#standbyUrl].join(',')
    this.client = createClient({ bootstrap, log: null })
  }

  /** Runs the task with the three nodes ready. The standby is neither added nor started. */
  static run<T>(small: boolean, task: (regions: Regions) => Promise<T>): Promise<T> {
    const settings = small ? { 'standby.point.interval.ms': '500', 'log.journal.bytes': '0' } : {}
    return withCluster(STANDBY, async (cluster) => {
      const cancelKill = cluster.killAtExit()
      const args = [ROUND_TRIP_MS, ...cluster.nodes.map(({ port }) => port)].map(String)
      const proxy = fork(new URL('./link-process.js', import.meta.url), args)
      const [ports] = (await once(proxy, 'message')) as [number[]]
      const regions = new Regions(cluster, proxy, ports, settings)
      try {
        const voters = ORDINARY.map((id) => `${id}@127.0.0.1:${cluster.node(id).port}`).join(',')
        for (const id of ORDINARY) cluster.start(id, { ...settings, 'controller.quorum.voters': voters })
        await cluster.whenReady(READY_MS)
        return await task(regions)
      } finally {
        await regions.client.close({ timeoutMs: 0 })
        // The data goes away, so an orderly stop would only take time.
        for (const { id } of cluster.nodes) cluster.signal(id, 'SIGKILL')
        proxy.disconnect()
        cancelKill()
      }
    })
  }

  get #standbyUrl(): string {
    return `ws://127.0.0.1:${this.#proxyPorts[STANDBY - 1]}`
  }

  startStandby(settings: Settings = {}): void {
    this.cluster.start(STANDBY, {
      ...this.#settings,
      'controller.quorum.voters': this.#proxyPorts.map((port, i) => `${i + 1}@127.0.0.1:${port}`).join(','),
      'advertised.url': this.#standbyUrl,
      ...settings,
    })
  }

  async addStandby(settings: Settings = {}): Promise<void> {
    await this.client.admin.standbys.add({ nodeId: STANDBY })
    this.startStandby(settings)
    await this.untilPoint()
  }

  async kill(ids: readonly number[]): Promise<void> {
    for (const id of ids) this.cluster.signal(id, 'SIGKILL')
    for (const id of ids) await this.cluster.whenStopped(id, READY_MS)
  }

  async setLink(state: LinkState): Promise<void> {
    this.#proxy.send(state)
    await once(this.#proxy, 'message')
  }

  /** As `vltava standby status` reports it; infinite without a point. */
  async pointAgeMs(): Promise<number> {
    return (await this.client.admin.standbys.list())[0]?.pointAgeMs ?? Number.POSITIVE_INFINITY
  }

  /** Waits for a point that has everything acknowledged so far. */
  async untilPoint(): Promise<void> {
    const sinceMs = performance.now()
    for (let waitedMs = 0; waitedMs < POINT_TIMEOUT_MS; waitedMs = performance.now() - sinceMs) {
      // The age leaves out the time that the standby's report took to cross the link.
      if ((await this.pointAgeMs()) + ROUND_TRIP_MS < waitedMs) return
      await sleep(POLL_MS)
    }
    throw new Error(
      `The standby got no new point: ${JSON.stringify(await this.client.admin.standbys.list())}`,
    )
  }
}

export const roundedSeconds = (ms: number): number => Math.round(ms / 100) / 10
