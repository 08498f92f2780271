// `vltava transaction list | describe | abort`. A hanging transaction is open in a partition, but no coordinator will end it, so it blocks
// read_committed consumers until an operator aborts it.
import { type Command, Option } from 'commander'
import { duration, plural, printableLine, utcText } from '../base/display.ts'
import type {
  TransactionAdmin,
  TransactionDescription,
  TransactionListing,
} from '../client/admin/transaction-admin.ts'
import { TRANSACTIONS_PER_RESPONSE_MAX } from '../model/limits.ts'
import {
  type CommonOptions,
  requireYes,
  withClient,
  withConnectionOptions,
} from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { confirmNothingHidden } from './terminal/listings.ts'
import { formatColumns, jsonLine, table } from './terminal/output.ts'
import { EXIT, printToStderr, type Terminal, UsageError } from './terminal/terminal.ts'
import { parseInteger, parseOptionalInteger, parsePartitionName } from './terminal/text-options.ts'

interface ListOptions extends CommonOptions {
  readonly all?: boolean
  readonly prefix?: string
  readonly after?: string
  readonly limit?: string
  readonly hanging?: boolean
}

interface AbortOptions extends CommonOptions {
  readonly hanging?: string
  readonly started?: string
  readonly yes?: boolean
}

const STATES_HELP = `
States:
  ongoing                          open; its producer or its timeout will end it
  prepare-commit, prepare-abort    decided, but a partition still lacks its marker
  complete-commit, complete-abort  the last transaction has ended
  empty                            the producer has not begun a transaction`

export function addTransactionCommands(transaction: Command, run: RunAction): void {
  withConnectionOptions(transaction.command('list').alias('ls'))
    .description('list the open transactions, oldest first')
    .option('--all', 'list every transactional id instead, sorted by id')
    .option('--prefix <text>', 'only the ids that begin with this text')
    .option('--after <id>', 'with --all, only the ids that sort after this one')
    .option('--limit <count>', `at most this many (default and maximum: ${TRANSACTIONS_PER_RESPONSE_MAX})`)
    .addOption(
      new Option(
        '--hanging',
        'list the transactions that are open in a partition, but that no coordinator will end',
      ).conflicts(['all', 'prefix', 'after', 'limit']),
    )
    .option('--json', 'print one JSON object')
    .addHelpText('after', STATES_HELP)
    .addHelpText(
      'after',
      examples('vltava transaction list --all --prefix billing-', 'vltava transaction list --hanging'),
    )
    .action(run(list))
  withConnectionOptions(transaction.command('describe').argument('<id>', 'the transactional id'))
    .description('show the state of a transactional id, and the partitions of its open transaction')
    .option('--json', 'print one JSON object')
    .addHelpText('after', STATES_HELP)
    .addHelpText('after', examples('vltava transaction describe billing-1'))
    .action(run(describe))
  withConnectionOptions(transaction.command('abort').argument('[id]', 'the transactional id'))
    .description('abort an open transaction, so that consumers get past it')
    .option(
      '--hanging <topic/partition@offset>',
      'a hanging transaction instead of an id, as "list --hanging" shows it',
    )
    .addOption(
      new Option(
        '--started <time>',
        'only the transaction that began at this time, as "describe" shows it (default: whichever is open)',
      ).conflicts('hanging'),
    )
    .option('--yes', 'confirm that its records are discarded; required')
    .option('--json', 'print one JSON object')
    .addHelpText('after', '\nExits with 1 if there was nothing to abort.')
    .addHelpText(
      'after',
      examples(
        'vltava transaction abort billing-1 --yes',
        'vltava transaction abort billing-1 --started 2026-12-10T09:30:12.345Z --yes',
        'vltava transaction abort --hanging orders/3@1700 --yes',
      ),
    )
    .action(run(abort))
}

async function list(options: ListOptions, terminal: Terminal): Promise<void> {
  if (options.hanging === true) return await listHanging(options, terminal)
  const { all = false, prefix, after } = options
  if (after !== undefined && !all) throw new UsageError('--after needs --all, which sorts by id')
  const limit =
    parseOptionalInteger(options.limit, { option: '--limit', min: 1, max: TRANSACTIONS_PER_RESPONSE_MAX }) ??
    undefined
  const result = await withClient(options, terminal, async ({ admin }) => {
    const listed = await admin.transactions.list({ all, prefix, after, limit })
    await confirmNothingHidden(admin, 'transactions', terminal)
    return listed
  })
  const rows = result.transactions.map(listRow)
  if (options.json === true) terminal.stdout.write(jsonLine(result))
  else if (rows.length > 0)
    terminal.stdout.write(table('TRANSACTIONAL-ID STATE AGE TIMEOUT PRODUCER-ID COORDINATOR', rows))
  else if (all) printToStderr(terminal, 'No transactional id was found.')
  else
    printToStderr(terminal, 'No open transaction was found. If consumers still wait for one, try --hanging.')
  if (result.hasMore) {
    const advice = all ? 'Pass the last id to --after to see the next ones.' : 'The others are younger.'
    printToStderr(terminal, `Stopped after ${plural(rows.length, all ? 'id' : 'transaction')}. ${advice}`)
  }
}

function listRow(one: TransactionListing): readonly (string | number | null)[] {
  const age = one.ageMs === null ? null : duration(one.ageMs)
  return [
    one.transactionalId,
    one.state,
    age,
    duration(one.transactionTimeoutMs),
    one.producerId,
    one.coordinator,
  ]
}

async function listHanging(options: CommonOptions, terminal: Terminal): Promise<void> {
  const result = await withClient(options, terminal, async ({ admin }) => {
    const listed = await admin.transactions.listHanging()
    await confirmNothingHidden(admin, 'hanging transactions', terminal)
    return listed
  })
  const rows = result.transactions.map((one) => [
    `${one.topic}/${one.partition}@${one.firstOffset}`,
    duration(one.ageMs),
    one.producerId,
    one.producerEpoch,
  ])
  if (options.json === true) terminal.stdout.write(jsonLine(result))
  else if (rows.length > 0) terminal.stdout.write(table('TRANSACTION AGE PRODUCER-ID EPOCH', rows))
  else printToStderr(terminal, 'No hanging transaction was found.')
  if (result.hasMore)
    printToStderr(terminal, `Stopped after ${plural(rows.length, 'transaction')}. The others are younger.`)
}

async function describe(id: string, options: CommonOptions, terminal: Terminal): Promise<void> {
  const description = await withClient(options, terminal, ({ admin }) => admin.transactions.describe(id))
  terminal.stdout.write(options.json === true ? jsonLine(description) : formatDescription(description))
  if (description.hidesTopics) printToStderr(terminal, 'ACLs hide partitions of this transaction.')
}

function formatDescription(one: TransactionDescription): string {
  const facts = formatColumns([
    ['transactional id', one.transactionalId],
    ['state', one.ageMs === null ? one.state : `${one.state}, open for ${duration(one.ageMs)}`],
    ...(one.startedAtMs === undefined ? [] : [['started', utcText(one.startedAtMs)]]),
    ['timeout', duration(one.transactionTimeoutMs)],
    ['producer', `${one.producerId}, epoch ${one.producerEpoch}`],
    ['coordinator', String(one.coordinator)],
    ['last change', new Date(one.updatedAtMs).toISOString()],
  ])
  const rows = one.partitions.map(({ topic, partition }) => [topic, partition])
  return `${facts}\n${rows.length === 0 ? '' : `\n${table('TOPIC PARTITION', rows)}`}`
}

async function abort(id: string | undefined, options: AbortOptions, terminal: Terminal): Promise<number> {
  const { hanging, started } = options
  if (id === undefined && hanging !== undefined) return await abortHanging(hanging, options, terminal)
  if (id === undefined || hanging !== undefined)
    throw new UsageError(
      'give either a transactional id or --hanging; "vltava transaction list" shows the ids',
    )
  const name = printableLine(JSON.stringify(id))
  if (started !== undefined && !/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/.test(started))
    throw new UsageError(
      `--started must be the time as "vltava transaction describe" shows it, such as 2026-12-10T09:30:12.345Z, got ${JSON.stringify(started)}`,
    )
  requireYes(
    options,
    terminal,
    `aborting transaction ${name} discards its records and fails its producer's commit`,
  )
  const aborted = await withClient(options, terminal, ({ admin: { transactions } }) =>
    started === undefined ? transactions.abort(id) : abortIfStartedAt(transactions, id, started),
  )
  if (options.json === true) terminal.stdout.write(jsonLine({ transactionalId: id, aborted }))
  else if (aborted) printToStderr(terminal, `Aborted transaction ${name}.`)
  else
    printToStderr(
      terminal,
      `Nothing was aborted: ${name} has no open transaction${started === undefined ? '' : ` that began at ${started}`}, or its outcome is already decided.`,
    )
  return aborted ? EXIT.done : EXIT.failed
}

async function abortIfStartedAt(
  transactions: TransactionAdmin,
  id: string,
  started: string,
): Promise<boolean> {
  const only = await transactions.describe(id)
  if (only.startedAtMs !== undefined && utcText(only.startedAtMs) !== started) return false
  return await transactions.abort(id, { only })
}

async function abortHanging(place: string, options: AbortOptions, terminal: Terminal): Promise<number> {
  const [, partition, offset] = /^([\w.-]+\/\d+)@(\d+)$/.exec(place) ?? []
  if (partition === undefined || offset === undefined)
    throw new UsageError(
      `--hanging must be topic/partition@offset, such as orders/3@1700, got ${JSON.stringify(place)}`,
    )
  const firstOffset = parseInteger(offset, {
    option: 'the offset of --hanging',
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
  })
  const target = { ...parsePartitionName(partition), firstOffset }
  requireYes(
    options,
    terminal,
    `aborting discards the transaction's records in ${partition}, even if it committed in other partitions`,
  )
  const aborted = await withClient(options, terminal, ({ admin }) => admin.transactions.abortHanging(target))
  if (options.json === true) terminal.stdout.write(jsonLine({ ...target, aborted }))
  else if (aborted) printToStderr(terminal, `Aborted the transaction at ${place}.`)
  else printToStderr(terminal, `Nothing was aborted: no open transaction begins at ${place}.`)
  return aborted ? EXIT.done : EXIT.failed
}
