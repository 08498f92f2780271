// `vltava serve` runs one node until it gets a signal. Its settings come from the options, the environment and a config file.
import { type Command, Option } from 'commander'
import { VERSION } from '../base/version.ts'
import { NODE_SETTINGS, type NodeSettingName } from '../core/metadata/settings/node-settings.ts'
import { readClusterSecret } from '../server/cluster-secret.ts'
import { expandTilde, type NodeConfig, readConfig } from '../server/config.ts'
import { readConfigFile } from '../server/config-file.ts'
import { type ConfigSource, type ConfigSources, withFileLocation } from '../server/config-sources.ts'
import { toStorageError } from '../server/data-directory.ts'
import { planListeners } from '../server/listeners/listener-plan.ts'
import { createLogger } from '../server/logger.ts'
import { createNodeEnvironment } from '../server/node-environment.ts'
import { NodeServer } from '../server/node-server.ts'
import { environmentVariable } from '../server/setting-names.ts'
import { listenForStop } from './launch/broker-identity.ts'
import { wouldShadowListener } from './local/ports.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { collectRepeatedOption } from './terminal/repeated-options.ts'
import { parseSetOptions } from './terminal/set-option.ts'
import { EXIT, type Terminal } from './terminal/terminal.ts'

const KAFKA_PORT = 9092
/** Nodes on one machine often use consecutive ports, so ports this close to a node's own may be taken by its peers. */
const NEARBY_PORT_RANGE = 10

interface ServeOptions {
  readonly config?: string
  readonly nodeId?: string
  readonly dataDir?: string
  readonly host?: string
  readonly port?: string
  readonly kafkaPort?: string
  readonly peers?: string
  readonly roles?: string
  readonly advertisedUrl?: string
  readonly clusterSecretFile?: string
  readonly logLevel?: string
  /** Set only by `vltava cluster up` and the like, which later recognize their broker's process by this random id. */
  readonly launchId?: string
  readonly set: readonly string[]
}

export function addServeCommand(command: Command, run: RunAction): void {
  const env = (name: NodeSettingName): string => `env: ${environmentVariable(name)}`
  command
    .option('--config <file>', 'a YAML or JSON file of settings')
    .option('--node-id <id>', `the id of this node (default: 1, ${env('node.id')})`)
    .option(
      '--data-dir <directory>',
      `the data directory; required, unless the config file or the environment sets it (${env('log.dir')})`,
    )
    .option('--host <address>', `the address to listen on (default: 127.0.0.1, ${env('listener.host')})`)
    .option(
      '--port <port>',
      `the port for WebSocket and HTTP; 0 picks a free port (default: 7101, ${env('listener.port')})`,
    )
    .option(
      '--kafka-port <port>',
      `the port for Kafka clients; -1 turns the listener off (default: 9092 or a free port; off with --peers, ${env('kafka.listener.port')})`,
    )
    .option(
      '--peers <list>',
      `all controllers as id@host:port, comma-separated; without it the node is a single-node cluster (${env('controller.quorum.voters')})`,
    )
    .option(
      '--roles <roles>',
      `the roles of this node: broker, controller, both or auto (default: broker,controller, ${env('process.roles')})`,
    )
    .option(
      '--advertised-url <url>',
      `the URL at which clients and other nodes reach this node (default: ws://<host>:<port>, ${env('advertised.url')})`,
    )
    .option(
      '--cluster-secret-file <file>',
      `a file with the secret that all nodes share; VLTAVA_CLUSTER_SECRET can hold the secret itself (${env('cluster.secret.file')})`,
    )
    .option(
      '--log-level <level>',
      `the lowest level to log: debug, info, warn, error or silent (default: info, ${env('log.level')})`,
    )
    .option(
      '--set <name=value>',
      'any other setting, such as log.journal.bytes=128MiB; may be repeated',
      collectRepeatedOption,
      [],
    )
    .addOption(new Option('--launch-id <id>').hideHelp())
    .addHelpText(
      'after',
      examples(
        'vltava serve --data-dir ./data',
        'vltava serve --config node.yaml --set broker.session.timeout.ms=5s',
      ),
    )
    .addHelpText(
      'after',
      () =>
        `\nSettings for --set, the config file and the environment (VLTAVA_ and the name in capitals).\nDurations and sizes take a unit, such as 30s or 64MiB:\n${settingsHelp()}\n`,
    )
    .action(run(serve))
}

function settingsHelp(): string {
  return Object.entries(NODE_SETTINGS)
    .map(([name, row]) => {
      const fallback =
        row.fallback === null ? '' : ` (default ${row.fallback === '' ? 'empty' : row.fallback})`
      return `  ${name}${fallback}\n      ${row.doc}`
    })
    .join('\n')
}

function settingsFromFlags(options: ServeOptions): ConfigSource {
  const named = {
    'node.id': options.nodeId,
    'log.dir': options.dataDir,
    'listener.host': options.host,
    'listener.port': options.port,
    'kafka.listener.port': options.kafkaPort,
    'controller.quorum.voters': options.peers,
    'process.roles': options.roles,
    'advertised.url': options.advertisedUrl,
    'cluster.secret.file': options.clusterSecretFile,
    'log.level': options.logLevel,
  }
  const given = Object.entries(named).filter(([, value]) => value !== undefined)
  return { ...parseSetOptions(options.set), ...Object.fromEntries(given) }
}

async function serve(options: ServeOptions, terminal: Terminal): Promise<number> {
  const whenStopping = listenForStop(options, terminal.interrupted)
  const { config: path = '' } = options
  const file = path.trim() === '' ? null : await readConfigFile(expandTilde(path, '--config'))
  const sources = { flags: settingsFromFlags(options), environment: terminal.env, file }
  try {
    return await runNode(sources, whenStopping, options.launchId !== undefined, terminal)
  } catch (error) {
    throw withFileLocation(toStorageError(error), sources)
  }
}

async function runNode(
  sources: ConfigSources,
  whenStopping: () => Promise<void>,
  isLocalCluster: boolean,
  terminal: Terminal,
): Promise<number> {
  const config = readConfig(sources)
  const log = createLogger(config.texts['log.level'] ?? 'info').child({ nodeId: config.integers['node.id'] })
  terminal.requireGracefulStop((signal) =>
    log.info('signal-ignored', { signal, stopping: terminal.interrupted.aborted }),
  )
  const server = await NodeServer.start({
    environment: createNodeEnvironment(log),
    config,
    secret: readClusterSecret(config, log),
    software: `vltava/${VERSION}`,
    threadPoolSize: Number(terminal.env['UV_THREADPOOL_SIZE'] ?? 4) || 4,
    defaultKafkaPort: await defaultKafkaPortOf(config),
    isNewAddress: isLocalCluster,
  })
  const listeners = server.listeners.filter(({ name }) => name !== null)
  const addresses = { url: server.url, kafka: server.kafka, ...(listeners.length > 0 && { listeners }) }
  log.info('serving', { ...addresses, dataDir: config.texts['log.dir'] })
  await whenStopping()
  log.info('stopping')
  await server.stop()
  log.info('stopped')
  return EXIT.done
}

/** Disabled (-1) if the node has peers; otherwise 9092, or any free port (0) if 9092 is taken or near the node's own port. */
async function defaultKafkaPortOf(config: NodeConfig): Promise<number> {
  if (config.peers !== null) return -1
  const isNear = planListeners(config, 'native').some(
    ({ port }) => Math.abs(port - KAFKA_PORT) < NEARBY_PORT_RANGE,
  )
  if (isNear) return 0
  return !config.named.has('kafka.listener.port') && (await wouldShadowListener(KAFKA_PORT)) ? 0 : KAFKA_PORT
}
