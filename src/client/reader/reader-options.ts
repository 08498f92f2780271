// The options of `createReader`, and of the consumer behind a reader's `records()`.
import { type Log, toLog } from '../../base/log.ts'
import { FETCH_RESPONSE_MAX_BYTES } from '../../model/limits.ts'
import type { ClientInit } from '../cluster/bootstrap.ts'
import { CLIENT_OPTIONS, LOG_OPTION } from '../common/client-options.ts'
import {
  integerOption,
  type Option,
  type OptionsInput,
  type ResolvedOptions,
  requireObject,
  resolveOptions,
} from '../common/options.ts'
import { resolveWithDurations, type WithDurations } from '../common/unit-options.ts'
import { BASIC_CONSUMER_OPTIONS } from '../consumer/basic-consumer-options.ts'

// `isSecret` keeps an invalid value out of the error message. An application may mistakenly pass the `{ cert, key }` that the full client
// takes.
const TLS_OPTION: Option<boolean | undefined> = {
  fallback: { value: undefined },
  allowed: 'true or false; install certificates in the browser',
  check: (value) => typeof value === 'boolean',
  isSecret: true,
}

const CREATE_READER_OPTIONS = {
  ...CLIENT_OPTIONS,
  /**
   * `true` forces TLS on every connection, even to a `ws://` address. With `false`, the scheme of each address decides. Default:
   * `true` if a bootstrap address uses `wss://`.
   */
  tls: TLS_OPTION,
  /** `console`, or another logger with its four methods. `null` disables logging. Default: warnings go to `console.warn`. */
  log: LOG_OPTION,
} as const

const CREATE_READER_SIGNATURE = { call: 'createReader', required: ['bootstrap'] } as const

/** The options of `createReader`. Only `bootstrap` is required. */
export type CreateReaderOptions = Omit<OptionsInput<typeof CREATE_READER_OPTIONS>, 'rack'> & {
  /** Broker addresses (`host:port`, `ws://host:port` or `wss://host:port`), as an array or a comma-separated string. */
  readonly bootstrap: string | readonly string[]
}

export function resolveCreateReaderOptions(
  options: CreateReaderOptions,
  defaultLog: Log,
): Omit<ClientInit, 'environment'> & { readonly log: Log } {
  const { bootstrap, ...rest } = requireObject(options, CREATE_READER_SIGNATURE)
  const { rack: _, ...table } = CREATE_READER_OPTIONS
  const { log, tls, ...settings } = resolveOptions(table, rest, CREATE_READER_SIGNATURE)
  return {
    bootstrap,
    requiresTls: tls,
    log: log === undefined ? defaultLog : toLog(log),
    settings: { ...settings, rack: null },
  }
}

const READER_CONSUMER_OPTIONS = {
  ...BASIC_CONSUMER_OPTIONS,
  /**
   * Maximum bytes per fetch and broker; a larger batch is returned on its own. It is lowered after a failed fetch. Nothing more
   * is fetched until these records have been read. 1,024 to 16,777,216, default 1,048,576.
   */
  maxBytes: integerOption({ min: 1024, max: FETCH_RESPONSE_MAX_BYTES, fallback: 1024 * 1024 }),
  /**
   * Milliseconds to wait for a response, on top of `maxWaitMs`. The connection is replaced after that. Raise it if the link
   * needs longer to transfer one batch. 100 to 300,000, default 30,000.
   */
  requestTimeoutMs: integerOption({ min: 100, max: 300_000, fallback: 30_000 }),
} as const

type ConsumerInput = WithDurations<OptionsInput<typeof READER_CONSUMER_OPTIONS>>

/** The option `consumer` of a reader's `records()`. All are optional. Without `Ms`, a name takes a duration: `maxWait: '1s'`. */
export type ReaderConsumerOptions = Omit<ConsumerInput, 'from' | 'partitions' | 'keys' | 'signal'>
export type ResolvedReaderConsumerOptions = ResolvedOptions<typeof READER_CONSUMER_OPTIONS> & {
  readonly topic: string
  /**
   * Set for the temporary consumer that only looks up the end offsets. It starts each partition at its end, and `from` only chooses the
   * partitions.
   */
  readonly isEndLookup?: true
}

export function resolveReaderConsumerOptions({
  topic,
  ...rest
}: ConsumerInput & { readonly topic: string }): ResolvedReaderConsumerOptions {
  return { topic, ...resolveWithDurations(READER_CONSUMER_OPTIONS, rest, "a reader's consumer") }
}
