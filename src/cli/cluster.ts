// vltava cluster up | status | logs | down: run a local cluster of real processes.
import { resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Command } from 'commander'
import type { ClusterDescription } from '../client/admin/admin.ts'
import { createClient } from '../client/node.ts'
import { VltavaError } from '../model/errors.ts'
import { expandTilde, type NodeConfig } from '../server/config.ts'
import { printLogs } from './local/cluster-logs.ts'
import { chooseKafkaPorts, kafkaAddressOf } from './local/kafka-ports.ts'
import { LocalCluster } from './local/local-cluster.ts'
import { enableAuth, loginInstructions, requiresAuth, secretFilePath } from './local/local-lock.ts'
import { howToTrustCaMessage, localClientTls } from './local/local-tls.ts'
import { deleteClusterFiles, rejectUnrelatedTlsDirectory } from './local/own-files.ts'
import { expectFreePorts, fetchReadyz } from './local/port-probe.ts'
import { expectDistinctAddresses, parseUpSettings } from './local/up-settings.ts'
import { examples } from './terminal/help-text.ts'
import { clusterSecretAuth } from './terminal/login-options.ts'
import { formatColumns, plural } from './terminal/output.ts'
import { warnOfStaleMetadata } from './terminal/stale-warning.ts'
import {
  EXIT,
  printJson,
  printLinesToStderr,
  printToStderr,
  type RunAction,
  type Terminal,
  UsageError,
} from './terminal/terminal.ts'
import {
  collectRepeatedOption,
  parseId,
  parseInteger,
  parseOptionalInteger,
} from './terminal/text-options.ts'
import { DEFAULT_DATA_DIR } from './terminal/tls-options.ts'

const READY_TIMEOUT_MS = 30_000
const STOP_TIMEOUT_MS = 15_000
const STATUS_TIMEOUT_MS = 2_000
const BROKER_EXIT_POLL_MS = 500
const PORT_MAX = 65_535

interface BrokerStatus {
  readonly id: number
  readonly url: string
  /** host:port of the broker's Kafka listener; null if it has none. */
  readonly kafka: string | null
  readonly pid: number | null
  readonly state: 'up' | 'fenced' | 'down'
}

export interface ClusterStatus {
  /** Set if brokers are running but none of them can reach an active controller. */
  readonly isStale?: true
  readonly clusterId: string | null
  readonly controller: number | null
  readonly brokers: readonly BrokerStatus[]
  readonly warnings?: readonly string[]
}

interface UpOptions {
  readonly brokers?: string
  readonly dataDir: string
  readonly basePort?: string
  readonly set: readonly string[]
  readonly tls?: boolean
  readonly locked?: boolean
  readonly detach?: boolean
}

interface LogsCommandOptions {
  readonly dataDir: string
  readonly follow?: boolean
  readonly lines: string
  readonly json?: boolean
}

/** Expands ~, which shells do not do in --data-dir=~/cluster. An empty path means the default. */
const parseDataDir = (path: string): string =>
  path.trim() === '' ? DEFAULT_DATA_DIR : expandTilde(path, '--data-dir')

const DATA_DIR_OPTION = [
  '--data-dir <directory>',
  'the directory of the local cluster',
  parseDataDir,
  DEFAULT_DATA_DIR,
] as const

export function addClusterCommands(cluster: Command, terminal: Terminal, run: RunAction): void {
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
      '--set <name=value>',
      'a setting for the brokers that this command starts; may be repeated; "vltava serve --help" lists them',
      collectRepeatedOption,
      [],
    )
    .option('--tls', 'create a local CA and certificates, and require TLS from now on')
    .option('--locked', 'like --tls, and also require authentication and ACLs from now on')
    .option('-d, --detach', 'return when the brokers are ready, and leave them running in the background')
    .addHelpText(
      'after',
      examples(
        'vltava cluster up --detach',
        'vltava cluster up --brokers 5 --set broker.session.timeout.ms=5s',
      ),
    )
    .action((options: UpOptions) => run(() => up(options, terminal)))
  cluster
    .command('status')
    .description('show the brokers and the active controller')
    .option(...DATA_DIR_OPTION)
    .option('--json', 'print one JSON object')
    .action((options: { dataDir: string; json?: boolean }) => run(() => status(options, terminal)))
  cluster
    .command('logs')
    .argument('[broker]', 'the id of a broker (default: all brokers)')
    .description('show the logs of all brokers, or of one')
    .option(...DATA_DIR_OPTION)
    .option('-f, --follow', 'keep printing new lines')
    .option('-n, --lines <count>', 'the number of earlier lines to print', '50')
    .option('--json', 'print the JSON lines as they are in the log files')
    .addHelpText('after', examples('vltava cluster logs 2 --follow'))
    .action((broker: string | undefined, options: LogsCommandOptions) =>
      run(() => logs(broker, options, terminal)),
    )
  cluster
    .command('down')
    .description('stop the brokers and keep their data')
    .option(...DATA_DIR_OPTION)
    .option('--delete-data', 'also delete the files of the cluster; requires --yes')
    .option('--yes', 'confirm --delete-data')
    .addHelpText('after', examples('vltava cluster down --delete-data --yes'))
    .action((options: { dataDir: string; deleteData?: boolean; yes?: boolean }) =>
      run(() => down(options, terminal)),
    )
}

async function createOrLoadCluster(options: UpOptions, config: NodeConfig): Promise<LocalCluster> {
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
    return LocalCluster.create({ dataDir: options.dataDir, brokers: brokers ?? 3, ports })
  }
  const cluster = LocalCluster.load(options.dataDir)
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
  return cluster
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

async function up(options: UpOptions, terminal: Terminal): Promise<number> {
  terminal.requireGracefulStop((signal) =>
    printToStderr(
      terminal,
      terminal.interrupted.aborted ? 'Still stopping ...' : `${signal} ignored: no terminal`,
    ),
  )
  const { fromSetFlags: settings, config } = parseUpSettings(options.set, terminal.env)
  const firstKafkaPort = config.named.has('kafka.listener.port') ? config.integers['kafka.listener.port'] : 0
  const kafkaPort = parseInteger(String(firstKafkaPort), {
    option: 'kafka.listener.port',
    min: -1,
    max: PORT_MAX - 8,
  })
  const cluster = await createOrLoadCluster(options, config)
  if (options.locked === true) prepareAuth(cluster)
  if (options.tls === true || cluster.hasTls || requiresAuth(cluster.dataDir)) prepareTls(cluster)
  await chooseKafkaPorts(cluster, kafkaPort)
  const started = cluster.stoppedNodes()
  if (started.length === 0) {
    printToStderr(
      terminal,
      `All ${plural(cluster.nodes.length, 'broker')} of ${cluster.dataDir} run already.`,
    )
    return EXIT.done
  }
  const stopStarted = async (): Promise<void> => {
    for (const node of started) cluster.signal(node.id, 'SIGTERM')
    for (const node of started)
      if (!(await cluster.whenStopped(node.id, STOP_TIMEOUT_MS))) cluster.signal(node.id, 'SIGKILL')
  }
  try {
    for (const node of started) cluster.start(node.id, settings)
    await cluster.whenReady(READY_TIMEOUT_MS, terminal.interrupted)
  } catch (error) {
    await stopStarted()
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
  if (cluster.hasTls) printLinesToStderr(terminal, howToTrustCaMessage(cluster.dataDir))
  if (requiresAuth(cluster.dataDir)) printLinesToStderr(terminal, loginInstructions(cluster))
  for (const warning of await fetchWarnings(cluster)) printToStderr(terminal, `Warning: ${warning}`)
  if (options.detach === true) {
    printToStderr(terminal, `Stop them with: vltava cluster down --data-dir ${options.dataDir}`)
    return EXIT.done
  }
  printToStderr(terminal, 'Press Ctrl-C to stop.')
  return reportExitsUntilInterrupted(cluster, terminal)
}

async function reportExitsUntilInterrupted(cluster: LocalCluster, terminal: Terminal): Promise<number> {
  const alive = new Set(cluster.nodes)
  while (!terminal.interrupted.aborted && alive.size > 0) {
    await delay(BROKER_EXIT_POLL_MS, undefined, { signal: terminal.interrupted }).catch(() => {})
    for (const node of alive) {
      if (cluster.isRunning(node)) continue
      alive.delete(node)
      if (!terminal.interrupted.aborted)
        printToStderr(terminal, `Broker ${node.id} ended; its log is ${node.logFile}`)
    }
  }
  if (!terminal.interrupted.aborted) return EXIT.failed
  printToStderr(terminal, 'Stopping ...')
  const killed = await cluster.stop(STOP_TIMEOUT_MS)
  printToStderr(
    terminal,
    killed.length === 0 ? 'All brokers stopped.' : `Brokers ${killed.join(', ')} had to be killed.`,
  )
  return EXIT.done
}

/** A running broker that does not respond is reported as fenced. */
export async function clusterStatus(cluster: LocalCluster): Promise<ClusterStatus> {
  const running = cluster.runningNodes()
  const urls = running.map((node) => node.url)
  const described = running.length === 0 ? null : await tryDescribeCluster(cluster, urls)
  const brokers = cluster.nodes.map((node): BrokerStatus => {
    const isRunning = running.includes(node)
    const registered = described?.brokers.find((broker) => broker.brokerId === node.id)
    const isUp = registered?.fenced === false && (described?.reachableBrokers?.includes(node.id) ?? true)
    const state = !isRunning ? 'down' : isUp ? 'up' : 'fenced'
    return {
      id: node.id,
      url: node.url,
      pid: isRunning ? node.process!.pid : null,
      state,
      kafka: kafkaAddressOf(node),
    }
  })
  const controller = described?.controllerId ?? null
  const isAlive = brokers.some(({ id, state }) => id === controller && state !== 'down')
  const warnings = await fetchWarnings(cluster)
  return {
    ...(running.length > 0 && !isAlive && { isStale: true }),
    clusterId: described?.clusterId ?? null,
    controller: isAlive ? controller : null,
    brokers,
    ...(warnings.length > 0 && { warnings }),
  }
}

async function fetchWarnings(cluster: LocalCluster): Promise<readonly string[]> {
  const running = cluster.runningNodes()
  const responses = await Promise.all(running.map(({ port }) => fetchReadyz(port)))
  return responses.flatMap((response, i) =>
    typeof response === 'string'
      ? []
      : (response.warnings ?? []).map((text) => `broker ${running[i]!.id}: ${text}`),
  )
}

/** Describes the cluster; null on failure. Authenticates only if required, because nodes of release 0.1.0 lack authentication. */
async function tryDescribeCluster(
  cluster: LocalCluster,
  urls: readonly string[],
  authenticates = requiresAuth(cluster.dataDir),
): Promise<ClusterDescription | null> {
  const tls = await localClientTls(cluster.dataDir)
  const auth = authenticates
    ? await clusterSecretAuth(secretFilePath(cluster.dataDir), 'the cluster secret')
    : null
  const client = createClient({
    bootstrap: [...urls],
    tls,
    auth,
    connectTimeoutMs: STATUS_TIMEOUT_MS,
    log: null,
  })
  try {
    return await client.admin.describeCluster()
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    const isDenied =
      error.code === 'SASL_AUTHENTICATION_FAILED' || error.code === 'CLUSTER_AUTHORIZATION_FAILED'
    return isDenied && !authenticates ? await tryDescribeCluster(cluster, urls, true) : null
  } finally {
    await client.close()
  }
}

async function logs(
  broker: string | undefined,
  options: LogsCommandOptions,
  terminal: Terminal,
): Promise<number> {
  const wanted = {
    broker: broker === undefined ? null : parseId(broker, 'the broker'),
    lines: parseInteger(options.lines, { option: '--lines', min: 0, max: 1_000_000 }),
    isFollowing: options.follow === true,
    isJson: options.json === true,
  }
  await printLogs(LocalCluster.load(options.dataDir), wanted, terminal)
  return terminal.interrupted.aborted ? EXIT.interrupted : EXIT.done
}

async function status(options: { dataDir: string; json?: boolean }, terminal: Terminal): Promise<number> {
  const found = await clusterStatus(LocalCluster.load(options.dataDir))
  if (found.isStale)
    warnOfStaleMetadata(
      terminal,
      found.brokers.filter(({ state }) => state !== 'up').map(({ id }) => id),
    )
  if (options.json === true) {
    printJson(terminal, found)
    return EXIT.done
  }
  const rows = found.brokers.map(({ id, url, pid, state }) => [
    String(id),
    url,
    pid === null ? '-' : String(pid),
    state,
  ])
  terminal.stdout.write(
    `cluster ${found.clusterId ?? '(not reachable)'}, controller ${found.controller ?? '(none)'}\n`,
  )
  terminal.stdout.write(`${formatColumns([['BROKER', 'URL', 'PID', 'STATE'], ...rows])}\n`)
  // Print the Kafka addresses below the table, because scripts expect each row to end with the broker's state.
  const kafka = found.brokers.flatMap((broker) => broker.kafka ?? [])
  if (kafka.length > 0) terminal.stdout.write(`Kafka's clients connect to ${kafka.join(',')}\n`)
  for (const warning of found.warnings ?? []) terminal.stdout.write(`Warning: ${warning}\n`)
  return EXIT.done
}

async function down(
  options: { dataDir: string; deleteData?: boolean; yes?: boolean },
  terminal: Terminal,
): Promise<number> {
  const cluster = LocalCluster.load(options.dataDir)
  if (options.deleteData === true && options.yes !== true) {
    throw new UsageError(
      `--delete-data deletes the cluster in ${resolve(options.dataDir)} with all records; add --yes if you mean it`,
    )
  }
  const running = cluster.runningNodes().length
  const killed = await cluster.stop(STOP_TIMEOUT_MS)
  if (options.deleteData === true && !deleteClusterFiles(cluster))
    printToStderr(terminal, `${cluster.dataDir} stays, because it has files that are not the cluster's.`)
  if (running === 0) printToStderr(terminal, 'No broker was running.')
  else if (killed.length === 0) printToStderr(terminal, `${plural(running, 'broker')} stopped.`)
  else printToStderr(terminal, `Brokers ${killed.join(', ')} did not stop in time and were killed.`)
  return EXIT.done
}
