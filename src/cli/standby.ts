// `vltava standby add | status | promote | remove`. A standby is a node that copies the whole cluster, usually in another region, and never
// leads, votes or delays a write. Its consistent point is the latest set of log end offsets, one for each partition, that it has on disk
// and that splits no transaction. `status` shows how much a recovery from each standby's point would lose.
import type { Command } from 'commander'
import { printableLine } from '../base/display.ts'
import type { StandbyDescription } from '../client/admin/standby-admin.ts'
import type { NodeId } from '../model/ids.ts'
import { nodesText, recoveryLossText } from '../model/standby/standby-status.ts'
import {
  type CommonOptions,
  REQUEST_TIMEOUT_MS,
  withClient,
  withConnectionOptions,
} from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { printJson, printToStderr, type Terminal } from './terminal/terminal.ts'
import { parseId, parseNodeIds } from './terminal/text-options.ts'

type StandbyChange = 'remove' | 'promote'

const DONE_MESSAGES: Readonly<Record<StandbyChange, (nodeId: NodeId) => string>> = {
  remove: (nodeId) =>
    `Node ${nodeId} is no longer a standby. To use it again, empty its data directory and run "vltava standby add ${nodeId}" before you start it.`,
  promote: (nodeId) =>
    `Node ${nodeId} is an ordinary node now. As it catches up, it joins the ISR of each partition, ` +
    'and writes then wait for it. It gets a vote like any new controller. "vltava partition reassign --list" shows the progress. ' +
    'To move the whole cluster to other nodes, run "vltava cluster move-to".',
}

export function addStandbyCommands(standby: Command, run: RunAction): void {
  const change = (kind: StandbyChange, description: string): void => {
    withConnectionOptions(standby.command(kind).argument('<node>', 'the node id of the standby'))
      .description(description)
      .option('--json', 'print one JSON object')
      .addHelpText('after', examples(`vltava standby ${kind} 4`))
      .action(run(changeStandby.bind(null, kind)))
  }
  withConnectionOptions(standby.command('add').argument('<node...>', 'the node ids of the standbys'))
    .description('make nodes standbys before they start: whole copies that never lead, vote or delay a write')
    .option('--json', 'print one JSON object for each node')
    .addHelpText('after', examples('vltava standby add 4', 'vltava standby add 1 2 3'))
    .action(run(add))
  withConnectionOptions(standby.command('status'))
    .description(
      'show what a recovery on each standby would lose; a standby also responds when it is cut off',
    )
    .option('--json', 'print one JSON array')
    .addHelpText(
      'after',
      examples('vltava standby status', 'vltava standby status --bootstrap standby.example.com:7101'),
    )
    .action(run(status))
  change(
    'promote',
    'make a running standby an ordinary node, with a replica of every partition; writes then wait for it',
  )
  change('remove', 'remove a stopped standby from the cluster')
}

async function add(nodes: readonly string[], options: CommonOptions, terminal: Terminal): Promise<void> {
  const nodeIds = parseNodeIds(nodes, '<node>')
  await withClient(options, terminal, ({ admin }) =>
    admin.standbys.add({ nodeIds, timeoutMs: REQUEST_TIMEOUT_MS }),
  )
  if (options.json === true) for (const nodeId of nodeIds) printJson(terminal, { nodeId, isStandby: true })
  else printToStderr(terminal, addedText(nodeIds))
}

export function addedText(nodeIds: readonly NodeId[]): string {
  const [nodeId] = nodeIds
  if (nodeIds.length === 1)
    return (
      `Node ${nodeId} is a standby. Start it with "vltava serve --node-id ${nodeId} --peers ...", where --peers lists the voters ` +
      `and node ${nodeId} itself. It needs the cluster secret, so restart a single node with --cluster-secret-file if it has none. ` +
      '"vltava standby status" shows when it has its first consistent point. ' +
      `If it was in this cluster before a recovery, start it on its data, with this release; "vltava cluster move-to ${nodeId}" then moves the cluster back.`
    )
  return (
    `The cluster now has ${nodesText(nodeIds)} as standbys. If they were in this cluster before a recovery, start them on their data, with this release. ` +
    'A new node needs the cluster secret, and --peers with the voters and itself. "vltava standby status" shows when they have ' +
    `their consistent points. Then "vltava cluster move-to ${nodeIds.join(',')}" can move the cluster to them.`
  )
}

async function changeStandby(
  kind: StandbyChange,
  node: string,
  options: CommonOptions,
  terminal: Terminal,
): Promise<void> {
  const nodeId = parseId(node, '<node>')
  await withClient(options, terminal, ({ admin }) =>
    admin.standbys[kind]({ nodeId, timeoutMs: REQUEST_TIMEOUT_MS }),
  )
  if (options.json === true) printJson(terminal, { nodeId, isStandby: false })
  else printToStderr(terminal, DONE_MESSAGES[kind](nodeId))
}

async function status(options: CommonOptions, terminal: Terminal): Promise<void> {
  // The usual check for stale metadata is off, because it would wait for the brokers beyond a broken link. The result itself says whether a
  // controller responded.
  const standbys = await withClient(
    options,
    terminal,
    ({ admin }) => admin.standbys.list({ timeoutMs: REQUEST_TIMEOUT_MS }),
    { warnsOfStaleMetadata: false },
  )
  if (options.json === true) printJson(terminal, standbys)
  else terminal.stdout.write(`${formatStandbys(standbys)}\n`)
}

export function formatStandbys(standbys: readonly StandbyDescription[]): string {
  if (standbys.length === 0) return 'The cluster has no standby. "vltava standby add <node>" adds one.'
  const lines = standbys.flatMap(standbyLines)
  const cutOff = standbys.find(({ isStale, reportAgeMs }) => isStale && reportAgeMs !== null)
  if (cutOff !== undefined)
    lines.push(
      `Node ${cutOff.nodeId} reaches no active controller. It cannot tell whether the cluster is down or only the link.`,
    )
  return lines.join('\n')
}

/** `reportAgeMs` is null if the responding node has no report of this standby. `isStale` means that no controller responded. */
function standbyLines(standby: StandbyDescription): readonly string[] {
  const { nodeId, state, reportAgeMs, obstacle, isStale } = standby
  if (state !== 'not-started' && reportAgeMs === null)
    return [
      isStale ? `What a recovery on node ${nodeId} would lose is unknown here.` : recoveryLossText(standby),
      '  The standby itself knows: run this command with its address as --bootstrap.',
    ]
  return [
    recoveryLossText(standby),
    ...(obstacle === null ? [] : [`  The next point is held up: ${printableLine(obstacle)}`]),
  ]
}
