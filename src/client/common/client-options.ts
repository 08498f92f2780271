// Common to all rooms of the client: the options of `createClient` and the ports that the client works with.

import type { Clock } from '../../base/clock.ts'
import type { Cpu } from '../../base/cpu.ts'
import type { Hashing } from '../../base/hashing.ts'
import { type Log, silentLog } from '../../base/log.ts'
import { isLogger, type Logger, toLog } from '../../base/logger-adapter.ts'
import type { Random } from '../../base/random.ts'
import { GROUP_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { RACK_PATTERN } from '../../model/rack.ts'
import type { Transport } from '../../net/transport.ts'
import { CLIENT_ID_DEFAULT } from '../../protocol/hello.ts'
import { AUTH_OPTION } from './auth.ts'
import {
  customOption,
  type Given,
  integerOption,
  objectGiven,
  type Resolved,
  resolveOptions,
} from './options.ts'
import { type ResolvedTls, resolveTls, TLS_OPTION } from './tls-option.ts'

/** Everything that the client needs from outside. The entries for Node and the browser bind it; tests bring their own. */
export interface ClientEnvironment {
  readonly clock: Clock
  /** Draws the jitter, the order of brokers, and partitions for records without a key. */
  readonly random: Random
  readonly log: Log
  readonly cpu: Cpu
  /** null where the platform has none. */
  readonly hashing: Hashing | null
  readonly transport: Transport
}

const CLIENT_OPTIONS = {
  /** Milliseconds to open a connection to one broker, including its hello. 100 to 60,000, default 5,000. */
  connectTimeoutMs: integerOption({ min: 100, max: 60_000, fallback: 5_000 }),
  /**
   * Milliseconds for which the bootstrap servers are tried before calls fail with BOOTSTRAP_UNREACHABLE, which takes
   * `connectTimeoutMs` longer where the last one does not answer. It counts only until one has ever answered. 100 to
   * 600,000, default 10,000.
   */
  bootstrapTimeoutMs: integerOption({ min: 100, max: 600_000, fallback: 10_000 }),
  /** Milliseconds a broker has to answer a request for metadata or offsets. 100 to 300,000, default 30,000. */
  requestTimeoutMs: integerOption({ min: 100, max: 300_000, fallback: 30_000 }),
  /** Milliseconds before the first repeated attempt; the pause doubles from there. 1 to 60,000, default 50. */
  retryBackoffMs: integerOption({ min: 1, max: 60_000, fallback: 50 }),
  /** The longest pause between two attempts, in milliseconds. 1 to 60,000, default 1,000. */
  retryBackoffMaxMs: integerOption({ min: 1, max: 60_000, fallback: 1_000 }),
  /**
   * Milliseconds after which metadata in use is asked for again even though nothing seems wrong. 1,000 to 86,400,000,
   * default 300,000.
   */
  metadataMaxAgeMs: integerOption({ min: 1_000, max: 86_400_000, fallback: 300_000 }),
  /** The name of the application in quotas and among the members of a group. Kafka's `client.id`. Default `vltava-client`. */
  clientId: customOption<string>({
    fallback: CLIENT_ID_DEFAULT,
    allowed: `1 to ${GROUP_NAME_MAX_CHARACTERS} printable ASCII characters`,
    check: (value) =>
      typeof value === 'string' && value.length <= GROUP_NAME_MAX_CHARACTERS && /^[ -~]+$/.test(value),
  }),
  /** The `broker.rack` of the brokers near this client, for `readFrom: 'nearest'`. Kafka's `client.rack`. Default: none. */
  rack: customOption<string | null>({
    fallback: null,
    allowed: RACK_PATTERN.meaning,
    check: (value) => value === null || (typeof value === 'string' && RACK_PATTERN.regex.test(value)),
  }),
  /** The login: `{ user, password }` or `{ token }`. Default: none. */
  auth: AUTH_OPTION,
} as const

/** How a client talks to its cluster. Every option may be left out. */
export type ClientSettings = Given<typeof CLIENT_OPTIONS>
export type ResolvedClientSettings = Resolved<typeof CLIENT_OPTIONS>

/** The option `log`, wherever the package has one. */
export const LOG_OPTION = customOption<Logger | null | undefined>({
  fallback: undefined,
  allowed: 'a logger with debug, info, warn and error, such as pino() or console, or null',
  check: (value) => value === null || isLogger(value),
})

/** The options of `createClient` besides the addresses. */
const ENTRY_OPTIONS = {
  ...CLIENT_OPTIONS,
  /**
   * With `true` or `{ ca, cert, key }`, every connection has TLS, even to an address that says `ws://`. With `false`, each address
   * decides. Default: `true` with `auth` if all bootstrap addresses say `wss://`.
   */
  tls: TLS_OPTION,
  /**
   * Where the client reports what it does: a logger of pino, bunyan or winston, `console`, or a `Log`. `null` silences the client.
   * Default: warnings, such as failed handlers, dead letters and stalls, go to `console.warn` (stderr) at a limited rate.
   */
  log: LOG_OPTION,
} as const

const CREATE_CLIENT = { call: 'createClient', required: ['bootstrap'] } as const

/** Only `bootstrap` is required. */
export type CreateClientOptions = Given<typeof ENTRY_OPTIONS> & {
  /** Addresses as `host:port`, `ws://host:port` or `wss://host:port`, as a list or separated by commas. */
  readonly bootstrap: string | readonly string[]
}

export interface EntryOptions {
  readonly tls: ResolvedTls
  readonly bootstrap: string | readonly string[]
  readonly log: Log
  readonly settings: ResolvedClientSettings
}

/**
 * @param defaultLog the log of a client without the option `log`.
 * @throws VltavaError INVALID_ARGUMENT that names the option, the value and what is allowed.
 */
export function resolveEntryOptions(given: CreateClientOptions, defaultLog: Log = silentLog): EntryOptions {
  const { bootstrap, ...rest } = objectGiven(given, CREATE_CLIENT)
  const { log, tls, ...settings } = resolveOptions(ENTRY_OPTIONS, rest, CREATE_CLIENT)
  return { bootstrap, tls: resolveTls(tls), log: log === undefined ? defaultLog : toLog(log), settings }
}

/** @throws VltavaError INVALID_ARGUMENT that names the option, the value and what is allowed. */
export function resolveClientSettings(given: ClientSettings): ResolvedClientSettings {
  return resolveOptions(CLIENT_OPTIONS, given, 'client')
}
