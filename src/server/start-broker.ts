// `startBroker()` embeds a cluster of one node in an application's process. The node has both roles. Its controller starts first, and its
// broker only once the data directory is known not to belong to a larger cluster.

import { resolve } from 'node:path'
import { ASYNC_DISPOSE } from '../base/async/dispose.ts'
import type { Clock } from '../base/clock.ts'
import { createLog, type Log, toLog } from '../base/log.ts'
import { VERSION } from '../base/version.ts'
import { Client } from '../client/client.ts'
import {
  type CreateClientOptions,
  LOG_OPTION,
  resolveCreateClientOptions,
} from '../client/common/client-options.ts'
import { createDefaultLog } from '../client/common/environment.ts'
import {
  booleanOption,
  closedError,
  customOption,
  integerOption,
  type OptionsInput,
  requireObject,
  resolveOptions,
  showValue,
} from '../client/common/options.ts'
import { durationOption, toMs } from '../client/common/unit-options.ts'
import type { ControllerNode } from '../controller/controller-node.ts'
import { ordinaryBrokers } from '../core/metadata/cluster-image.ts'
import type { NodeSettingName } from '../core/metadata/settings/node-settings.ts'
import { createNodeAsyncScope } from '../io/platform/node/node-async-scope.ts'
import { createNodeClock } from '../io/platform/node/node-clock.ts'
import { createNodeClientCpu } from '../io/platform/node/node-cpu.ts'
import { requireOptional } from '../io/platform/node/node-modules.ts'
import { threadPoolSize } from '../io/platform/node/node-process.ts'
import { isTracingSdkRegistered } from '../io/platform/web/open-telemetry-sdk.ts'
import { warnOnConsole } from '../io/platform/web/web-console.ts'
import { isInOtherPidNamespace, readLockOwner } from '../io/storage/directory/lock-owner.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeId } from '../model/ids.ts'
import { readClusterSecret } from './cluster-secret.ts'
import { type NodeConfig, readConfig } from './config.ts'
import { createIgnoredDirectory } from './data-directory.ts'
import { createNodeEnvironment, type Environment } from './node-environment.ts'
import { NodeServer } from './node-server.ts'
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

const READY_POLL_MS = 5

/**
 * Starts a cluster of one broker in this process, and resolves when it is ready. Call `stop()` when done, or declare it with
 * `await using`. A start that fails leaves no port open and the data directory unlocked.
 * @throws VltavaError INVALID_ARGUMENT for an invalid option, an unknown setting or a port in use; INVALID_CONFIG for an invalid
 * setting value or a data directory of a larger cluster; INVALID_REQUEST if the data directory is still in use after
 * `lockTimeout`; STORAGE_ERROR; REQUEST_TIMED_OUT after `readyTimeout`
 * @example
 * ```ts
 * import { text } from 'vltava/client'
 * import { startBroker } from 'vltava/server'
 *
 * await using broker = await startBroker({ dataDir: './data' })
 * const events = broker.client().topic('events', { value: text() })
 * await events.create({ ifNotExists: true })
 * await events.send('started')
 * ```
 */
export async function startBroker(options: StartBrokerOptions): Promise<EmbeddedBroker> {
  const { config, log, lockTimeout, readyTimeout } = resolveBrokerOptions(options)
  const environment = createNodeEnvironment(
    withRoutineFencing(log === undefined ? createDefaultLog(createNodeClock(), warnOnConsole) : toLog(log)),
  )
  const server = await startServer(environment, config, toMs(lockTimeout))
  try {
    await becomeReady(server, environment.clock, config.integers['node.id'], toMs(readyTimeout))
  } catch (error) {
    await server.stop().catch((cause: unknown) => environment.log.warn('stop-failed', { error: cause }))
    throw error
  }
  return new EmbeddedBroker(server, environment, config)
}

export function resolveBrokerOptions(options: StartBrokerOptions) {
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

/** Every restart fences the broker's previous run, whose connection is gone. That deserves no warning. */
function withRoutineFencing(log: Log): Log {
  return createLog((level, event, fields) => {
    const isRoutine = event === 'broker-fenced' && fields['evidence'] === 'link-closed'
    log[isRoutine ? 'info' : level](event, fields)
  })
}

async function startServer(
  environment: Environment,
  config: NodeConfig,
  lockTimeoutMs: number,
): Promise<NodeServer> {
  const path = resolve(config.texts['log.dir']!)
  try {
    createIgnoredDirectory(path)
  } catch {
    // The start reports a directory that cannot be written, with its remedy.
  }
  try {
    return await NodeServer.start({
      environment,
      config,
      secret: readClusterSecret(config, environment.log),
      software: `vltava/${VERSION}`,
      threadPoolSize: threadPoolSize(),
      lockTimeoutMs,
      defersBrokerRole: true,
    })
  } catch (cause) {
    const isInUse = cause instanceof VltavaError && cause.message.includes(`${path} is in use`)
    const owner = isInUse ? await readLockOwner(environment, path) : null
    const { pid, startTime } = environment.process.identity
    const isLockedByThisProcess =
      owner?.pid === pid && owner.startTime === startTime && !isInOtherPidNamespace(environment, owner)
    if (!isLockedByThisProcess) throw cause
    throw new VltavaError(
      'INVALID_REQUEST',
      `The data directory ${path} is in use by another broker in this process. Await its stop() first. If a hot reload runs this code again, keep the promise of startBroker() on globalThis.`,
      { cause },
    )
  }
}

/** The controller starts alone, so that a broker never registers in the metadata of a cluster that is then refused. */
async function becomeReady(
  server: NodeServer,
  clock: Clock,
  nodeId: NodeId,
  timeoutMs: number,
): Promise<void> {
  const { path } = server.directory
  const controller = server.controller!
  const deadlineMs = clock.monotonicMs() + timeoutMs
  const waitUntil = async (isDone: () => boolean): Promise<void> => {
    while (!isDone()) {
      if (clock.monotonicMs() >= deadlineMs) {
        throw new VltavaError(
          'REQUEST_TIMED_OUT',
          `The broker in ${path} was not ready within ${timeoutMs} ms. Pass log: console to see its progress, or raise readyTimeout.`,
        )
      }
      await new Promise<void>((wake) => clock.setTimer(READY_POLL_MS, wake))
    }
  }
  await waitUntil(() => controller.isActive || whyNotAlone(controller, nodeId) !== null)
  const reason = whyNotAlone(controller, nodeId)
  if (reason !== null) {
    throw new VltavaError(
      'INVALID_CONFIG',
      `The data directory ${path} ${reason}, but startBroker runs a cluster of one. Start this node with its peers, through vltava serve or NodeServer, or choose another dataDir.`,
    )
  }
  // The controller refuses a registration until it has fenced the previous run.
  await waitUntil(() => controller.image.brokers.get(nodeId)?.fenced !== false)
  server.inProcess.startBrokerRole()
  await waitUntil(() => server.isReady)
}

/** Says why this node could never become ready alone, or would serve only a part of its cluster's data; null if nothing shows that. */
function whyNotAlone(
  { voter, image, isActive, lacksMetadata }: ControllerNode,
  nodeId: NodeId,
): string | null {
  if (lacksMetadata) return 'needs the controllers of its cluster, because it has no metadata of its own'
  // Until the controller is active, its metadata may still list brokers that were unregistered later.
  const brokers = isActive ? ordinaryBrokers(image).map(({ brokerId }) => brokerId) : []
  const others = new Set([...(voter?.driver.voterSet.ids ?? []), ...brokers])
  others.delete(nodeId)
  return others.size === 0 ? null : `belongs to a cluster with other nodes (${[...others].join(', ')})`
}

/** The options of `createClient`, without `bootstrap` and `tls`: the client reaches its broker in memory. */
export type EmbeddedClientOptions = Omit<CreateClientOptions, 'bootstrap' | 'tls'>

/**
 * A broker in this process, started by `startBroker()`.
 * @example
 * ```ts
 * import { startBroker } from 'vltava/server'
 *
 * const broker = await startBroker({ dataDir: './data', port: 7101 })
 * console.log(`listening at ${broker.url}`)
 * process.once('SIGTERM', () => broker.stop())
 * ```
 */
export class EmbeddedBroker {
  /** The `bootstrap` address for clients in other processes, such as `ws://127.0.0.1:7101`. */
  readonly url: string
  /** The port that the broker listens on. */
  readonly port: number
  /** The `host:port` of the Kafka listener, as the list of brokers that Kafka clients take. Empty without such a listener. */
  readonly kafka: string[]
  readonly #server: NodeServer
  readonly #environment: Environment
  readonly #isSecured: boolean
  readonly #clients = new Set<Client>()
  #stopping: Promise<void> | null = null

  /** Internal; use `startBroker()`. */
  constructor(server: NodeServer, environment: Environment, config: NodeConfig) {
    this.url = server.url
    this.port = server.port
    this.kafka = server.kafka === null ? [] : [server.kafka]
    this.#server = server
    this.#environment = environment
    this.#isSecured = config.texts.login === 'required' || config.rules.isOn
  }

  /**
   * Creates a client of this broker; `stop` closes it. It connects in memory, so it needs no certificate. If the broker requires
   * authentication or enforces ACLs, the client has all permissions unless you pass `auth`. `log` defaults to the broker's.
   * @throws VltavaError INVALID_ARGUMENT for an invalid option; CLOSED after `stop`
   */
  client(options: EmbeddedClientOptions = {}): Client {
    if (this.#stopping !== null) throw closedError('broker')
    checkClientOptions(options)
    const { transport, operatorToken } = this.#server.inProcess
    const { clock, random, hashing } = this.#environment
    const { auth = this.#isSecured ? { token: operatorToken } : null } = options
    const { bootstrap, settings, log, tracing } = resolveCreateClientOptions(
      { ...options, auth, bootstrap: this.url },
      this.#environment.log,
    )
    const environment = { clock, random, hashing, log, transport, cpu: createNodeClientCpu() }
    const client = new Client(
      {
        bootstrap,
        settings,
        environment: { ...environment, transactionScope: createNodeAsyncScope() },
        requiresTls: false,
      },
      { setting: tracing, isSdkRegistered: isTracingSdkRegistered, loadPackage: requireOptional },
      (closed) => this.#clients.delete(closed),
    )
    this.#clients.add(client)
    return client
  }

  /**
   * Closes the clients from `client()`, so that their workers finish and commit and their records are sent. Then it stops the
   * broker and releases the ports and the data directory. Repeated calls wait for the first.
   * @throws VltavaError STORAGE_ERROR if the logs cannot be flushed
   */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  /** Stops the broker at the end of an `await using` block. */
  [ASYNC_DISPOSE](): Promise<void> {
    return this.stop()
  }

  async #stop(): Promise<void> {
    try {
      await Client.closeAll([...this.#clients])
    } finally {
      await this.#server.stop()
    }
  }
}

function checkClientOptions(options: EmbeddedClientOptions): void {
  for (const name of ['bootstrap', 'tls']) {
    if (Reflect.get(requireObject(options, 'broker.client'), name) === undefined) continue
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `broker.client: there is no option "${name}", because this client reaches its broker in memory. Use createClient to connect over the network.`,
    )
  }
}
