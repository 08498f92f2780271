// The composition root: wires up the data directory, listeners, peer connections and roles of one node.
//
// Some names that recur: `guard` is the node's authentication, ACLs and quotas. `nodeHistory` keeps nodes from before a forced recovery
// apart from the recovered cluster. A standby is a node that copies the whole cluster for such a recovery. Its *point* is the set of
// offsets to which the recovery takes its logs back, and `pointGuard` keeps the records that the point needs.
//
// In a *forced recovery*, an operator rebuilds the cluster from one surviving node. An *image* is a snapshot of the cluster's metadata.
// `network` has the node's TLS state, and `loopback` is an in-memory network for connections from within this process. `vitals` watches the
// node's disk and event loop. A node is *sidelined* while it leaves its work to others, because its disk is much worse than theirs.

import { posix, resolve } from 'node:path'
import { TaskScope } from '../base/async/task-scope.ts'
import type { Timer } from '../base/clock.ts'
import { randomBytes, randomId } from '../base/random.ts'
import { BrokerNode } from '../broker/broker-node.ts'
import { PointGuard } from '../broker/common/point-guard.ts'
import { addNativeHandlers } from '../broker/native-handlers.ts'
import { PointFile } from '../broker/standby/point-file.ts'
import { ControllerNode } from '../controller/controller-node.ts'
import type { Rejoin } from '../core/metadata/recovery/decide-rejoin.ts'
import { CurrentSettings } from '../core/metadata/settings/current-settings.ts'
import { isTopicDefault } from '../core/metadata/settings/topic-defaults.ts'
import { describeCopy } from '../formats/protocol/cluster-admin.ts'
import { probeDisk } from '../formats/protocol/peer/partial-failures.ts'
import type { Connection } from '../io/net/connection.ts'
import { type Acceptor, registerHandshake } from '../io/net/handshake.ts'
import { MemoryNetwork } from '../io/net/memory-transport.ts'
import { Router } from '../io/net/router.ts'
import type { Channel, Listener, Transport } from '../io/net/transport.ts'
import { MetadataCheckpoint } from '../io/storage/directory/directory-identity.ts'
import { LogDirectory } from '../io/storage/log-directory.ts'
import { brokerHostOf } from '../model/broker-location.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeId } from '../model/ids.ts'
import { ACTIONS } from '../security/acl/actions.ts'
import { AuthorizingRouter, perRequest } from '../security/acl/native-policy.ts'
import { NativeAuthentication } from '../security/authentication/native-authentication.ts'
import type { SecurityServices } from '../security/guard.ts'
import { NativeQuotas } from '../security/quotas/native-quotas.ts'
import { BootstrapAdmin, readBootstrapAdmin } from './bootstrap-admin.ts'
import { type NodeConfig, parseOrigins } from './config.ts'
import { withConsole } from './console.ts'
import { addControllerRequests } from './controller-requests.ts'
import { explainDataDirectoryError, explainPartitionFileError } from './data-directory.ts'
import { computeReadiness, healthHandler, InSyncLatch, type Readiness } from './health.ts'
import { describeOwnCopy, rejoinAsStandby } from './later-recovery.ts'
import { type PlannedListener, planListeners } from './listeners/listener-plan.ts'
import {
  brokerAddresses,
  KafkaListeners,
  missingListenerLogger,
  missingListenerWarnings,
  type NativeListener,
  openNativeListeners,
  warnOfGuessedUrls,
} from './listeners/open-listeners.ts'
import { DiskSampler } from './metrics/disk-forecast.ts'
import type { MetricsSource } from './metrics/metric-definition.ts'
import { MetricsEndpoint } from './metrics/metrics-endpoint.ts'
import { addStatsHandlers } from './metrics/surveys.ts'
import type { TrafficSampler } from './metrics/traffic-history.ts'
import { VitalsMonitor } from './metrics/vitals-monitor.ts'
import { LOOPBACK_URL, type NodeContext, newestImageOf } from './node-context.ts'
import type { Environment } from './node-environment.ts'
import { NodeHistory } from './node-history.ts'
import { makeSecurityServices, secureNetwork } from './node-security.ts'
import { PeerConnections } from './peer-connections.ts'
import { addProblemSurvey } from './problems/problem-survey.ts'
import {
  brokerSettings,
  controllerSettings,
  roundTripTimeoutMs,
  storageSettings,
  withMemoryDefaults,
} from './role-settings.ts'
import { metricsWithAccessControl } from './security/metrics-access.ts'
import { operatorToken } from './security/operator-token.ts'

const SECRET_BYTES = 32
const THREAD_POOL_SIZE_DEFAULT = 4

/** The options of `NodeServer.start()`. */
export interface NodeServerOptions {
  /** The clock, network, disk and logger of the node, from `createNodeEnvironment()`. */
  readonly environment: Environment
  /** The settings of the node, from `readConfig()`. */
  readonly config: NodeConfig
  /** The cluster secret. A single node may pass null, and then generates a random one. */
  readonly secret: Uint8Array | null
  /** Name and version, shown to every peer and client. */
  readonly software: string
  /** Size of the libuv thread pool (UV_THREADPOOL_SIZE), which bounds concurrent fsyncs. Default 4, as in Node. */
  readonly threadPoolSize?: number
  /** The port to try if neither `kafka.listener.port` nor `kafka.listeners` is set; falls back to a free port if it is in use. Default: no listener. */
  readonly defaultKafkaPort?: number
  /** How long to wait for another process to release the data directory. Default 0. */
  readonly lockTimeoutMs?: number
  /** Internal. Leaves it to the caller to start the broker role, with `inProcess.startBrokerRole()`. */
  readonly defersBrokerRole?: boolean
  /** Internal. No existing cluster can know this node, so it founds one without waiting for calls. */
  readonly isNewAddress?: boolean
}

/** What `startBroker` and its clients need from the node. */
interface InProcessAccess {
  /** Leads to this node, whatever the URL. */
  readonly transport: Transport
  readonly operatorToken: () => Promise<string>
  readonly startBrokerRole: () => void
}

interface NodeComponents {
  readonly inProcess: InProcessAccess
  readonly guard: SecurityServices
  readonly ports: readonly Pick<Listener, 'close'>[]
  readonly native: readonly NativeListener[]
  readonly peers: PeerConnections
  readonly url: string
  readonly kafka: KafkaListeners
  readonly heapTuning: Timer | undefined
  readonly vitalsTasks: TaskScope
  readonly traffic: TrafficSampler | null
}

/**
 * A running broker, controller or combined node. This is the low-level API; for a single broker, use `startBroker()`.
 * @example
 * ```ts
 * import { createLogger, createNodeEnvironment, NodeServer, readConfig } from 'vltava/server'
 *
 * const flags = { 'log.dir': './data', 'listener.port': 0 }
 * const server = await NodeServer.start({
 *   environment: createNodeEnvironment(createLogger('warn')),
 *   config: readConfig({ flags, environment: process.env, file: null }),
 *   secret: null,
 *   software: 'my-service/1.0',
 * })
 * console.log(`listening at ${server.url}`)
 * await server.stop()
 * ```
 */
export class NodeServer {
  /** The advertised URL; with several listeners, that of the inter-broker listener. */
  readonly url: string
  readonly #context: NodeContext
  readonly #components: NodeComponents
  #stopping: Promise<void> | null = null

  private constructor(context: NodeContext, components: NodeComponents) {
    this.#context = context
    this.#components = components
    this.url = components.url
  }

  /**
   * Opens the data directory, listens, and starts the roles. Resolves before the node is ready; check `isReady` or GET /readyz.
   * If the cluster was recovered without this node, and lists it as a standby, the node rejoins that cluster first.
   * @throws VltavaError INVALID_CONFIG (no data directory, no secret, a directory of another node), INVALID_ARGUMENT
   *   (port in use), INVALID_REQUEST (directory in use), INCONSISTENT_CLUSTER_ID, STORAGE_ERROR.
   */
  static async start(options: NodeServerOptions): Promise<NodeServer> {
    const { environment } = options
    const config = withMemoryDefaults(options.config, environment.process.memoryMaxBytes)
    for (const { name, meant } of config.unknownNames ?? []) {
      const hint = meant === null ? '' : ` ${meant} may be meant.`
      environment.log.warn('variable-unknown', { name, reason: `It is no setting and has no effect.${hint}` })
    }
    const ignored = config.roles.broker ? [] : [...config.named].filter(isTopicDefault)
    if (ignored.length > 0)
      environment.log.info('topic-defaults-unused', {
        names: ignored.join(','),
        reason: 'This node is no broker. Topic defaults are taken from the configurations of the brokers.',
      })
    // If a recovered cluster offers this node to rejoin it, the first attempt fails, and a second one accepts the offer.
    const offered: Rejoin[] = []
    const attempt = (rejoin?: Rejoin): Promise<NodeServer> =>
      NodeServer.#open({ ...options, config }, rejoin, (offer) => void offered.push(offer)).catch(
        (error: unknown) => {
          const path = config.texts['log.dir']
          throw path === null ? error : explainDataDirectoryError(error, path)
        },
      )
    try {
      return await attempt()
    } catch (error) {
      // `startBroker` runs a cluster of one, so it could not use the directory of a standby.
      if (offered.length === 0 || options.defersBrokerRole === true) throw error
      return await attempt(offered[0])
    }
  }

  /** One attempt to start. If it fails, it leaves nothing open. */
  static async #open(
    options: NodeServerOptions,
    rejoin: Rejoin | undefined,
    onMayRejoin: (rejoin: Rejoin) => void,
  ): Promise<NodeServer> {
    const { environment, config } = options
    const path = config.texts['log.dir']
    if (path === null)
      throw new VltavaError('INVALID_CONFIG', 'log.dir: is needed; name the data directory with --data-dir.')
    const secret = secretOrRandom(options)
    const admin = readBootstrapAdmin(config)
    const bootstrapAdmin = admin === null ? null : new BootstrapAdmin(environment, admin)
    const network = await secureNetwork(environment, config)
    // The data directory's disk limits apply only to the broker's partitions, so these settings follow the broker's metadata.
    const current = new CurrentSettings(config)
    const directory = await LogDirectory.open({
      ...environment,
      receiveBuffers: environment.listenerCapacity?.receiveBuffers,
      // Use an absolute path, because processes in other working directories read it from the lock file.
      // On Windows, `resolve` would put a drive letter before the /data of an in-memory disk.
      path: /^\/(?!\/)/.test(path) ? posix.resolve(path) : resolve(path),
      nodeId: config.integers['node.id'],
      settings: storageSettings(current, {
        threadPoolSize: options.threadPoolSize ?? THREAD_POOL_SIZE_DEFAULT,
        descriptorsMax: environment.process.descriptorsMax,
        memoryMaxBytes: environment.process.memoryMaxBytes,
      }),
      lockTimeoutMs: options.lockTimeoutMs,
      onFailure: (error) => environment.process.fail(`the data directory ${path} failed`, error),
    })
    try {
      if (rejoin !== undefined) await rejoinAsStandby(environment, directory, rejoin)
      const context: NodeContext = {
        environment: network?.environment ?? environment,
        config,
        software: options.software,
        nodeId: config.integers['node.id'],
        incarnationId: randomId(environment.random),
        secret,
        isSecretGenerated: options.secret === null,
        connectTimeoutMs: 2 * roundTripTimeoutMs(current),
        directory,
        network,
        loopback: new MemoryNetwork(environment.clock),
        bootstrapAdmin,
        roles: { broker: null, controller: null },
      }
      return new NodeServer(context, await assembleNodeComponents(context, options, current, onMayRejoin))
    } catch (error) {
      network?.stop()
      await directory.close({ cleanBrokerEpoch: null })
      throw error
    }
  }

  /** The port of the inter-broker listener. Read it when `listener.port` is 0. */
  get port(): number {
    return this.#components.native.find(({ isDefault }) => isDefault)!.port
  }

  /** The advertised host:port of the first Kafka listener; null without one. */
  get kafka(): string | null {
    return this.#components.kafka.address
  }

  /** Every open listener, with the port that it is bound to and its advertised URL or host:port. `name` is null for `listener.port` and `kafka.listener.port`. */
  get listeners(): readonly {
    protocol: 'native' | 'kafka'
    name: string | null
    port: number
    address: string
  }[] {
    const { native, kafka } = this.#components
    const all = [...native.map((listener) => ({ ...listener, address: listener.url })), ...kafka.listeners]
    return all.map(({ protocol, name, port, address }) => ({ protocol, name, port, address }))
  }

  /** Internal; use `startBroker()` and its `client()`. */
  get inProcess(): InProcessAccess {
    return this.#components.inProcess
  }

  /** The open data directory. Only tests of the broker need it. */
  get directory(): LogDirectory {
    return this.#context.directory
  }

  /** The broker role; null if the node has none. Only tests of the broker need it. */
  get broker(): BrokerNode | null {
    return this.#context.roles.broker
  }

  /** The controller role; null if the node has none. Only tests of the broker need it. */
  get controller(): ControllerNode | null {
    return this.#context.roles.controller
  }

  /** Whether the node is ready to serve requests, as GET /readyz reports it. Unlike that, it stays true while the broker is cut off or its disk has stalled. */
  get isReady(): boolean {
    return this.#stopping === null && readiness(this.#context).ready
  }

  /** Stops the roles in order, flushes everything and leaves the clean-shutdown marker. Safe to call twice. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  /** Runs every shutdown step even if one fails, and then throws the first error. */
  async #stop(): Promise<void> {
    const { directory, network, roles } = this.#context
    const { broker, controller } = roles
    const { guard, peers, ports, heapTuning, vitalsTasks, traffic } = this.#components
    heapTuning?.cancel()
    traffic?.stop()
    network?.stop()
    const failures: unknown[] = []
    const attempt = async (step: () => Promise<unknown> | undefined): Promise<void> => {
      try {
        await step()
      } catch (error) {
        failures.push(error)
      }
    }
    guard.authenticator.stop()
    await attempt(() => broker?.stop())
    await attempt(() => controller?.stop())
    guard.quotas.delayedRequests.stop()
    peers.close()
    await attempt(() => vitalsTasks.stop())
    for (const port of ports) await attempt(() => port.close())
    // With an epoch, the directory leaves a marker that tells the next run of a clean shutdown. The marker also records whether a log may
    // be an outdated copy (`hasUnconfirmedLogs`).
    const cleanBrokerEpoch = failures.length === 0 ? (broker?.cleanBrokerEpoch ?? null) : null
    await attempt(() => directory.close({ cleanBrokerEpoch, hasUnconfirmedLogs: broker?.hasUnconfirmedLogs }))
    if (failures.length > 0) throw failures[0]
  }
}

function secretOrRandom({ config, secret, environment }: NodeServerOptions): Uint8Array {
  if (secret !== null) return secret
  if (config.peers?.some((peer) => peer.nodeId !== config.integers['node.id'])) {
    throw new VltavaError(
      'INVALID_CONFIG',
      'cluster.secret.file: a node with peers needs the secret they share; make a file with 32 random bytes as text and name it with --cluster-secret-file.',
    )
  }
  if (config.rules.isOn && config.rules.superUsers.size === 0) {
    throw new VltavaError(
      'INVALID_CONFIG',
      'super.users: with authorizer=on and no cluster secret, the rules could lock out everybody; name a super user, such as User:admin.',
    )
  }
  return randomBytes(environment.random, SECRET_BYTES)
}

function readiness({ roles: { broker, controller }, bootstrapAdmin }: NodeContext): Readiness {
  return computeReadiness({
    isStopping: broker?.isStopped === true,
    isBootstrapAdminPending: bootstrapAdmin?.isPending === true,
    broker: broker?.readiness ?? null,
    controller: controller === null ? null : { leaderKnown: controller.controllerId !== null },
  })
}

/**
 * Builds the node on its open data directory, in this order: what it has stored of its history, the guard and the router, the listeners,
 * the connections to its peers, the two roles, and their request handlers. Then it starts the roles.
 */
// biome-ignore lint/complexity/noExcessiveLinesPerFunction: The order of construction reads best as one list.
async function assembleNodeComponents(
  context: NodeContext,
  options: NodeServerOptions,
  current: CurrentSettings,
  onMayRejoin: (rejoin: Rejoin) => void,
): Promise<NodeComponents> {
  const { environment, config, nodeId, secret, directory, network, loopback } = context
  const { clock, log } = environment
  const identity = { nodeId, incarnationId: context.incarnationId }
  const nodeHistory = new NodeHistory(context, onMayRejoin)
  await nodeHistory.checkDirectory()
  // These are the voters that the node was told of when it rejoined as a standby, and that its configuration lacks.
  const unlistedVoters = await nodeHistory.unlistedVoters()
  // This file has the last metadata entry that the node has applied. It reveals after a restart if the controllers have lost metadata.
  const metadataCheckpoint = new MetadataCheckpoint(
    { ...environment, fileSystem: directory.fileSystem },
    directory.path,
  )
  await metadataCheckpoint.load()
  const pointFile = new PointFile(environment, directory)
  const pointGuard = new PointGuard(pointFile, await pointFile.read(), log)

  const guard = makeSecurityServices(environment, config, secret, () => roles.broker)
  const router = new Router(log, (connection, api) =>
    guard.authorizer.permissionsFor(connection, 'native', api.name).denyApi(),
  )
  router.setQuotas(new NativeQuotas(guard.quotas))
  const authentication = new NativeAuthentication(guard, router)
  const accept = registerHandshake({
    ...environment,
    router,
    admission: authentication,
    ...identity,
    isBroker: config.roles.broker,
    isController: config.roles.controller,
    software: context.software,
    clusterId: () => directory.clusterId,
    history: nodeHistory.gate,
    secret,
    isSecretGenerated: context.isSecretGenerated,
  })
  // The same object as `context.roles`, with the further sources of the metrics. Its null fields are filled in below, after the listeners
  // have opened, so the callbacks read them from here at each call.
  const roles: Required<MetricsSource> = Object.assign(context.roles, {
    guard,
    capacity: environment.listenerCapacity,
    traffic: null,
    diskSampler: null,
    vitals: null,
  })

  const kafka = new KafkaListeners({
    ...options,
    environment,
    tlsFor: (listener) => network?.tlsFor(listener) ?? {},
  })
  const own = { nodeId, listeners: [] as PlannedListener[] }
  const warnings = (): readonly string[] => [
    ...(network?.warnings() ?? []),
    ...(roles.broker === null ? [] : missingListenerWarnings(roles.broker.image, own)),
  ]
  const native = await listen(context, roles, accept, warnings)
  const onChannel = (channel: Channel): void => void accept(channel)
  const nativePorts = [...native, await loopback.listen({ host: 'self', port: 1, onChannel })]
  const { url } = native.find(({ isDefault }) => isDefault)!
  if (!context.isSecretGenerated) warnOfGuessedUrls(log, native)

  const voters = [...(config.peers ?? [{ nodeId, url }]), ...unlistedVoters]
  const peers = new PeerConnections(context, router, voters, nodeHistory.gate)
  const connectPeer = (id: NodeId, url: string | null = null): Promise<Connection> => peers.connect(id, url)
  const tasks = new TaskScope(environment)
  const vitalsTasks = tasks.child()
  const vitals = new VitalsMonitor({
    nodeId,
    tasks: vitalsTasks,
    log,
    directory,
    roundTripTimeoutMs: roundTripTimeoutMs(current),
    connectPeer,
    image: () => newestImageOf(roles),
    onChange: () => roles.broker?.onVitalsChanged(),
    whileBad: () => roles.controller?.voter?.driver.resignIfDispensable(),
  })

  try {
    await kafka.open(native)
    own.listeners.push(...native, ...kafka.listeners)
    if (config.roles.broker) guard.metadata.onImage(missingListenerLogger(log, own))
    const addresses = brokerAddresses(native, kafka.listeners)
    const host = brokerHostOf(config.texts['broker.host'], environment.process.hostName)

    // The controller has its own settings object, because each role applies the metadata log independently.
    const currentOfController = new CurrentSettings(config)
    const controller = config.roles.controller
      ? new ControllerNode(
          {
            ...environment,
            fileSystem: directory.fileSystem,
            tasks: tasks.child(),
            nodeId,
            incarnationId: identity.incarnationId,
            configuredVoters: voters.map((voter) => voter.nodeId),
            url: addresses.url,
            directory,
            connectPeer,
            settings: controllerSettings(currentOfController),
            authorizer: config.rules,
            // A new controller may wait briefly before it founds a cluster, in case a member of an existing one connects to it.
            callers: {
              member: () => nodeHistory.gate.firstClusterMember,
              areAwaited: mayBeKnownToCluster(options),
            },
          },
          // This runs before the controller takes part in an election, and throws if a standby belongs to a later recovery.
          (storedLog) => nodeHistory.askStandbys(storedLog),
        )
      : null
    // Register this listener first, so that settings are updated before the controller reacts to new metadata.
    controller?.onImage((image) => void currentOfController.onImage(image))
    if (!config.roles.broker) controller?.onImage((image) => guard.metadata.update(image))
    // Try the local controller first: it needs no network round trip.
    const ordered = [...voters].sort((a, b) => Number(b.nodeId === nodeId) - Number(a.nodeId === nodeId))
    const broker = config.roles.broker
      ? new BrokerNode({
          environment: {
            ...environment,
            explainFileError: (error) => explainPartitionFileError(error, directory.path),
          },
          tasks: tasks.child(),
          settings: brokerSettings(current),
          currentSettings: current,
          guard,
          identity: { ...identity, ...addresses, rack: config.texts['broker.rack'], host },
          directory,
          vitals,
          voters: ordered,
          metadataCheckpoint,
          pointGuard,
          controllerImage: () => controller?.image ?? null,
          connectPeer,
          connectVia: (id, viaNodeId) => peers.connectVia(id, viaNodeId),
          // On a node with both roles, only the controller writes the cluster id to the data directory.
          adoptsClusterId: controller === null,
        })
      : null
    // A standby that restarts while its cluster is down must still tell an operator with credentials how old its point is.
    guard.metadata.fallback = () => (broker?.isMetadataStale === true ? broker.standby.storedImage() : null)
    Object.assign(roles, { broker, controller })

    const authorizing = new AuthorizingRouter(router, guard.authorizer)
    if (broker !== null) addNativeHandlers(authorizing, broker)
    addControllerRequests(authorizing, roles, authentication)
    authorizing.handle(describeCopy, perRequest(ACTIONS.readMetadataLog), async () => ({
      body: await describeOwnCopy(context, pointFile),
    }))
    router.handle(probeDisk, () => ({ body: vitals.onPeerAsks() }))
    kafka.serve(broker)
    const traffic = broker && addStatsHandlers(authorizing, { ...context, broker })
    const diskSampler = broker && new DiskSampler(broker)
    Object.assign(roles, { traffic, diskSampler, vitals })
    addProblemSurvey(authorizing, {
      ...roles,
      nodeId,
      directory,
      voters,
      tlsProblems: () => network?.problems() ?? [],
      historyProblems: () => nodeHistory.problems,
      connectPeer,
    })

    network?.start(guard.metadata)
    await controller?.start()
    vitals.start()
    const startBrokerRole = (): void => {
      broker?.start()
      diskSampler?.start()
      // Sample the traffic for the console only on a real network: no browser can reach one in memory.
      if (environment.frameListeners !== undefined) traffic?.start()
      if (broker !== null) context.bootstrapAdmin?.start(broker)
    }
    if (options.defersBrokerRole !== true) startBrokerRole()
    const heapTuning = environment.tuneHeap?.()
    const ports = [...nativePorts, ...kafka.closables]
    const inProcess: InProcessAccess = {
      transport: { connect: (_url, connectOptions) => loopback.connect(LOOPBACK_URL, connectOptions) },
      operatorToken: () => operatorToken(secret, clock.wallMs()),
      startBrokerRole,
    }
    return { inProcess, guard, ports, native, kafka, peers, url, heapTuning, vitalsTasks, traffic }
  } catch (error) {
    // The roles schedule their periodic tasks when they are constructed, and those timers would keep the process alive.
    tasks.cancel()
    peers.close()
    await Promise.all([...nativePorts, ...kafka.closables].map((open) => open.close()))
    throw error
  }
}

function listen(
  context: NodeContext,
  roles: Required<MetricsSource>,
  accept: Acceptor,
  warnings: () => readonly string[],
): Promise<readonly NativeListener[]> {
  const { environment, config, nodeId, directory, network } = context
  const metrics = new MetricsEndpoint(roles)
  // This tells a rolling restart when it may go on: once the node has its vote, and is back in its ISRs. A disk counts as new from the
  // creation of the directory until `markCaughtUp`, also across restarts.
  const inSync = new InSyncLatch(nodeId, { isNewDisk: directory.isNewDisk })
  roles.guard.metadata.onImage((image) => {
    if (directory.isNewDisk && inSync.hasCaughtUp(image, directory.lastBrokerEpoch)) directory.markCaughtUp()
  })
  const health = healthHandler({
    identity: () => ({ nodeId, clusterId: directory.clusterId, runId: directory.runId }),
    readiness: () => readiness(context),
    outOfSyncReason: () => inSync.outOfSyncReason(roles),
    metrics: metricsWithAccessControl(roles.guard, config, () => metrics.scrape()),
    warnings,
    isStalled: () => roles.vitals?.sidelined?.fault === 'stalled',
    isCutOff: () => roles.broker?.cutOffCheck.isOutOfService ?? false,
    isMetadataStale: () => roles.broker?.isMetadataStale ?? false,
    readOnlyReason: () => directory.readOnlyReason,
  })
  const hasConsole = config.roles.broker && config.texts['console.enable'] === 'true'
  const httpHandler = hasConsole ? withConsole(health) : health
  const allowedOrigins = parseOrigins(config.texts['allowed.origins'] ?? '')
  const consoleBrokers = hasConsole ? () => roles.broker?.image.brokers.values() ?? [] : null
  return openNativeListeners(config, environment.listeners, consoleBrokers, (listener) => ({
    allowedOrigins,
    httpHandler,
    ...network?.tlsFor(listener),
    onChannel: (channel) => void accept(channel, listener.name),
  }))
}

/**
 * Whether an existing cluster could be dialing this node. That requires a shared cluster secret, and an address that outlasts a restart.
 */
function mayBeKnownToCluster({ secret, isNewAddress, config }: NodeServerOptions): boolean {
  if (secret === null || isNewAddress === true) return false
  return planListeners(config, 'native').some(({ port, advertised }) => port !== 0 || advertised !== null)
}
