// `vltava cluster up | status | logs | down` run a local cluster: several broker processes on this machine, with their data in one
// directory. It may include a gateway, which serves HTTP. `status` also shows a cluster that the command line names.

import { relative, resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Command } from 'commander'
import { plural } from '../../base/display.ts'
import type { ClusterDescription } from '../../client/admin/admin.ts'
import { VltavaError } from '../../model/errors.ts'
import { expandTilde, type NodeConfig } from '../../server/config.ts'
import { explainDataDirectoryError, toStorageError } from '../../server/data-directory.ts'
import {
  deleteClusterFiles,
  enableAuth,
  kafkaAddressOf,
  type LocalNode,
  loginInstructions,
  nameOf,
  rejectUnrelatedTlsDirectory,
  requiresAuth,
} from '../local/cluster-directory.ts'
import { printLogs } from '../local/cluster-logs.ts'
import { askLocalBrokers, fetchVersionRefusals } from '../local/local-client.ts'
import { LocalCluster } from '../local/local-cluster.ts'
import { howToTrustCaMessage } from '../local/local-tls.ts'
import { expectFreePorts, fetchReadyz } from '../local/ports.ts'
import {
  chooseKafkaPorts,
  expectDistinctAddresses,
  expectFreeKafkaPorts,
  expectSameKafkaPorts,
  type GatewayChoice,
  parseUpSettings,
  portForGateway,
  STREAMS_TOPIC,
  startGateway,
} from '../local/up-options.ts'
import {
  type CommonOptions,
  namesCluster,
  warnOfStaleMetadata,
  withClient,
  withConnectionOptions,
} from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples, gatewayGreeting } from '../terminal/help.ts'
import { formatColumns, painter } from '../terminal/output.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'
import { DEFAULT_DATA_DIR } from '../terminal/security-options.ts'
import {
  EXIT,
  printJson,
  printLinesToStderr,
  printToStderr,
  type Terminal,
  UsageError,
} from '../terminal/terminal.ts'
import { parseInteger, parseOptionalInteger } from '../terminal/text-options.ts'

const READY_TIMEOUT_MS = 30_000
const STOP_TIMEOUT_MS = 15_000
const BROKER_EXIT_POLL_MS = 500
const PORT_MAX = 65_535

/** Expands ~, which shells do not do in --data-dir=~/cluster. An empty path means the default. */
const parseDataDir = (path: string): string =>
  path.trim() === '' ? DEFAULT_DATA_DIR : expandTilde(path, '--data-dir')

const DATA_DIR_OPTION = [
  '--data-dir <directory>',
  'the directory of the local cluster',
  parseDataDir,
  DEFAULT_DATA_DIR,
] as const

interface UpOptions extends GatewayChoice {
  readonly brokers?: string
  readonly basePort?: string
  readonly kafkaPort?: string
  readonly set: readonly string[]
  readonly tls?: boolean
  readonly locked?: boolean
  readonly finalize: boolean
  readonly detach?: boolean
}

/** `up` creates the cluster if the directory has none, and otherwise starts the brokers that are down. */
export function addUpCommand(cluster: Command, run: RunAction): void {
  cluster
    .command('up')
    .description('start the brokers; if the cluster exists, start those that are down')
    .option('--brokers <count>', 'the number of brokers, 1 to 9 (default: 3)')
    .option(...DATA_DIR_OPTION)
    .option(
      '--base-port <port>',
      'the port of the first broker (default: 7101, or the port that the cluster had)',
    )
    .option(
      '--kafka-port <port>',
      'the port of the first broker for Kafka clients; -1 turns the listeners off (default: as the cluster had it, or free ports)',
    )
    .option(
      '--set <name=value>',
      'a setting for the brokers that this command starts, which later starts do not remember; may be repeated; "vltava serve --help" lists them',
      collectRepeatedOption,
      [],
    )
    .option('--tls', 'create a local CA and certificates, and require TLS from now on')
    .option('--locked', 'like --tls, and also require authentication and ACLs from now on')
    .option('--gateway', `also run an HTTP gateway from now on, with streams in the topic "${STREAMS_TOPIC}"`)
    .option('--gateway-port <port>', 'like --gateway, on this port (default: 7180, or the port that it had)')
    .option('--no-gateway', 'stop the gateway, and do not start it again')
    .option(
      '--no-finalize',
      'from now on, write no format that is newer than release 0.6.0, so that you can return to it',
    )
    .option('-d, --detach', 'return when the brokers are ready, and leave them running in the background')
    .addHelpText(
      'after',
      examples(
        'vltava cluster up --detach',
        'vltava cluster up --kafka-port 9092',
        'vltava cluster up --gateway',
        'vltava cluster up --brokers 5 --set broker.session.timeout.ms=5s',
      ),
    )
    .action(
      run((options: UpOptions, terminal: Terminal) =>
        up(options, terminal).catch((error: unknown) => {
          throw toStorageError(explainDataDirectoryError(error, options.dataDir))
        }),
      ),
    )
}

async function up(options: UpOptions, terminal: Terminal): Promise<number> {
  terminal.requireGracefulStop((signal) =>
    printToStderr(
      terminal,
      terminal.interrupted.aborted ? 'Still stopping ...' : `${signal} ignored: no terminal`,
    ),
  )
  const { fromSetFlags, config } = parseUpSettings(options.set, terminal.env)
  const kafkaPort = firstKafkaPort(options, config)
  // null if no gateway is wanted, or if it runs already.
  const gatewayPort = await portForGateway(options)
  const cluster = await createOrLoadCluster(options, config, kafkaPort)
  const settings = { ...fromSetFlags, 'auto.finalize': autoFinalize(options, config, cluster) }
  cluster.neverFinalizes = settings['auto.finalize'] === 'never'
  if (options.locked === true) prepareAuth(cluster)
  if (options.tls === true || cluster.hasTls || requiresAuth(cluster.dataDir)) prepareTls(cluster)
  await chooseKafkaPorts(cluster, kafkaPort)
  const started = [...cluster.stoppedNodes()]
  if (options.gateway === false) await cluster.removeGateway(STOP_TIMEOUT_MS)
  if (started.length === 0 && gatewayPort === null) {
    printToStderr(
      terminal,
      `All ${plural(cluster.nodes.length, 'broker')} of ${cluster.dataDir} run already.`,
    )
    return EXIT.done
  }
  try {
    for (const node of started)
      cluster.start(node.id, { ...settings, 'kafka.listener.port': String(node.kafkaPort ?? -1) })
    await cluster.whenReady(READY_TIMEOUT_MS, terminal.interrupted)
    if (gatewayPort !== null) {
      await startGateway(cluster, gatewayPort, terminal)
      started.push(cluster.gateway!)
      await cluster.whenReady(READY_TIMEOUT_MS, terminal.interrupted)
    }
  } catch (error) {
    await cluster.stop(STOP_TIMEOUT_MS, started)
    throw error
  }
  printToStderr(
    terminal,
    `${plural(cluster.nodes.length, 'broker')} up in ${cluster.dataDir}: ${cluster.bootstrap}`,
  )
  const kafka = cluster.nodes.flatMap((node) => kafkaAddressOf(node) ?? [])
  if (kafka.length > 0) printToStderr(terminal, `Kafka's clients connect to ${kafka.join(',')}`)
  if (config.texts['console.enable'] === 'true')
    printToStderr(terminal, `The console is at ${cluster.nodes[0]!.url.replace(/^ws/, 'http')}/`)
  if (cluster.gateway !== null) terminal.stderr.write(gatewayGreeting(cluster.gateway.url))
  if (cluster.hasTls) printLinesToStderr(terminal, howToTrustCaMessage(cluster.dataDir))
  if (requiresAuth(cluster.dataDir)) printLinesToStderr(terminal, loginInstructions(cluster))
  // Only the brokers are asked: a gateway that has just started does not know yet whether it can erase expired streams.
  for (const warning of await fetchWarnings(cluster, cluster.nodes))
    printToStderr(terminal, `Warning: ${warning}`)
  if (options.detach === true) {
    printToStderr(terminal, `Stop them with: vltava cluster down --data-dir ${options.dataDir}`)
    return EXIT.done
  }
  printToStderr(terminal, 'Press Ctrl-C to stop.')
  return reportExitsUntilInterrupted(cluster, terminal)
}

/** The Kafka port of the first broker; null if none is given. As in `vltava serve`, --kafka-port overrides --set and the environment. */
function firstKafkaPort({ kafkaPort }: UpOptions, config: NodeConfig): number | null {
  if (kafkaPort === undefined && !config.named.has('kafka.listener.port')) return null
  const setting = config.integers['kafka.listener.port']
  const option = kafkaPort === undefined ? 'kafka.listener.port' : '--kafka-port'
  // The maximum leaves room for the consecutive ports of 9 brokers, as it does for --base-port.
  return parseInteger(kafkaPort ?? String(setting), { option, min: -1, max: PORT_MAX - 8 })
}

/**
 * The value of `auto.finalize`, which says whether the cluster raises its metadata version by itself after an upgrade. That cannot be
 * undone, so a cluster keeps "never" until the user names another value.
 */
function autoFinalize({ finalize }: UpOptions, config: NodeConfig, cluster: LocalCluster): string {
  if (!finalize) return 'never'
  if (config.named.has('auto.finalize')) return config.texts['auto.finalize']!
  return cluster.neverFinalizes ? 'never' : 'always'
}

async function createOrLoadCluster(
  options: UpOptions,
  config: NodeConfig,
  kafkaPort: number | null,
): Promise<LocalCluster> {
  const brokers = parseOptionalInteger(options.brokers, { option: '--brokers', min: 1, max: 9 })
  const basePort = parseOptionalInteger(options.basePort, {
    option: '--base-port',
    min: 1,
    max: PORT_MAX - 8,
  })
  if (!LocalCluster.exists(options.dataDir)) {
    const ports = Array.from({ length: brokers ?? 3 }, (_, i) => (basePort ?? 7101) + i)
    // Validate the addresses before creating any directory, so that the user can retry with other options.
    expectDistinctAddresses(config, ports.length)
    rejectUnrelatedTlsDirectory(options.dataDir)
    await expectFreePorts(ports)
    await expectFreeKafkaPorts(
      kafkaPort,
      ports.map((port) => ({ port, isRunning: false })),
    )
    return LocalCluster.create({ dataDir: options.dataDir, brokers: brokers ?? 3, ports })
  }
  const cluster = await LocalCluster.open(options.dataDir)
  await expectCompatibleBrokers(cluster)
  if (brokers !== null && brokers !== cluster.nodes.length) {
    throw new UsageError(
      `--brokers: the cluster in ${cluster.dataDir} has ${cluster.nodes.length} brokers; use another --data-dir for a new one`,
    )
  }
  expectDistinctAddresses(config, cluster.nodes.length)
  if (basePort !== null && basePort !== cluster.nodes[0]!.port) {
    if (cluster.runningNodes().length > 0) {
      throw new UsageError(
        `--base-port: the cluster in ${cluster.dataDir} runs with base port ${cluster.nodes[0]!.port}; stop it first`,
      )
    }
    cluster.reassignPorts(basePort)
  }
  await expectFreePorts(cluster.stoppedNodes().map(({ port }) => port))
  if (options.kafkaPort !== undefined) expectSameKafkaPorts(cluster, kafkaPort!)
  await expectFreeKafkaPorts(
    kafkaPort,
    cluster.nodes.map((node) => ({ port: node.port, isRunning: cluster.isRunning(node) })),
  )
  return cluster
}

/** A new broker could not connect to a running one of an incompatible version, and so would never become ready. */
async function expectCompatibleBrokers(cluster: LocalCluster): Promise<void> {
  const [refusal] = (await fetchVersionRefusals(cluster)).values()
  if (refusal === undefined) return
  throw new VltavaError(
    'UNSUPPORTED_VERSION',
    `${refusal} Nothing was started. Run "vltava cluster down", and then this command again.`,
  )
}

function prepareAuth(cluster: LocalCluster): void {
  if (cluster.runningNodes().length === 0) enableAuth(cluster.dataDir)
  else if (!requiresAuth(cluster.dataDir))
    throw new UsageError(`--locked: the cluster in ${cluster.dataDir} runs without it; stop it first`)
}

function prepareTls(cluster: LocalCluster): void {
  if (cluster.runningNodes().length === 0) cluster.useTls()
  else if (!cluster.hasTls)
    throw new UsageError(`--tls: the cluster in ${cluster.dataDir} runs without TLS; stop it first`)
}

/** The foreground mode of `up`. It stops the cluster at Ctrl-C, and fails once all brokers have ended by themselves. */
async function reportExitsUntilInterrupted(cluster: LocalCluster, terminal: Terminal): Promise<number> {
  const alive = new Set(cluster.nodesAndGateway)
  while (!terminal.interrupted.aborted && cluster.nodes.some((node) => alive.has(node))) {
    await delay(BROKER_EXIT_POLL_MS, undefined, { signal: terminal.interrupted }).catch(() => {})
    for (const node of alive) {
      if (cluster.isRunning(node)) continue
      alive.delete(node)
      if (!terminal.interrupted.aborted)
        printToStderr(terminal, `${nameOf(node)} ended; its log is ${node.logFile}`)
    }
  }
  if (!terminal.interrupted.aborted) {
    await cluster.stop(STOP_TIMEOUT_MS, [...alive])
    return EXIT.failed
  }
  printToStderr(terminal, 'Stopping ...')
  const killed = await cluster.stop(STOP_TIMEOUT_MS)
  printToStderr(
    terminal,
    killed.length === 0 ? 'All brokers stopped.' : `Brokers ${killed.join(', ')} had to be killed.`,
  )
  return EXIT.done
}

const REMOTE_HINT =
  'For another cluster, give --bootstrap or --profile; variables and the current profile do not count here.'

interface BrokerStatus {
  readonly id: number
  readonly url: string
  /** host:port of the broker's Kafka listener; null if it has none. */
  readonly kafka: string | null
  readonly pid: number | null
  readonly state: 'up' | 'fenced' | 'down' | 'incompatible'
  /** Set on a standby, a node that copies every partition for disaster recovery. */
  readonly isStandby?: true
}

interface GatewayStatus extends Pick<BrokerStatus, 'url' | 'pid'> {
  readonly state: 'up' | 'not ready' | 'down'
}

export interface ClusterStatus {
  /** Set if brokers are running but none of them can reach an active controller. */
  readonly isStale?: true
  readonly clusterId: string | null
  readonly controller: number | null
  readonly brokers: readonly BrokerStatus[]
  /** Set if the local cluster has one. */
  readonly gateway?: GatewayStatus
  readonly warnings?: readonly string[]
}

interface StatusOptions extends CommonOptions {
  readonly dataDir: string
}

export function addStatusCommand(cluster: Command, run: RunAction): void {
  withConnectionOptions(cluster.command('status'))
    .description('show the brokers and the active controller')
    .option(...DATA_DIR_OPTION)
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      '\nIt shows the local cluster unless --bootstrap or --profile is given. The environment and the current profile do not count.',
    )
    .addHelpText('after', examples('vltava cluster status', 'vltava cluster status -b 10.0.0.1:7101'))
    .hook('preAction', (command) => {
      if (namesCluster(command.opts()) && command.getOptionValueSource('dataDir') === 'cli')
        throw new UsageError('--data-dir names a local cluster; give it without --bootstrap and --profile')
    })
    .action(run(status))
}

async function status(options: StatusOptions, terminal: Terminal): Promise<void> {
  const found = namesCluster(options)
    ? await remoteStatus(options, terminal)
    : await clusterStatus(await LocalCluster.open(options.dataDir, REMOTE_HINT))
  if (found.isStale)
    warnOfStaleMetadata(
      terminal,
      found.brokers.filter(({ state }) => state !== 'up').map(({ id }) => id),
    )
  if (options.json === true) {
    printJson(terminal, found)
    return
  }
  const paint = painter(terminal)
  const rows = found.brokers.map(({ id, url, pid, state }) => [
    String(id),
    url,
    pid === null ? '-' : String(pid),
    state,
  ])
  terminal.stdout.write(
    `cluster ${found.clusterId ?? '(not reachable)'}, controller ${found.controller ?? '(none)'}\n`,
  )
  terminal.stdout.write(`${formatColumns([['BROKER', 'URL', 'PID', 'STATE'], ...rows], paint)}\n`)
  // Print the Kafka addresses and the roles below the table, because scripts expect each row to end with the broker's state.
  const kafka = found.brokers.flatMap((broker) => broker.kafka ?? [])
  if (kafka.length > 0) terminal.stdout.write(`Kafka's clients connect to ${kafka.join(',')}\n`)
  if (found.gateway)
    terminal.stdout.write(`The gateway at ${found.gateway.url} is ${paint(found.gateway.state)}.\n`)
  for (const { id } of found.brokers.filter(({ isStandby }) => isStandby))
    terminal.stdout.write(`Broker ${id} is a standby; see "vltava standby status".\n`)
  for (const warning of found.warnings ?? []) terminal.stdout.write(`Warning: ${warning}\n`)
}

function isUp(described: ClusterDescription | null, id: number): boolean {
  const registered = described?.brokers.find(({ brokerId }) => brokerId === id)
  return registered?.fenced === false && (described?.reachableBrokers?.includes(id) ?? true)
}

/**
 * The status of a cluster that --bootstrap or --profile names. Process ids and Kafka addresses are null, because the metadata has neither.
 */
async function remoteStatus(options: CommonOptions, terminal: Terminal): Promise<ClusterStatus> {
  const described = await withClient(options, terminal, ({ admin }) => admin.describeCluster(), {
    warnsOfStaleMetadata: false,
  })
  const brokers = described.brokers.map(
    ({ brokerId: id, url, isStandby }): BrokerStatus => ({
      id,
      url,
      pid: null,
      state: isUp(described, id) ? 'up' : 'fenced',
      kafka: null,
      ...(isStandby && { isStandby }),
    }),
  )
  return {
    ...(described.isStale && { isStale: true }),
    clusterId: described.clusterId,
    controller: described.controllerId,
    brokers: brokers.toSorted((a, b) => a.id - b.id),
  }
}

/** The status of the local cluster. A running broker that does not respond is reported as fenced. */
export async function clusterStatus(cluster: LocalCluster): Promise<ClusterStatus> {
  const running = cluster.runningNodes()
  // `refusals` has an error message for each running broker whose version is incompatible with this command's, by broker id.
  const refusals = await fetchVersionRefusals(cluster)
  const urls = running.filter(({ id }) => !refusals.has(id)).map((node) => node.url)
  const response =
    urls.length === 0 ? null : await askLocalBrokers(cluster, urls, (admin) => admin.describeCluster())
  const described = response instanceof VltavaError ? null : response
  const brokers = cluster.nodes.map((node): BrokerStatus => {
    const isRunning = running.includes(node)
    const notUp = refusals.has(node.id) ? 'incompatible' : 'fenced'
    const state = !isRunning ? 'down' : isUp(described, node.id) ? 'up' : notUp
    return {
      id: node.id,
      url: node.url,
      pid: isRunning ? node.process!.pid : null,
      state,
      kafka: kafkaAddressOf(node),
    }
  })
  const controller = described?.controllerId ?? null
  const isControllerRunning = brokers.some(({ id, state }) => id === controller && state !== 'down')
  const warnings = [...refusals.values(), ...(await fetchWarnings(cluster))]
  return {
    ...(urls.length > 0 && !isControllerRunning && { isStale: true }),
    clusterId: described?.clusterId ?? null,
    controller: isControllerRunning ? controller : null,
    brokers,
    ...(cluster.gateway !== null && { gateway: await gatewayStatus(cluster, cluster.gateway) }),
    ...(warnings.length > 0 && { warnings }),
  }
}

async function gatewayStatus(cluster: LocalCluster, gateway: LocalNode): Promise<GatewayStatus> {
  const { url, port, process } = gateway
  if (!cluster.isRunning(gateway)) return { url, pid: null, state: 'down' }
  const response = await fetchReadyz(port)
  return {
    url,
    pid: process!.pid,
    state: typeof response !== 'string' && response.ready ? 'up' : 'not ready',
  }
}

/** The warnings in the `/readyz` responses of the running nodes. `fetchReadyz` returns a string if it gets no such response. */
async function fetchWarnings(
  cluster: LocalCluster,
  nodes = cluster.nodesAndGateway,
): Promise<readonly string[]> {
  const running = nodes.filter((node) => cluster.isRunning(node))
  const responses = await Promise.all(running.map(({ port }) => fetchReadyz(port)))
  return responses.flatMap((response, i) =>
    typeof response === 'string'
      ? []
      : (response.warnings ?? []).map((text) => `${nameOf(running[i]!).toLowerCase()}: ${text}`),
  )
}

export function addLogsCommand(cluster: Command, run: RunAction): void {
  cluster
    .command('logs')
    .argument('[broker]', 'the id of a broker, or "gateway" (default: all)')
    .description('show the logs of all brokers, or of one')
    .option(...DATA_DIR_OPTION)
    .option('-f, --follow', 'keep printing new lines')
    .option('-n, --lines <count>', 'the number of earlier lines to print', '50')
    .option('--json', 'print the JSON lines as they are in the log files')
    .addHelpText('after', examples('vltava cluster logs 2 --follow'))
    .action(run(printLogs))
}

export function addDownCommand(cluster: Command, run: RunAction): void {
  cluster
    .command('down')
    .description('stop the brokers and keep their data')
    .option(...DATA_DIR_OPTION)
    .option('--delete-data', 'also delete the files of the cluster; requires --yes')
    .option('--yes', 'confirm --delete-data')
    .addHelpText('after', examples('vltava cluster down --delete-data --yes'))
    .action(run(down))
}

async function down(
  options: { dataDir: string; deleteData?: boolean; yes?: boolean },
  terminal: Terminal,
): Promise<void> {
  const cluster = await LocalCluster.open(options.dataDir)
  if (options.deleteData === true && options.yes !== true) {
    throw new UsageError(
      `--delete-data deletes the cluster in ${resolve(options.dataDir)} with all records; add --yes if you mean it`,
    )
  }
  // A broker of an incompatible version is stopped like any other, which needs no connection and is the first step of its upgrade.
  for (const refusal of (await fetchVersionRefusals(cluster)).values())
    printToStderr(terminal, `Warning: ${refusal}`)
  const running = cluster.runningNodes().length
  const hadGateway = cluster.gateway !== null && cluster.isRunning(cluster.gateway)
  const killed = await cluster.stop(STOP_TIMEOUT_MS)
  if (hadGateway) printToStderr(terminal, 'The gateway stopped.')
  if (running === 0) printToStderr(terminal, 'No broker was running.')
  else if (killed.length === 0) printToStderr(terminal, `${plural(running, 'broker')} stopped.`)
  else printToStderr(terminal, `Brokers ${killed.join(', ')} did not stop in time and were killed.`)
  if (options.deleteData === true) deleteCluster(cluster, terminal)
}

function deleteCluster(cluster: LocalCluster, terminal: Terminal): void {
  const { dataDir, nodes } = cluster
  const { paths, isDirectoryDeleted } = deleteClusterFiles(cluster)
  const names = paths.map((path) => relative(dataDir, path)).join(', ')
  const where = isDirectoryDeleted ? `${dataDir} with` : `from ${dataDir}`
  printToStderr(terminal, `Deleted ${where} all data of ${plural(nodes.length, 'broker')}: ${names}.`)
  if (!isDirectoryDeleted)
    printToStderr(terminal, `${dataDir} stays, because it has files that are not the cluster's.`)
}
