// `vltava dlq list | replay | skip`. A dead letter, or letter for short, is a record that a group failed to process and wrote to a
// dead-letter topic, with its source and its error. A letter is pending until it is replayed or skipped. In a result, `heldBackAt` says
// where open transactions hide further letters.
import type { Command } from 'commander'
import { formatCount, plural, printableLine } from '../base/display.ts'
import type { Client } from '../client/client.ts'
import type { DeadLetterPosition } from '../client/dead-letters/dead-letter-options.ts'
import type { DeadLetterTopicListing } from '../client/dead-letters/dead-letters.ts'
import type { DeadLetter } from '../client/dead-letters/letter-scan.ts'
import { describeExpired, describeHeldBack, describeReplay } from '../client/dead-letters/replay-result.ts'
import {
  type DeadLetterInfo,
  deadLetterTopicName,
  hasDeadLetterPrefix,
} from '../model/queues/dead-letter-format.ts'
import { encodeBytes, recordToJson } from './records/record-json.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import {
  confirmNothingHidden,
  DEFAULT_TABLE_LIMIT,
  formatUtcSeconds,
  parseListLimit,
  printListing,
} from './terminal/listings.ts'
import { jsonLine, painter, table } from './terminal/output.ts'
import { EXIT, printToStderr, type Terminal, UsageError } from './terminal/terminal.ts'

const ERROR_MAX_CHARACTERS = 100
const CAUSE_MAX_CHARACTERS = 200
const KEY_MAX_CHARACTERS = 40

interface SelectionOptions extends CommonOptions {
  readonly topic?: string
  readonly group?: string
  readonly limit?: string
}

interface ListOptions extends SelectionOptions {
  readonly all?: boolean
}

interface ReplayOptions extends SelectionOptions {
  readonly letter?: string
  readonly dryRun?: boolean
  readonly toSource?: boolean
  readonly again?: boolean
  readonly yes?: boolean
}

interface Selection {
  readonly deadLetterTopic: string
  readonly topic: string | undefined
  readonly group: string | undefined
}

const ADDRESS_HELP = `
Name the dead-letter topic, or the source topic and the group that failed. These are the same:
  vltava dlq COMMAND dlq.orders.billing
  vltava dlq COMMAND --topic orders --group billing
After the name of a shared dead-letter topic, --topic and --group select among its letters.
They also confirm a source that replay does not trust.`

export function addDlqCommands(dlq: Command, run: RunAction): void {
  const subcommand = (name: string, description: string): Command =>
    withConnectionOptions(dlq.command(`${name} [dead-letter-topic]`))
      .description(description)
      .option('-t, --topic <topic>', 'the source topic of the letters')
      .option('-g, --group <group>', 'the group that failed')
      .addHelpText('after', ADDRESS_HELP.replaceAll('COMMAND', name))
  const withRunOptions = (command: Command): Command =>
    command
      .option('--limit <count>', 'at most this many letters (default: all that are pending)')
      .option('--letter <partition/offset>', 'only the letter at this position, as "dlq list" shows it')
      .option('--dry-run', 'print what would happen and change nothing')
      .option('--json', 'print one JSON object')
  subcommand(
    'list',
    'list the pending letters of a dead-letter topic; without one, list the dead-letter topics',
  )
    .option('--all', 'include the letters that were replayed or skipped')
    .option('--limit <count>', `at most this many letters (default ${DEFAULT_TABLE_LIMIT}; with --json, all)`)
    .option('--json', 'print each letter as a line of JSON, with value and headers; the topics as one array')
    .addHelpText('after', examples('vltava dlq list', 'vltava dlq list dlq.orders.billing'))
    .action(run(list))
  withRunOptions(
    subcommand('replay', 'deliver the pending letters again, exactly once, to the group that failed').option(
      '--to-source',
      'write them to their source topic instead, for every group',
    ),
  )
    .option('--again', 'send the --letter even if it was already replayed or skipped')
    .addHelpText(
      'after',
      examples('vltava dlq replay dlq.orders.billing --dry-run', 'vltava dlq replay dlq.orders.billing'),
    )
    .action(run(advance.bind(null, 'replay')))
  withRunOptions(subcommand('skip', 'give up pending letters without replaying them'))
    .option('--yes', 'needed unless --letter or --dry-run is given')
    .addHelpText('after', examples('vltava dlq skip dlq.orders.billing --letter 0/17'))
    .action(run(advance.bind(null, 'skip')))
}

function parseLetter({ letter }: ReplayOptions): DeadLetterPosition | null {
  if (letter === undefined) return null
  const match = /^(\d{1,9})\/(\d{1,15})$/.exec(letter)
  if (match !== null) return { partition: Number(match[1]), offset: Number(match[2]) }
  throw new UsageError(`--letter must be partition/offset, such as 0/17, got ${JSON.stringify(letter)}`)
}

/** Returns the name of the dead-letter topic, which the user gives either directly or as --topic and --group. */
function requireAddress(name: string | undefined, { topic, group }: SelectionOptions): string {
  if (name !== undefined) return name
  if (topic !== undefined && group !== undefined) return deadLetterTopicName(topic, group)
  throw new UsageError(
    'name a dead-letter topic, or give both --topic and --group; "vltava dlq list" shows the topics',
  )
}

/**
 * Returns which letters the user means. It throws if `name` is a source topic instead of its dead-letter topic, because every record of
 * that topic would be listed as "not a dead letter".
 */
async function select(client: Client, name: string, { topic, group }: SelectionOptions): Promise<Selection> {
  const selection = { deadLetterTopic: name, topic, group }
  if (hasDeadLetterPrefix(name)) return selection
  const names = (await client.admin.listTopics()).map((one) => one.name)
  const derived = names.find((one) => one.startsWith(`dlq.${name}.`))
  if (derived === undefined || !names.includes(name)) return selection
  // A name is taken for a source topic if it has a dead-letter topic, unless its own first record is a dead letter.
  for await (const { source } of client.deadLetters.stream({ deadLetterTopic: name, all: true })) {
    if (source !== null) return selection
    break
  }
  throw new UsageError(
    `"${name}" is a source topic; name its dead-letter topic, such as ${derived}, or use --topic ${name} with --group`,
  )
}

/** Without any selection, it lists the dead-letter topics instead. */
async function list(name: string | undefined, options: ListOptions, terminal: Terminal): Promise<number> {
  const limit = parseListLimit(options.limit) ?? (options.json === true ? null : DEFAULT_TABLE_LIMIT)
  const selectsLetters =
    (name ?? options.topic ?? options.group ?? options.all ?? options.limit) !== undefined
  if (!selectsLetters) return await listTopics(options, terminal)
  const address = requireAddress(name, options)
  await withClient(options, terminal, async (client) => {
    const selection = await select(client, address, options)
    const letters = client.deadLetters.stream({ ...selection, all: options.all })
    const header = `LETTER${options.all === true ? ' STATE' : ''} TIME SOURCE GROUP ATTEMPTS KEY ERROR`
    // The count is one more than the limit if letters were left out.
    const count = await printListing(
      letters,
      {
        json: options.json,
        limit,
        toJson: (letter) => ({ ...recordToJson(letter), source: letter.source, isPending: letter.isPending }),
        toRow: (letter) => letterRow(letter, options.all === true),
        toTable: (rows) => table(header, rows, painter(terminal)),
      },
      terminal,
    )
    // `expired` counts the letters that were deleted while pending. `isUpperBound` means that not every letter was read for the counts.
    const { pending, total, expired, isUpperBound } = await client.deadLetters.describe(selection)
    const bound = isUpperBound ? 'up to ' : ''
    if (limit !== null && count > limit)
      printToStderr(terminal, `Stopped after ${plural(limit, 'letter')}; raise --limit to see more.`)
    printToStderr(
      terminal,
      `${address} holds ${bound}${plural(total, 'letter')}, ${pending > 0 ? bound : ''}${formatCount(pending)} pending.`,
    )
    if (expired > 0) printToStderr(terminal, describeExpired(expired))
  })
  return EXIT.done
}

async function listTopics(options: CommonOptions, terminal: Terminal): Promise<number> {
  // `isComplete` is false if ACLs may hide topics from this user. `confirmNothingHidden` then says so on stderr.
  const [topics, isComplete] = await withClient(
    options,
    terminal,
    async ({ deadLetters, admin }) =>
      [await deadLetters.topics(), await confirmNothingHidden(admin, 'topics', terminal)] as const,
  )
  const rows = topics.map((one) =>
    one.error === null ? [one.name, one.pending, one.total, one.expired] : [one.name, null, null, null],
  )
  if (options.json === true) terminal.stdout.write(jsonLine(topics))
  else if (rows.length > 0) terminal.stdout.write(table('TOPIC PENDING TOTAL EXPIRED', rows))
  else
    printToStderr(
      terminal,
      `${isComplete ? 'There is' : 'You can see'} no topic named dlq.*. To list another dead-letter topic, give its name.`,
    )
  for (const one of topics)
    for (const note of topicNotes(one)) printToStderr(terminal, `${one.name}: ${note}`)
  return topics.some((one) => one.error !== null || one.heldBackAt) ? EXIT.failed : EXIT.done
}

function* topicNotes(listing: DeadLetterTopicListing): Iterable<string> {
  if (listing.error !== null) yield listing.error.message
  else {
    if (listing.isUpperBound) yield 'The counts are upper bounds, because not every letter was read.'
    if (listing.heldBackAt) yield describeHeldBack(listing.heldBackAt)
  }
}

function letterRow(letter: DeadLetter, showsState: boolean): (string | number | null)[] {
  const { partition, offset, timestampMs, key, source, isPending } = letter
  const { text: keyText, encoding } = encodeBytes(key)
  return [
    `${partition}/${offset}`,
    ...(showsState ? [isPending ? 'pending' : 'done'] : []),
    Number.isNaN(new Date(timestampMs).getTime()) ? timestampMs : formatUtcSeconds(timestampMs),
    source && `${source.topic}/${source.partition}@${source.offset}`,
    source?.group ?? null,
    source?.attempts ?? null,
    keyText && shorten(encoding === 'base64' ? `base64:${keyText}` : keyText, KEY_MAX_CHARACTERS),
    source === null ? '(not a dead letter)' : describeFailure(source),
  ]
}

/** The error's message and its cause are shortened separately, so that a long message cannot hide the cause. */
function describeFailure({ error: { name, message, cause }, omitted }: DeadLetterInfo): string {
  const parts = [shorten([name, message].filter(Boolean).join(': '), ERROR_MAX_CHARACTERS)]
  if (cause !== null) parts.push(`caused by ${shorten(cause, CAUSE_MAX_CHARACTERS)}`)
  if (omitted !== undefined) parts.push('the letter lacks its record')
  return parts.join('; ')
}

function shorten(text: string, maxCharacters: number): string {
  // Copy by joining: a slice would keep the whole text of a large key in memory.
  const start = Array.from(printableLine(text.slice(0, maxCharacters + 1)))
  return start.length > maxCharacters ? `${start.slice(0, maxCharacters - 3).join('')}...` : start.join('')
}

/** Runs `dlq replay` or `dlq skip`. Both end the pending state of the selected letters, and a replay also delivers them again. */
async function advance(
  action: 'replay' | 'skip',
  name: string | undefined,
  options: ReplayOptions,
  terminal: Terminal,
): Promise<number> {
  const address = requireAddress(name, options)
  const { dryRun, toSource, again, yes, json } = options
  const letter = parseLetter(options)
  const { interrupted: signal } = terminal
  const common = { limit: parseListLimit(options.limit), letter, dryRun, signal }
  if (again === true && letter === null) throw new UsageError('--again needs the --letter to send again')
  if (action === 'skip' && letter === null && dryRun !== true && yes !== true)
    throw new UsageError(
      'skipped letters are not replayed; add --yes if you mean it, or --letter for a single one',
    )
  // An interrupt must not close the client: the replay still has to end its transaction.
  const uninterrupted = { ...terminal, interrupted: new AbortController().signal }
  const result = await withClient(options, uninterrupted, async (client) => {
    const selected = { ...(await select(client, address, options)), ...common }
    return action === 'skip'
      ? client.deadLetters.skip(selected)
      : client.deadLetters.replay({ ...selected, toSource, again })
  }).catch((thrown: unknown) => {
    if (signal.aborted && thrown instanceof Error) printToStderr(terminal, thrown.message)
    throw thrown
  })
  if (json === true) terminal.stdout.write(jsonLine(result))
  for (const line of describeReplay(result, action)) printToStderr(terminal, line)
  return result.heldBackAt && letter === null ? EXIT.failed : EXIT.done
}
