// Authentication options. Secrets come from files or environment variables, since arguments are visible to other local users.
import { statSync } from 'node:fs'
import { type Command, Option } from 'commander'
import type { Auth } from '../../client/common/auth.ts'
import { SCRAM_MECHANISMS } from '../../model/users.ts'
import { expandHome, readPassword, readToken } from './secret-file.ts'
import { envVar, type Terminal, UsageError, wallMs } from './terminal.ts'
import { parseChoice } from './text-options.ts'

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
