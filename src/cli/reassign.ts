// `vltava partition reassign` moves the replicas of partitions to other brokers, like kafka-reassign-partitions.
import type { Command } from 'commander'
import { decodeText } from '../base/text-encoding.ts'
import { splitList } from '../base/text-list.ts'
import { waitingMoves } from '../client/admin/drain-plan.ts'
import type { OngoingReassignment, WantedReplicas } from '../client/admin/reassign-calls.ts'
import { parseBoundedJson } from '../model/bounded-json.ts'
import { INT32_MAX } from '../model/id-schemas.ts'
import { REASSIGNMENT_FILE_MAX_BYTES } from '../model/limits.ts'
import { readBoundedFile } from '../server/security/input-files.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { noteBrokerThrottle, parseThrottle, THROTTLE_OPTION, waitingText } from './terminal/move-options.ts'
import { formatByteSize, table } from './terminal/output.ts'
import { EXIT, printJson, printToStderr, type Terminal, UsageError } from './terminal/terminal.ts'
import { parseId, parsePartitionName } from './terminal/text-options.ts'

interface ReassignOptions extends CommonOptions {
  readonly replicas?: string
  readonly file?: string
  readonly cancel?: boolean
  readonly list?: boolean
  readonly verify?: boolean
  readonly throttle?: string
}

export function addReassignCommand(partition: Command, run: RunAction): void {
  withConnectionOptions(
    partition.command('reassign').argument('[topic/partition]', 'the topic and partition, such as orders/0'),
  )
    .description('move the replicas of partitions to other brokers, show the progress, or cancel the move')
    .option('--replicas <brokers>', 'the target brokers, comma-separated, with the preferred leader first')
    .option(
      '--file <plan.json>',
      'a JSON plan for many partitions: {"partitions":[{"topic":"orders","partition":0,"replicas":[1,2,3]}]}',
    )
    .option('--cancel', 'cancel the reassignment and return to the previous replicas')
    .option('--list', 'show the reassignments in progress')
    .option(...THROTTLE_OPTION)
    .option('--verify', 'like --list, under the name that it has in Kafka')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      examples(
        'vltava partition reassign orders/0 --replicas 2,3,4 --throttle 10MiB',
        'vltava partition reassign --list',
        'vltava partition reassign orders/0 --cancel',
      ),
    )
    .action(run(reassign))
}

async function reassign(
  name: string | undefined,
  options: ReassignOptions,
  terminal: Terminal,
): Promise<number> {
  const rate = parseThrottleOption(options)
  if (options.list === true || options.verify === true) return listReassignments(options, terminal)
  const text = options.file === undefined ? null : await readReassignmentFile(options.file)
  const wanted = parseReassignments({ ...options, name }, text)
  const results = await withClient(options, terminal, async ({ admin }) => {
    if (options.cancel !== true && options.json !== true) await noteBrokerThrottle(admin, terminal)
    return admin.reassignPartitions(wanted, { throttleBytesPerSecond: rate })
  })
  if (options.json === true) {
    const partitions = results.map(({ error, ...of }) => ({ ...of, error: error?.message ?? null }))
    const isThrottled = rate !== null && results.some(({ error }) => error === null)
    printJson(terminal, { partitions, throttle: isThrottled ? 'kept' : 'none' })
  } else {
    const done =
      options.cancel === true ? 'back to the replicas of before.' : 'the move is in progress or done.'
    for (const { topic, partition, error } of results)
      printToStderr(terminal, error?.message ?? `${topic}/${partition}: ${done}`)
  }
  return results.some(({ error }) => error !== null) ? EXIT.failed : EXIT.done
}

/** Parses --throttle into bytes per second; null if absent. It is only valid when starting a reassignment. */
export function parseThrottleOption(
  options: Pick<ReassignOptions, 'throttle' | 'list' | 'verify' | 'cancel'>,
): number | null {
  const { throttle, list: isList = false, verify: isVerify = false, cancel = false } = options
  if (isVerify && (isList || cancel))
    throw new UsageError('--verify shows the reassignments in progress; give it without --list and --cancel')
  if (throttle === undefined) return null
  if (isList || isVerify || cancel) throw new UsageError('--throttle goes with moves that begin')
  return parseThrottle(throttle)
}

async function readReassignmentFile(path: string): Promise<string> {
  try {
    return decodeText(await readBoundedFile(path, REASSIGNMENT_FILE_MAX_BYTES))
  } catch (error) {
    throw new UsageError(`--file: ${path} cannot be read: ${(error as Error).message}`)
  }
}

/** The arguments for reassigning a single partition; `name` is `<topic>/<partition>`. */
interface PartitionArgs extends Pick<ReassignOptions, 'replicas' | 'cancel'> {
  readonly name?: string | undefined
}

export function parseReassignments(args: PartitionArgs, planText: string | null): readonly WantedReplicas[] {
  const { name, replicas, cancel = false } = args
  if (planText !== null) {
    if (name !== undefined || replicas !== undefined)
      throw new UsageError('--file stands for <topic>/<partition> and --replicas; give one or the other')
    return parseReassignmentFile(planText).map((wanted) => (cancel ? { ...wanted, replicas: null } : wanted))
  }
  if (name === undefined || (replicas === undefined) === !cancel) {
    throw new UsageError(
      'give <topic>/<partition> with --replicas or --cancel, or --file <plan.json>, or --list',
    )
  }
  return [{ ...parsePartitionName(name), replicas: replicas === undefined ? null : parseBrokerIds(replicas) }]
}

function parseBrokerIds(text: string): readonly number[] {
  const ids = splitList(text)
  if (ids.length === 0) throw new UsageError('--replicas: give the ids of brokers, separated by commas')
  return ids.map((id) => parseId(id, '--replicas'))
}

function parseReassignmentFile(text: string): readonly WantedReplicas[] {
  const isIndex = (value: unknown): boolean =>
    Number.isInteger(value) && (value as number) >= 0 && (value as number) <= INT32_MAX
  const plan = parseBoundedJson(text, (problem) => new UsageError(`--file: this ${problem}`))
  const partitions = (plan as { readonly partitions?: unknown } | null)?.partitions
  if (!Array.isArray(partitions) || partitions.length === 0)
    throw new UsageError('--file: the plan needs a list "partitions" with at least one entry')
  return partitions.map((entry: unknown, i): WantedReplicas => {
    const { topic, partition, replicas } = (entry ?? {}) as Record<string, unknown>
    if (
      typeof topic !== 'string' ||
      !isIndex(partition) ||
      !Array.isArray(replicas) ||
      !replicas.every(isIndex)
    )
      throw new UsageError(
        `--file: entry ${i} needs "topic" (text), "partition" (a number from 0) and "replicas" (a list of broker ids)`,
      )
    return { topic, partition: partition as number, replicas }
  })
}

async function listReassignments(options: ReassignOptions, terminal: Terminal): Promise<number> {
  const ongoing = await withClient(options, terminal, (client) => client.admin.listReassignments())
  const isThrottled = ongoing.some(({ throttleBytesPerSecond }) => throttleBytesPerSecond !== undefined)
  if (options.json === true)
    printJson(
      terminal,
      options.verify === true ? { ongoing, throttle: isThrottled ? 'kept' : 'none' } : ongoing,
    )
  else if (ongoing.length === 0) printToStderr(terminal, 'No replicas are being moved.')
  else {
    const rows = ongoing.map((move) => [
      ...reassignmentRow(move),
      ...(isThrottled ? [throttleCell(move)] : []),
    ])
    terminal.stdout.write(
      table(`TOPIC PARTITION LEADER FROM TO ISR WAITS-FOR${isThrottled ? ' THROTTLE' : ''}`, rows),
    )
    for (const move of waitingMoves(ongoing)) printToStderr(terminal, waitingText(move))
  }
  return EXIT.done
}

function throttleCell({ throttleBytesPerSecond }: OngoingReassignment): string {
  return throttleBytesPerSecond === undefined ? '-' : `${formatByteSize(throttleBytesPerSecond)}/s`
}

/** Formats a table row. Its WAITS-FOR column lists the target replicas, except observers, that are not in the ISR yet. */
export function reassignmentRow(move: OngoingReassignment): string[] {
  const { topic, partition, leader, isr, original, target, observers } = move
  const missing = target.filter((brokerId) => !isr.includes(brokerId) && !observers.includes(brokerId))
  const shown = (brokers: readonly number[]): string => brokers.join(',') || '-'
  return [
    topic,
    String(partition),
    leader === null ? '-' : String(leader),
    ...[original, target, isr, missing].map(shown),
  ]
}
