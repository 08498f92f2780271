import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../dist/cli/local/ports.js'
import { versionOf } from '../processes.js'
import type { ServerOptions, Servers } from './servers.js'

/** Snapshots and rewrites would run in the turns of other contenders. */
const NO_BACKGROUND_WRITES = ['--save', '', '--auto-aof-rewrite-percentage', '0'] as const

/** The first server is the primary of the others. */
export async function startRedis({ processes, fsync }: ServerOptions): Promise<Servers> {
  // Older servers have no WAITAOF.
  const version = await versionOf('redis-server', '7.2')
  const ports = await freePorts(3)
  for (const [id, port] of ports.entries()) {
    const directory = join(processes.directory, String(id))
    mkdirSync(directory)
    processes.start([
      'redis-server',
      ...['--bind', '127.0.0.1', '--port', String(port), '--dir', directory],
      ...['--appendonly', 'yes', '--appendfsync', fsync ? 'always' : 'no'],
      ...[...NO_BACKGROUND_WRITES, '--repl-diskless-sync-delay', '0'],
      ...(id === 0 ? [] : ['--replicaof', '127.0.0.1', String(ports[0])]),
    ])
  }
  await processes.whenLogged(/Synchronization with replica .* succeeded|sync: Finished with success/)
  return { ports, pids: processes.pids, version: `Redis ${version}` }
}

/** One server without replicas. Without `fsync` it has its defaults, which write a snapshot now and then, and no log. */
export async function startLoneRedis({ processes, fsync }: ServerOptions): Promise<Servers> {
  const version = await versionOf('redis-server', '7.2')
  const ports = await freePorts(1)
  const durable = ['--appendonly', 'yes', '--appendfsync', 'always', ...NO_BACKGROUND_WRITES]
  processes.start([
    'redis-server',
    '--bind',
    '127.0.0.1',
    '--port',
    String(ports[0]),
    ...(fsync ? durable : []),
  ])
  await processes.whenLogged(/Ready to accept connections/)
  return { ports, pids: processes.pids, version: `Redis ${version}` }
}
