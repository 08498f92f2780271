// `vltava produce` sends records from its arguments, a file or standard input. This file checks the options and decodes the input. Normally
// each record is sent on its own (records/produce-run.ts). With an id or a condition, the whole input is one "append", which is stored
// completely or not at all (records/append-run.ts).
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import type { Command } from 'commander'
import type { ProducerHeader } from '../client/common/records.ts'
import type { Delayed } from '../client/producer/timer-record.ts'
import type { AppendOptions } from '../client/typed/keys/key-options.ts'
import type { CompressionType } from '../formats/record/batch-format.ts'
import type { VltavaError } from '../model/errors.ts'
import { APPEND_TIMEOUT_MAX_MS, KEY_INDEX } from '../model/keys.ts'
import { type AppendFlags, parseAppendFlags, withAppendOptions } from './records/append-options.ts'
import { runAppend } from './records/append-run.ts'
import { type DelayFlags, parseDelayFlags } from './records/delay-options.ts'
import {
  hasHistory,
  IdKeepingSender,
  partitionedByKey,
  refusingPendingErasures,
} from './records/indexed-copy.ts'
import { checkedInput, checkRecordArguments, headerWarnings, parseHeader } from './records/input-mistakes.ts'
import { withLfLineEnds } from './records/line-ends.ts'
import { ProduceRun } from './records/produce-run.ts'
import { type RecordReader, recordReader } from './records/record-reader.ts'
import { INPUT_FORMAT_ADVICE, PRODUCE_SPELLINGS, RECORD_SPELLINGS } from './records/record-spellings.ts'
import { ConsistencyTokenBuilder, parseTokenOption } from './records/tokens.ts'
import { stripBom } from './terminal/bom-text.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import { CONNECTION_SPELLINGS } from './terminal/common-spellings.ts'
import { describeArguments, examples } from './terminal/help-text.ts'
import { withSpellings } from './terminal/option-alias.ts'
import { collectRepeatedOption } from './terminal/repeated-options.ts'
import { printToStderr, type RunAction, type Terminal, UsageError, wallMs } from './terminal/terminal.ts'
import {
  COMPRESSION_OPTION,
  parseAcks,
  parseCompression,
  parseDelimiter,
  parseId,
  parseQuantity,
} from './terminal/text-options.ts'

const APPEND_TIMEOUT_DEFAULT_MS = 120_000

interface ProduceOptions extends CommonOptions, DelayFlags, AppendFlags {
  /** The values of kcat's -t, which are also among the arguments. */
  readonly topic?: readonly string[]
  /** kcat's -P, which selects its producer mode. */
  readonly P?: boolean
  readonly file?: string
  readonly input?: string
  readonly acks: string
  readonly compression: string
  readonly key?: string
  readonly keySeparator?: string
  readonly header: readonly string[]
  readonly null?: boolean
  readonly delimiter: string
  readonly partition?: string
  readonly deliveryTimeout?: string
  readonly dependsOn?: string
  readonly printToken?: boolean
}

export function addProduceCommand(command: Command, terminal: Terminal, run: RunAction): void {
  withConnectionOptions(
    describeArguments(
      command,
      'the name of the topic',
      'the records to send; without any, they are read from --file or standard input',
    ),
  )
    .option('-f, --file <file>', 'read this file instead of standard input')
    .option(
      '--input <form>',
      'the input format: lines end with LF or CRLF unless it is bytes, which keeps every carriage return; text also removes a byte-order mark and converts UTF-16 to UTF-8; json reads records as "consume --json" prints them, one per line or in an array (default: text with --file, otherwise lines that are not decoded)',
    )
    .option(
      '--acks <level>',
      'the acknowledgement level: all waits until every in-sync replica has the record on disk, 1 until the leader has written it, and 0 does not wait',
      'all',
    )
    .option(...COMPRESSION_OPTION)
    .option('-k, --key <text>', 'the key of all records')
    .option('-K, --key-separator <text>', 'the separator between key and value; a line without it has no key')
    .option(
      '-H, --header <name=value>',
      'a header of all records; may be repeated',
      collectRepeatedOption,
      [],
    )
    .option(
      '-Z, --null',
      'send null for an empty key or value; a null value deletes a key of a compacted topic',
    )
    .option(
      '--delimiter <text>',
      'the separator between records; supports the escapes \\n \\t \\r \\0 \\xHH',
      '\\n',
    )
    .option('-p, --partition <index>', 'send all records to this partition')
  withAppendOptions(withDeliveryOptions(command))
    .option('--json', 'print the summary as one JSON object on standard output')
    .addHelpText(
      'after',
      examples(
        "vltava produce orders 'first record' 'second record'",
        'vltava produce orders --file orders.txt --key-separator : -H source=import',
        'vltava consume orders -e --json | vltava produce orders-copy --input json',
        "vltava produce emails --delay 10m --timer-id reminder-42 'your cart is waiting'",
        'vltava produce accounts --key ada --if-absent 100',
      ),
    )
    .action((topic: string, records: readonly string[], options: ProduceOptions) =>
      run(() => produce({ topic, records, options, terminal })),
    )
  withSpellings(command, CONNECTION_SPELLINGS, RECORD_SPELLINGS, PRODUCE_SPELLINGS)
}

function withDeliveryOptions(command: Command): Command {
  return command
    .option(
      '--delay <duration>',
      'publish the records after this time, such as 10m, in any order and with new timestamps; prints the id of each timer',
    )
    .option('--at <time>', 'like --delay, but at a time such as 2026-12-10T09:30 (local without a zone)')
    .option('--timer-id <id>', 'the id of a single delayed record; it replaces a pending timer with this id')
    .option(
      '--delivery-timeout <ms>',
      'the time limit for delivering a record, including retries, such as 30s; a plain number is in milliseconds (default: 2m)',
    )
    .option(
      '--print-token',
      'print a consistency token for the acknowledged records, for --depends-on and "consume --after"',
    )
    .option(
      '--depends-on <token>',
      'a consistency token for the records that these depend on; "consume --causal" prints those first',
    )
}

interface ParsedOptions {
  readonly acks: 'all' | 1 | 0
  readonly compression: CompressionType
  readonly partition: number | undefined
  readonly deliveryTimeoutMs: number | null
  readonly delimiter: Uint8Array
  readonly dependsOn: string | undefined
  readonly delayed: Delayed | null
  readonly append: AppendOptions | null
  readonly read: RecordReader
}

function parseProduceOptions(options: ProduceOptions): ParsedOptions {
  const { input, deliveryTimeout } = options
  // In kcat and rpk, -1 leaves the choice to the partitioner.
  const partition = options.partition === '-1' ? undefined : options.partition
  if (input !== undefined && !['bytes', 'text', 'json'].includes(input))
    throw new UsageError(`--input: must be bytes, text or json, got ${JSON.stringify(input)}`)
  if (options.key !== undefined && options.keySeparator !== undefined)
    throw new UsageError('--key gives all records one key and --key-separator each its own; use one of them')
  const delimiter = parseDelimiter(options.delimiter, '--delimiter')
  const acks = parseAcks(options.acks)
  if (acks === 0 && options.printToken === true)
    throw new UsageError('--print-token needs acknowledgements; use --acks 1 or all')
  const delayed = parseDelayFlags(options, wallMs())
  if (delayed !== null && options.printToken === true)
    throw new UsageError(
      '--print-token needs offsets, which delayed records get only when they are published',
    )
  const compression = parseCompression(options.compression)
  const append = parseAppendFlags(options, { acks, compression })
  const isCopy = input === 'json' && acks === 'all' && (append ?? delayed ?? partition) === undefined
  if (options.keepIds === true && !isCopy)
    throw new UsageError(
      '--keep-ids needs --input json and --acks all, and takes no --id, --partition, condition or delay',
    )
  return {
    append,
    delayed,
    delimiter,
    acks,
    dependsOn: parseTokenOption(options.dependsOn, '--depends-on'),
    compression,
    partition: partition === undefined ? undefined : parseId(partition, '--partition'),
    deliveryTimeoutMs:
      deliveryTimeout === undefined
        ? null
        : parseQuantity(deliveryTimeout, {
            option: '--delivery-timeout',
            unit: 'ms',
            min: 100,
            max: append === null ? 86_400_000 : APPEND_TIMEOUT_MAX_MS,
          }),
    read: recordReader({
      isJson: input === 'json',
      delimiter,
      key: options.key === undefined ? null : Buffer.from(options.key),
      keySeparator:
        options.keySeparator === undefined ? null : parseDelimiter(options.keySeparator, '--key-separator'),
      headers: options.header.map((pair): ProducerHeader => {
        const { name, value } = parseHeader(pair)
        return { key: name, value }
      }),
      emptyIsNull: options.null === true,
      // kcat skips an empty line, so a command line that was written for it must not turn one into a tombstone.
      skipsEmptyLines: options.null === true && (options.P === true || options.topic !== undefined),
    }),
  }
}

interface ProduceCommand {
  readonly topic: string
  readonly records: readonly string[]
  readonly options: ProduceOptions
  readonly terminal: Terminal
}

async function produce(command: ProduceCommand): Promise<number> {
  const { topic, records, options, terminal } = command
  if (options.topic !== undefined && records.length > 0)
    throw new UsageError(
      'with -t or --topic, give one topic and no arguments, since kcat would read those as files. Use --file <file> to send the lines of a file, or "vltava produce <topic> <records...>" to send the arguments',
    )
  const parsed = parseProduceOptions(options)
  const { acks, compression, deliveryTimeoutMs, partition, delayed } = parsed
  if (options.file !== undefined) await checkReadable(options.file)
  if (records.length > 0 && options.file !== undefined)
    throw new UsageError('give records on the command line or in a --file, not both')
  if (records.length > 1 && options.timerId !== undefined)
    throw new UsageError('--timer-id names one record; each further one would replace it')
  await checkRecordArguments(records)
  for (const warning of headerWarnings(options.header)) printToStderr(terminal, warning)
  if (typeof delayed?.at === 'number' && delayed.at <= wallMs())
    printToStderr(
      terminal,
      `${new Date(delayed.at).toISOString()} has passed, so the records are published at once.`,
    )
  return withClient(options, terminal, async (client) => {
    // Describe the topic first, so that a wrong topic or address gives one error instead of one per record.
    const described = await client.admin.describeTopic(topic)
    if (partition !== undefined && partition >= described.partitions.length) {
      throw new UsageError(
        `--partition: topic ${topic} has partitions 0 to ${described.partitions.length - 1}, got ${partition}`,
      )
    }
    const isIndexed = described.configs[KEY_INDEX] === 'true'
    if (options.keepIds === true && !isIndexed)
      throw new UsageError(`--keep-ids: topic ${topic} has no key index; create the copy with --key-index`)
    const input =
      isIndexed && options.input === 'json' ? readCopy(command, parsed) : readInput(command, parsed)
    if (parsed.append !== null) {
      const append = {
        ...parsed.append,
        partition,
        dependsOn: parsed.dependsOn,
        timeout: deliveryTimeoutMs ?? APPEND_TIMEOUT_DEFAULT_MS,
      } as const
      return runAppend(client, { topic, options: append, input, isJson: options.json === true }, terminal)
    }
    const producer = client.producer({
      acks,
      compression,
      ...(deliveryTimeoutMs === null ? {} : { deliveryTimeoutMs }),
    })
    const idSender = options.keepIds
      ? new IdKeepingSender(client, topic, producer, deliveryTimeoutMs ?? APPEND_TIMEOUT_DEFAULT_MS)
      : undefined
    const run = new ProduceRun({
      topic,
      partition,
      terminal,
      producer,
      idSender,
      verb: acks === 0 ? 'sent' : 'acknowledged',
      isJson: options.json === true,
      delayed,
      dependsOn: parsed.dependsOn,
      tokenBuilder: options.printToken === true ? new ConsistencyTokenBuilder() : undefined,
    })
    const isInCopy = async (key: Uint8Array): Promise<boolean> => {
      await idSender?.flush()
      await producer.flush()
      return await hasHistory(client, topic, key)
    }
    return run.run(isIndexed ? refusingPendingErasures(input, isInCopy) : input)
  })
}

/**
 * Reads JSON records that are copied into a topic with a key index, where the key decides the partition. Warns if they have ids that the
 * copy would forget.
 */
function readCopy(command: ProduceCommand, parsed: ParsedOptions): ReturnType<typeof partitionedByKey> {
  return partitionedByKey(readInput(command, parsed), () => {
    if (command.options.keepIds !== true && parsed.append === null)
      printToStderr(command.terminal, 'The records have ids, which the copy remembers only with --keep-ids.')
  })
}

async function* readInput(
  { records, options, terminal }: ProduceCommand,
  { read, delimiter }: ParsedOptions,
): ReturnType<RecordReader> {
  if (records.length > 0) {
    yield* read(records.map((record) => Buffer.from(record)))
    return
  }
  const input =
    options.file === undefined ? terminal.stdin : createReadStream(options.file, { highWaterMark: 1 << 18 })
  // A read from stdin can block forever, so destroy the stream on interrupt.
  terminal.interrupted.addEventListener('abort', () => input.destroy(), { once: true })
  if (terminal.isInputTty && options.file === undefined)
    printToStderr(terminal, 'Type one record on each line. Ctrl-D ends the input.')
  const isText = options.input === undefined ? options.file !== undefined : options.input !== 'bytes'
  const checked = checkedInput(input, { form: options.input, isText })
  // In JSON, a carriage return is whitespace.
  const hasLines = options.input !== 'json' && options.input !== 'bytes'
  const readLines: StreamReader = (bytes) => read(hasLines ? withLfLineEnds(bytes, delimiter) : bytes)
  try {
    yield* isText ? readText(checked, readLines, terminal) : readLines(checked)
  } finally {
    // Reading can stop before the end of the input, and an open pipe would keep the process alive.
    input.destroy()
  }
}

type StreamReader = (input: AsyncIterable<Uint8Array>) => ReturnType<RecordReader>

async function* readText(
  input: AsyncIterable<Uint8Array>,
  read: StreamReader,
  terminal: Terminal,
): ReturnType<RecordReader> {
  const problems: VltavaError[] = []
  yield* read(
    stripBom(input, {
      convertCrlf: false,
      onBom: (bom) => {
        if (bom !== 'UTF-8') printToStderr(terminal, `The text is ${bom}; its records are stored as UTF-8.`)
      },
      onTruncated: (problem) => problems.push(problem),
    }),
  )
  // If the input ended mid-character, throw only now, so that its last line has still been sent.
  for (const problem of problems) throw problem
}

async function checkReadable(file: string): Promise<void> {
  try {
    if ((await stat(file)).isDirectory()) throw new UsageError(`--file: ${file} is a directory`)
  } catch (error) {
    if (error instanceof UsageError) throw error
    const advice = /%[kv]|^json$/.test(file)
      ? `. Unlike in rpk, -f names a file, and ${INPUT_FORMAT_ADVICE}`
      : ''
    throw new UsageError(`--file: ${(error as Error).message}${advice}`)
  }
}
