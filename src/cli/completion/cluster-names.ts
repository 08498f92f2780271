// Fetches the names of topics, partitions, groups and queues for shell completion. It connects to the cluster that the half-typed command
// would use, with that command's credentials, and changes nothing there.
import { statSync } from 'node:fs'
import type { Admin } from '../../client/admin/admin.ts'
import { createClient } from '../../client/node.ts'
import { hasDeadLetterPrefix } from '../../model/queues/dead-letter-format.ts'
import { type CommonOptions, connectionTo, resolveTarget } from '../terminal/client-options.ts'
import { PATH_FIELDS } from '../terminal/profiles.ts'
import { expandHome } from '../terminal/secret-file.ts'
import type { Terminal } from '../terminal/terminal.ts'
import type { NameKind } from './cursor-position.ts'
import { UNKNOWN_TEXT } from './shell-words.ts'

/** If no broker can be reached, retries would only hold up the shell. A connection attempt that has begun may take longer than this. */
const BOOTSTRAP_TIMEOUT_MS = 100
const PATH_VARIABLES: readonly string[] = [
  'VLTAVA_CA',
  'VLTAVA_TLS_CERT',
  'VLTAVA_TLS_KEY',
  'VLTAVA_PASSWORD_FILE',
  'VLTAVA_TOKEN_FILE',
]

/** `typed` is the start of the name. It selects what to list, and the caller still filters by it. */
export async function clusterNames(
  { kind, typed }: { readonly kind: NameKind; readonly typed: string },
  options: CommonOptions,
  terminal: Terminal,
): Promise<readonly string[]> {
  const target = resolveTarget(options, terminal)
  const paths = [
    ...PATH_FIELDS.flatMap((field) => [options[field], target.chosen?.profile[field]]),
    ...PATH_VARIABLES.map((name) => terminal.env[name]),
  ]
  if (paths.some(isStream) || `${target.bootstrap}${options.user}`.includes(UNKNOWN_TEXT)) return []
  const client = createClient({
    ...(await connectionTo(target, options, terminal)),
    bootstrapTimeoutMs: BOOTSTRAP_TIMEOUT_MS,
    log: null,
  })
  try {
    return await listNames(client.admin, kind, typed)
  } finally {
    // The names need not wait for a slow broker to close its connection.
    client.close().catch(() => {})
  }
}

/**
 * Whether the path is something other than a regular file. Completion must not read credentials from it: reading a terminal would swallow
 * the user's keystrokes, and reading a pipe would take the secret away from the command.
 */
function isStream(path: string | undefined): boolean {
  return path !== undefined && statSync(expandHome(path), { throwIfNoEntry: false })?.isFile() === false
}

async function listNames(admin: Admin, kind: NameKind, typed: string): Promise<readonly string[]> {
  const groups = async (): Promise<string[]> => (await admin.groups.list()).map(({ group }) => group)
  const queues = async (): Promise<string[]> => (await admin.queues.list()).map(({ queue }) => queue)
  if (kind === 'group') return await groups()
  if (kind === 'queue') return await queues()
  if (kind === 'group-or-queue') return (await Promise.all([groups(), queues()])).flat()
  const topics = await admin.listTopics({ internal: typed.startsWith('_') })
  if (typed.includes('/') && (kind === 'partition' || kind === 'topic-or-partition'))
    return topics
      .filter(({ name }) => typed.startsWith(`${name}/`))
      .flatMap(({ name, partitions }) => partitions.map((_, index) => `${name}/${index}`))
  const names = topics.map(({ name }) => (kind === 'partition' ? `${name}/` : name))
  // Any topic can hold dead letters. So the topics with the usual prefix are preferred only while nothing has been typed.
  return kind === 'dead-letter-topic' && typed === '' && names.some(hasDeadLetterPrefix)
    ? names.filter(hasDeadLetterPrefix)
    : names
}
