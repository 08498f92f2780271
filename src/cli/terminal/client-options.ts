import type { Command } from 'commander'
import { printableLine } from '../../base/printable.ts'
import type { Client } from '../../client/client.ts'
import { createClient } from '../../client/node.ts'
import { VltavaError } from '../../model/errors.ts'
import { authOf, type LoginOptions, withLogin } from './login-options.ts'
import { warnOfStaleMetadata } from './stale-warning.ts'
import { type Terminal, UsageError } from './terminal.ts'
import { type TlsOptions, tlsOf, withTls } from './tls-options.ts'

const DEFAULT_BOOTSTRAP = '127.0.0.1:7101'
/** Shorter than the default of the client, because a person waits. */
const BOOTSTRAP_TIMEOUT_MS = 4_000
const CONNECT_TIMEOUT_MS = 3_000
/** Enough for one broker that hangs, and for asking the others after it. */
const STALE_CHECK_TIMEOUT_MS = 10_000
/** The longest wait after Ctrl-C. */
const INTERRUPTED_CLOSE_MS = 2_000

export interface BootstrapOptions extends TlsOptions, LoginOptions {
  readonly bootstrap?: string
  readonly bootstrapServer?: string
}

/** Adds the addresses, TLS and the login to a command that talks to a cluster. */
export function withBootstrap(command: Command): Command {
  command
    .optionsGroup('Connection:')
    .option(
      '-b, --bootstrap <urls>',
      `brokers to start from, with commas; VLTAVA_BOOTSTRAP (default ${DEFAULT_BOOTSTRAP})`,
    )
    .option('--bootstrap-server <urls>', 'the same as --bootstrap')
  return withLogin(withTls(command)).optionsGroup('Options:')
}

/** The bootstrap servers from the option, else from the environment, else the first broker of a local cluster. */
function bootstrapOf(options: BootstrapOptions, terminal: Terminal): string {
  if (options.bootstrap !== undefined && options.bootstrapServer !== undefined) {
    throw new UsageError('--bootstrap and --bootstrap-server mean the same; use one of them')
  }
  const given = [options.bootstrap, options.bootstrapServer, terminal.env['VLTAVA_BOOTSTRAP']]
  // An empty variable counts as unset, as in the settings of nodes.
  return given.find((servers) => servers !== undefined && servers.trim() !== '') ?? DEFAULT_BOOTSTRAP
}

/**
 * Runs a task with a client and closes the client in any case. An interrupt closes it early: waiting calls end, and producers get
 * a short grace for records in flight. If the metadata is stale, a warning is printed before the result or the error is returned.
 */
export async function withClient<T>(
  options: BootstrapOptions,
  terminal: Terminal,
  task: (client: Client) => Promise<T>,
): Promise<T> {
  const bootstrap = bootstrapOf(options, terminal)
  const client = createClient({
    bootstrap,
    tls: await tlsOf(options, terminal, bootstrap),
    auth: await authOf(options, terminal),
    bootstrapTimeoutMs: BOOTSTRAP_TIMEOUT_MS,
    connectTimeoutMs: CONNECT_TIMEOUT_MS,
    // Commands report problems in their own words.
    log: null,
  })
  const interrupt = (): void => {
    client.close({ timeoutMs: INTERRUPTED_CLOSE_MS }).catch(() => {})
  }
  const { interrupted } = terminal
  interrupted.addEventListener('abort', interrupt, { once: true })
  try {
    interrupted.throwIfAborted()
    return await withStaleWarning(client, terminal, task)
  } catch (thrown) {
    // Errors of the cluster quote what clients sent. Only local errors, such as the end of a log, may have several lines.
    if (thrown instanceof VltavaError) thrown.message = printableLine(thrown.message)
    throw thrown
  } finally {
    interrupted.removeEventListener('abort', interrupt)
    await client.close()
  }
}

/** The check runs beside the task, which may wait long for a controller, and which reports wrong arguments without a cluster. */
async function withStaleWarning<T>(
  client: Client,
  terminal: Terminal,
  task: (client: Client) => Promise<T>,
): Promise<T> {
  const checked = client.admin.describeCluster({ timeoutMs: STALE_CHECK_TIMEOUT_MS }).then(
    ({ isStale, brokers, reachableBrokers = [] }) => {
      const missing = brokers.map(({ brokerId }) => brokerId).filter((id) => !reachableBrokers.includes(id))
      if (isStale) warnOfStaleMetadata(terminal, missing)
    },
    // The task meets the same problem, and reports it.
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
