// Reaches containers that are on a network of the engine: through published ports, and from other containers.
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { until } from '../../../benchmarks/until.ts'
import type { ClientHost } from './clients.ts'
import type { Engine } from './engine.ts'
import { forward } from './network.ts'
import { PROCESS_WAIT } from './processes.ts'
import { CHECKOUT } from './tools.ts'

async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return ports
}

/**
 * Forwards these ports of 127.0.0.1 on `network.outside` to the engine's machine. Returns the port at which to publish each there.
 * That is the same port with Podman, which has ports of its own. Docker shares the developer's ports, and so gets free ones.
 */
export async function publishPorts(
  engine: Engine,
  ports: readonly number[],
): Promise<ReadonlyMap<number, number>> {
  const onMachine = engine.kind === 'podman' ? ports : await freePorts(ports.length)
  const published = new Map(ports.map((port, index) => [port, onMachine[index]!]))
  const directory = engine.network.makeDirectory()
  const loopback = (port: number) => ({ host: '127.0.0.1', port })
  // Unix sockets cross the network namespaces, between which there is no route.
  const socket = (port: number) => ({ path: join(directory, `${port}.sock`) })
  await Promise.all([
    forward(
      engine.network.outside,
      ports.map((port) => [loopback(port), socket(port)]),
    ),
    forward(
      engine.machine,
      [...published].map(([port, target]) => [socket(port), loopback(target)]),
    ),
  ])
  return published
}

/** Runs each Node program in a new container on the engine's network. It can read the checkout and these directories. */
export function clientContainers(
  engine: Engine,
  networkName: string,
  directories: readonly string[] = [],
): ClientHost {
  return {
    start([, ...args]) {
      const container = engine.run({
        entrypoint: ['node', ...args],
        user: '0:0',
        mounts: [CHECKOUT, ...directories].map((path) => ({ source: path, target: path, readOnly: true })),
        flags: [`--network=${networkName}`, '--no-healthcheck'],
      })
      return {
        output: () => container.logs(),
        waitForOutput: (text) => container.waitForOutput(text),
        kill: (signal) => container.stop(signal),
      }
    },
  }
}

/** Waits until the engine reports that the container has passed its health check. */
export async function waitForHealthCheck(engine: Engine, container: string): Promise<void> {
  let health = ''
  await until(
    () => `the health check of ${container}: ${health}`,
    async () => {
      health = await engine.command('inspect', '--format={{json .State.Health}}', container)
      return health.includes('"Status":"healthy"')
    },
    PROCESS_WAIT,
  )
}
