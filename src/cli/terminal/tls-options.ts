import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Command } from 'commander'
import { splitList } from '../../base/text-list.ts'
import type { ClientTls } from '../../client/node.ts'
import type { TlsFiles } from '../../server/security/tls-files.ts'
import { expandHome } from './secret-file.ts'
import { envVar, type Terminal, wallMs } from './terminal.ts'

export const DEFAULT_DATA_DIR = './.vltava'

/** The client's TLS config as commands build it, from PEM files. */
type PemTls = { readonly [Part in keyof ClientTls]?: string | undefined }

export interface TlsOptions {
  readonly ca?: string | undefined
  readonly tlsCert?: string | undefined
  readonly tlsKey?: string | undefined
  readonly tlsServername?: string | undefined
}

export function addTlsOptions(command: Command): Command {
  return command
    .option('--ca <file>', 'use TLS and trust the CA in this PEM file (env: VLTAVA_CA)')
    .option('--tls-cert <file>', 'a PEM file with the client certificate (env: VLTAVA_TLS_CERT)')
    .option(
      '--tls-key <file>',
      'a PEM file with the private key of the client certificate (env: VLTAVA_TLS_KEY)',
    )
    .option(
      '--tls-servername <name>',
      "the name to expect in the brokers' certificates (env: VLTAVA_TLS_SERVERNAME)",
    )
}

export function localCaFileOf(dataDir: string): string {
  return join(dataDir, 'tls', 'ca.pem')
}

/** The client's TLS config from the options, environment or local cluster. If undefined, the URL scheme decides. */
export async function resolveTls(
  options: TlsOptions,
  terminal: Terminal,
  bootstrap: string,
): Promise<PemTls | undefined> {
  const paths = {
    ca: options.ca ?? envVar(terminal, 'VLTAVA_CA') ?? localCaFileForBootstrap(bootstrap, DEFAULT_DATA_DIR),
    cert: options.tlsCert ?? envVar(terminal, 'VLTAVA_TLS_CERT') ?? null,
    key: options.tlsKey ?? envVar(terminal, 'VLTAVA_TLS_KEY') ?? null,
  }
  const servername = options.tlsServername ?? envVar(terminal, 'VLTAVA_TLS_SERVERNAME')
  if (servername !== undefined) return { ...(await readClientTls(paths)), servername }
  return Object.values(paths).every((path) => path === null) ? undefined : await readClientTls(paths)
}

export async function readClientTls(
  { ca, cert, key }: TlsFiles['paths'],
  names: TlsFiles['names'] = { ca: '--ca', cert: '--tls-cert', key: '--tls-key' },
): Promise<PemTls> {
  const files: TlsFiles = {
    paths: { ca: ca && expandHome(ca), cert: cert && expandHome(cert), key: key && expandHome(key) },
    names,
    code: 'INVALID_ARGUMENT',
  }
  // Imported lazily, so that commands without TLS start faster.
  const { parseTlsFiles, readTlsFiles } = await import('../../server/security/tls-files.ts')
  return parseTlsFiles(files, await readTlsFiles(files), wallMs())
}

/**
 * The CA file of the local cluster in `dataDir`, if all bootstrap addresses are that cluster's. Otherwise null, because that CA must not be
 * trusted for other hosts.
 */
export function localCaFileForBootstrap(bootstrap: string, dataDir: string): string | null {
  const file = localCaFileOf(dataDir)
  // The cluster uses TLS if its tls/ directory exists. A file in it that cannot be read must not turn TLS off.
  if (!existsSync(dirname(file))) return null
  const ports = localPortsOf(dataDir)
  const isOwn = (address: string): boolean =>
    ports.includes(Number(/^(?:wss:\/\/)?(?:127\.0\.0\.1|localhost):(\d+)\/?$/i.exec(address)?.[1]))
  return splitList(bootstrap).every(isOwn) ? file : null
}

function localPortsOf(dataDir: string): readonly number[] {
  try {
    const text = readFileSync(join(dataDir, 'cluster.json'), 'utf8')
    return (JSON.parse(text) as { nodes: { port: number }[] }).nodes.map(({ port }) => port)
  } catch {
    // Ignore an unreadable cluster.json: this command may target another cluster, and `cluster status` reports the problem.
    return []
  }
}
