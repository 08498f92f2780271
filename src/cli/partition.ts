// `vltava partition elect | promote | demote`, and the registration of the other subcommands. `demote` turns a synchronous replica into an
// observer, which is never in the ISR and so delays no write; `promote` does the reverse. The messages call a synchronous replica a
// "voter", which has nothing to do with the controllers' votes.
import type { Command } from 'commander'
import type { LeaderElection } from '../client/admin/elections.ts'
import { addReassignCommand } from './reassign.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { EXIT, printJson, printToStderr, type Terminal, UsageError } from './terminal/terminal.ts'
import { parseId, parsePartitionName } from './terminal/text-options.ts'
import { addAcceptLossCommand } from './topics/accept-loss.ts'
import { electUncleanly } from './topics/unclean-election.ts'

interface RoleOptions extends CommonOptions {
  readonly broker: string
}

interface ElectOptions extends CommonOptions {
  readonly all?: boolean
  readonly partition?: string
  readonly preferred?: boolean
  readonly to?: string
  readonly unclean?: boolean
  readonly yes?: boolean
}

export function addPartitionCommands(partition: Command, run: RunAction): void {
  withConnectionOptions(
    partition.command('elect').argument('[topic]', 'the name of the topic; omit it with --all'),
  )
    .description('elect another leader for the partitions of a topic')
    .option('--partition <number>', 'only this partition (default: all)')
    .option('--all', 'with --unclean: all offline partitions of all topics, including internal ones')
    .option('--preferred', 'elect the preferred replica, which is the first in the list of replicas')
    .option('--to <broker>', 'elect the replica on this broker, which must be in sync')
    .option(
      '--unclean',
      'for partitions without a leader, show what each replica has and would lose, then elect the most recent one, or the one that --to names',
    )
    .option('--yes', 'accept the loss that --unclean shows; without it, only --all asks on a terminal')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      examples(
        'vltava partition elect orders --preferred',
        'vltava partition elect orders --partition 0 --to 2',
        'vltava partition elect --all --unclean',
      ),
    )
    .action(run(elect))
  withConnectionOptions(
    partition.command('promote').argument('<topic/partition>', 'the topic and partition, such as orders/0'),
  )
    .description('promote an observer to a voter, which joins the ISR once it has caught up')
    .requiredOption('--broker <id>', 'the broker that hosts the replica')
    .addHelpText('after', examples('vltava partition promote orders/0 --broker 4'))
    .action(run(changeRole.bind(null, 'voter')))
  withConnectionOptions(
    partition.command('demote').argument('<topic/partition>', 'the topic and partition, such as orders/0'),
  )
    .description('demote a replica to an observer, which replicates asynchronously and never delays a write')
    .requiredOption('--broker <id>', 'the broker that hosts the replica')
    .addHelpText('after', examples('vltava partition demote orders/0 --broker 4'))
    .action(run(changeRole.bind(null, 'observer')))
  addReassignCommand(partition, run)
  addAcceptLossCommand(partition, run)
}

export function parseElection(options: ElectOptions): LeaderElection {
  const { preferred = false, unclean = false } = options
  const replica = options.to === undefined ? null : parseId(options.to, '--to')
  if (preferred ? unclean || replica !== null : !unclean && replica === null) {
    throw new UsageError(
      'give one of --preferred, --to <broker> or --unclean (with or without --to <broker>)',
    )
  }
  if (preferred) return { kind: 'preferred' }
  if (unclean) return { kind: 'unclean', replica }
  return { kind: 'replica', replica: replica! }
}

async function elect(topic: string | undefined, options: ElectOptions, terminal: Terminal): Promise<number> {
  const election = parseElection(options)
  const partitions = options.partition === undefined ? null : [parseId(options.partition, '--partition')]
  const { all = false, yes = false, json = false } = options
  if (all ? topic !== undefined || partitions !== null || election.kind !== 'unclean' : topic === undefined)
    throw new UsageError('give either a topic, or --all --unclean without a topic and --partition')
  if (election.kind === 'unclean') {
    const selection = { topic: topic ?? null, partitions, replica: election.replica, yes, json }
    return await withClient(options, terminal, ({ admin }) => electUncleanly(admin, selection, terminal))
  }
  const results = await withClient(options, terminal, (client) =>
    client.admin.electLeaders({ topic: topic!, partitions, election }),
  )
  if (json) {
    const shown = results.map(({ error, ...result }) => ({ ...result, error: error?.message ?? null }))
    printJson(terminal, { topic, partitions: shown })
  } else {
    for (const { partition, leader, error } of results) {
      if (error !== null) printToStderr(terminal, `Partition ${partition}: ${error.message}`)
      else printToStderr(terminal, `Partition ${partition}: broker ${leader} leads.`)
    }
  }
  return results.some(({ error }) => error !== null) ? EXIT.failed : EXIT.done
}

async function changeRole(
  role: 'voter' | 'observer',
  name: string,
  options: RoleOptions,
  terminal: Terminal,
): Promise<void> {
  const which = parsePartitionName(name)
  const broker = parseId(options.broker, '--broker')
  await withClient(options, terminal, ({ admin }) =>
    role === 'voter' ? admin.promoteReplica({ ...which, broker }) : admin.demoteReplica({ ...which, broker }),
  )
  printToStderr(
    terminal,
    role === 'voter'
      ? `Broker ${broker} is a voter of ${name}; it joins the in-sync replicas once it has caught up.`
      : `Broker ${broker} is an observer of ${name}.`,
  )
}
