// Checks and applies the options of `vltava cluster up`: the brokers' settings, their ports for Kafka clients, and the HTTP gateway. The
// checks run before anything is created.

import { createClient } from '../../client/node.ts'
import { LISTENER_SETTINGS } from '../../core/metadata/settings/node-settings.ts'
import { type NodeConfig, readConfig } from '../../server/config.ts'
import { environmentVariable } from '../../server/setting-names.ts'
import { clusterSecretAuth, localCaFileOf } from '../terminal/security-options.ts'
import { parseSetOptions } from '../terminal/set-option.ts'
import { type Terminal, UsageError } from '../terminal/terminal.ts'
import { parseOptionalInteger } from '../terminal/text-options.ts'
import { type LocalNode, secretFilePath } from './cluster-directory.ts'
import { LocalCluster } from './local-cluster.ts'
import { localClientTls } from './local-tls.ts'
import { expectFreePorts, freePorts, isInUse } from './ports.ts'

/** Settings that the local cluster assigns to each broker, and that --set may not override. */
const RESERVED_SETTINGS = [
  'node.id',
  'log.dir',
  'listener.port',
  'controller.quorum.voters',
  'process.roles',
  'cluster.secret',
  'cluster.secret.file',
] as const

/** Listener hosts that are reachable at 127.0.0.1: that address, localhost, and the wildcard addresses. */
const LOCAL_HOSTS = /^(127\.0\.0\.1|localhost|[0.:]+)$/i

interface ClusterUpSettings {
  /** The --set values. Empty ones are dropped, because they would override the cluster's authentication and TLS settings. */
  readonly fromSetFlags: Readonly<Record<string, string>>
  /** The --set values merged with the environment. */
  readonly config: NodeConfig
}

/** Validates the settings, including the environment variables that the brokers inherit. */
export function parseUpSettings(pairs: readonly string[], env: Terminal['env']): ClusterUpSettings {
  const named = Object.entries(parseSetOptions(pairs, RESERVED_SETTINGS))
  const fromSetFlags = Object.fromEntries(named.filter(([, value]) => value.trim() !== ''))
  const fixed = Object.fromEntries(RESERVED_SETTINGS.map((name) => [environmentVariable(name), undefined]))
  for (const name of Object.keys(LISTENER_SETTINGS) as (keyof typeof LISTENER_SETTINGS)[]) {
    const variable = environmentVariable(name)
    if (fromSetFlags[name] === undefined && (env[variable] ?? '').trim() === '') continue
    throw new UsageError(
      `${name} (${variable}): a local cluster assigns the listeners of its brokers; remove it, or use "vltava serve"`,
    )
  }
  const config = readConfig({ flags: fromSetFlags, environment: { ...env, ...fixed }, file: null })
  const host = config.texts['listener.host'] ?? ''
  if (!LOCAL_HOSTS.test(host)) {
    throw new UsageError(
      `listener.host (VLTAVA_LISTENER_HOST): the brokers of a local cluster meet at 127.0.0.1, got ${JSON.stringify(host)}; use 0.0.0.0 or "vltava serve"`,
    )
  }
  return { fromSetFlags, config }
}

/** Several brokers must not advertise the same address, which would misroute clients and peers. */
export function expectDistinctAddresses({ texts, integers }: NodeConfig, brokers: number): void {
  if (brokers === 1 || (texts['advertised.url'] === null && integers['kafka.advertised.port'] === 0)) return
  const name = texts['advertised.url'] === null ? 'kafka.advertised.port' : 'advertised.url'
  throw new UsageError(
    `${name} (${environmentVariable(name)}): ${brokers} brokers cannot share one address; remove it, or use "vltava serve"`,
  )
}

/**
 * Assigns each stopped node the Kafka port for its next start.
 * @param first the first node's port; -1 disables the listeners; 0 keeps each node's port if it is free, or picks a free one;
 * null is like 0, but leaves a listener off that was turned off
 */
export async function chooseKafkaPorts(cluster: LocalCluster, first: number | null): Promise<void> {
  const used = cluster.nodes.flatMap(({ port, kafkaPort }) => [port, kafkaPort])
  const spare = (await freePorts(used.length + cluster.nodes.length)).filter((port) => !used.includes(port))
  for (const [i, node] of cluster.nodes.entries()) {
    const { kafkaPort: kept } = node
    const staysOff = first === null && kept === null
    if (cluster.isRunning(node) || staysOff) continue
    if (first !== null && first !== 0) node.kafkaPort = first === -1 ? null : first + i
    else if (
      typeof kept !== 'number' ||
      cluster.nodes.some(({ port }) => port === kept) ||
      (await isInUse(kept))
    )
      node.kafkaPort = spare[i]!
  }
}

/** Checks the Kafka ports from `first` that the stopped nodes would get. */
export async function expectFreeKafkaPorts(
  first: number | null,
  nodes: readonly { readonly port: number; readonly isRunning: boolean }[],
): Promise<void> {
  if (first === null || first <= 0) return
  const ports = nodes.flatMap(({ isRunning }, i) => (isRunning ? [] : [first + i]))
  const shared = nodes.find(({ port }) => ports.includes(port))
  if (shared !== undefined) {
    throw new UsageError(
      `--kafka-port: ${shared.port} is already the WebSocket port of a broker; choose a port at least ${nodes.length} away from --base-port`,
    )
  }
  await expectFreePorts(ports, '--kafka-port')
}

/**
 * Throws if --kafka-port asks for other ports than the running brokers have, because a running broker cannot move to another port. As
 * `first`, 0 accepts any port, and -1 asks for no listener.
 */
export function expectSameKafkaPorts(cluster: LocalCluster, first: number): void {
  const differs = ({ kafkaPort = null }: LocalNode, i: number): boolean =>
    first === 0 ? kafkaPort === null : kafkaPort !== (first === -1 ? null : first + i)
  if (!cluster.nodes.some((node, i) => differs(node, i) && cluster.isRunning(node))) return
  throw new UsageError(
    `--kafka-port: the cluster in ${cluster.dataDir} runs with other Kafka ports; stop it first`,
  )
}

export const STREAMS_TOPIC = 'streams'

const DEFAULT_GATEWAY_PORT = 7180

export interface GatewayChoice {
  readonly dataDir: string
  readonly gateway?: boolean
  readonly gatewayPort?: string
}

/** The free port on which `cluster up` must start the gateway; null if no gateway is wanted, or if it runs already. */
export async function portForGateway({
  dataDir,
  gateway,
  gatewayPort,
}: GatewayChoice): Promise<number | null> {
  const given = parseOptionalInteger(gatewayPort, { option: '--gateway-port', min: 1, max: 65_535 })
  if (gateway === false && given !== null)
    throw new UsageError('give --gateway-port or --no-gateway, not both')
  const cluster = LocalCluster.exists(dataDir) ? await LocalCluster.open(dataDir) : null
  const known = cluster?.gateway ?? null
  const isWanted = gateway ?? (given !== null || known !== null)
  if (!isWanted) return null
  const port = given ?? known?.port ?? DEFAULT_GATEWAY_PORT
  if (known !== null && cluster!.isRunning(known)) {
    if (port === known.port) return null
    throw new UsageError(`--gateway-port: the gateway runs on port ${known.port}; stop the cluster first`)
  }
  await expectFreePorts([port], '--gateway-port')
  return port
}

/**
 * Creates the topic for streams if it is missing, and spawns the HTTP gateway. The brokers must be ready. The cluster remembers its
 * gateway, so later runs of `cluster up` start it too. It serves plain HTTP on loopback, even if the brokers use TLS.
 */
export async function startGateway(cluster: LocalCluster, port: number, { env }: Terminal): Promise<void> {
  const { dataDir, bootstrap, hasTls } = cluster
  const secretFile = secretFilePath(dataDir)
  const tls = await localClientTls(dataDir)
  const auth = await clusterSecretAuth(secretFile, 'the cluster secret')
  const client = createClient({ bootstrap, tls, auth, log: null })
  try {
    await client.admin.createTopic({ name: STREAMS_TOPIC, keyIndex: true, ifNotExists: true })
  } finally {
    await client.close()
  }
  const args = ['--streams', STREAMS_TOPIC, '--bootstrap', bootstrap, '--cluster-secret-file', secretFile]
  if (hasTls) args.push('--ca', localCaFileOf(dataDir))
  // The variables of the user's shell may name the CA, certificate or profile of another cluster.
  const ownEnv = Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith('VLTAVA_')))
  cluster.startGateway(port, args, ownEnv)
}
