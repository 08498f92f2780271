// `vltava quorum describe | add-voter | remove-voter | transfer`: shows and changes the controllers' Raft quorum. A learner is a controller
// that follows the metadata log without a vote.
import type { Command } from 'commander'
import { formatCount } from '../base/display.ts'
import type { QuorumDescription, QuorumMember } from '../client/admin/quorum-admin.ts'
import { NON_VOTER_REASONS } from '../model/quorum-texts.ts'
import {
  type CommonOptions,
  REQUEST_TIMEOUT_MS,
  withClient,
  withConnectionOptions,
} from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { formatColumns, formatSeconds } from './terminal/output.ts'
import { printJson, printToStderr, type Terminal } from './terminal/terminal.ts'
import { parseId } from './terminal/text-options.ts'

interface VoterCommandOptions extends CommonOptions {
  readonly directory?: string
}

export function addQuorumCommands(quorum: Command, run: RunAction): void {
  withConnectionOptions(quorum.command('describe'))
    .description('show the voters and learners, and their replication progress')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava quorum describe'))
    .action(run(describe))
  withConnectionOptions(quorum.command('add-voter').argument('<node>', 'the node id of the controller'))
    .description('give a vote to a controller that was removed, or wait until one has joined by itself')
    .option('--directory <id>', "the directory id of the new voter (default: the node's current one)")
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava quorum add-voter 4'))
    .action(run(changeVoter.bind(null, 'add')))
  withConnectionOptions(quorum.command('remove-voter').argument('<node>', 'the node id of the controller'))
    .description('remove a controller from the voters until add-voter; it keeps following the quorum')
    .option('--directory <id>', 'the directory id of the voter to remove (default: the one that is a voter)')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava quorum remove-voter 4'))
    .action(run(changeVoter.bind(null, 'remove')))
  withConnectionOptions(quorum.command('transfer').argument('<node>', 'the node id of the controller'))
    .description('make another voter the active controller')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava quorum transfer 2'))
    .action(run(transferLeadership))
}

export function formatQuorum(description: QuorumDescription, standbyIds: readonly number[] = []): string {
  const { leaderId, term, committedOffset, members, heldBackBy, nonVoters, isFinalized } = description
  const rows = members.map((member) => [
    String(member.nodeId),
    standbyIds.includes(member.nodeId) ? 'standby' : roleOf(member, leaderId),
    member.directoryId,
    formatCount(member.endOffset),
    formatCount(Math.max(0, committedOffset - member.endOffset)),
    member.silentMs === null ? 'never' : `${formatSeconds(member.silentMs)} ago`,
    member.url ?? '-',
  ])
  const header = ['NODE', 'ROLE', 'DIRECTORY', 'END', 'LAG', 'HEARD', 'ADDRESS']
  return (
    `Node ${leaderId} is the active controller of term ${term}; metadata offset ${formatCount(committedOffset)} is committed.\n` +
    formatColumns([header, ...rows]) +
    (nonVoters ?? [])
      .map(({ nodeId, state }) => `\nController ${nodeId} has no vote: ${NON_VOTER_REASONS[state]}.`)
      .join('') +
    outdatedNodesText(heldBackBy) +
    (isFinalized === false ? '\nThe upgrade is not finalized; see "vltava cluster finalize".' : '')
  )
}

function outdatedNodesText(heldBackBy: QuorumDescription['heldBackBy']): string {
  if (heldBackBy.length === 0) return ''
  return `\nNot upgraded yet: ${heldBackBy.join(', ')}. New kinds of metadata wait until all nodes are upgraded.`
}

function roleOf({ nodeId, isVoter, isCaughtUp }: QuorumMember, leaderId: number): string {
  if (isVoter) return nodeId === leaderId ? 'leader' : 'voter'
  return isCaughtUp ? 'learner, caught up' : 'learner'
}

async function describe(options: CommonOptions, terminal: Terminal): Promise<void> {
  const timeout = { timeoutMs: REQUEST_TIMEOUT_MS }
  const [description, { brokers }] = await withClient(options, terminal, ({ admin }) =>
    Promise.all([admin.quorum.describe(timeout), admin.describeCluster(timeout)]),
  )
  const standbyIds = brokers.filter(({ isStandby }) => isStandby).map(({ brokerId }) => brokerId)
  if (options.json === true) printJson(terminal, description)
  else terminal.stdout.write(`${formatQuorum(description, standbyIds)}\n`)
}

async function changeVoter(
  kind: 'add' | 'remove',
  node: string,
  options: VoterCommandOptions,
  terminal: Terminal,
): Promise<void> {
  const nodeId = parseId(node, '<node>')
  const { directory: directoryId } = options
  const request = { nodeId, timeoutMs: REQUEST_TIMEOUT_MS, ...(directoryId !== undefined && { directoryId }) }
  const voters = await withClient(options, terminal, ({ admin: { quorum } }) =>
    kind === 'add' ? quorum.addVoter(request) : quorum.removeVoter(request),
  )
  const removed = voters.includes(nodeId) ? 'has replaced that directory already' : 'was removed'
  if (options.json === true) printJson(terminal, { voters })
  else
    printToStderr(
      terminal,
      `Controller ${nodeId} ${kind === 'add' ? 'was added' : removed}. ${votersText(voters)}`,
    )
}

export function votersText(voters: readonly number[]): string {
  const shown = voters.toSorted((a, b) => a - b).join(', ')
  const failures = Math.floor((voters.length - 1) / 2)
  const tolerance =
    failures === 0
      ? 'none of them may fail'
      : failures === 1
        ? 'one of them may fail'
        : `${failures} of them may fail`
  const advice = voters.length % 2 === 0 ? ' (an odd number of voters bears more for its size)' : ''
  return `Voters: ${shown}; ${tolerance}${advice}.`
}

async function transferLeadership(node: string, options: CommonOptions, terminal: Terminal): Promise<void> {
  const nodeId = parseId(node, '<node>')
  await withClient(options, terminal, (client) =>
    client.admin.quorum.transferController({ nodeId, timeoutMs: REQUEST_TIMEOUT_MS }),
  )
  if (options.json === true) printJson(terminal, { controllerId: nodeId })
  else printToStderr(terminal, `Node ${nodeId} is the active controller.`)
}
