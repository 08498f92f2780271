// `vltava broker list | drain | cordon | uncordon | unregister`: lists the brokers, and decommissions one. A cordoned broker gets no new
// replicas. A drain cordons a broker and moves its replicas to the others.

import { setTimeout as delay } from 'node:timers/promises'
import type { Command } from 'commander'
import { plural } from '../base/display.ts'
import type { BrokerListing, Drained, DrainOptions as Wanted } from '../client/admin/broker-admin.ts'
import { followMoves, type MoveRound, movesOff } from '../client/admin/reassign-calls.ts'
import type { Client } from '../client/client.ts'
import { partitionName } from '../model/ids.ts'
import {
  type CommonOptions,
  REQUEST_TIMEOUT_MS,
  withClient,
  withConnectionOptions,
} from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import {
  AT_ONCE_OPTION,
  noteBrokerThrottle,
  noteOtherThrottles,
  obstaclePrinter,
  parseAtOnce,
  parseThrottle,
  reportUnmovablePartitions,
  stayingText,
  THROTTLE_OPTION,
  waitingText,
} from './terminal/move-options.ts'
import { formatColumns, painter } from './terminal/output.ts'
import { ProgressLine, progressBar } from './terminal/progress.ts'
import { EXIT, isOutputTty, printJson, printToStderr, type Terminal } from './terminal/terminal.ts'
import { parseId } from './terminal/text-options.ts'

type BrokerChange = 'cordon' | 'uncordon' | 'unregister'

interface DrainOptions extends CommonOptions {
  readonly atOnce: string
  readonly throttle?: string
  readonly allowFewerReplicas?: boolean
  readonly dryRun?: boolean
}

export function addBrokerCommands(broker: Command, run: RunAction): void {
  withConnectionOptions(broker.command('list'))
    .description('list the brokers and their load')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava broker list'))
    .action(run(list))
  withConnectionOptions(broker.command('drain').argument('<broker>', 'the id of the broker'))
    .description(
      'prepare a broker for decommissioning: cordon it, move all its replicas to other brokers, and wait until none is left',
    )
    .option(...AT_ONCE_OPTION)
    .option(...THROTTLE_OPTION)
    .option(
      '--allow-fewer-replicas',
      'drop the replicas that no other broker can take, to shrink the cluster',
    )
    .option('--dry-run', 'only show what would move')
    .addHelpText('after', examples('vltava broker drain 4 --dry-run'))
    .action(run(drain))
  const change = (kind: BrokerChange, description: string): void => {
    withConnectionOptions(broker.command(kind).argument('<broker>', 'the id of the broker'))
      .description(description)
      .addHelpText('after', examples(`vltava broker ${kind} 4`))
      .action(run(changeBroker.bind(null, kind)))
  }
  change('cordon', 'place no new replicas on a broker; its current replicas stay')
  change('uncordon', 'allow new replicas on a broker again, after a cordon or a drain')
  change('unregister', 'remove a drained and stopped broker from the cluster')
}

async function list(options: CommonOptions, terminal: Terminal): Promise<void> {
  const [brokers, { controllerId }] = await withClient(options, terminal, ({ admin }) =>
    Promise.all([admin.brokers.list(), admin.describeCluster()]),
  )
  if (options.json === true) {
    printJson(terminal, brokers)
    return
  }
  // Scripts parse the piped table, so its cells stay as they are and the active controller is named on stderr.
  const marksActive = isOutputTty(terminal)
  const rows = brokerTable(brokers, { marksActive, showsHosts: marksActive })
  terminal.stdout.write(`${formatColumns(rows, painter(terminal))}\n`)
  const isMarked = marksActive && brokers.some(({ isActiveController }) => isActiveController)
  if (!isMarked && controllerId !== null)
    printToStderr(terminal, `Node ${controllerId} is the active controller.`)
}

export function brokerTable(
  brokers: readonly BrokerListing[],
  { marksActive = false, showsHosts = false } = {},
): readonly (readonly string[])[] {
  const hasRacks = brokers.some(({ rack }) => rack !== null)
  const hasHosts = showsHosts && brokers.some(({ host }) => host !== undefined)
  const header = ['BROKER', 'STATE', ...(hasRacks ? ['RACK'] : []), 'REPLICAS', 'LEADS', 'ADDRESS']
  if (hasHosts) header.push('HOST')
  const rows = brokers.map((broker) => {
    const { id, url, isCordoned, isStandby, rack, replicas, leaders } = broker
    const state = `${brokerStateText(broker, marksActive)}${isStandby ? ', standby' : isCordoned ? ', cordoned' : ''}`
    const shownHost = hasHosts ? [broker.host ?? '-'] : []
    const shownRack = hasRacks ? [rack ?? '-'] : []
    return [String(id), state, ...shownRack, String(replicas), String(leaders), url, ...shownHost]
  })
  return [header, ...rows]
}

function brokerStateText(broker: BrokerListing, marksActive: boolean): string {
  const { isFenced, isController, isActiveController, isReachable } = broker
  if (isFenced) return 'fenced'
  if (isReachable === false) return 'unreachable'
  if (marksActive && isActiveController) return 'alive, active controller'
  return isController ? 'alive, controller' : 'alive'
}

async function changeBroker(
  kind: BrokerChange,
  id: string,
  options: CommonOptions,
  terminal: Terminal,
): Promise<void> {
  const broker = parseId(id, '<broker>')
  await withClient(options, terminal, ({ admin }) =>
    admin.brokers[kind]({ broker, timeoutMs: REQUEST_TIMEOUT_MS }),
  )
  printToStderr(terminal, DONE_MESSAGES[kind](broker))
}

const DONE_MESSAGES: Readonly<Record<BrokerChange, (broker: number) => string>> = {
  cordon: (broker) => `Broker ${broker} is cordoned: it keeps its replicas and gets no new ones.`,
  uncordon: (broker) => `Broker ${broker} may have new replicas.`,
  unregister: (broker) =>
    `Broker ${broker} is no part of the cluster any more. Started again, it would come back as a new one.`,
}

async function drain(id: string, options: DrainOptions, terminal: Terminal): Promise<number> {
  const broker = parseId(id, '<broker>')
  const movesMax = parseAtOnce(options.atOnce)
  const wanted = {
    broker,
    movesMax,
    throttleBytesPerSecond: parseThrottle(options.throttle),
    allowFewerReplicas: options.allowFewerReplicas === true,
  }
  return withClient(options, terminal, async (client) => {
    if (options.dryRun !== true) return drainAll(client, wanted, terminal)
    // With `movesMax: 0`, the call only returns the plan.
    const plan = await client.admin.brokers.drain({ ...wanted, movesMax: 0 })
    for (const { topic, partition, replicas } of plan.moves)
      terminal.stdout.write(`${topic}/${partition} to ${replicas!.join(',')}\n`)
    reportUnmovablePartitions(plan.stuck, terminal)
    printToStderr(
      terminal,
      `${plural(plan.moves.length, 'replica')} would move, ${plan.underWay} are moving already.`,
    )
    return plan.stuck.length > 0 ? EXIT.failed : EXIT.done
  })
}

async function drainAll(client: Client, wanted: Wanted, terminal: Terminal): Promise<number> {
  const { broker } = wanted
  await noteBrokerThrottle(client.admin, terminal)
  const leaving = (await client.admin.listReassignments()).filter((move) => movesOff(broker, move))
  noteOtherThrottles(leaving, wanted.throttleBytesPerSecond ?? null, terminal)
  let left = 0
  let total = 1
  const progress = new ProgressLine(
    terminal,
    () => `${progressBar(1 - left / total)}  ${plural(left, 'replica')} left on broker ${broker}`,
  )
  // It prints an obstacle once, when two rounds in a row have found it.
  const printObstacles = obstaclePrinter((text) => progress.printLine(text))
  // The sizes in a reason change from round to round, so a partition keeps its first one.
  let reasons = new Map<string, string>()
  const round = async (): Promise<MoveRound<number>> => {
    // Each call plans anew, and starts as many of the planned `moves` as `movesMax` allows. `results` has one entry for each that it tried
    // to start. `underWay` counts the moves that were in progress already, and `waiting` has those of them that cannot go on for now.
    const drained = await client.admin.brokers.drain(wanted)
    left = drained.moves.length + drained.underWay + drained.stuck.length
    total = Math.max(total, left)
    const outcome = drainOutcome(drained)
    if (outcome === null) {
      reasons = new Map(
        drained.stuck.map((one) => [partitionName(one), reasons.get(partitionName(one)) ?? stayingText(one)]),
      )
      printObstacles([...reasons.values(), ...drained.waiting.map(waitingText)])
      return { left }
    }
    progress.end()
    return { outcome: reportOutcome(outcome, { broker, drained }, terminal) }
  }
  try {
    // This repeats the round, with short pauses, until it returns an `outcome`.
    return await followMoves(round, (ms) => delay(ms, undefined, { signal: terminal.interrupted }))
  } catch (error) {
    if (!terminal.interrupted.aborted) throw error
    progress.printLine(
      `${plural(left, 'replica')} left on broker ${broker}; what has begun goes on. Run it again to go on.`,
    )
    return EXIT.interrupted
  } finally {
    progress.end()
  }
}

/**
 * The final result of draining a broker; null while reassignments are in progress. `stuck` means that the remaining replicas have no broker
 * to move to, and `refused` that every move of this round failed to start.
 */
export function drainOutcome({
  moves,
  underWay,
  stuck,
  results,
}: Omit<Drained, 'waiting'>): 'drained' | 'stuck' | 'refused' | null {
  const isRejected = results.length > 0 && results.every(({ error }) => error !== null)
  if (underWay > 0) return null
  if (moves.length > 0) return isRejected ? 'refused' : null
  return stuck.length > 0 ? 'stuck' : 'drained'
}

function reportOutcome(
  outcome: 'drained' | 'stuck' | 'refused',
  { broker, drained }: { readonly broker: number; readonly drained: Drained },
  terminal: Terminal,
): number {
  if (outcome === 'drained') {
    printToStderr(
      terminal,
      `Broker ${broker} hosts no replicas, and gets no new ones. To take it away, remove its vote if it votes in the quorum, stop it, ` +
        `and run "vltava broker unregister ${broker}"; to keep it, run "vltava broker uncordon ${broker}".`,
    )
    return EXIT.done
  }
  for (const { error } of drained.results) if (error !== null) printToStderr(terminal, error.message)
  reportUnmovablePartitions(drained.stuck, terminal)
  printToStderr(
    terminal,
    `Broker ${broker} still hosts ${plural(drained.moves.length + drained.stuck.length, 'replica')}, and gets no new ones until ` +
      `"vltava broker uncordon ${broker}".`,
  )
  return EXIT.failed
}
