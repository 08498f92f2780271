// `vltava bench produce`, `consume` and `latency` benchmark any cluster through the public client. This file has their options, prepares
// the topic and the clients, and prints the results.

import { setMaxListeners } from 'node:events'
import type { Command } from 'commander'
import { formatByteSize, formatCount, operand, plural } from '../../base/display.ts'
import { plainRate } from '../../base/units.ts'
import type { Admin } from '../../client/admin/admin.ts'
import type { Client } from '../../client/client.ts'
import type { Consumer } from '../../client/consumer/consumer.ts'
import type { Producer } from '../../client/producer/producer.ts'
import { VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { BlockedProducerReporter, ProgressLine } from '../terminal/progress.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'
import { EXIT, printToStderr, type Terminal, UsageError, write } from '../terminal/terminal.ts'
import {
  COMPRESSION_OPTION,
  parseAcks,
  parseCompression,
  parseConfigs,
  parseDuration,
  parseInteger,
  parseOptionalInteger,
  parseQuantity,
} from '../terminal/text-options.ts'
import { runConsume, runLatency, runProduce } from './bench-runs.ts'
import { BenchStats, progressText, reportText } from './bench-stats.ts'
import { BenchKeys, type BenchLimits, BenchValues, LATENCY_HEADER_BYTES } from './load.ts'

export const DEFAULT_PARTITIONS = 6

export const DEFAULT_DURATION = '10s'
/** Limits the benchmark's memory use, since each producer can buffer 32 MiB. */
export const PRODUCERS_MAX = 32

export interface BenchOptions extends CommonOptions {
  readonly records?: string
  readonly duration?: string
}

export interface WriteOptions extends BenchOptions {
  readonly size: string
  readonly keys?: string
  readonly rate?: string
  readonly producers: string
  readonly acks: string
  readonly compression: string
  readonly linger: string
  readonly partitions?: string
  readonly replicationFactor?: string
  readonly config: readonly string[]
  readonly append?: boolean
}

interface BenchCommand<Options> {
  readonly topic: string
  readonly options: Options
  readonly terminal: Terminal
}

export function addBenchCommands(bench: Command, run: RunAction): void {
  withWriteOptions(
    bench.command('produce').argument('<topic>', 'the topic to write to, which is created if it is missing'),
  )
    .description('send records, and measure the throughput and the time until they are acknowledged')
    .option(
      '--rate <count>',
      'records per second, for all producers together (default: as many as the cluster accepts)',
    )
    .addHelpText('after', examples('vltava bench produce load --size 1KiB --duration 30s'))
    .action(
      run((topic: string, options: WriteOptions, terminal: Terminal) =>
        benchWrite('produce', { topic, options, terminal }),
      ),
    )
  withRunLimitOptions(
    bench.command('consume').argument('<topic>', 'the topic to read'),
    'default: at the current end of the topic',
  )
    .description('read a topic from its beginning, and measure the throughput')
    .addHelpText('after', examples('vltava bench consume load'))
    .action(
      run((topic: string, options: BenchOptions, terminal: Terminal) =>
        benchConsume({ topic, options, terminal }),
      ),
    )
  withWriteOptions(
    bench
      .command('latency')
      .argument('<topic>', 'the topic to write to and read, which is created if it is missing'),
  )
    .description('send records at a fixed rate, and measure the time until a consumer has them')
    .option('--rate <count>', 'records per second, for all producers together', '1000')
    .addHelpText('after', examples('vltava bench latency probe --rate 5000'))
    .action(
      run((topic: string, options: WriteOptions, terminal: Terminal) =>
        benchWrite('latency', { topic, options, terminal }),
      ),
    )
}

function withRunLimitOptions(command: Command, defaultEnd: string): Command {
  return withConnectionOptions(command)
    .option('-n, --records <count>', 'stop after this many records')
    .option('-d, --duration <time>', `stop after this time, such as 30s or 2m (${defaultEnd})`)
    .option('--json', 'print one JSON object')
}

function withWriteOptions(command: Command): Command {
  return withRunLimitOptions(command, `default: ${DEFAULT_DURATION}, unless --records is given`)
    .option('-p, --partitions <count>', `partitions of a new topic (default: ${DEFAULT_PARTITIONS})`)
    .option(
      '-r, --replication-factor <count>',
      'replicas of a new topic (default: 3, or the number of brokers if less)',
    )
    .option(
      '-c, --config <name=value>',
      'a config of a new topic, such as retention.ms=1h; may be repeated',
      collectRepeatedOption,
      [],
    )
    .option('--append', 'allow writing to a topic that already has records')
    .option('-s, --size <bytes>', 'the size of each value, such as 1KiB; a plain number is in bytes', '100')
    .option('--keys <count>', 'cycle through this many distinct keys (default: no keys)')
    .option('--producers <count>', 'how many producers, each with its own connections', '1')
    .option('--acks <level>', 'the acknowledgement level: all, 1 or 0', 'all')
    .option(...COMPRESSION_OPTION)
    .option(
      '--linger <ms>',
      'how long a record waits for others to share its batch, such as 5ms; a plain number is in milliseconds',
      '0',
    )
}

function benchWrite(kind: 'produce' | 'latency', call: BenchCommand<WriteOptions>): Promise<number> {
  const { topic, options, terminal } = call
  const { load, keyCount, producerCount, producerOptions, topicSpec } = parseWriteOptions(kind, call)
  const { sizeBytes, rate } = load
  const keysText = keyCount === null ? '' : `${plural(keyCount, 'key')}, `
  const codec = options.compression === 'none' ? '' : ` in ${options.compression}`
  // Raise the listener limit: each client listens for Ctrl-C, and Node warns above ten listeners.
  setMaxListeners(2 * PRODUCERS_MAX, terminal.interrupted)
  return withClients(call, producerCount + 1, async ([reader, ...writers]) => {
    const producers = writers.map((client) => client.producer(producerOptions))
    const shape = await prepareTopic(reader!.admin, topicSpec)
    // Connect to the leaders before timing starts.
    await Promise.all(writers.map(({ admin }) => admin.describeTopic(topic)))
    const consumer = kind === 'latency' ? await openConsumer(reader!, 'end', call) : null
    const writeRun = {
      topic,
      producers,
      load,
      keys: new BenchKeys(keyCount),
      values: new BenchValues(sizeBytes),
    }
    printToStderr(
      terminal,
      `${topic}: ${plural(shape.partitions, 'partition')}, ${plural(shape.replicationFactor, 'replica')}, ${plural(producerCount, 'producer')}, ` +
        `acks ${producerOptions.acks}, ${keysText}values of ${formatByteSize(sizeBytes)}${codec}, ${rate === null ? 'full speed' : `${formatCount(rate)}/s`}`,
    )
    const settings = { sizeBytes, keys: keyCount, rate, producers: producerCount, ...producerOptions }
    return runBenchmark(call, {
      settings: { benchmark: kind, topic, ...shape, ...settings },
      completionLabel: consumer !== null ? 'read' : producerOptions.acks === 0 ? 'sent' : 'acknowledged',
      producers,
      run: (stats) =>
        consumer === null ? runProduce(writeRun, stats) : runLatency(writeRun, consumer, stats),
    })
  })
}

function parseWriteOptions(kind: 'produce' | 'latency', { topic, options }: BenchCommand<WriteOptions>) {
  const min = kind === 'latency' ? LATENCY_HEADER_BYTES : 1
  const configs = parseConfigs(options.config, '--config')
  return {
    load: {
      ...parseLimits(options.records === undefined ? { duration: DEFAULT_DURATION, ...options } : options),
      sizeBytes: parseQuantity(options.size, {
        option: '--size',
        unit: 'bytes',
        min,
        max: BATCH_ABSOLUTE_MAX_BYTES,
      }),
      rate: parseCount(options.rate && plainRate(options.rate, 'count'), '--rate', 100_000_000),
    },
    keyCount: parseCount(options.keys, '--keys', 1_000_000_000),
    producerCount: parseInteger(options.producers, { option: '--producers', min: 1, max: PRODUCERS_MAX }),
    producerOptions: {
      acks: parseAcks(options.acks),
      compression: parseCompression(options.compression),
      lingerMs: parseQuantity(options.linger, { option: '--linger', unit: 'ms', min: 0, max: 60_000 }),
    },
    topicSpec: {
      name: topic,
      partitions: parseCount(options.partitions, '--partitions', 2 ** 31 - 1),
      replicationFactor: parseCount(options.replicationFactor, '--replication-factor', 2 ** 31 - 1),
      configs,
      allowNonEmpty: options.append === true,
    },
  }
}

export function parseLimits({ records, duration }: BenchOptions): BenchLimits {
  return {
    records: parseCount(records, '--records', Number.MAX_SAFE_INTEGER) ?? Number.POSITIVE_INFINITY,
    durationMs:
      duration === undefined
        ? Number.POSITIVE_INFINITY
        : parseDuration(duration, { option: '--duration', minMs: 100, maxMs: 86_400_000 }),
  }
}

function parseCount(text: string | undefined, option: string, max: number): number | null {
  return parseOptionalInteger(text, { option, min: 1, max })
}

export interface TopicSpec {
  readonly name: string
  /** The partition count. null accepts that of an existing topic, and means DEFAULT_PARTITIONS for a new one. */
  readonly partitions: number | null
  readonly replicationFactor: number | null
  readonly configs: Readonly<Record<string, string>>
  readonly allowNonEmpty: boolean
}

/** Creates or validates the benchmark's topic, so that a mistyped name cannot flood a topic that is in use. */
export async function prepareTopic(
  admin: Admin,
  spec: TopicSpec,
): Promise<{ partitions: number; replicationFactor: number }> {
  const { name } = spec
  const { partitions, replicationFactor } = await admin.createTopic({
    name,
    configs: spec.configs,
    ifNotExists: true,
    partitions: spec.partitions ?? DEFAULT_PARTITIONS,
    ...(spec.replicationFactor !== null && { replicationFactor: spec.replicationFactor }),
  })
  const topic = await admin.describeTopic(name)
  for (const { partition, logStartOffset, logEndOffset } of spec.allowNonEmpty ? [] : topic.partitions) {
    if (logStartOffset === null || logEndOffset === null) {
      const detail = `${name}/${partition} may hold records: its leader does not respond. See "vltava topic describe ${operand(name)}".`
      throw new VltavaError('LEADER_NOT_AVAILABLE', detail)
    }
    if (logEndOffset > logStartOffset) {
      throw new UsageError(
        `topic ${name} holds records, and its consumers would get those of the benchmark; name a new topic, or give --append`,
      )
    }
  }
  const check = (option: string, given: number | string | null, found: number | string): void => {
    if (given === null || given === found) return
    throw new UsageError(
      `${option}: topic ${name} exists with ${found}, got ${given}; name a new topic, or leave the option out`,
    )
  }
  check('--partitions', spec.partitions, partitions)
  check('--replication-factor', spec.replicationFactor, replicationFactor)
  for (const [key, value] of Object.entries(spec.configs))
    check(`--config ${key}`, value, topic.configs[key] ?? 'the default')
  return { partitions, replicationFactor }
}

function benchConsume(call: BenchCommand<BenchOptions>): Promise<number> {
  const { topic, options, terminal } = call
  const limits = parseLimits(options)
  return withClient(options, terminal, async (client) => {
    const { partitions } = await client.admin.describeTopic(topic)
    if (
      partitions.every(
        ({ highWatermark, logStartOffset }) => highWatermark !== null && highWatermark === logStartOffset,
      )
    )
      throw new UsageError(
        `topic ${topic} holds no records; fill it with "vltava bench produce ${operand(topic)}"`,
      )
    return runBenchmark(call, {
      settings: { benchmark: 'consume', topic, partitions: partitions.length },
      completionLabel: 'read',
      producers: [],
      // A consumer prefetches as soon as it opens, so open it only after timing has started.
      run: async (stats) => runConsume(await openConsumer(client, 'beginning', call), limits, stats),
    })
  })
}

/** Runs the task with this many clients, and closes them afterwards. */
function withClients(
  call: BenchCommand<BenchOptions>,
  amount: number,
  task: (clients: readonly Client[]) => Promise<number>,
): Promise<number> {
  if (amount === 0) return task([])
  return withClient(call.options, call.terminal, (client) =>
    withClients(call, amount - 1, (others) => task([client, ...others])),
  )
}

async function openConsumer(
  client: Client,
  start: 'beginning' | 'end',
  { topic, terminal }: BenchCommand<BenchOptions>,
): Promise<Consumer> {
  const consumer = client.consumer({
    topic,
    from: start,
    signal: terminal.interrupted,
    onProblem: ({ partition, error }) =>
      printToStderr(terminal, `${topic}/${partition}: not readable: ${error.message}`),
  })
  await consumer.ready()
  return consumer
}

interface BenchmarkSpec {
  readonly settings: Readonly<Record<string, unknown>>
  readonly completionLabel: string
  readonly producers: readonly Producer[]
  readonly run: (stats: BenchStats) => Promise<void>
}

/** Prints the results even if the benchmark fails or is interrupted. */
async function runBenchmark(
  { options, terminal }: BenchCommand<BenchOptions>,
  { settings, completionLabel, producers, run }: BenchmarkSpec,
): Promise<number> {
  const stats = new BenchStats()
  const progress = new ProgressLine(terminal, () => progressText(stats.result()))
  const reporters = producers.map(
    (producer) => new BlockedProducerReporter(producer, (line) => progress.printLine(line)),
  )
  try {
    await run(stats)
  } finally {
    for (const shown of [...reporters, progress]) shown.end()
    const result = stats.result()
    const all = { ...settings, interrupted: terminal.interrupted.aborted, ...result }
    await write(
      terminal.stdout,
      `${options.json === true ? JSON.stringify(all) : reportText(result, completionLabel)}\n`,
    )
  }
  return terminal.interrupted.aborted ? EXIT.interrupted : EXIT.done
}
