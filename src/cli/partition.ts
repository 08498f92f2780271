// `vltava partition elect | promote | demote | reassign | accept-loss`. `demote` turns a synchronous replica into an observer, which is
// never in the ISR and so delays no write; `promote` does the reverse. The messages call a synchronous replica a "voter", which has nothing
// to do with the controllers' votes. `reassign` moves replicas to other brokers, like kafka-reassign-partitions. `accept-loss` gives up
// corrupt records.
import type { Command } from 'commander'
import { formatByteSize, plural } from '../base/display.ts'
import { splitList } from '../base/parsing.ts'
import { decodeText } from '../base/unicode.ts'
import type { Admin } from '../client/admin/admin.ts'
import { waitingMoves } from '../client/admin/drain-plan.ts'
import type { LeaderElection } from '../client/admin/elections.ts'
import type { RecordLossPlan } from '../client/admin/log-calls.ts'
import type { OngoingReassignment, WantedReplicas } from '../client/admin/reassign-calls.ts'
import type { TopicPartition } from '../client/common/records.ts'
import { parseBoundedJson } from '../model/bounded-json.ts'
import { INT32_MAX } from '../model/id-schemas.ts'
import { REASSIGNMENT_FILE_MAX_BYTES } from '../model/limits.ts'
import { readBoundedFile } from '../server/security/input-files.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { noteBrokerThrottle, parseThrottle, THROTTLE_OPTION, waitingText } from './terminal/move-options.ts'
import { table } from './terminal/output.ts'
import {
  EXIT,
  printJson,
  printLinesToStderr,
  printToStderr,
  type Terminal,
  UsageError,
} from './terminal/terminal.ts'
import { parseId, parsePartitionName } from './terminal/text-options.ts'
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
  withConnectionOptions(partition.command('elect'))
    .argument('[topic]', 'the name of the topic; omit it with --all')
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
  const addRoleCommand = (name: string, role: 'voter' | 'observer', description: string): void => {
    withConnectionOptions(partition.command(name))
      .argument('<topic/partition>', 'the topic and partition, such as orders/0')
      .description(description)
      .requiredOption('--broker <id>', 'the broker that hosts the replica')
      .addHelpText('after', examples(`vltava partition ${name} orders/0 --broker 4`))
      .action(run(changeRole.bind(null, role)))
  }
  addRoleCommand(
    'promote',
    'voter',
    'promote an observer to a voter, which joins the ISR once it has caught up',
  )
  addRoleCommand(
    'demote',
    'observer',
    'demote a replica to an observer, which replicates asynchronously and never delays a write',
  )
  addReassignCommand(partition, run)
  addAcceptLossCommand(partition, run)
}

export function parseElection(options: ElectOptions): LeaderElection {
  const { preferred = false, unclean = false } = options
  const replica = options.to === undefined ? null : parseId(options.to, '--to')
  const hasOtherChoice = unclean || replica !== null
  if ((preferred && hasOtherChoice) || (!preferred && !hasOtherChoice)) {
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
  const isValidSelection = all
    ? topic === undefined && partitions === null && election.kind === 'unclean'
    : topic !== undefined
  if (!isValidSelection)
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

interface ReassignOptions extends CommonOptions {
  readonly replicas?: string
  readonly file?: string
  readonly cancel?: boolean
  readonly list?: boolean
  readonly verify?: boolean
  readonly throttle?: string
}

export function addReassignCommand(partition: Command, run: RunAction): void {
  withConnectionOptions(partition.command('reassign'))
    .argument('[topic/partition]', 'the topic and partition, such as orders/0')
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
  const hasOneAction = cancel ? replicas === undefined : replicas !== undefined
  if (name === undefined || !hasOneAction) {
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

interface AcceptLossOptions extends CommonOptions {
  readonly offsets?: string
}

/** `accept-loss` lists the corrupt records that no replica can repair. With --offsets it gives them up for good, so that readers skip them. */
export function addAcceptLossCommand(partition: Command, run: RunAction): void {
  withConnectionOptions(partition.command('accept-loss'))
    .argument('<topic/partition>', 'the topic and partition, such as orders/0')
    .description('list corrupt records, and give up those that no replica can repair')
    .option(
      '--offsets <ranges>',
      'give up these offsets for good, as the command has listed them; without it, nothing is changed',
    )
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      examples(
        'vltava partition accept-loss orders/0',
        'vltava partition accept-loss orders/0 --offsets 120-135',
      ),
    )
    .action(
      run((name: string, options: AcceptLossOptions, terminal: Terminal) => {
        const target = parsePartitionName(name)
        return withClient(options, terminal, ({ admin }) => acceptLoss(admin, target, options, terminal))
      }),
    )
}

/** The operator confirms by repeating the listed offsets. A plain `--yes` would also accept damage that was found after the listing. */
export async function acceptLoss(
  admin: Admin,
  target: TopicPartition,
  { offsets, json }: AcceptLossOptions,
  terminal: Terminal,
): Promise<number> {
  const name = `${target.topic}/${target.partition}`
  const plan = await admin.planRecordLoss(target)
  const listed = plan.ranges.map(({ startOffset, endOffset }) => `${startOffset}-${endOffset - 1}`).join(',')
  const accepted = offsets !== undefined && listed !== ''
  if (accepted && offsets !== listed)
    throw new UsageError(
      `the corrupt offsets of ${name} are ${listed}, which differs from --offsets; nothing was changed`,
    )
  if (accepted) await admin.acceptRecordLoss(plan)
  if (json) printJson(terminal, { ...plan, accepted })
  else if (listed === '')
    printToStderr(terminal, `Broker ${plan.brokerId} knows of no corrupt records in ${name}.`)
  else if (accepted) printToStderr(terminal, `Offsets ${listed} of ${name} are gone. Readers now skip them.`)
  else printLinesToStderr(terminal, describeLoss(plan, name, listed))
  return accepted || listed === '' ? EXIT.done : EXIT.failed
}

function describeLoss(
  { brokerId, ranges, copies = [] }: RecordLossPlan,
  name: string,
  listed: string,
): string {
  const count = ranges.reduce((sum, { startOffset, endOffset }) => sum + endOffset - startOffset, 0)
  const obstacles = copies
    .filter(({ state }) => state !== 'lacks-records')
    .map(({ brokerId: id, isStandby, state }) => {
      const node = `${isStandby ? 'Standby' : 'Broker'} ${id}`
      return state === 'has-records'
        ? `${node} has some of these records, and the log is repaired from there. If that takes long, look for repair-failed in the log of broker ${brokerId}.`
        : `${node} did not respond, so it is unknown whether it has these records. Start it, and the log is repaired if it does.`
    })
  return [
    `${name} on broker ${brokerId} is corrupt at offsets ${listed}: up to ${plural(count, 'record')}.`,
    'Their keys are unknown. Without them, a key has its previous value or none, and a deleted key can return.',
    ...obstacles,
    obstacles.length > 0
      ? 'Nothing was changed. The loss cannot be accepted while another copy may have the records.'
      : `Nothing was changed. If no backup has these records, give them up by adding: --offsets ${listed}`,
  ].join('\n')
}
