// vltava health: probes the node on this machine, for container health checks and rolling restarts.

import { setTimeout as sleep } from 'node:timers/promises'
import { type Command, Option } from 'commander'
import { printableLine } from '../base/display.ts'
import { expandTilde, readSettings } from '../server/config.ts'
import { readConfigFile } from '../server/config-file.ts'
import type { ConfigSource } from '../server/config-sources.ts'
import { interBrokerEndpoint } from '../server/listeners/listener-plan.ts'
import { environmentVariable } from '../server/setting-names.ts'
import { findLocalCluster, otherClusterNotice } from './launch/cluster-json.ts'
import { type ReadyzRequest, type ReadyzResponse, requestReadyz } from './launch/readyz-request.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { painter } from './terminal/output.ts'
import { DEFAULT_DATA_DIR } from './terminal/security-options.ts'
import { EXIT, printJson, printToStderr, type Terminal, UsageError } from './terminal/terminal.ts'
import { parseDuration, parseInteger } from './terminal/text-options.ts'

const RESPONSE_TIMEOUT_MS = 4_000
const POLL_INTERVAL_MS = 250
const WAIT_MAX_MS = 7 * 86_400_000
/** The probe reads no other setting: some may be valid only together with the options of `vltava serve`, which it cannot see. */
const ADDRESS_SETTINGS = [
  'listener.host',
  'listener.port',
  'listeners',
  'inter.broker.listener.name',
] as const

interface HealthOptions {
  readonly live?: boolean
  readonly inSync?: boolean
  readonly wait?: string
  readonly config?: string
  readonly host?: string
  readonly port?: string
  readonly json?: boolean
}

type Address = Pick<ReadyzRequest, 'host' | 'port'>

interface ProbeResult {
  readonly healthy: boolean
  readonly message: string
  /** The node's response; null if there was none. */
  readonly node: ReadyzResponse | null
}

export function addHealthCommand(command: Command, run: RunAction): void {
  command
    .addOption(new Option('--live', 'pass as soon as the node responds, ready or not').conflicts('inSync'))
    .option(
      '--in-sync',
      'pass only once the node has its vote and has rejoined the ISR of all its partitions',
    )
    .option('--wait <duration>', 'keep trying for this long, such as 5m')
    .option('--config <file>', "the node's config file, to find its address")
    .option('--host <address>', 'the address of the node (default: from its settings, or 127.0.0.1)')
    .option(
      '--port <port>',
      'the port of the node (default: from its settings or the local cluster, or 7101)',
    )
    .option('--json', 'print the result as JSON')
    .addHelpText(
      'after',
      `\nExits with 0 if the check passes, and with 1 if not. It needs no credentials. For a whole cluster, use vltava cluster health.\n${examples('vltava health', 'vltava health --in-sync --wait 10m --config node.yaml')}`,
    )
    .action(run(health))
}

async function health(options: HealthOptions, terminal: Terminal): Promise<number> {
  const waitMs =
    options.wait === undefined
      ? 0
      : parseDuration(options.wait, { option: '--wait', minMs: 0, maxMs: WAIT_MAX_MS })
  const address = await nodeAddress(options, terminal)
  const deadlineMs = performance.now() + waitMs
  let result = await probe(address, options)
  while (!result.healthy && performance.now() < deadlineMs) {
    await sleep(POLL_INTERVAL_MS, undefined, { signal: terminal.interrupted })
    result = await probe(address, options)
  }
  if (options.json === true) printJson(terminal, result)
  else terminal.stdout.write(`${resultText(result, terminal)}\n`)
  return result.healthy ? EXIT.done : EXIT.failed
}

function resultText({ message, node }: ProbeResult, terminal: Terminal): string {
  return printableLine(message).replace(/(?<=^Node \d+ is )(ready|running)/, (word) =>
    painter(terminal)(word, node?.ready === true ? 'ready' : 'not ready'),
  )
}

/**
 * Finds the node's inter-broker listener in the same environment variables and config file as `vltava serve`. If nothing names an address,
 * a running local cluster in this directory comes before the default, and its first broker is probed.
 */
async function nodeAddress(options: HealthOptions, terminal: Terminal): Promise<Address> {
  const { config: path = '' } = options
  const file = path.trim() === '' ? null : await readConfigFile(expandTilde(path, '--config'))
  const config = readSettings({
    flags: {},
    environment: pick(terminal.env, ADDRESS_SETTINGS.map(environmentVariable)),
    file: file === null ? null : { ...file, values: pick(file.values, ADDRESS_SETTINGS) },
  })
  const isNamed = file !== null || (options.host ?? options.port) !== undefined || config.named.size > 0
  const local = isNamed ? null : findLocalCluster(DEFAULT_DATA_DIR)
  const endpoint = interBrokerEndpoint(config)
  if (local !== null && local.runningPorts.length > 0) {
    const notice = await otherClusterNotice(local, endpoint.port, `--port ${endpoint.port}`)
    if (notice !== null) printToStderr(terminal, notice)
    return { host: '127.0.0.1', port: local.firstPort }
  }
  const host = options.host ?? endpoint.host
  const port =
    options.port === undefined
      ? endpoint.port
      : parseInteger(options.port, { option: '--port', min: 1, max: 65_535 })
  if (port === 0) throw new UsageError('the node picks a free port; name that port with --port')
  return { host: loopbackIfWildcard(host.replace(/^\[(.*)\]$/, '$1')), port }
}

function pick(source: ConfigSource, names: readonly string[]): ConfigSource {
  return Object.fromEntries(names.map((name) => [name, source[name]]))
}

function loopbackIfWildcard(host: string): string {
  if (!/^[0.:]+$/.test(host)) return host
  return host.includes(':') ? '::1' : '127.0.0.1'
}

async function probe(address: Address, { live, inSync }: HealthOptions): Promise<ProbeResult> {
  const path = inSync === true ? '/readyz/in-sync' : '/readyz'
  const node = await requestReadyz({ ...address, path, timeoutMs: RESPONSE_TIMEOUT_MS })
  if (typeof node === 'string') {
    const problem = node === 'silence' ? 'No node responds' : `The server does not serve Vltava's ${path}`
    const message = `${problem} at ${address.host}, port ${address.port}. If the node listens elsewhere, use --config, --host or --port.`
    return { healthy: false, message, node: null }
  }
  const state = node.ready ? `ready${inSync === true ? ' and in sync' : ''}` : `running, but ${node.reason}`
  const notes = [node.stale, node.readOnly && `It refuses writes: ${node.readOnly}`].filter(Boolean)
  const message = [`Node ${node.nodeId} is ${state}.`, ...notes].join(' ')
  return { healthy: node.ready || live === true, message, node }
}
