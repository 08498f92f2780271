// `vltava produce` sends records from its arguments, a file or standard input. This file checks the options, and records/produce-input.ts
// reads the input. Normally each record is sent on its own (records/produce-run.ts). With an id or a condition, the whole input is one
// "append", which is stored completely or not at all (records/append-run.ts).
import type { Command } from 'commander'
import type { Client } from '../client/client.ts'
import type { Delayed } from '../client/producer/timer-record.ts'
import type { AppendOptions } from '../client/typed/keys/key-options.ts'
import type { CompressionType } from '../formats/record/batch-format.ts'
import { APPEND_TIMEOUT_MAX_MS, KEY_INDEX } from '../model/keys.ts'
import { type AppendFlags, parseAppendFlags, withAppendOptions } from './records/append-options.ts'
import { runAppend } from './records/append-run.ts'
import { type Placement, placedInCopy } from './records/copy-partitions.ts'
import { type DelayFlags, parseDelayFlags } from './records/delay-options.ts'
import { hasHistory, IdKeepingSender, noticingIds, refusingPendingErasures } from './records/indexed-copy.ts'
import { InputBytes } from './records/input-bytes.ts'
import { checkRecordArguments } from './records/input-mistakes.ts'
import {
  headerWarnings,
  type InputFlags,
  type InputOptions,
  parseInputFlags,
  withInputOptions,
} from './records/input-options.ts'
import { LineSelection } from './records/line-selection.ts'
import { parseLinesOption, type WantedLines } from './records/lines-option.ts'
import { readInput } from './records/produce-input.ts'
import { ProduceRun } from './records/produce-run.ts'
import type { InputRecords } from './records/record-reader.ts'
import { PRODUCE_SPELLINGS, RECORD_SPELLINGS } from './records/record-spellings.ts'
import { ConsistencyTokenBuilder, parseTokenOption } from './records/tokens.ts'
import { hasNewHistory, historyOf } from './records/topic-history.ts'
import { UnknownRecords } from './records/unknown-records.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { CONNECTION_SPELLINGS, withSpellings } from './terminal/spellings.ts'
import { printToStderr, type Terminal, UsageError, wallMs } from './terminal/terminal.ts'
import {
  COMPRESSION_OPTION,
  parseAcks,
  parseCompression,
  parseId,
  parseQuantity,
} from './terminal/text-options.ts'

const APPEND_TIMEOUT_DEFAULT_MS = 120_000

interface ProduceOptions extends CommonOptions, InputFlags, DelayFlags, AppendFlags {
  readonly acks: string
  readonly compression: string
  readonly partition?: string
  readonly deliveryTimeout?: string
  readonly dependsOn?: string
  readonly printToken?: boolean
}

export function addProduceCommand(command: Command, run: RunAction): void {
  command
    .argument('<topic>', 'the name of the topic')
    .argument('[records...]', 'the records to send; without any, they are read from --file or standard input')
  withInputOptions(withConnectionOptions(command))
    .option(
      '--acks <level>',
      'the acknowledgement level: all waits until every in-sync replica has the record on disk, 1 until the leader has written it, and 0 does not wait',
      'all',
    )
    .option(...COMPRESSION_OPTION)
    .option(
      '-p, --partition <index>',
      'send all records to this partition; with --input json, "key" places each key by its hash, and "source" keeps its partition',
    )
  withAppendOptions(withDeliveryOptions(command))
    .option('--json', 'print the summary as one JSON object on standard output')
    .addHelpText(
      'after',
      examples(
        "vltava produce orders 'first record' 'second record'",
        'vltava produce orders --file orders.txt --key-separator : -H source=import',
        'vltava produce orders --file orders.csv.gz --key-field id --timestamp-field created',
        'vltava consume orders -e --json | vltava produce orders-copy --input json',
        "vltava produce emails --delay 10m --timer-id reminder-42 'your cart is waiting'",
        'vltava produce accounts --key ada --if-absent 100',
      ),
    )
    .action(run(produce))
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
  readonly placement: Placement | undefined
  readonly dependsOn: string | undefined
  readonly delayed: Delayed | null
  readonly append: AppendOptions | null
  readonly input: InputOptions
}

function parseProduceOptions(options: ProduceOptions): ParsedOptions {
  const { deliveryTimeout } = options
  const input = parseInputFlags(options)
  const placement =
    options.partition === 'key' || options.partition === 'source' ? options.partition : undefined
  if (placement !== undefined && input.form !== 'json')
    throw new UsageError(`--partition ${placement} needs --input json`)
  // In kcat and rpk, -1 leaves the choice to the partitioner.
  const partition = options.partition === '-1' || placement !== undefined ? undefined : options.partition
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
  if (input.timestampField !== undefined && (append ?? delayed) !== null)
    throw new UsageError(
      'a record with an id, a condition or a delay gets a new timestamp; leave out --timestamp-field',
    )
  const isCopy = input.form === 'json' && acks === 'all' && (append ?? delayed ?? partition) === undefined
  if (options.keepIds === true && !isCopy)
    throw new UsageError(
      '--keep-ids needs --input json and --acks all, and takes no --id, --partition, condition or delay',
    )
  return {
    append,
    delayed,
    input,
    placement,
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
  }
}

async function produce(
  topic: string,
  records: readonly string[],
  options: ProduceOptions,
  terminal: Terminal,
): Promise<number> {
  if (options.topic !== undefined && records.length > 0)
    throw new UsageError(
      'with -t or --topic, give one topic and no arguments, since kcat would read those as files. Use --file <file> to send the lines of a file, with --input whole to send it as one record, or "vltava produce <topic> <records...>" to send the arguments',
    )
  const parsed = parseProduceOptions(options)
  const { delayed } = parsed
  const source = await InputBytes.of(options.file, terminal.stdin)
  terminal.interrupted.addEventListener('abort', () => source.close(), { once: true })
  const wanted = await parseLinesOption(options.lines)
  if (records.length > 0 && parsed.input.form === 'csv')
    throw new UsageError('--input csv reads a --file or standard input, and takes no records as arguments')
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
  return withClient(options, terminal, (client) =>
    send(client, { ...parsed, topic, records, options, terminal, source, wanted }),
  )
}

interface Sending extends ParsedOptions {
  readonly topic: string
  readonly records: readonly string[]
  readonly options: ProduceOptions
  readonly terminal: Terminal
  readonly source: InputBytes
  readonly wanted: WantedLines
}

async function send(client: Client, sending: Sending): Promise<number> {
  const { topic, options, terminal, acks, compression, deliveryTimeoutMs, partition, dependsOn, wanted } =
    sending
  // Describe the topic first, so that a wrong topic or address gives one error instead of one per record.
  const described = await client.admin.describeTopic(topic)
  const { partitions, configs } = described
  if (partition !== undefined && partition >= partitions.length)
    throw new UsageError(
      `--partition: topic ${topic} has partitions 0 to ${partitions.length - 1}, got ${partition}`,
    )
  const isIndexed = configs[KEY_INDEX] === 'true'
  if (options.keepIds === true && !isIndexed)
    throw new UsageError(`--keep-ids: topic ${topic} has no key index; create the copy with --key-index`)
  const input = recordsToSend(client, sending, { partitionsCount: partitions.length, isIndexed })
  const history = historyOf(client, described)
  const lines = new LineSelection(wanted, {
    recordOptions: JSON.stringify([options.header, partition, options.timestampField]),
    history,
  })
  const isPlain = acks === 'all' && (sending.append ?? sending.delayed ?? options.keepIds) === undefined
  const unknownRecords = isPlain ? new UnknownRecords(described) : undefined
  if (wanted.doubt !== null && !isPlain)
    throw new UsageError('--lines: the file is from a run with other options; repeat that command')
  if (wanted.doubt !== null) {
    printToStderr(
      terminal,
      "Looking for the earlier run's last records, once the topic has committed what it has.",
    )
    await unknownRecords!.lookUp(client, wanted.doubt)
  }
  const timeout = deliveryTimeoutMs ?? APPEND_TIMEOUT_DEFAULT_MS
  const isJson = options.json === true
  if (sending.append !== null)
    return runAppend(
      client,
      { topic, options: { ...sending.append, partition, dependsOn, timeout }, input, lines, isJson },
      terminal,
    )
  const producer = client.producer({
    acks,
    compression,
    ...(deliveryTimeoutMs === null ? {} : { deliveryTimeoutMs }),
  })
  const idSender = options.keepIds ? new IdKeepingSender(client, topic, producer, timeout) : undefined
  const run = new ProduceRun({
    ...sending,
    lines,
    hasNewHistory: sending.records.length > 0 ? undefined : () => hasNewHistory(client, described, history),
    unknownRecords,
    producer,
    idSender,
    verb: acks === 0 ? 'sent' : 'acknowledged',
    isJson,
    tokenBuilder: options.printToken === true ? new ConsistencyTokenBuilder() : undefined,
  })
  const isInCopy = async (key: Uint8Array): Promise<boolean> => {
    await idSender?.flush()
    await producer.flush()
    return await hasHistory(client, topic, key)
  }
  return run.run(isIndexed ? refusingPendingErasures(input, isInCopy) : input)
}

function recordsToSend(
  client: Client,
  { topic, records, options, terminal, source, input, partition, placement, append }: Sending,
  { partitionsCount, isIndexed }: { readonly partitionsCount: number; readonly isIndexed: boolean },
): InputRecords {
  const notes = new Set<string>()
  const onNote = (note: string): void => {
    if (!notes.has(note)) printToStderr(terminal, note)
    notes.add(note)
  }
  if (records.length === 0 && options.file === undefined && terminal.isInputTty)
    onNote('Type one record on each line. Ctrl-D ends the input.')
  const read = readInput(records.length > 0 ? records : source, input, onNote)
  if (input.form !== 'json' || partition !== undefined) return read
  // A topic with a key index takes each key only in the partition of its hash.
  const placed = placedInCopy(read, {
    client,
    topic,
    partitionsCount,
    placement: isIndexed ? 'key' : placement,
    onNote,
  })
  if (!isIndexed || options.keepIds === true || append !== null) return placed
  return noticingIds(placed, () =>
    onNote('The records have ids, which the copy remembers only with --keep-ids.'),
  )
}
