// `vltava cluster status` shows the brokers and the active controller of the local cluster, or of one that the command line names. The
// local cluster is the set of processes that `vltava cluster up` has started on this machine. It may include a gateway, which serves HTTP.
import type { Command } from 'commander'
import type { ClusterDescription } from '../../client/admin/admin.ts'
import { VltavaError } from '../../model/errors.ts'
import { kafkaAddressOf, type LocalNode, nameOf } from '../local/cluster-directory.ts'
import { askLocalBrokers, fetchVersionRefusals } from '../local/local-client.ts'
import { LocalCluster } from '../local/local-cluster.ts'
import { fetchReadyz } from '../local/ports.ts'
import {
  type CommonOptions,
  namesCluster,
  warnOfStaleMetadata,
  withClient,
  withConnectionOptions,
} from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { formatColumns, painter } from '../terminal/output.ts'
import { printJson, type Terminal, UsageError } from '../terminal/terminal.ts'
import { DATA_DIR_OPTION } from './data-dir-option.ts'

const REMOTE_HINT =
  'For another cluster, give --bootstrap or --profile; variables and the current profile do not count here.'

interface BrokerStatus {
  readonly id: number
  readonly url: string
  /** host:port of the broker's Kafka listener; null if it has none. */
  readonly kafka: string | null
  readonly pid: number | null
  readonly state: 'up' | 'fenced' | 'down' | 'incompatible'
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
  const refusals = await fetchVersionRefusals(cluster)
  const urls = running.filter(({ id }) => !refusals.has(id)).map((node) => node.url)
  const described = urls.length === 0 ? null : await tryDescribeCluster(cluster, urls)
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
  const isAlive = brokers.some(({ id, state }) => id === controller && state !== 'down')
  const warnings = [...refusals.values(), ...(await fetchWarnings(cluster))]
  return {
    ...(urls.length > 0 && !isAlive && { isStale: true }),
    clusterId: described?.clusterId ?? null,
    controller: isAlive ? controller : null,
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
export async function fetchWarnings(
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

/** Describes the cluster; null on failure. */
async function tryDescribeCluster(
  cluster: LocalCluster,
  urls: readonly string[],
): Promise<ClusterDescription | null> {
  const described = await askLocalBrokers(cluster, urls, (admin) => admin.describeCluster())
  return described instanceof VltavaError ? null : described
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
