// `vltava cluster up` starts a local cluster: several broker processes on this machine, with their data in one directory. It creates the
// cluster if the directory has none, and otherwise starts the brokers that are down.
import { setTimeout as delay } from 'node:timers/promises'
import type { Command } from 'commander'
import { VltavaError } from '../../model/errors.ts'
import type { NodeConfig } from '../../server/config.ts'
import { explainDataDirectoryError, toStorageError } from '../../server/data-directory.ts'
import {
  enableAuth,
  kafkaAddressOf,
  loginInstructions,
  nameOf,
  rejectUnrelatedTlsDirectory,
  requiresAuth,
} from '../local/cluster-directory.ts'
import { fetchVersionRefusals } from '../local/local-client.ts'
import { LocalCluster } from '../local/local-cluster.ts'
import { howToTrustCaMessage } from '../local/local-tls.ts'
import { expectFreePorts } from '../local/ports.ts'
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
import type { RunAction } from '../terminal/command-entry.ts'
import { examples, gatewayGreeting } from '../terminal/help.ts'
import { plural } from '../terminal/output.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'
import { EXIT, printLinesToStderr, printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'
import { parseInteger, parseOptionalInteger } from '../terminal/text-options.ts'
import { DATA_DIR_OPTION } from './data-dir-option.ts'
import { STOP_TIMEOUT_MS } from './down.ts'
import { fetchWarnings } from './status.ts'

const READY_TIMEOUT_MS = 30_000
const BROKER_EXIT_POLL_MS = 500
const PORT_MAX = 65_535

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

/** The Kafka port of the first broker; null if none is given. As in `vltava serve`, --kafka-port overrides --set and the environment. */
function firstKafkaPort({ kafkaPort }: UpOptions, config: NodeConfig): number | null {
  if (kafkaPort === undefined && !config.named.has('kafka.listener.port')) return null
  const setting = config.integers['kafka.listener.port']
  const option = kafkaPort === undefined ? 'kafka.listener.port' : '--kafka-port'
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

async function up(options: UpOptions, terminal: Terminal): Promise<number> {
  terminal.requireGracefulStop((signal) =>
    printToStderr(
      terminal,
      terminal.interrupted.aborted ? 'Still stopping ...' : `${signal} ignored: no terminal`,
    ),
  )
  const { fromSetFlags, config } = parseUpSettings(options.set, terminal.env)
  const kafkaPort = firstKafkaPort(options, config)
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
  // A gateway that has just started does not know yet whether it can erase expired streams.
  for (const warning of await fetchWarnings(cluster, cluster.nodes))
    printToStderr(terminal, `Warning: ${warning}`)
  if (options.detach === true) {
    printToStderr(terminal, `Stop them with: vltava cluster down --data-dir ${options.dataDir}`)
    return EXIT.done
  }
  printToStderr(terminal, 'Press Ctrl-C to stop.')
  return reportExitsUntilInterrupted(cluster, terminal)
}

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
