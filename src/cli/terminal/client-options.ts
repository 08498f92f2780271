// The connection options that most commands share, and `withClient`, which gives a command its client. The "target" is the cluster that a
// command uses. It can come from --bootstrap, a saved profile, the environment, or the local cluster of the current directory, so commands
// say on stderr which one they use where the user could be mistaken.
import type { Command } from 'commander'
import { printableLine } from '../../base/display.ts'
import { type Log, silentLog } from '../../base/log.ts'
import type { Client } from '../../client/client.ts'
import type { Auth } from '../../client/common/auth.ts'
import { type ClientTls, createClient } from '../../client/node.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { KEY_RETRY_EVENT } from '../../model/keys.ts'
import { QUEUE_ORDER_EVENT } from '../../model/queues/jobs.ts'
import { STALE_METADATA_CAUSE, STALE_METADATA_EFFECT } from '../../model/quorum-texts.ts'
import { RECOVERY_LAST_RESORT } from '../../model/recovery.ts'
import { type FoundCluster, findLocalCluster, otherClusterNotice } from '../launch/cluster-json.ts'
import { CONNECTION_HEADING } from './help.ts'
import { applyProfile, type ChosenProfile, chooseProfile, NO_PROFILE } from './profiles.ts'
import {
  type AuthOptions,
  addAuthOptions,
  addTlsOptions,
  DEFAULT_DATA_DIR,
  resolveAuth,
  resolveTls,
  type TlsOptions,
} from './security-options.ts'
import { envVar, printToStderr, type Terminal, UsageError } from './terminal.ts'

const DEFAULT_PORT = 7101
const DEFAULT_BOOTSTRAP = `127.0.0.1:${DEFAULT_PORT}`
/** Shorter than the client's default, because commands are interactive. */
const BOOTSTRAP_TIMEOUT_MS = 4_000
const CONNECT_TIMEOUT_MS = 3_000
/** The timeout of the check for stale metadata: long enough to give up on one unresponsive broker and try the others. */
const STALE_METADATA_CHECK_TIMEOUT_MS = 10_000
const CLOSE_AFTER_SIGINT_TIMEOUT_MS = 2_000

/** The timeout of requests that wait for the controller; shorter than the client's default, because commands are interactive. */
export const REQUEST_TIMEOUT_MS = 15_000

/** The options that commands with a client share. Most of them, but not all, have --json. */
export interface CommonOptions extends TlsOptions, AuthOptions {
  readonly bootstrap?: string
  readonly bootstrapServer?: string
  readonly brokers?: string
  readonly profile?: string
  readonly json?: boolean
  /** Set by `withConnectionOptions`; no flag sets it. */
  readonly onlyReads?: boolean
}

/**
 * These commands only read, and print the name of their profile only if they fail. Any other may change the cluster, so it prints it first.
 */
const READING_COMMANDS: ReadonlySet<string> = new Set([
  'list',
  'describe',
  'consume',
  'get',
  'explain',
  'export',
  'health',
  'status',
])

export function withConnectionOptions(command: Command): Command {
  command.setOptionValue('onlyReads', READING_COMMANDS.has(command.name()))
  return addClusterOptions(
    command.optionsGroup(CONNECTION_HEADING),
    `default: the local cluster or ${DEFAULT_BOOTSTRAP}, env: VLTAVA_BOOTSTRAP`,
  )
    .option('--profile <name>', 'connect with this saved profile, or with "none" (env: VLTAVA_PROFILE)')
    .optionsGroup('Options:')
}

/** The options that a profile can save. `fallbacks` says in the help what applies without --bootstrap. */
export function addClusterOptions(command: Command, fallbacks: string): Command {
  command
    .option('-b, --bootstrap <urls>', `the bootstrap brokers, comma-separated (${fallbacks})`)
    .option('--bootstrap-server <urls>', 'an alias of --bootstrap')
    .option('--brokers <urls>', 'an alias of --bootstrap')
  return addAuthOptions(addTlsOptions(command))
}

/** The addresses of --bootstrap or one of its aliases. An empty string counts as unset, as in node settings. */
export function bootstrapOption({ bootstrap, bootstrapServer, brokers }: CommonOptions): string | undefined {
  const given = Object.entries({
    '--bootstrap': bootstrap,
    '--bootstrap-server': bootstrapServer,
    '--brokers': brokers,
  }).filter(([, value]) => value !== undefined)
  if (given.length > 1)
    throw new UsageError(`${given.map(([flag]) => flag).join(' and ')} mean the same; use one of them`)
  const value = given[0]?.[1]
  return value?.trim() === '' ? undefined : value
}

/** Whether the command line itself names a cluster. The environment and the current profile do not count. */
export function namesCluster(options: CommonOptions): boolean {
  return bootstrapOption(options) !== undefined || (options.profile ?? NO_PROFILE) !== NO_PROFILE
}

interface Connection {
  readonly bootstrap: string
  readonly tls: ClientTls | undefined
  readonly auth: Auth | null
}

interface Target {
  readonly bootstrap: string
  readonly chosen: ChosenProfile | null
  /** Set if the default address applies although the current directory has a cluster. */
  readonly isLocalClusterDown?: boolean
  /** Set if the cluster of the current directory applies. */
  readonly local?: FoundCluster
}

/** The cluster of the options, else of the environment, else of the current profile, else of the current directory. */
export function resolveTarget(options: CommonOptions, terminal: Pick<Terminal, 'env'>): Target {
  const given = bootstrapOption(options)
  const chosen = chooseProfile({ bootstrap: given, profile: options.profile }, terminal)
  const bootstrap = chosen?.profile.bootstrap ?? given ?? envVar(terminal, 'VLTAVA_BOOTSTRAP')
  if (bootstrap !== undefined) return { bootstrap, chosen }
  const local = findLocalCluster(DEFAULT_DATA_DIR)
  if (local === null || local.runningPorts.length === 0)
    return { bootstrap: DEFAULT_BOOTSTRAP, chosen, isLocalClusterDown: local !== null }
  return { bootstrap: local.runningPorts.map((port) => `127.0.0.1:${port}`).join(','), chosen, local }
}

/**
 * Warns that the local cluster is down, because whatever responds at the default address is then not the cluster that the user may expect.
 */
function reportFallback({ bootstrap, isLocalClusterDown }: Target, terminal: Terminal): void {
  if (isLocalClusterDown !== true) return
  printToStderr(
    terminal,
    `Found no running broker in ${DEFAULT_DATA_DIR} ("vltava cluster up" starts them). Using ${bootstrap}.`,
  )
}

function reportProfile({ bootstrap, chosen }: Target, terminal: Terminal): void {
  if (chosen !== null) printToStderr(terminal, `Using profile ${chosen.name} (${bootstrap}).`)
}

/** Refuses a deletion without --yes. The user first sees which cluster the confirmation would apply to. */
export function requireYes(
  options: CommonOptions & { readonly yes?: boolean },
  terminal: Terminal,
  effect: string,
): void {
  if (options.yes === true) return
  const target = resolveTarget(options, terminal)
  reportFallback(target, terminal)
  reportProfile(target, terminal)
  if (target.local?.runningPorts.includes(DEFAULT_PORT) === false)
    printToStderr(terminal, `Using the local cluster of this directory (${target.bootstrap}).`)
  throw new UsageError(`${effect}; add --yes if you mean it`)
}

/**
 * Runs a task with a client, and always closes the client. An interrupt closes it early, aborting pending calls and giving
 * producers a short time to flush. Prints a warning if the cluster's metadata is stale.
 */
export async function withClient<T>(
  options: CommonOptions,
  terminal: Terminal,
  task: (client: Client) => Promise<T>,
  { warnsOfStaleMetadata = true, closesOnInterrupt = true, printedWarnings = [] as readonly string[] } = {},
): Promise<T> {
  const target = await announceTarget(options, terminal)
  const { interrupted } = terminal
  try {
    const client = createClient({
      ...(await connectionTo(target, options, terminal)),
      bootstrapTimeoutMs: BOOTSTRAP_TIMEOUT_MS,
      connectTimeoutMs: CONNECT_TIMEOUT_MS,
      log: clientLog(terminal, printedWarnings),
    })
    const interrupt = (): void => {
      client.close({ timeoutMs: CLOSE_AFTER_SIGINT_TIMEOUT_MS }).catch(() => {})
    }
    if (closesOnInterrupt) interrupted.addEventListener('abort', interrupt, { once: true })
    try {
      interrupted.throwIfAborted()
      return await (warnsOfStaleMetadata ? withStaleMetadataWarning(client, terminal, task) : task(client))
    } catch (thrown) {
      if (thrown instanceof VltavaError) rewordForTerminal(thrown, target)
      throw thrown
    } finally {
      interrupted.removeEventListener('abort', interrupt)
      await client.close()
    }
  } catch (thrown) {
    if (options.onlyReads === true && !interrupted.aborted) reportProfile(target, terminal)
    throw thrown
  }
}

function rewordForTerminal(error: VltavaError, { bootstrap, chosen }: Target): void {
  // Escape control characters and newlines, because errors from the cluster can quote client-supplied strings.
  error.message = printableLine(error.message)
  if (error.code === 'BOOTSTRAP_UNREACHABLE' && bootstrap === DEFAULT_BOOTSTRAP && chosen === null)
    error.message += ' For another address, use --bootstrap or VLTAVA_BOOTSTRAP.'
}

/** The cluster and the credentials, for a command that creates its own clients. */
export async function resolveConnection(options: CommonOptions, terminal: Terminal): Promise<Connection> {
  return await connectionTo(await announceTarget(options, terminal), options, terminal)
}

async function announceTarget(options: CommonOptions, terminal: Terminal): Promise<Target> {
  const target = resolveTarget(options, terminal)
  reportFallback(target, terminal)
  const { local } = target
  const notice = local && (await otherClusterNotice(local, DEFAULT_PORT, `--bootstrap ${DEFAULT_BOOTSTRAP}`))
  if (notice) printToStderr(terminal, notice)
  if (options.onlyReads !== true) reportProfile(target, terminal)
  return target
}

/** Resolves the TLS options and credentials for a target. Unlike `resolveConnection`, it prints nothing. */
export async function connectionTo(
  { bootstrap, chosen }: Target,
  flags: CommonOptions,
  terminal: Terminal,
): Promise<Connection> {
  const { options, env } =
    chosen === null ? { options: flags, env: terminal.env } : applyProfile(chosen, flags, terminal)
  return {
    bootstrap,
    tls: await resolveTls(options, { ...terminal, env }, bootstrap),
    auth: await resolveAuth(options, { ...terminal, env }),
  }
}

/** Checks for stale metadata concurrently with the task, which may block on the controller or fail before connecting. */
async function withStaleMetadataWarning<T>(
  client: Client,
  terminal: Terminal,
  task: (client: Client) => Promise<T>,
): Promise<T> {
  const checked = client.admin.describeCluster({ timeoutMs: STALE_METADATA_CHECK_TIMEOUT_MS }).then(
    ({ isStale, brokers, reachableBrokers = [] }) => {
      const missing = brokers.map(({ brokerId }) => brokerId).filter((id) => !reachableBrokers.includes(id))
      if (isStale) warnOfStaleMetadata(terminal, missing)
    },
    // Ignore a failure of the stale metadata check: the command itself hits the same error and reports it.
    () => {},
  )
  try {
    const result = await task(client)
    await checked
    return result
  } catch (thrown) {
    if (thrown instanceof VltavaError && !thrown.code.startsWith('INVALID_')) await checked
    throw thrown
  }
}

export function warnOfStaleMetadata(terminal: Terminal, missingBrokers: readonly NodeId[]): void {
  const ids = missingBrokers.toSorted((a, b) => a - b).join(', ')
  const missing = ids === '' ? '' : `Brokers that are fenced or do not answer: ${ids}. `
  printToStderr(terminal, `Warning: the metadata is stale. ${STALE_METADATA_CAUSE}`)
  printToStderr(terminal, STALE_METADATA_EFFECT)
  printToStderr(
    terminal,
    `${missing}A majority of the controllers must run and reach each other. ${RECOVERY_LAST_RESORT}`,
  )
}

const PRINTED_WARNINGS: readonly string[] = ['state-can-expire', QUEUE_ORDER_EVENT]

/**
 * Retries are reported from this many failures on. The backoffs until then take one or two seconds, so an ordinary change of leaders prints
 * nothing.
 */
const REPORTED_FAILURES_MIN = 6

/**
 * The logger of a command's client. Commands print their own messages, so it drops most events. It prints only what the client alone knows:
 * a few warnings, those of `otherWarnings`, and why a request for a key (such as `vltava get`) keeps being retried.
 */
function clientLog(terminal: Terminal, otherWarnings: readonly string[]): Log {
  const printed = new Set([...PRINTED_WARNINGS, ...otherWarnings])
  const reportedCodes = new Set<unknown>()
  const print: Log['warn'] = (event, fields) => {
    if (printed.has(event)) printToStderr(terminal, String(fields?.['detail']))
  }
  const log: Log = {
    ...silentLog,
    debug(event, { topic, failures, code, detail } = {}) {
      if (event !== KEY_RETRY_EVENT || Number(failures) < REPORTED_FAILURES_MIN || reportedCodes.has(code))
        return
      reportedCodes.add(code)
      printToStderr(
        terminal,
        `Waiting for topic ${String(topic)}, and trying again. ${String(code)}: ${String(detail)}`,
      )
    },
    info: print,
    warn: print,
    child: () => log,
  }
  return log
}
