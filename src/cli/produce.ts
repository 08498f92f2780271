// `vltava produce` sends records from its arguments, a file or standard input. This file checks the options, and records/produce-input.ts
// reads the input. Normally each record is sent on its own (records/produce-run.ts). With an id or a condition, the whole input is one
// "append", which is stored completely or not at all (records/append-run.ts). A key's "version" identifies its latest record.
// With --input json, the input can be what `consume --json` has read from a source topic. The topic that is written is then the "copy".
import type { Command } from 'commander'
import { duration } from '../base/display.ts'
import { DURATION_FORMS, parseDurationMs } from '../base/units.ts'
import type { Client } from '../client/client.ts'
import { parseVersion } from '../client/keys/versions.ts'
import type { Delayed } from '../client/producer/timer-record.ts'
import type { AppendOptions } from '../client/typed/keys/key-options.ts'
import type { CompressionType } from '../formats/record/batch-format.ts'
import { toVltavaError } from '../model/errors.ts'
import { APPEND_TIMEOUT_MAX_MS, ID_MAX_BYTES, KEY_INDEX } from '../model/keys.ts'
import { TIMER_DELAY_MAX_MS } from '../model/limits.ts'
import { runAppend } from './records/append-run.ts'
import { InputBytes } from './records/input-bytes.ts'
import {
  checkRecordArguments,
  headerWarnings,
  type InputFlags,
  type InputOptions,
  parseInputFlags,
} from './records/input-checks.ts'
import {
  hasNewHistory,
  historyOf,
  LineSelection,
  parseLinesOption,
  type WantedLines,
} from './records/line-selection.ts'
import { readInput } from './records/produce-input.ts'
import { ProduceRun } from './records/produce-run.ts'
import {
  INPUT_FORMAT_ADVICE,
  keyProperties,
  NO_SCHEMAS,
  parseTokenOption,
  RECORD_SPELLINGS,
} from './records/record-options.ts'
import type { InputRecords } from './records/record-reader.ts'
import {
  hasHistory,
  IdKeepingSender,
  noticingIds,
  type Placement,
  placedInCopy,
  refusingPendingErasures,
} from './records/topic-copy.ts'
import { UnknownRecords } from './records/unknown-records.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { collectRepeatedOption } from './terminal/repeated-options.ts'
import {
  CONNECTION_SPELLINGS,
  clientProperties,
  PROPERTY_FLAGS,
  type Spellings,
  withSpellings,
} from './terminal/spellings.ts'
import { printToStderr, type Terminal, UsageError, wallMs } from './terminal/terminal.ts'
import {
  ABSOLUTE_TIME_FORMATS_HELP,
  COMPRESSION_OPTION,
  checkTimerId,
  parseAcks,
  parseCompression,
  parseId,
  parseInteger,
  parseQuantity,
  parseTime,
} from './terminal/text-options.ts'

const APPEND_TIMEOUT_DEFAULT_MS = 120_000

interface ProduceOptions extends CommonOptions, InputFlags {
  readonly acks: string
  readonly compression: string
  readonly partition?: string
  readonly deliveryTimeout?: string
  readonly dependsOn?: string
  readonly printToken?: boolean
  readonly delay?: string
  readonly at?: string
  readonly timerId?: string
  readonly id?: string
  readonly keepIds?: boolean
  readonly ifVersion?: string
  readonly ifAbsent?: boolean
  readonly ifEndOffset?: string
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

function withInputOptions(command: Command): Command {
  return command
    .option('-f, --file <file>', 'read this file instead of standard input; gzip is decompressed')
    .option(
      '--input <form>',
      'what a record is: text, a line; csv, a row, stored as a JSON object; objects, a JSON line or an element of a JSON array; json, a record as "consume --json" prints it; bytes, a line with every byte kept; whole, the whole input (default: csv for a .csv or .tsv file, objects for a .json, .jsonl or .ndjson file, otherwise lines)',
    )
    .option('-k, --key <text>', 'the key of all records')
    .option('-K, --key-separator <text>', 'the separator between key and value; a line without it has no key')
    .option('--key-field <name>', 'the CSV column or JSON field that has the key, such as id or user.id')
    .option(
      '--timestamp-field <name>',
      'the CSV column or JSON field that has the timestamp, as an ISO time (local without a zone) or as seconds or milliseconds since 1970',
    )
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
      'the separator between records; supports the escapes \\n \\t \\r \\0 \\xHH (default: \\n)',
    )
    .option(
      '--lines <ranges>',
      'send only the records that begin on these lines, such as 7,19-21,5001-; a run that fails prints the value that continues it',
    )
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

/**
 * The flags that send the whole input as one append. An id makes it safe to repeat, and a condition makes it depend on the key's version or
 * the partition's end offset.
 */
function withAppendOptions(command: Command): Command {
  return command
    .option(
      '--id <id>',
      'store the input only if the log has no append with this key and id; with an id or a condition, all records need the same key, all or none are stored, and the new version is printed',
    )
    .option(
      '--keep-ids',
      'with --input json and an indexed topic: remember the id of each copied record that has one; such records get new timestamps',
    )
    .option(
      '--if-version <version>',
      'store the input only if its key has this version (see "get --json"); otherwise exit with 3',
    )
    .option('--if-absent', 'store the input only if its key has no value; otherwise exit with 3')
    .option(
      '--if-end-offset <offset>',
      'store the input only if its partition ends at this offset; otherwise exit with 3',
    )
}

const PRODUCER_PROPERTIES = clientProperties({
  'acks, request.required.acks': { option: '--acks' },
  'compression.codec, compression.type': { option: '--compression' },
  'message.timeout.ms, delivery.timeout.ms': { option: '--delivery-timeout' },
  'enable.idempotence': {
    values: { true: { '--acks': 'all' } },
    otherwise: 'there is no option for it; the producer is idempotent unless --acks is 0 or 1',
  },
  partitioner: {
    values: { murmur2_random: {} },
    otherwise: 'keys are always hashed with murmur2; --partition chooses a partition',
  },
  'transactional.id': { otherwise: 'there is no option for transactions; they need the client library' },
})

// The options of kcat, rpk and Kafka's tools that this command knows without listing them in its help. Each is an alias, is ignored, is
// translated into the command's own options, or is refused with the given advice.
const PRODUCE_SPELLINGS: Spellings = {
  aliases: {
    '--tombstone': '--null',
    '--compression-codec': '--compression',
    '--request-required-acks': '--acks',
  },
  ignored: ['-P'],
  translated: {
    [PROPERTY_FLAGS]: PRODUCER_PROPERTIES,
    '--producer-property, --command-property <name=value>': PRODUCER_PROPERTIES,
    '--property, --reader-property <name=value>': keyProperties(
      'parse.key',
      'use --key-separator, --header, --null or --input json',
    ),
    // In kcat, -l takes no value and the file is an argument, so another option may stand between them.
    '-l <file>': ([file, ...others]) => {
      if (file!.startsWith('-') || others.length > 0) throw new UsageError('-l: use --file <file>')
      return { '--file': file!, '--input': 'bytes' }
    },
  },
  refused: {
    '-C, -G': 'use "vltava consume"',
    '--format': INPUT_FORMAT_ADVICE,
    '-J': 'use --input json to read JSON records, or --json to print the summary as JSON',
    '-o, --output-format': 'the command prints only a summary; --json prints it as JSON',
    '-c': 'use --lines, as in --lines 1-10',
    '-T': 'there is no such option; copy the input with "tee"',
    '--allow-auto-topic-creation':
      'create the topic first, with "vltava topic create <topic> --if-not-exists"',
    '--schema-id, --schema-key-id, --schema-type, --schema-key-type': NO_SCHEMAS,
    '--sync, --batch-size, --timeout, --max-message-bytes': 'there is no such option',
  },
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
  const append = parseAppendFlags(options, acks)
  if (input.timestampField !== undefined && (append ?? delayed) !== null)
    throw new UsageError(
      'a record with an id, a condition or a delay gets a new timestamp; leave out --timestamp-field',
    )
  const isCopy =
    input.form === 'json' && acks === 'all' && append === null && delayed === null && partition === undefined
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

/** @returns null for records that are published at once */
function parseDelayFlags({ delay, at, timerId }: ProduceOptions, nowMs: number): Delayed | null {
  if (delay !== undefined && at !== undefined) throw new UsageError('give --delay or --at, not both')
  if (timerId !== undefined) checkTimerId(timerId)
  if (delay !== undefined) return { delay: parseDelay(delay), timerId }
  if (at !== undefined) return { at: parseAt(at, nowMs), timerId }
  if (timerId !== undefined) throw new UsageError('--timer-id needs --delay or --at')
  return null
}

/** Requires a unit, because a plain number could be meant as seconds. */
function parseDelay(text: string): number {
  const delayMs = parseDurationMs(text)
  if (delayMs !== null && delayMs <= TIMER_DELAY_MAX_MS) return delayMs
  throw new UsageError(
    `--delay: must be ${DURATION_FORMS}, at most ${duration(TIMER_DELAY_MAX_MS)}, got ${JSON.stringify(text)}`,
  )
}

function parseAt(given: string, nowMs: number): number {
  const text = given.replace(/^@/, '')
  const got = `got ${JSON.stringify(given)}`
  // Other commands read a duration as a time ago, which would publish the records at once.
  if (parseDurationMs(text) !== null)
    throw new UsageError(`--at: must be a point in time, ${got}; for a length of time, use --delay`)
  const dueMs = parseTime(text, nowMs)
  if (dueMs === null) throw new UsageError(`--at: must be ${ABSOLUTE_TIME_FORMATS_HELP}, ${got}`)
  if (dueMs - nowMs > TIMER_DELAY_MAX_MS)
    throw new UsageError(`--at: may be at most ${duration(TIMER_DELAY_MAX_MS)} ahead, ${got}`)
  return dueMs
}

/** Returns null for a plain produce. */
function parseAppendFlags(flags: ProduceOptions, acks: 'all' | 1 | 0): AppendOptions | null {
  const { id, ifVersion, ifAbsent, ifEndOffset } = flags
  const conditions = [ifVersion, ifAbsent, ifEndOffset].filter((flag) => flag !== undefined)
  if (id === undefined && conditions.length === 0) return null
  if (conditions.length > 1)
    throw new UsageError('use only one of --if-version, --if-absent and --if-end-offset')
  if (acks !== 'all') throw new UsageError('an id or a condition needs --acks all')
  if (flags.compression !== 'none')
    throw new UsageError('records with an id or a condition are sent uncompressed; leave out --compression')
  if (flags.delay !== undefined || flags.at !== undefined)
    throw new UsageError('a delayed record takes no id or condition; leave out --delay and --at')
  if (id !== undefined && (id === '' || Buffer.byteLength(id) > ID_MAX_BYTES))
    throw new UsageError(`--id: must have 1 to ${ID_MAX_BYTES} bytes, got ${Buffer.byteLength(id)}`)
  return { ...(id !== undefined && { id }), ...parseCondition(flags) }
}

function parseCondition({ ifVersion, ifAbsent, ifEndOffset }: ProduceOptions): AppendOptions {
  if (ifEndOffset !== undefined)
    return {
      ifEndOffset: parseInteger(ifEndOffset, {
        option: '--if-end-offset',
        min: 0,
        max: Number.MAX_SAFE_INTEGER,
      }),
    }
  if (ifVersion === undefined) return ifAbsent === true ? { ifVersion: null } : {}
  try {
    parseVersion(ifVersion)
    return { ifVersion }
  } catch (error) {
    throw new UsageError(
      `--if-version: ${toVltavaError(error).message} For a key without a value, use --if-absent.`,
    )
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

/**
 * With --lines, a run continues one that failed. `wanted.doubt` then has the lines that were in flight, which are looked up in the topic
 * first, so that none is stored twice. `history` changes if the topic is created again or the cluster is recovered, which may have lost the
 * earlier run's records.
 */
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
  const recordOptions = JSON.stringify([options.header, partition, options.timestampField])
  const lines = new LineSelection(wanted, recordOptions, history)
  const canLookUpRecords =
    acks === 'all' && sending.append === null && sending.delayed === null && options.keepIds === undefined
  const unknownRecords = canLookUpRecords ? new UnknownRecords(described) : undefined
  if (wanted.doubt !== null && !canLookUpRecords)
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
    printsToken: options.printToken,
  })
  // Asked when the input has the erasure of a key. The flushes make the records that this run has sent count too.
  const isInCopy = async (key: Uint8Array): Promise<boolean> => {
    await idSender?.flush()
    await producer.flush()
    return await hasHistory(client, topic, key)
  }
  // `refusingPendingErasures` throws at such an erasure if the copy has records of the key, because the copy does not repeat erasures.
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
