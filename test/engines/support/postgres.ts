// A PostgreSQL server on loopback, for one test.
import { chmodSync, existsSync, mkdirSync, readdirSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { Testbed } from './testbed.ts'

export const NO_POSTGRES = "PostgreSQL's server is missing. Install it, as with: apt-get install postgresql"

/** Debian keeps PostgreSQL's server programs off PATH. */
export function findPostgresProgram(name: string): string | null {
  const root = '/usr/lib/postgresql'
  const versions = existsSync(root) ? readdirSync(root).toSorted().toReversed() : []
  const directories = [
    ...versions.map((version) => join(root, version, 'bin')),
    ...(process.env['PATH'] ?? '').split(delimiter),
  ]
  return directories.map((directory) => join(directory, name)).find((path) => existsSync(path)) ?? null
}

function postgresProgram(name: string): string {
  const path = findPostgresProgram(name)
  if (path === null) throw new Error(NO_POSTGRES)
  return path
}

export async function startPostgres(
  bed: Testbed,
): Promise<{ port: number; sql: (text: string) => Promise<string> }> {
  const port = await bed.port()
  const parent = join(bed.directory, 'postgres')
  mkdirSync(parent)
  // PostgreSQL refuses to run as root, so it runs as nobody, who must be able to write here.
  chmodSync(bed.directory, 0o711)
  chmodSync(parent, 0o777)
  const asUser =
    process.getuid?.() === 0 ? ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups'] : []
  const server = (name: string, ...args: string[]) =>
    ['env', ...asUser, postgresProgram(name), '-D', join(parent, 'data'), ...args] as const
  await bed.run('initdb', server('initdb', '--username=shop', '--auth=trust', '--no-sync'))
  bed.start(
    'postgres',
    server('postgres', '-h', '127.0.0.1', '-p', `${port}`, '-k', parent, '--wal_level=logical'),
    'SIGQUIT',
  )
  const sql = (text: string) =>
    bed.run('psql', [postgresProgram('psql'), `postgres://shop@127.0.0.1:${port}/postgres`, '-c', text])
  await bed.until('PostgreSQL has started', () => sql('select'))
  return { port, sql }
}
