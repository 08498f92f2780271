import { afterEach, beforeEach } from 'vitest'
import { type Client, type CreateClientOptions, createClient } from '../../../src/client/node.ts'
import type { ConfigSource } from '../../../src/server/config-sources.ts'
import type { NodeServer } from '../../../src/server/node-server.ts'
import { Nodes } from '../../kafka/nodes.ts'

export const PATIENTLY = { timeout: 60_000, interval: 5 }

export const TWO_LISTENERS: ConfigSource = {
  'listener.port': undefined,
  'kafka.listener.port': undefined,
  listeners: 'INTERNAL://:0,EXTERNAL://localhost:0',
  'kafka.listeners': 'INTERNAL://:0,EXTERNAL://localhost:0',
}

export function joining({ port }: NodeServer, nodeId: number = 2): ConfigSource {
  return { 'node.id': nodeId, 'process.roles': 'broker', 'controller.quorum.voters': `1@127.0.0.1:${port}` }
}

export function listenerOf(
  server: NodeServer,
  protocol: string,
  name: string,
): NodeServer['listeners'][number] {
  return server.listeners.find((listener) => listener.protocol === protocol && listener.name === name)!
}

interface Fixture {
  nodes: Nodes
  start: Nodes['start']
  client(bootstrap: string, options?: Partial<CreateClientOptions>): Client
  /** Runs after the test, in reverse order, before the nodes stop. */
  defer(cleanUp: () => unknown): void
  /** Runs after the nodes have stopped. */
  deferPastNodes(cleanUp: () => void): void
}

/** Nodes and clients that end with each test. */
export function useNodes(): Fixture {
  const cleanUps: (() => unknown)[] = []
  const lateCleanUps: (() => void)[] = []
  const fixture: Fixture = {
    nodes: new Nodes(),
    // Filling a journal in the memory file system would take most of each test's time.
    start: (given, options) => fixture.nodes.start({ 'log.journal.bytes': 0, ...given }, options),
    client(bootstrap, options = {}) {
      const client = createClient({ bootstrap, bootstrapTimeoutMs: 60_000, ...options })
      cleanUps.push(() => client.close({ timeoutMs: 0 }))
      return client
    },
    deferPastNodes: (cleanUp) => void lateCleanUps.push(cleanUp),
    defer: (cleanUp) => void cleanUps.push(cleanUp),
  }
  beforeEach(() => {
    fixture.nodes = new Nodes()
  })
  afterEach(async () => {
    for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp()
    await fixture.nodes.stop()
    for (const cleanUp of lateCleanUps.splice(0)) cleanUp()
  })
  return fixture
}
