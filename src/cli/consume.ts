// `vltava consume` prints the records of topics. It reads them with plain consumers, as a member of a consumer group (--group), or as a
// worker of a queue (--queue), which is a Kafka share group. This file checks the options, picks the reader, and formats the records.
import type { Command } from 'commander'
import { printable } from '../base/display.ts'
import type { Client } from '../client/client.ts'
import { type StartPosition as ClientPosition, countsFromEnd } from '../client/cluster/start-position.ts'
import { parseToken } from '../client/common/token.ts'
import type { Consumer } from '../client/consumer/consumer.ts'
import { requireComplete } from '../client/reads/transaction-wait.ts'
import { FILTER_KEYS_MAX } from '../model/keys.ts'
import { ISOLATION_LEVELS, type IsolationLevel } from '../model/transactions.ts'
import { GroupReader } from './records/group-reader.ts'
import { QueueReader, type QueueStart } from './records/queue-reader.ts'
import {
  checkFormat,
  isJsonFormat,
  noEscaping,
  orNull,
  PLACEHOLDER_HELP,
  parseFormat,
  printableBytes,
  type RecordFormat,
} from './records/record-format.ts'
import { recordToJson } from './records/record-json.ts'
import { keyProperties, NO_SCHEMAS, parseTokenOption, RECORD_SPELLINGS } from './records/record-options.ts'
import { type OffsetsByPartition, type ParsedConsumeOptions, readTopics } from './records/topic-reader.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { collectRepeatedOption } from './terminal/repeated-options.ts'
import {
  CONNECTION_SPELLINGS,
  clientProperties,
  NO_PATTERNS,
  PROPERTY_FLAGS,
  type Spellings,
  withSpellings,
} from './terminal/spellings.ts'
import {
  EXIT,
  isOutputTty,
  printToStderr,
  type Terminal,
  UsageError,
  wallMs,
  write,
} from './terminal/terminal.ts'
import {
  parseDelimiter,
  parseDuration,
  parseFrom,
  parseId,
  parseOptionalInteger,
  parseReadFrom,
  type StartPosition,
} from './terminal/text-options.ts'

interface ConsumeOptions extends CommonOptions {
  readonly from?: string
  /** Every value of --from, in order. No flag of its own sets it. */
  readonly positions?: readonly string[]
  readonly fromBeginning?: boolean
  readonly partition?: string
  readonly key?: readonly string[]
  readonly group?: string
  readonly queue?: string
  readonly readFrom: string
  readonly isolation?: string
  readonly after?: string
  readonly causal?: boolean
  readonly exitAtEnd?: boolean
  readonly transactionWait?: string
  readonly maxRecords?: string
  readonly num?: string
  readonly delimiter: string
  readonly keySeparator?: string
  readonly format?: string
  readonly null?: boolean
  /** kcat's -C, which selects its consumer mode. */
  readonly C?: boolean
  /** The values of kcat's -t, which are also among the arguments. */
  readonly topic?: readonly string[]
}

const EXAMPLES = examples(
  'vltava consume orders --from -10 --exit-at-end',
  "vltava consume orders --from @15m --format '%p/%o %k %s\\n'",
  'vltava consume orders --key ada --exit-at-end',
  'vltava consume orders payments --group audit',
  'vltava consume emails --queue senders --max-records 10',
)

export function addConsumeCommand(command: Command, run: RunAction): void {
  const addPosition = (text: string): void => {
    command.setOptionValue('positions', collectRepeatedOption(text, command.getOptionValue('positions')))
  }
  withConnectionOptions(command)
    .argument('<topics...>', 'the topics to read')
    .option(
      '-o, --from <position>',
      'where to start: beginning, end, an offset, -N for the last N records of each partition, or a time such as @1h (ago) or @2026-12-10T09:30 (default: beginning)',
    )
    .option('--from-beginning', 'start at the beginning of each partition')
    .option(
      '-G, --group <name>',
      'join this consumer group and commit the offsets of printed records; --from applies only where there is no committed offset',
    )
    .option(
      '--queue <name>',
      "join this queue and accept the printed records, which its other workers then do not get; the queue's policy stays as it is, and --from applies only to a new queue",
    )
    .option('-p, --partition <index>', 'read only this partition')
    .option('--key <key>', 'print only the records with this key; may be repeated', collectRepeatedOption)
    .option(
      '--read-from <replica>',
      'the replica to read from: leader, any (another in-sync replica or an observer), or a broker id',
      'leader',
    )
    .option(
      '--isolation <level>',
      'read_committed skips aborted records and waits for open transactions; read_uncommitted prints their records too (default: read_committed)',
    )
    .option(
      '--after <token>',
      'read from a replica only once it has the records of this consistency token (see "produce --print-token")',
    )
    .option(
      '--causal',
      'print a record only after the records of its topic that it depends on (see "produce --depends-on")',
    )
    .option(
      '-e, --exit-at-end',
      'stop at the end offsets that the partitions have when the command starts; with --queue, when no record is waiting, even behind an open transaction',
    )
    .option(
      '--transaction-wait <time>',
      'with -e, wait this long for open transactions; then fail (default: 5s)',
    )
    .option('-c, --max-records <count>', 'stop after this many records')
    .option('-n, --num <count>', 'an alias of --max-records')
    .option(
      '--delimiter <text>',
      'the text to print after each record; supports the escapes \\n \\t \\r \\0 \\xHH',
      '\\n',
    )
    .option('-K, --key-separator <text>', 'print the key and this separator before each value')
    .option(
      '-f, --format <text>',
      `print each record in this format, such as '%k %s\\n': ${PLACEHOLDER_HELP}; json is the same as --json`,
    )
    .option('-Z, --null', 'print NULL for a null key or value, to distinguish it from an empty one')
    .option('--json', 'print one JSON object per record, which "produce --input json" can read')
    .addHelpText('after', EXAMPLES)
    .action(run(consume))
    .on('option:from', addPosition)
    .on('option:offset', addPosition)
  withSpellings(command, CONNECTION_SPELLINGS, RECORD_SPELLINGS, CONSUME_SPELLINGS)
}

const CONSUMER_PROPERTIES = clientProperties({
  'isolation.level': { option: '--isolation' },
  'auto.offset.reset': {
    values: { earliest: {}, beginning: {}, smallest: {} },
    otherwise: 'use --from end, which with --group applies only where there is no committed offset',
  },
  'group.id': { otherwise: 'use --group <name>, which commits the offsets of the printed records' },
  'enable.auto.commit': { otherwise: '--group always commits; leave out --group to read without committing' },
})

const USE_FORMAT = "use --format, such as --format '%T %p %o %h %k %s\\n', or --json"

const CONSUME_SPELLINGS: Spellings = {
  aliases: {
    '--offset': '--from',
    '-g': '--group',
    '--max-messages': '--max-records',
    '--isolation-level': '--isolation',
    '--partitions': '--partition',
    '-J': '--json',
  },
  ignored: ['-C'],
  translated: {
    [PROPERTY_FLAGS]: CONSUMER_PROPERTIES,
    '--consumer-property, --command-property <name=value>': CONSUMER_PROPERTIES,
    '--property, --formatter-property <name=value>': keyProperties('print.key', USE_FORMAT),
    '--read-committed': { '--isolation': 'read_committed' },
    '--pretty-print <boolean>': (values, { format }) => {
      if (values.at(-1) === 'false') return format === undefined ? { '--json': true } : {}
      throw new UsageError(
        '--pretty-print: --json prints each record on one line; pipe it into jq to indent it',
      )
    },
  },
  refused: {
    '-P': 'use "vltava produce"',
    '-O, --meta-only, --formatter': USE_FORMAT,
    '-s, --use-schema-registry, --key-deserializer, --value-deserializer': NO_SCHEMAS,
    '-r': 'there is no option for regular expressions (rpk) or for a schema registry (kcat)',
    '--regex, --include, --whitelist': NO_PATTERNS,
    '--timeout-ms': 'use --exit-at-end to stop after the last record',
    '--rack': 'use --read-from any, or --read-from <broker id>',
    '--balancer, --fetch-max-bytes, --fetch-max-wait, --print-control-records': 'there is no such option',
  },
}

function parseConsumeOptions(
  topics: readonly string[],
  options: ConsumeOptions,
  terminal: Terminal,
): ParsedConsumeOptions {
  const { from, fromBeginning, maxRecords, num, transactionWait } = options
  // In kcat, -1 means all partitions.
  const partition = options.partition === '-1' ? undefined : options.partition
  if (partition?.includes(',') === true)
    throw new UsageError('--partition takes one partition; leave it out to read all of them')
  if (from !== undefined && fromBeginning === true)
    throw new UsageError('--from and --from-beginning both say where to start; use one of them')
  if (maxRecords !== undefined && num !== undefined)
    throw new UsageError('--max-records and --num mean the same; use one of them')
  if (options.group !== undefined && partition !== undefined)
    throw new UsageError('a group assigns the partitions; leave out --partition or --group')
  const range = parseReadRange(options.positions ?? [], {
    nowMs: wallMs(),
    hasGroup: options.group !== undefined,
  })
  const exitAtEnd = options.exitAtEnd === true || range.exitsAtEnd
  if (transactionWait !== undefined && !exitAtEnd)
    throw new UsageError('--transaction-wait needs --exit-at-end')
  const waitSpec = { option: '--transaction-wait', minMs: 0, maxMs: 3_600_000 }
  const maxRecordsSpec = { option: '--max-records', min: 1, max: Number.MAX_SAFE_INTEGER }
  const start = toClientPosition(range.start)
  return {
    topics,
    from: start,
    keys: parseKeys(options, start),
    partition: partition === undefined ? null : parseId(partition, '--partition'),
    readFrom: parseReadFrom(options.readFrom),
    isolation: parseIsolation(options.isolation),
    after: parseTokenOption(options.after, '--after'),
    causal: options.causal === true,
    exitAtEnd,
    transactionWaitMs: transactionWait === undefined ? undefined : parseDuration(transactionWait, waitSpec),
    maxRecords: parseOptionalInteger(maxRecords ?? num, maxRecordsSpec) ?? Infinity,
    render: createRenderer(options, { isTty: isOutputTty(terminal) }),
  }
}

const NO_END = 'there is no option to stop at an offset or a time; use --exit-at-end or --max-records'

/** Values of --from that kcat or rpk accept and Vltava does not, each with what to do instead. */
const REFUSED_POSITIONS: readonly (readonly [RegExp, string])[] = [
  [/^@?:.|^\d+[:-]\d+$|^@(?:-\w+|\d+|[\d-]+|[\d-]+T[\d:.]+Z):./, NO_END],
  [/^\+\d+$/, 'no position counts from the beginning; give an offset, or -N for the last N records'],
  [/^stored$/, 'only a group has stored offsets; add --group <name>'],
  [/^(?:json|yaml|wide)$/, '-o says where to start; use --json or --format to choose the output'],
]

/** The start positions of rpk and kcat, each with Vltava's form of it. In rpk, a date is in UTC. */
const STARTS: readonly (readonly [RegExp, string])[] = [
  [/^(?:oldest)?$/, 'beginning'],
  [/^newest$/, 'end'],
  [/^(\d+|@\d{10}|@\d{13}|@[\d-]+T[\d:.]+Z)$/, '$1'],
  [/^@-((?:[\d.]+[a-z]+)+)$/, '@$1'],
  [/^(@\d{4}-\d\d-\d\d)$/, '$1T00:00Z'],
]

/**
 * Parses the last value of --from, including the forms that only kcat and rpk have. In this order, it tries:
 * 1. kcat's `stored` and `s@<ms>`. kcat gives an end as a further value `e@<ms>`, which is refused.
 * 2. The forms in `STARTS`, such as `oldest` or `5:end`. The suffix `:end` sets `exitsAtEnd`.
 * 3. The forms in `REFUSED_POSITIONS`, which throw.
 * 4. Vltava's own forms.
 */
export function parseReadRange(
  texts: readonly string[],
  { nowMs, hasGroup }: { readonly nowMs: number; readonly hasGroup: boolean },
): { readonly start: StartPosition; readonly exitsAtEnd: boolean } {
  if (texts.some((one) => one.startsWith('e@'))) throw new UsageError(`--from e@: ${NO_END}`)
  const text = texts.at(-1) ?? 'beginning'
  if (text === 'stored' && hasGroup) return { start: 'beginning', exitsAtEnd: false }
  if (/^s@\d{1,15}$/.test(text)) return { start: { timestampMs: Number(text.slice(2)) }, exitsAtEnd: false }
  const start = text.replace(/^@?:end$|(?<=.):(?:end)?$/, '')
  // A date without a trailing `:` or `:end` is in Vltava's own form, and so in local time.
  const isForeign = start !== text || /^(?:oldest|newest|@-)/.test(text)
  const form = isForeign ? STARTS.find(([pattern]) => pattern.test(start)) : undefined
  if (form !== undefined)
    return { start: parseFrom(start.replace(...form), nowMs), exitsAtEnd: text.endsWith(':end') }
  const advice = REFUSED_POSITIONS.find(([pattern]) => pattern.test(text))?.[1]
  if (advice !== undefined) throw new UsageError(`--from ${JSON.stringify(text)}: ${advice}`)
  return { start: parseFrom(text, nowMs), exitsAtEnd: false }
}

/** The options that cannot be combined with --key, each with the reason. */
const NOT_WITH_KEYS = [
  ['group', '--group', 'its commits would skip the records of all other keys'],
  ['queue', '--queue', 'a queue delivers the records of all keys'],
  ['causal', '--causal', 'the filter hides the records that others depend on'],
] as const

function parseKeys(options: ConsumeOptions, from: ClientPosition): readonly string[] | undefined {
  const keys = options.key
  if (keys === undefined) return undefined
  for (const [name, flag, reason] of NOT_WITH_KEYS)
    if (options[name] !== undefined) throw new UsageError(`${flag} does not work with --key: ${reason}`)
  if (countsFromEnd(from))
    throw new UsageError('--from -N counts the records of all keys; with --key, start at a time or an offset')
  if (keys.length > FILTER_KEYS_MAX)
    throw new UsageError(`--key may be given ${FILTER_KEYS_MAX} times, got ${keys.length}`)
  return keys
}

function toClientPosition(start: StartPosition): ClientPosition {
  return typeof start === 'object' && 'offset' in start ? start.offset : start
}

function parseIsolation(text = 'read_committed'): IsolationLevel {
  const level = ISOLATION_LEVELS.find((name) => name === text)
  if (level !== undefined) return level
  throw new UsageError(`--isolation must be ${ISOLATION_LEVELS.join(' or ')}, got ${JSON.stringify(text)}`)
}

/** The options that cannot be combined with --queue, each with the reason. */
const NOT_FOR_QUEUES = [
  ['group', '--group', 'a name is either a queue or a consumer group'],
  ['partition', '--partition', 'a queue delivers from all partitions'],
  ['isolation', '--isolation', 'the level is part of its policy, and applies to all its workers'],
  ['after', '--after', 'only leaders serve a queue, and they have every record'],
  ['causal', '--causal', 'a queue delivers in no particular order'],
  ['transactionWait', '--transaction-wait', 'it waits until open transactions have ended'],
] as const

/** Refuses the options that a queue does not support, and returns where a new queue starts; null if no option says so. */
function parseQueueStart(options: ConsumeOptions, { from, readFrom }: ParsedConsumeOptions): QueueStart {
  for (const [name, flag, reason] of NOT_FOR_QUEUES)
    if (options[name] !== undefined) throw new UsageError(`${flag} does not work with --queue: ${reason}`)
  if (readFrom !== 'leader')
    throw new UsageError('--read-from does not work with --queue: only leaders serve a queue')
  if (options.from === undefined && options.fromBeginning !== true) return null
  if (typeof from === 'string') return from
  if (typeof from === 'object' && 'timestampMs' in from) return new Date(from.timestampMs)
  throw new UsageError(
    'with --queue, --from must be beginning, end or a time; "vltava queue reset" moves a queue to an offset',
  )
}

async function consume(
  topics: readonly string[],
  options: ConsumeOptions,
  terminal: Terminal,
): Promise<number> {
  const parsed = parseConsumeOptions(topics, options, terminal)
  const warning = checkFormat(options)
  if (warning !== null) printToStderr(terminal, warning)
  const { queue, group } = options
  // `isConfirmed` says whether the group has committed, or the queue has accepted, every printed record.
  const exitCode = (isConfirmed: boolean): number => {
    if (terminal.interrupted.aborted) return terminal.isOutputClosed() ? EXIT.done : EXIT.interrupted
    return isConfirmed ? EXIT.done : EXIT.failed
  }
  if (queue !== undefined) {
    const from = parseQueueStart(options, parsed)
    return exitCode(
      await withClient(options, terminal, (client) =>
        new QueueReader(client, queue, parsed, terminal).run(from),
      ),
    )
  }
  return withClient(options, terminal, async (client) => {
    if (parsed.after !== undefined && parsed.exitAtEnd)
      await Promise.all(topics.map((topic) => whenTokenOffsetsCommitted(client, topic, parsed)))
    if (group === undefined) {
      await printTopics(client, parsed, terminal)
      return exitCode(true)
    }
    if (parsed.exitAtEnd) await Promise.all(topics.map((topic) => waitForTransactions(client, topic, parsed)))
    return exitCode(await new GroupReader(client, group, parsed, terminal).run())
  })
}

/**
 * Waits until the records of --after can be read. That consistency token names the offsets of some writes. With acks=1 or an open
 * transaction, they may still be beyond the offset at which `--exit-at-end` would stop.
 */
async function whenTokenOffsetsCommitted(
  client: Client,
  topic: string,
  { after, partition: only, isolation }: ParsedConsumeOptions,
): Promise<void> {
  const { id } = await client.admin.describeTopic(topic)
  const positions = parseToken(after!).filter(
    (position) => position.topic.topicId === id && (only === null || position.partition === only),
  )
  await Promise.all(
    positions.map(({ partition }) => client.read({ topic, partition, after, isolation, from: 'end' })),
  )
}

async function printTopics(client: Client, parsed: ParsedConsumeOptions, terminal: Terminal): Promise<void> {
  const consumers = [...new Set(parsed.topics)].map((topic) => openConsumer(client, topic, parsed, terminal))
  try {
    await readTopics(consumers, {
      from: parsed.from,
      exitAtEnd: parsed.exitAtEnd,
      remainingRecords: { left: parsed.maxRecords },
      waitForTransactions: (topic) => waitForTransactions(client, topic, parsed),
      highWatermarks: (topic) => highWatermarksOf(client, topic),
      print: (records) => write(terminal.stdout, parsed.render(records)),
      isOutputClosed: () => terminal.isOutputClosed(),
    })
  } finally {
    await Promise.all(consumers.map((consumer) => consumer.close()))
  }
}

/** @throws VltavaError TRANSACTION_STILL_OPEN if the topic cannot be read to its end */
async function waitForTransactions(
  client: Client,
  topic: string,
  { partition, isolation, transactionWaitMs: timeoutMs }: ParsedConsumeOptions,
): Promise<void> {
  const consumer = client.consumer({ topic, isolation, partitions: partition === null ? null : [partition] })
  requireComplete(await consumer.waitForTransactions({ timeoutMs }).finally(() => void consumer.close()))
}

async function highWatermarksOf(client: Client, topic: string): Promise<OffsetsByPartition> {
  const consumer = client.consumer({ topic, isolation: 'read_uncommitted' })
  try {
    return await consumer.endOffsets()
  } finally {
    await consumer.close()
  }
}

function openConsumer(
  client: Client,
  topic: string,
  parsed: ParsedConsumeOptions,
  terminal: Terminal,
): Consumer {
  return client.consumer({
    topic,
    from: parsed.from,
    keys: parsed.keys,
    readFrom: parsed.readFrom,
    isolation: parsed.isolation,
    after: parsed.after,
    causal: parsed.causal,
    signal: terminal.interrupted,
    onProblem: ({ partition, error, forMs }) =>
      printToStderr(
        terminal,
        error.code === 'DEPENDENCY_NOT_MET'
          ? error.message
          : `${topic}/${partition}: not readable for ${Math.round(forMs / 1_000)} s: ${error.message}`,
      ),
    ...(parsed.partition === null ? {} : { partitions: [parsed.partition] }),
  })
}

/** Returns a formatter of records for stdout. It escapes control characters on a TTY; pipes and files get raw bytes. */
export function createRenderer(
  options: Pick<ConsumeOptions, 'delimiter' | 'format' | 'json' | 'keySeparator' | 'null' | 'C' | 'topic'>,
  { isTty = false }: { readonly isTty?: boolean } = {},
): ParsedConsumeOptions['render'] {
  const namesJson = options.format !== undefined && isJsonFormat(options.format)
  const choices = [
    options.format !== undefined && !(namesJson && options.json === true) && '--format',
    options.json === true && '--json',
    options.keySeparator !== undefined && '--key-separator',
  ].filter((flag) => flag !== false)
  if (choices.length > 1)
    throw new UsageError(`${choices[0]} and ${choices[1]} both say how a record is written; use one of them`)
  if (options.json === true || namesJson) {
    return (records) => {
      const lines = records.map((record) => `${JSON.stringify(recordToJson(record))}\n`).join('')
      return Buffer.from(isTty ? printable(lines) : lines)
    }
  }
  const isKcat = options.C === true || options.topic !== undefined
  const nullText = options.null !== true ? 'never' : isKcat ? 'also for empty' : 'for null'
  const format = options.format === undefined ? plainFormat(options) : parseFormat(options.format)
  return (records) =>
    Buffer.concat(records.map((record) => format(record, nullText, isTty ? printableBytes : undefined)))
}

function plainFormat(options: Pick<ConsumeOptions, 'delimiter' | 'keySeparator'>): RecordFormat {
  const delimiter = parseDelimiter(options.delimiter, '--delimiter')
  if (options.keySeparator === undefined)
    return ({ value }, nullText, show = noEscaping) =>
      Buffer.concat([show(orNull(value, nullText)), delimiter])
  const separator = parseDelimiter(options.keySeparator, '--key-separator')
  return ({ key, value }, nullText, show = noEscaping) =>
    Buffer.concat([show(orNull(key, nullText)), separator, show(orNull(value, nullText)), delimiter])
}
