// The options for TLS and for authentication. Secrets come from files or environment variables, since arguments are visible to other local
// users.
import { existsSync, readFileSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type Command, Option } from 'commander'
import { splitList } from '../../base/parsing.ts'
import type { Auth } from '../../client/common/auth.ts'
import type { ClientTls } from '../../client/node.ts'
import { SCRAM_MECHANISMS } from '../../model/users.ts'
import type { TlsFiles } from '../../server/security/tls-files.ts'
import { expandHome, readPassword, readToken } from './secret-file.ts'
import { envVar, type Terminal, UsageError, wallMs } from './terminal.ts'
import { parseChoice } from './text-options.ts'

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

export interface AuthOptions {
  readonly user?: string | undefined
  readonly password?: string | undefined
  readonly passwordFile?: string | undefined
  readonly saslMechanism?: string | undefined
  readonly tokenFile?: string | undefined
  readonly clusterSecretFile?: string | undefined
}

export function addAuthOptions(command: Command): Command {
  return command
    .option('--user <name>', 'authenticate as this user (env: VLTAVA_USER)')
    .option(
      '--password-file <file>',
      'a file with the password of --user; VLTAVA_PASSWORD can hold the password itself (env: VLTAVA_PASSWORD_FILE)',
    )
    .option(
      '--sasl-mechanism <name>',
      'the SCRAM mechanism; set SCRAM-SHA-512 for a user that has no other (env: VLTAVA_SASL_MECHANISM)',
    )
    .option('--token-file <file>', 'authenticate with the token in this file (env: VLTAVA_TOKEN_FILE)')
    .option(
      '--cluster-secret-file <file>',
      'authenticate as a super user with the cluster secret in this file',
    )
    .addOption(new Option('--password <text>').hideHelp())
}

export async function resolveAuth(options: AuthOptions, terminal: Terminal): Promise<Auth | null> {
  const { user, passwordFile, tokenFile, clusterSecretFile } = options
  if (options.password !== undefined)
    throw new UsageError('--password: others can see arguments; use --password-file or VLTAVA_PASSWORD')
  const methods = [user ?? passwordFile, tokenFile, clusterSecretFile].filter(
    (method) => method !== undefined,
  )
  if (methods.length > 1)
    throw new UsageError('give one login: --user with --password-file, --token-file or --cluster-secret-file')
  // The cluster secret is deliberately not read from the environment: on a broker host, every command would then send a super
  // user auth token to whatever --bootstrap names.
  if (clusterSecretFile !== undefined)
    return clusterSecretAuth(expandHome(clusterSecretFile), '--cluster-secret-file')
  if (tokenFile !== undefined) return tokenAuth(expandHome(tokenFile), '--token-file', terminal)
  const tokenPath = methods.length === 0 ? envVar(terminal, 'VLTAVA_TOKEN_FILE') : undefined
  if (tokenPath === undefined) return passwordAuth(options, terminal)
  if (envVar(terminal, 'VLTAVA_USER') !== undefined)
    throw new UsageError('VLTAVA_USER and VLTAVA_TOKEN_FILE are both set; unset one of them')
  return tokenAuth(expandHome(tokenPath), 'VLTAVA_TOKEN_FILE', terminal)
}

/** Authenticates with auth tokens signed with the cluster secret; the secret itself is never sent. */
export async function clusterSecretAuth(path: string, source: string): Promise<Auth> {
  // Imported lazily, because no other authentication method needs server code.
  const { loadSecretFile } = await import('../../server/cluster-secret.ts')
  const { operatorToken } = await import('../../server/security/operator-token.ts')
  const secret = loadSecretFile(path, source)
  return { token: () => operatorToken(secret, wallMs()) }
}

async function passwordAuth(options: AuthOptions, terminal: Terminal): Promise<Auth | null> {
  const user = options.user ?? envVar(terminal, 'VLTAVA_USER')
  const path = options.passwordFile ?? envVar(terminal, 'VLTAVA_PASSWORD_FILE')
  const password = envVar(terminal, 'VLTAVA_PASSWORD')
  if (user === '') throw new UsageError('--user: must not be empty')
  if (user === undefined) {
    if (path === undefined && password === undefined) return null
    throw new UsageError('a password needs its user: give --user or VLTAVA_USER')
  }
  const named = options.saslMechanism ?? envVar(terminal, 'VLTAVA_SASL_MECHANISM')
  const mechanism = named === undefined ? undefined : parseChoice(named, SCRAM_MECHANISMS, '--sasl-mechanism')
  const source = options.passwordFile === undefined ? 'VLTAVA_PASSWORD_FILE' : '--password-file'
  if (path !== undefined)
    return { user, mechanism, password: await readPassword({ path: expandHome(path), source }, terminal) }
  if (password !== undefined) return { user, mechanism, password }
  throw new UsageError(
    `the user ${JSON.stringify(user)} needs a password: give --password-file, VLTAVA_PASSWORD_FILE or VLTAVA_PASSWORD`,
  )
}

/** Rereads the auth token file for each login, so that a command can outlive its first token. A pipe is read only once. */
async function tokenAuth(path: string, source: string, terminal: Terminal): Promise<Auth> {
  let token = await readToken({ path, source }, terminal)
  if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true) return { token }
  return {
    async token() {
      // Keep the old token on failure: the file is empty while `vltava token create > file` runs.
      token = await readToken({ path, source }, terminal).catch(() => token)
      return token
    },
  }
}
