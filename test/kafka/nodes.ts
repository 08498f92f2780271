import { vi } from 'vitest'
import { MemoryFileSystem } from '../../src/io/storage/files/memory-file-system.ts'
import { readConfig } from '../../src/server/config.ts'
import type { ConfigSource } from '../../src/server/config-sources.ts'
import { createNodeEnvironment, type Environment } from '../../src/server/node-environment.ts'
import { NodeServer, type NodeServerOptions } from '../../src/server/node-server.ts'
import { SMALL_JOURNAL } from '../../src/testing/cluster/node-lifecycle.ts'
import { RecordingLog } from '../../src/testing/process/recording-log.ts'

const CALM_MS = 120_000

/** Nodes in this process, each with settings of its own and by default with a Kafka listener. */
export class Nodes {
  readonly log = new RecordingLog()
  readonly environment: Environment = {
    ...createNodeEnvironment(this.log),
    fileSystem: new MemoryFileSystem(),
  }
  readonly #servers: NodeServer[] = []
  readonly #journal: ConfigSource
  #startsCount = 0

  constructor({ hasDefaultJournal = false } = {}) {
    this.#journal = hasDefaultJournal ? {} : SMALL_JOURNAL
  }

  /** Resolves when the node serves. */
  async start(given: ConfigSource = {}, options: Partial<NodeServerOptions> = {}): Promise<NodeServer> {
    const flags = {
      'log.dir': `/node-${this.#startsCount++}`,
      'listener.port': 0,
      'kafka.listener.port': 0,
      'broker.session.timeout.ms': CALM_MS,
      'broker.heartbeat.interval.ms': 50,
      // The controller would undo a test's elections 5 s after the start, in whichever test runs then.
      'leader.imbalance.check.interval.seconds': 0,
      ...this.#journal,
      ...given,
    }
    const config = readConfig({ flags, environment: {}, file: null })
    const server = await NodeServer.start({
      environment: this.environment,
      config,
      secret: new Uint8Array(32),
      software: 'test',
      ...options,
    })
    this.#servers.push(server)
    await vi.waitUntil(() => server.isReady, { timeout: CALM_MS, interval: 5 })
    return server
  }

  async stop(): Promise<void> {
    for (const server of this.#servers.splice(0).reverse()) await server.stop()
  }
}
