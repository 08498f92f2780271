// `vltava queue list | describe | reset | delete`, and the registration of the other subcommands. A queue's policy is its set of delivery
// rules, such as attempts and backoff. Workers set it with their options, unless an operator has pinned it.
import type { Command } from 'commander'
import { printableLine } from '../base/printable.ts'
import { unlessCallEnded } from '../client/admin/admin-call.ts'
import type { QueueAdmin, QueueListing } from '../client/admin/queues/queue-admin.ts'
import type { QueueDescription } from '../client/admin/queues/queue-description.ts'
import { addJobCommands } from './queues/job-commands.ts'
import { addPolicyCommands } from './queues/policy-commands.ts'
import { formatQueue, queueTotalsRow, resetNotes, TOTALS_HEADER } from './queues/queue-text.ts'
import { addResultCommand } from './queues/result-command.ts'
import {
  type CommonOptions,
  requireYes,
  withClient,
  withConnectionOptions,
} from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { confirmNothingHidden } from './terminal/incomplete-lists.ts'
import { jsonLine, plural, table } from './terminal/output.ts'
import { collectRepeatedOption } from './terminal/repeated-options.ts'
import { isOutputTty, printToStderr, type Terminal, UsageError, wallMs } from './terminal/terminal.ts'
import { parseFrom, parsePartitionName } from './terminal/text-options.ts'

interface ResetOptions extends CommonOptions {
  readonly to?: string
  readonly topic?: readonly string[]
  readonly dryRun?: boolean
}

interface DeleteOptions extends CommonOptions {
  readonly topic?: readonly string[]
  readonly yes?: boolean
}

/** Counting the records of a queue takes several requests, so a list of more queues than this has no counts. */
const COUNTED_QUEUES_MAX = 50
const CONCURRENT_COUNTS = 10
const COUNT_TIMEOUT_MS = 5_000

const STATES_HELP = `
States:
  waiting  ready for a worker, or held back by the policy
  active   held by a worker
  backoff  failed, and waiting for the next attempt
  delayed  in a timer that is not due yet
  dead     in the dead-letter topic, and not yet replayed or skipped

A count that is unknown shows as -. To change the policy, change the options of the workers, or use vltava queue pin.`

const RESET_HELP = `
The queue delivers every record from the new offset on, including those that were accepted, and none below it. Attempts and backoffs
are forgotten, and so are dead letters that the broker has not written yet.`

export function addQueueCommands(queue: Command, run: RunAction): void {
  const named = (name: string): Command =>
    withConnectionOptions(queue.command(name).argument('<queue>', 'the name of the queue (share group)'))
  withConnectionOptions(queue.command('list').alias('ls'))
    .description('list the queues; on a terminal, with the counts of their records')
    .option('--json', 'print one JSON array')
    .addHelpText('after', examples('vltava queue list'))
    .action(run(list))
  named('describe')
    .description('count the waiting, active, delayed and dead records, and show the policy and the members')
    .option('--json', 'print one JSON object')
    .addHelpText('after', STATES_HELP)
    .addHelpText('after', examples('vltava queue describe senders'))
    .action(run(describe))
  addJobCommands(named, run)
  addResultCommand(named, run)
  addPolicyCommands(named, run)
  named('reset')
    .description('make a queue that has no members skip records, or deliver them again')
    .option(
      '--to <position>',
      'the new start offset: beginning, end, an offset, -N for N records before the end, or a time such as @1h (ago) or @2026-12-10T09:30; required',
    )
    .option(
      '-t, --topic <topic[/partition]>',
      'only this topic or partition; may be repeated; creates the queue if it is missing (default: all its topics, except retry topics)',
      collectRepeatedOption,
    )
    .option('--dry-run', 'print the new start offsets and change nothing')
    .option('--json', 'print one JSON object')
    .addHelpText('after', RESET_HELP)
    .addHelpText(
      'after',
      examples('vltava queue reset senders --to @1h --dry-run', 'vltava queue reset senders --to end'),
    )
    .action(run(reset))
  named('delete')
    .description('delete a queue that has no members; its topics, dead letters and timers stay')
    .option(
      '-t, --topic <topic>',
      "delete only the queue's progress in this topic; may be repeated",
      collectRepeatedOption,
    )
    .option('--yes', 'confirm that the queue forgets which records are finished; required')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava queue delete senders --yes'))
    .action(run(remove))
}

async function list(options: CommonOptions, terminal: Terminal): Promise<void> {
  const showsCounts = options.json !== true && isOutputTty(terminal)
  await withClient(options, terminal, async ({ admin }) => {
    const queues = await admin.queues.list()
    const isComplete = await confirmNothingHidden(admin, 'queues', terminal)
    if (options.json === true) terminal.stdout.write(jsonLine(queues))
    else if (queues.length === 0 && isComplete)
      printToStderr(terminal, 'There is no queue. "vltava consume <topic> --queue <name>" makes one.')
    else if (showsCounts && queues.length <= COUNTED_QUEUES_MAX)
      await printCounts(admin.queues, queues, terminal)
    else {
      terminal.stdout.write(listTable('QUEUE MEMBERS', queues, queues.map(listRow)))
      if (showsCounts)
        printToStderr(terminal, 'There are too many queues to count. "vltava queue describe" counts one.')
    }
  })
}

function listRow({ queue, members }: QueueListing): readonly (string | number)[] {
  return [queue, members]
}

/** Adds the column PAUSED. It comes last, and only if a queue is paused, because scripts parse this table. */
function listTable(
  header: string,
  queues: readonly QueueListing[],
  rows: Parameters<typeof table>[1],
): string {
  if (!queues.some(({ isPaused }) => isPaused)) return table(header, rows)
  return table(
    `${header} PAUSED`,
    rows.map((row, i) => [...row, queues[i]!.isPaused ? 'yes' : 'no']),
  )
}

/** The counts are only an addition, so a queue that may not be described, or was deleted meanwhile, is no error. */
async function printCounts(
  admin: QueueAdmin,
  queues: readonly QueueListing[],
  terminal: Terminal,
): Promise<void> {
  const count = ({ queue }: QueueListing): Promise<QueueDescription | null> =>
    admin.describe(queue, { timeoutMs: COUNT_TIMEOUT_MS }).catch((thrown: unknown) => {
      unlessCallEnded(thrown)
      return null
    })
  const descriptions: (QueueDescription | null)[] = []
  for (let i = 0; i < queues.length; i += CONCURRENT_COUNTS)
    descriptions.push(...(await Promise.all(queues.slice(i, i + CONCURRENT_COUNTS).map(count))))
  // ACLs may hide topics of a queue, and 0 would then claim that it is empty.
  const totals = descriptions.map((one) =>
    queueTotalsRow(one?.topics.length && !one.hidesTopics ? one : null),
  )
  const rows = queues.map((listing, i) => [...listRow(listing), ...totals[i]!])
  terminal.stdout.write(listTable(`QUEUE MEMBERS ${TOTALS_HEADER}`, queues, rows))
  if (totals.flat().includes(null))
    printToStderr(terminal, 'Some counts are unknown. "vltava queue describe" says why.')
}

async function describe(name: string, options: CommonOptions, terminal: Terminal): Promise<void> {
  const queue = await withClient(options, terminal, ({ admin }) => admin.queues.describe(name))
  terminal.stdout.write(options.json === true ? jsonLine(queue) : formatQueue(queue))
  for (const warning of queue.warnings) printToStderr(terminal, warning)
}

async function reset(queue: string, options: ResetOptions, terminal: Terminal): Promise<void> {
  if (options.to === undefined)
    throw new UsageError('give --to, such as --to beginning, --to end or --to @1h')
  const to = parseFrom(options.to, wallMs(), '--to')
  const topics = options.topic?.map((name) => (name.includes('/') ? parsePartitionName(name) : name))
  const dryRun = options.dryRun === true
  const partitions = await withClient(options, terminal, ({ admin }) =>
    admin.queues.reset({ queue, to, topics, dryRun }),
  )
  if (options.json === true) {
    terminal.stdout.write(jsonLine({ queue, dryRun, partitions }))
    return
  }
  const rows = partitions.map((one) => [one.topic, one.partition, one.before, one.startOffset, one.waiting])
  terminal.stdout.write(table('TOPIC PARTITION BEFORE START-OFFSET WAITING', rows))
  for (const note of resetNotes(partitions)) printToStderr(terminal, note)
  printToStderr(
    terminal,
    dryRun
      ? 'Nothing has changed. Leave out --dry-run to store these offsets.'
      : `Reset ${plural(rows.length, 'partition')} of queue ${printableLine(queue)}.`,
  )
}

async function remove(queue: string, options: DeleteOptions, terminal: Terminal): Promise<void> {
  const { topic: topics = null } = options
  const subject = `${topics === null ? '' : `${topics.join(', ')} from `}queue ${JSON.stringify(queue)}`
  requireYes(options, terminal, `deleting ${subject} forgets which records are finished`)
  const { isPaused, isPinned } = await withClient(options, terminal, async ({ admin }) => {
    const description = await admin.queues.describe(queue, { countDelayedAndDead: false })
    await admin.queues.delete(queue, { topics })
    return description
  })
  if (options.json === true) terminal.stdout.write(jsonLine({ queue, topics, deleted: true }))
  else printToStderr(terminal, `Deleted ${subject}.`)
  if (topics === null && isPaused)
    printToStderr(
      terminal,
      'A new queue of this name will be paused too, unless you run "vltava queue resume".',
    )
  if (topics === null && isPinned)
    printToStderr(
      terminal,
      'A new queue of this name will be pinned too, unless you run "vltava queue unpin".',
    )
}
