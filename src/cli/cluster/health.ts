// `vltava cluster health` checks any cluster over the network, prints its problems with their remedies, and exits with a code for its
// status. For each standby, which is a copy of the cluster in another region, it shows what a recovery there would lose.
import type { Command } from 'commander'
import { formatByteSize, formatCount, printableLine, shellQuote, withOptions } from '../../base/display.ts'
import { HEALTH_TIMEOUT_RANGE_MS, HEALTH_WAIT_MAX_MS } from '../../client/admin/health/check-health.ts'
import type {
  BrokerHealth,
  ClusterHealth,
  ClusterHealthStatus,
  ClusterNotice,
  ClusterProblem,
} from '../../client/admin/health/health-report.ts'
import { recoveryLossText } from '../../model/standby/standby-status.ts'
import {
  bootstrapOption,
  type CommonOptions,
  withClient,
  withConnectionOptions,
} from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { formatColumns, painter, table, withFlagNames } from '../terminal/output.ts'
import { EXIT, isOutputTty, printJson, printToStderr, type Terminal } from '../terminal/terminal.ts'
import { parseDuration } from '../terminal/text-options.ts'

const WAIT_DEFAULT = '5m'

const EXIT_CODES: Readonly<Record<ClusterHealthStatus, number>> = {
  healthy: EXIT.done,
  unknown: EXIT.failed,
  degraded: EXIT.degraded,
  unavailable: EXIT.unavailable,
}

const HEADLINES: Readonly<Record<ClusterHealthStatus, string>> = {
  healthy: 'The cluster is healthy.',
  unknown: 'The health of the cluster is unknown.',
  degraded: 'The cluster is degraded.',
  unavailable: 'The cluster is unavailable, in whole or in part.',
}

interface HealthOptions extends CommonOptions {
  readonly wait?: string | true
  readonly timeout: string
  readonly strict?: boolean
}

export function addHealthCommand(cluster: Command, run: RunAction): void {
  withConnectionOptions(cluster.command('health'))
    .description('list the problems of any cluster, each with its cause and remedy')
    .option(
      '--wait [duration]',
      `check again until the cluster is reachable and healthy, for at most this long (${WAIT_DEFAULT} without a value)`,
    )
    .option(
      '--strict',
      'count warnings, such as stalled groups or low disk space, as degraded; notices never count',
    )
    .option(
      '--timeout <duration>',
      'the time limit of one check; a node gets a fifth of it to respond',
      '15s',
    )
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      '\nThe exit code is 0 if the cluster is healthy, 3 if it is degraded, 4 if it is unavailable, and 1 if that is unknown.',
    )
    .addHelpText(
      'after',
      examples('vltava cluster health -b 10.0.0.1:7101', 'vltava cluster health --wait 10m --json'),
    )
    .action(run(health))
}

async function health(options: HealthOptions, terminal: Terminal): Promise<number> {
  const wait = options.wait === true ? WAIT_DEFAULT : options.wait
  const { min: minMs, max: maxMs } = HEALTH_TIMEOUT_RANGE_MS
  const waitMs =
    wait === undefined ? 0 : parseDuration(wait, { option: '--wait', minMs: 0, maxMs: HEALTH_WAIT_MAX_MS })
  const timeoutMs = parseDuration(options.timeout, { option: '--timeout', minMs, maxMs })
  let reported = ''
  const onWaiting = ({ problems }: ClusterHealth): void => {
    // Counts and timings change with every check, so only another kind of problem gets a line.
    const { code, message } = problems[0]!
    if (code !== reported) printToStderr(terminal, `Waiting: ${message}`)
    reported = code
  }
  const found = await withClient(
    options,
    terminal,
    ({ admin }) =>
      admin.cluster.health({
        waitMs,
        timeoutMs,
        onWaiting,
        strict: options.strict,
        signal: terminal.interrupted,
      }),
    { warnsOfStaleMetadata: false },
  )
  return reportHealth(found, options, terminal)
}

/** Prints the result of a health check, and returns the exit code. */
function reportHealth(found: ClusterHealth, options: CommonOptions, terminal: Terminal): number {
  if (options.json === true) printJson(terminal, found)
  else terminal.stdout.write(formatHealth(found, clusterArguments(options), terminal))
  return EXIT_CODES[found.status]
}

/** The options that make a suggested command reach the same cluster as the same user. None of them holds a secret. */
export function clusterArguments(options: CommonOptions): string {
  const given = {
    '--bootstrap': bootstrapOption(options),
    '--profile': options.profile,
    '--ca': options.ca,
    '--tls-cert': options.tlsCert,
    '--tls-key': options.tlsKey,
    '--tls-servername': options.tlsServername,
    '--user': options.user,
    '--password-file': options.passwordFile,
    '--sasl-mechanism': options.saslMechanism,
    '--token-file': options.tokenFile,
    '--cluster-secret-file': options.clusterSecretFile,
  }
  return Object.entries(given)
    .map(([flag, value]) => (value ? ` ${flag} ${shellQuote(value)}` : ''))
    .join('')
}

function formatHealth(health: ClusterHealth, commandSuffix: string, terminal: Terminal): string {
  const { status, problems, notices, clusterId, brokers } = health
  const paint = painter(terminal)
  const details =
    clusterId === null
      ? []
      : [
          `${formatColumns(summaryRows(health))}\n`,
          table('BROKER STATE VERSION DISK-FREE ADDRESS', brokers.map(brokerRow), paint),
        ]
  const headline = HEADLINES[status].replace(status, paint(status))
  return [
    `${headline}\n`,
    ...details,
    ...[...problems, ...notices].map((one) => formatProblem(one, commandSuffix, terminal)),
  ].join('\n')
}

function summaryRows(health: ClusterHealth): readonly (readonly string[])[] {
  const { clusterId, quorum, brokers, standbys = [], partitions, groups } = health
  const counts = (total: number, parts: Readonly<Record<string, number>>): string =>
    [
      formatCount(total),
      ...Object.entries(parts).map(([words, count]) => `${formatCount(count)} ${words}`),
    ].join(', ')
  const rows = {
    cluster: clusterId,
    quorum:
      quorum &&
      `${quorum.voters.length - quorum.silentVoters.length} of ${quorum.voters.length} voters up, node ${quorum.leaderId} is the active controller`,
    brokers: `${brokers.filter(({ state }) => state === 'up').length} of ${brokers.length} up`,
    partitions:
      partitions &&
      counts(partitions.total, {
        offline: partitions.offline,
        'below minimum': partitions.belowMinimum,
        'under-replicated': partitions.underReplicated,
      }),
    groups:
      groups &&
      counts(groups.total, { stalled: groups.stalled.length, 'falling behind': groups.fallingBehind.length }),
  }
  return [
    ...Object.entries(rows).map(([name, text]) => [name, text ?? 'unknown']),
    ...standbys.map((standby) => ['standby', recoveryLossText(standby)]),
  ]
}

function brokerRow(broker: BrokerHealth): readonly (string | null)[] {
  const { id, state, software, diskBytes, diskFreeBytes, url } = broker
  const disk =
    diskBytes === null || diskFreeBytes === null
      ? null
      : `${formatByteSize(diskFreeBytes)} of ${formatByteSize(diskBytes)}`
  return [String(id), state, software, disk, url]
}

function formatProblem(
  { code, severity, message, advice, command }: ClusterProblem | ClusterNotice,
  commandSuffix: string,
  terminal: Terminal,
): string {
  // Scripts may match "degraded: " in piped text.
  const label = isOutputTty(terminal) ? `${severity} [${code}]` : severity
  const lines = [
    `${label}: ${withFlagNames(message)}`,
    `  ${advice}`,
    ...(command === null ? [] : [`  See: ${withOptions(command, commandSuffix)}`]),
  ]
  return `${lines.map(printableLine).join('\n').replace(severity, painter(terminal)(severity))}\n`
}
