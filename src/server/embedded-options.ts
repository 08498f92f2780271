// The options of `startBroker`, and the node configuration that follows from them.
import { LOG_OPTION } from '../client/common/client-options.ts'
import {
  booleanOption,
  customOption,
  integerOption,
  type OptionsInput,
  type ResolvedOptions,
  requireObject,
  resolveOptions,
  showValue,
} from '../client/common/options.ts'
import { durationOption } from '../client/common/unit-options.ts'
import type { NodeSettingName } from '../core/metadata/settings/node-settings.ts'
import { VltavaError } from '../model/errors.ts'
import { type NodeConfig, readConfig } from './config.ts'
import { checkSettingNames, nodeSettingsOption } from './settings-option.ts'

const USE_NODE_SERVER = 'this broker is a cluster of one. Start a node of a larger cluster with NodeServer'

/** The settings that `settings` cannot hold, each with its remedy. */
const RESERVED_SETTINGS = {
  'log.dir': 'use the option dataDir',
  'log.level': "use the option log, such as createLogger('info')",
  'listener.host': 'use the option host',
  'listener.port': 'use the option port',
  'kafka.listener.port': 'use the option kafkaPort',
  'auto.finalize': 'use the option finalize',
  'process.roles': USE_NODE_SERVER,
  'controller.quorum.voters': USE_NODE_SERVER,
} as const

/** Node settings by name, such as `{ 'log.retention.ms': '30d' }`, except those that have an option or describe a larger cluster. */
export type EmbeddedBrokerSettings = {
  readonly [Name in Exclude<NodeSettingName, keyof typeof RESERVED_SETTINGS>]?:
    | string
    | number
    | boolean
    | undefined
}

const DEFAULT_SETTINGS: EmbeddedBrokerSettings = {
  // Group members usually die with the broker's process, and their successors would wait this long for the partitions. A member in
  // another process retries at least once a second, so it is still back in time.
  'group.consumer.failover.grace.ms': 2_000,
  // The broker reaches its controller in memory, so only a previous run can be disconnected.
  'broker.disconnect.grace.ms': 0,
  // A job that crashes its worker leaves no broker to count the attempt.
  'group.share.persist.deliveries': true,
}

const START_BROKER_OPTIONS = {
  /** The port for clients in other processes, the console and the metrics. 0 to 65,535, default 0: a free port at each start. */
  port: integerOption({ min: 0, max: 65_535, fallback: 0 }),
  /** The port for Kafka clients; 0 picks a free one. -1 to 65,535, default -1: no Kafka listener. */
  kafkaPort: integerOption({ min: -1, max: 65_535, fallback: -1 }),
  /** The address to listen on. Default `127.0.0.1`. */
  host: customOption<string>({
    fallback: '127.0.0.1',
    allowed: 'a host name or an IP address',
    check: isNonBlankText,
  }),
  /**
   * A logger for the broker and its clients; any logger that `createClient` accepts. `null` disables logging. Default: warnings
   * and errors go to `console.warn` (stderr), rate-limited.
   */
  log: LOG_OPTION,
  /** Other settings of the broker, by name. `VLTAVA_*` environment variables are not read. Default: none. */
  settings: nodeSettingsOption<EmbeddedBrokerSettings>({}),
  /** How long to wait for another broker to release `dataDir`, such as the previous container of a deployment. Default 0. */
  lockTimeout: durationOption({ min: 0, fallback: 0 }),
  /** Whether to use the formats of this release. With `false`, release 0.6.0 can still open the directory. Default `true`. */
  finalize: booleanOption(true),
  /** How long the broker may take to become ready once it listens, which includes recovering its logs. Default `'5m'`. */
  readyTimeout: durationOption({ min: 0, fallback: '5m' }),
} as const

const SIGNATURE = { call: 'startBroker', required: ['dataDir'] } as const

/** The options of `startBroker()`. Only `dataDir` is required. */
export type StartBrokerOptions = OptionsInput<typeof START_BROKER_OPTIONS> & {
  /** The directory that holds the data. It is created if it does not exist. */
  readonly dataDir: string
}

export interface ResolvedBrokerOptions
  extends Pick<ResolvedOptions<typeof START_BROKER_OPTIONS>, 'log' | 'lockTimeout' | 'readyTimeout'> {
  readonly config: NodeConfig
}

export function resolveBrokerOptions(options: StartBrokerOptions): ResolvedBrokerOptions {
  const { dataDir, ...rest } = requireObject(options, SIGNATURE)
  const { port, host, log, settings, finalize, lockTimeout, readyTimeout } = resolveOptions(
    START_BROKER_OPTIONS,
    rest,
    SIGNATURE,
  )
  if (!isNonBlankText(dataDir)) {
    const detail = `startBroker: option "dataDir" must be a path such as "./data", got ${showValue(dataDir)}.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  checkSettingNames('startBroker', settings, reservedReason)
  const flags = {
    ...DEFAULT_SETTINGS,
    ...settings,
    'log.dir': dataDir,
    'auto.finalize': finalize ? 'always' : 'never',
    'listener.host': host,
    // Named listeners replace the ports, so a port that the caller did not give must not conflict with them.
    'listener.port': settings.listeners === undefined ? port : options.port,
    'kafka.listener.port': options.kafkaPort,
  }
  return { config: readConfig({ flags, environment: {}, file: null }), log, lockTimeout, readyTimeout }
}

function reservedReason(name: string): string | null {
  const remedies: Readonly<Record<string, string>> = RESERVED_SETTINGS
  return name in remedies ? `"${name}" cannot be set here; ${remedies[name]}` : null
}

function isNonBlankText(value: unknown): boolean {
  return typeof value === 'string' && value.trim() !== ''
}
