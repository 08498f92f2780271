// The options of `createClient`, and the platform interfaces that the client depends on.

import type { AsyncScope } from '../../base/async/async-scope.ts'
import type { Clock } from '../../base/clock.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { Hashing } from '../../base/hashing.ts'
import { type Log, silentLog } from '../../base/log.ts'
import { isLogger, type Logger, toLog } from '../../base/logger-adapter.ts'
import type { Random } from '../../base/random.ts'
import { CLIENT_ID_DEFAULT } from '../../formats/protocol/hello.ts'
import type { Transport } from '../../io/net/transport.ts'
import type { VltavaError } from '../../model/errors.ts'
import { GROUP_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { RACK_PATTERN } from '../../model/rack.ts'
import { AUTH_OPTION } from './auth.ts'
import { type OpenTelemetryApi, TRACING_OPTION } from './open-telemetry.ts'
import {
  customOption,
  integerOption,
  type OptionsInput,
  type ResolvedOptions,
  requireObject,
  resolveOptions,
} from './options.ts'
import { type ResolvedTls, resolveTls, TLS_OPTION } from './tls-option.ts'

/** The client's platform dependencies, supplied by the Node or browser entry point, or by tests. */
export interface ClientEnvironment {
  readonly clock: Clock
  /** For backoff jitter, broker selection and partitioning records without a key. */
  readonly random: Random
  readonly log: Log
  readonly cpu: ChecksumsAndCodecs
  /** null if the platform has no cryptographic hashing. */
  readonly hashing: Hashing | null
  readonly transport: Transport
  /** Lets a read recognize the transactions whose callback has called it. Absent in a client that only reads. */
  readonly transactionScope?: AsyncScope<{ readonly producerId: number | null }>
  /** Only in Cloudflare Workers: returns an error if the client belongs to another request than the caller. */
  readonly crossRequestError?: (() => VltavaError | null) | undefined
}

export const CLIENT_OPTIONS = {
  /** Timeout for connecting to one broker, including the handshake. 100 to 60,000 ms, default 5,000. */
  connectTimeoutMs: integerOption({ min: 100, max: 60_000, fallback: 5_000 }),
  /**
   * How long to retry the bootstrap servers before calls fail with BOOTSTRAP_UNREACHABLE; the last attempt can add
   * `connectTimeoutMs`. Applies only until the first broker has responded. 100 to 600,000 ms, default 10,000.
   */
  bootstrapTimeoutMs: integerOption({ min: 100, max: 600_000, fallback: 10_000 }),
  /** Timeout for metadata and offset requests. 100 to 300,000 ms, default 30,000. */
  requestTimeoutMs: integerOption({ min: 100, max: 300_000, fallback: 30_000 }),
  /** Backoff before the first retry; it doubles with each further one. 1 to 60,000 ms, default 50. */
  retryBackoffMs: integerOption({ min: 1, max: 60_000, fallback: 50 }),
  /** Maximum backoff between retries. 1 to 60,000 ms, default 1,000. */
  retryBackoffMaxMs: integerOption({ min: 1, max: 60_000, fallback: 1_000 }),
  /** Metadata is refreshed at this age even if no error has occurred. 1,000 to 86,400,000 ms, default 300,000. */
  metadataMaxAgeMs: integerOption({ min: 1_000, max: 86_400_000, fallback: 300_000 }),
  /** Identifies the application in quotas and group descriptions. Kafka's `client.id`. Default `vltava-client`. */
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
  /** Credentials for authentication: `{ user, password }` or `{ token }`. Default: none. */
  auth: AUTH_OPTION,
} as const

export const TRANSACTIONAL_ID_PREFIX_DEFAULT = 'vltava-'

/** The settings that `vltava/client/reader` does not have. */
export const WRITER_OPTIONS = {
  /** Begins the transactional ids that the client generates, so that one prefixed ACL can cover them. Default `vltava-`. */
  transactionalIdPrefix: /* @__PURE__ */ customOption<string>({
    fallback: TRANSACTIONAL_ID_PREFIX_DEFAULT,
    allowed: '1 to 200 printable ASCII characters',
    check: (value) => typeof value === 'string' && /^[ -~]{1,200}$/.test(value),
  }),
} as const

/** Connection and retry settings of a client. */
export type ResolvedClientSettings = ResolvedOptions<typeof CLIENT_OPTIONS> &
  OptionsInput<typeof WRITER_OPTIONS>

export const LOG_OPTION = customOption<Logger | null | undefined>({
  fallback: undefined,
  allowed: 'a logger with debug, info, warn and error, such as pino() or console, or null',
  check: (value) => value === null || isLogger(value),
})

// The call lets bundlers drop the table from the reader, which they do not for a spread.
const CREATE_CLIENT_OPTIONS = /* @__PURE__ */ (() =>
  ({
    ...CLIENT_OPTIONS,
    ...WRITER_OPTIONS,
    /**
     * `true` or `{ ca, cert, key }` forces TLS on every connection, even to a `ws://` address. With `false`, the scheme of each
     * address decides, as behind a TLS proxy whose brokers advertise `ws://`. Default: `true` if a bootstrap address uses `wss://`.
     */
    tls: TLS_OPTION,
    /**
     * A pino, bunyan or winston logger, `console`, or a `Log`. `null` disables logging. Default: warnings, such as failed handlers,
     * dead letters and stalls, go to `console.warn` (stderr), rate-limited.
     */
    log: LOG_OPTION,
    /**
     * Whether typed topics create OpenTelemetry spans. With `true`, they do once the application has set up an SDK. In bundles,
     * browsers and Bun, pass the module `@opentelemetry/api` instead. Default true.
     */
    tracing: TRACING_OPTION,
  }) as const)()

const CREATE_CLIENT_SIGNATURE = { call: 'createClient', required: ['bootstrap'] } as const

/** The options of `createClient()`. Only `bootstrap` is required. */
export type CreateClientOptions = OptionsInput<typeof CREATE_CLIENT_OPTIONS> & {
  /** Broker addresses (`host:port`, `ws://host:port` or `wss://host:port`), as an array or a comma-separated string. */
  readonly bootstrap: string | readonly string[]
}

export interface ResolvedCreateClientOptions {
  readonly tls: ResolvedTls
  readonly bootstrap: string | readonly string[]
  readonly log: Log
  readonly settings: ResolvedClientSettings
  readonly tracing: OpenTelemetryApi | boolean
}

export function resolveCreateClientOptions(
  options: CreateClientOptions,
  defaultLog: Log = silentLog,
): ResolvedCreateClientOptions {
  const { bootstrap, ...rest } = requireObject(options, CREATE_CLIENT_SIGNATURE)
  const { log, tls, tracing, ...settings } = resolveOptions(
    CREATE_CLIENT_OPTIONS,
    rest,
    CREATE_CLIENT_SIGNATURE,
  )
  return {
    bootstrap,
    tls: resolveTls(tls),
    log: log === undefined ? defaultLog : toLog(log),
    settings,
    tracing,
  }
}
