// vltava cluster balance: spreads replicas and preferred leaders evenly over the brokers.
//
// A plan has the `moves` to make, and has `skipped` the partitions that lack a leader, an in-sync replica or the disk space for a better
// spread. `underWay` counts the reassignments in progress. A run first waits for earlier reassignments, and its progress has a null `plan`
// until then.
import type { Command } from 'commander'
import { formatByteSize, formatCount, plural } from '../../base/display.ts'
import type { Admin } from '../../client/admin/admin.ts'
import type { BalanceProgress, BalanceResult } from '../../client/admin/balance/balance-cluster.ts'
import { type BalancePlan, copiedReplicas } from '../../client/admin/balance/balance-plan.ts'
import type { StuckPartition } from '../../client/admin/drain-plan.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import {
  AT_ONCE_OPTION,
  noteBrokerThrottle,
  noteOtherThrottles,
  obstaclePrinter,
  parseAtOnce,
  parseThrottle,
  reportUnmovablePartitions,
  THROTTLE_OPTION,
  waitingText,
} from '../terminal/move-options.ts'
import { formatColumns } from '../terminal/output.ts'
import { ProgressLine, progressBar } from '../terminal/progress.ts'
import { EXIT, printJson, printToStderr, type Terminal } from '../terminal/terminal.ts'

/** A broker that is down can hold back thousands of partitions; --json lists them all. */
const LISTED_PARTITIONS_MAX = 10
const RETRY_ADVICE = 'Run it again when "vltava cluster health" finds the cluster healthy.'

interface BalanceOptions extends CommonOptions {
  readonly dryRun?: boolean
  readonly throttle?: string
  readonly atOnce: string
}

export function addBalanceCommand(cluster: Command, run: RunAction): void {
  withConnectionOptions(cluster.command('balance'))
    .description(
      'spread replicas evenly over the brokers by size, count, rack and host, such as after adding a broker',
    )
    .option('--dry-run', 'only show the moves, and each broker before and after')
    .option(...THROTTLE_OPTION)
    .option(...AT_ONCE_OPTION)
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      examples('vltava cluster balance --dry-run', 'vltava cluster balance --throttle 50MiB'),
    )
    .action(run(balance))
}

async function balance(options: BalanceOptions, terminal: Terminal): Promise<number> {
  const movesMax = parseAtOnce(options.atOnce)
  const throttleBytesPerSecond = parseThrottle(options.throttle)
  const isJson = options.json === true
  if (options.dryRun === true)
    return showPlan(
      await withClient(options, terminal, ({ admin }) => admin.cluster.planBalance()),
      isJson,
      terminal,
    )
  const result = await withClient(
    options,
    terminal,
    ({ admin }) => runBalance(admin, { movesMax, throttleBytesPerSecond }, isJson, terminal),
    // After Ctrl-C, the client still has to cancel the moves.
    { closesOnInterrupt: false },
  )
  if (isJson) printJson(terminal, result)
  return reportResult(result, terminal)
}

function showPlan(plan: BalancePlan, isJson: boolean, terminal: Terminal): number {
  if (isJson) printJson(terminal, plan)
  else {
    const moves = plan.moves.map(({ topic, partition, from, replicas, bytes }) => [
      `${topic}/${partition}`,
      from.join(','),
      replicas.join(','),
      formatByteSize(bytes),
    ])
    if (moves.length > 0)
      terminal.stdout.write(`${formatColumns([['PARTITION', 'FROM', 'TO', 'COPIES'], ...moves])}\n\n`)
    terminal.stdout.write(brokerTable(plan))
  }
  reportStaying(plan.skipped, terminal)
  if (plan.underWay > 0)
    printToStderr(
      terminal,
      `The plan assumes the end of ${plural(plan.underWay, 'reassignment')} in progress.`,
    )
  printToStderr(terminal, plan.moves.length === 0 ? nothingToMove(plan) : `Would ${describeMoves(plan)}.`)
  return plan.skipped.length > 0 ? EXIT.failed : EXIT.done
}

async function runBalance(
  admin: Admin,
  limits: { readonly movesMax: number; readonly throttleBytesPerSecond: number | null },
  isJson: boolean,
  terminal: Terminal,
): Promise<BalanceResult> {
  await noteBrokerThrottle(admin, terminal)
  noteOtherThrottles(await admin.listReassignments(), limits.throttleBytesPerSecond, terminal)
  let latest: BalanceProgress | null = null
  const line = new ProgressLine(terminal, () => (latest === null ? '' : progressText(latest)))
  const printObstacles = obstaclePrinter((text) => line.printLine(text))
  const onProgress = (progress: BalanceProgress): void => {
    const { plan, underWay } = progress
    if (plan === null && latest === null)
      line.printLine(`Waiting for ${plural(underWay, 'reassignment')} in progress.`)
    if (plan !== null && plan !== latest?.plan) {
      line.clear()
      if (!isJson) terminal.stdout.write(brokerTable(plan))
      if (plan.moves.length > 0) line.printLine(`Starting to ${describeMoves(plan)}.`)
    }
    printObstacles(progress.waiting.map(waitingText))
    latest = progress
  }
  try {
    return await admin.cluster.balance({ ...limits, onProgress, signal: terminal.interrupted })
  } catch (error) {
    if (latest !== null) line.printLine(await describeStop(admin))
    throw error
  } finally {
    line.end()
  }
}

/** Says what an interrupted or failed run has left behind, after checking the cluster for reassignments. */
async function describeStop(admin: Admin): Promise<string> {
  const isClean = await admin.listReassignments({ timeoutMs: 3_000 }).then(
    (ongoing) => ongoing.length === 0,
    () => false,
  )
  return isClean
    ? 'Stopped. Finished moves stay, and the others were cancelled. Run it again to continue.'
    : 'Stopped. Some moves may go on. Run it again to continue.'
}

export function progressText({
  plan,
  movesEnded,
  bytesEnded,
  underWay,
}: Omit<BalanceProgress, 'waiting'>): string {
  if (plan === null) return `${plural(underWay, 'reassignment')} left`
  const bytes = totalBytes(plan)
  // Both count, because a plan may have a few large moves, or many empty ones.
  const byCount = movesEnded / Math.max(1, plan.moves.length)
  const bar = progressBar(bytes === 0 ? byCount : (byCount + bytesEnded / bytes) / 2)
  return `${bar}  ${formatCount(movesEnded)} of ${plural(plan.moves.length, 'move')}, ${formatByteSize(bytesEnded)} of ${formatByteSize(bytes)}`
}

function reportResult(result: BalanceResult, terminal: Terminal): number {
  const { moves, failed, skipped } = result
  reportStaying([...failed, ...skipped], terminal)
  const isComplete = failed.length + skipped.length === 0
  const done = `${formatCount(moves.length - failed.length)} of ${plural(moves.length, 'move')} done.`
  if (moves.length === 0) printToStderr(terminal, nothingToMove(result))
  else printToStderr(terminal, `${done} ${isComplete ? 'The cluster is balanced.' : RETRY_ADVICE}`)
  return isComplete ? EXIT.done : EXIT.failed
}

function nothingToMove({ skipped }: BalancePlan): string {
  return skipped.length > 0
    ? `Nothing can move now. ${RETRY_ADVICE}`
    : 'Nothing to move: no move would improve the balance.'
}

function totalBytes({ moves }: BalancePlan): number {
  return moves.reduce((sum, { bytes }) => sum + bytes, 0)
}

function describeMoves(plan: BalancePlan): string {
  const copies = plan.moves.reduce((sum, move) => sum + copiedReplicas(move), 0)
  const leaders = plan.moves.filter(({ from, replicas }) => from[0] !== replicas[0]).length
  return `move ${plural(copies, 'replica')} (${formatByteSize(totalBytes(plan))}) and change ${plural(leaders, 'preferred leader')}`
}

/**
 * A `restriction` says why a broker gains no replicas, as when it is fenced or cordoned. A broker that is short of space has far less free
 * disk space than the others.
 */
function brokerTable({ brokers }: BalancePlan): string {
  const hasRacks = brokers.some(({ rack }) => rack !== null)
  const hasHosts = new Set(brokers.flatMap(({ host }) => host ?? [])).size > 1
  const rows = brokers.map(({ id, rack, host, restriction, isShortOfSpace, before, after }) => [
    restriction === null && !isShortOfSpace ? String(id) : `${id} (${restriction ?? 'short of space'})`,
    ...(hasRacks ? [rack ?? '-'] : []),
    `${before.replicas} -> ${after.replicas}`,
    `${formatByteSize(before.bytes)} -> ${formatByteSize(after.bytes)}`,
    `${before.leaders} -> ${after.leaders}`,
    ...(hasHosts ? [host ?? '-'] : []),
  ])
  const header = [
    'BROKER',
    ...(hasRacks ? ['RACK'] : []),
    'REPLICAS',
    'SIZE',
    'LEADERS',
    ...(hasHosts ? ['HOST'] : []),
  ]
  return `${formatColumns([header, ...rows])}\n`
}

function reportStaying(partitions: readonly StuckPartition[], terminal: Terminal): void {
  reportUnmovablePartitions(partitions.slice(0, LISTED_PARTITIONS_MAX), terminal)
  const more = partitions.length - LISTED_PARTITIONS_MAX
  if (more > 0) printToStderr(terminal, `And ${formatCount(more)} more; --json lists them all.`)
}
