// The options of `createClient`, with the checks of `tls` and the types of `tracing`.
import { isLogger, type Log, type Logger, silentLog, toLog } from '../../base/log.ts'
import { CLIENT_ID_DEFAULT } from '../../formats/protocol/hello.ts'
import type { TlsCredentials } from '../../io/net/tls.ts'
import { RACK_PATTERN } from '../../model/broker-location.ts'
import { VltavaError } from '../../model/errors.ts'
import { GROUP_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { AUTH_OPTION } from './auth.ts'
import {
  customOption,
  integerOption,
  type Option,
  type OptionsInput,
  type ResolvedOptions,
  requireObject,
  resolveOptions,
} from './options.ts'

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
  transactionalIdPrefix: customOption<string>({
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

const TLS_OPTION: Option<boolean | ClientTls | undefined> = {
  fallback: { value: undefined },
  allowed: 'true, false or { ca, cert, key }',
  check: (value) =>
    typeof value === 'boolean' ||
    (typeof value === 'object' && value !== null && !(Symbol.iterator in value)),
  isSecret: true,
}

const TRACING_OPTION: Option<OpenTelemetryApi | boolean> = {
  fallback: { value: true },
  allowed: 'true, false, or the module @opentelemetry/api',
  check: (value) =>
    typeof value === 'boolean' ||
    typeof (value as Partial<OpenTelemetryApi> | null)?.trace?.getTracer === 'function',
}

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

interface ResolvedCreateClientOptions {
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

/** The supported subset of Node's `tls.connect` options. Not available in browsers. */
export interface ClientTls {
  /** The root or intermediate CAs to trust, in PEM. Default: Node's CAs. */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[] | undefined
  /** The client certificate and its intermediates, in PEM. */
  readonly cert?: string | Uint8Array | undefined
  /** The private key of `cert`, in PEM and without a passphrase. */
  readonly key?: string | Uint8Array | undefined
  /** The name to verify every broker's certificate against, also sent as SNI. Default: the host connected to. */
  readonly servername?: string | undefined
}

interface ResolvedTls {
  /** Whether every connection must use TLS. undefined selects the client's default. */
  readonly isRequired: boolean | undefined
  readonly credentials: TlsCredentials
}

/** Its errors never include a value of the option, which could be a private key. */
export function resolveTls(option: boolean | ClientTls | undefined): ResolvedTls {
  if (option === undefined || typeof option === 'boolean') return { isRequired: option, credentials: {} }
  const credentials: Record<string, string> = {}
  for (const [name, value] of Object.entries(option)) {
    if (value === undefined) continue
    if (!['ca', 'cert', 'key', 'servername'].includes(name))
      throw invalidTlsOptionError(`there is no option "tls.${name}"; there are ca, cert, key, servername`)
    credentials[name] = name === 'servername' ? checkedServername(value) : pemText(name, value)
  }
  return { isRequired: true, credentials }
}

function checkedServername(value: unknown): string {
  if (typeof value === 'string' && /^(?:[\w.-]{0,253}|[\da-f]*:[\da-f]*:[\da-f:.]*)$/i.test(value))
    return value
  throw invalidTlsOptionError(
    'option "tls.servername" must be a host name without a scheme or port, such as broker.example.com',
  )
}

/** Concatenates PEM entries. Each is checked, because a file path among them would be silently skipped like a comment. */
function pemText(name: string, value: unknown): string {
  const isList = Array.isArray(value) && value.length > 0
  const texts = (isList ? value : [value]).map((entry: unknown, i) => {
    const text = ArrayBuffer.isView(entry) ? new TextDecoder().decode(entry as Uint8Array) : entry
    // Zero bytes are ignored so that a UTF-16 PEM file is recognized too.
    if (typeof text === 'string' && /[-\u2010-\u2015\u2212]BEGIN/.test(text.replaceAll('\0', ''))) return text
    const option = isList ? `tls.${name}[${i}]` : `tls.${name}`
    throw invalidTlsOptionError(
      `option "${option}" must be the content of a PEM file, as readFileSync(path) gives it`,
    )
  })
  return texts.join('\n')
}

export function rejectNodeOnlyTlsOptions({ credentials }: ResolvedTls): void {
  if (Object.keys(credentials).length === 0) return
  throw invalidTlsOptionError(
    'only Node takes tls.ca, tls.cert, tls.key and tls.servername; give tls: true, and install the certificates in the browser (Bun: NODE_EXTRA_CA_CERTS)',
  )
}

function invalidTlsOptionError(problem: string): VltavaError {
  return new VltavaError('INVALID_ARGUMENT', `createClient: ${problem}.`)
}

// The part of `@opentelemetry/api` that the client uses. The types are declared here, because the package is an optional peer and the
// client's declarations must compile without it.

export type SpanAttributes = Record<string, string | number | boolean>

export interface Span {
  setAttributes(attributes: SpanAttributes): unknown
  setStatus(status: { code: number; message?: string }): unknown
  recordException(exception: Error | string): unknown
  end(): unknown
}

export interface Tracer {
  startSpan(name: string, options: object, context?: unknown): Span
}

/** The module `@opentelemetry/api`, as imported with `import * as api`. */
export interface OpenTelemetryApi {
  /** The empty context. */
  readonly ROOT_CONTEXT: unknown
  /** The trace API. */
  readonly trace: {
    getTracer(name: string, version?: string): Tracer
    setSpan(context: unknown, span: Span): unknown
    getSpanContext(context: unknown): unknown
  }
  /** The context API. */
  readonly context: {
    active(): unknown
    with<T>(context: unknown, run: () => T): T
  }
  /** The propagation API. */
  readonly propagation: {
    inject(context: unknown, carrier: unknown): void
    extract(context: unknown, carrier: unknown): unknown
  }
}
