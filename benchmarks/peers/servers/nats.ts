import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../dist/cli/local/ports.js'
import { versionOf } from '../processes.js'
import type { ServerOptions, Servers } from './servers.js'

export async function startNats({ processes, fsync, links }: ServerOptions): Promise<Servers> {
  // Older servers have no sync_interval.
  const version = await versionOf('nats-server', '2.10')
  const all = await freePorts(6)
  const [bound, boundRoutes] = [all.slice(0, 3), all.slice(3)]
  const ports = (await links?.clients?.proxy(bound)) ?? bound
  const routes = (await links?.brokers.proxy(boundRoutes)) ?? boundRoutes
  for (const [id, port] of bound.entries()) {
    const file = join(processes.directory, `${id}.conf`)
    const config = {
      server_name: `server-${id}`,
      listen: `127.0.0.1:${port}`,
      client_advertise: `127.0.0.1:${ports[id]}`,
      jetstream: {
        store_dir: join(processes.directory, String(id)),
        ...(fsync ? { sync_interval: 'always' } : {}),
      },
      cluster: {
        name: 'bench',
        listen: `127.0.0.1:${boundRoutes[id]}`,
        advertise: `127.0.0.1:${routes[id]}`,
        routes: routes.map((route) => `nats://127.0.0.1:${route}`),
      },
    }
    writeFileSync(file, JSON.stringify(config, null, 2))
    processes.start(['nats-server', '-c', file])
  }
  await processes.whenLogged(/new (JetStream cluster )?metadata leader/)
  return { ports, pids: processes.pids, version: `NATS ${version}` }
}
