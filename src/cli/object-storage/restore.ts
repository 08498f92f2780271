// `vltava restore` restores a cluster or one topic from a backup. The brokers do the work, so the command only starts a restore, follows
// it, lists it or cancels it. A topic that is restored "in place" is read from the object store, without waiting for its download. A
// restore "pins" its backup, which protects the backup from deletion.
//
// A restore's status is `creating`, then `downloading`, and then `copying`: its topics are usable, but it still needs the backup. It ends
// as `complete` or `incomplete`.
import { type Command, Option } from 'commander'
import { formatByteSize, plural, printableLine } from '../../base/display.ts'
import {
  incompleteRestoreError,
  type RestoreAdmin,
  type RestoreDescription,
} from '../../client/admin/object-storage/restore-admin.ts'
import {
  type CommonOptions,
  requireYes,
  withClient,
  withConnectionOptions,
} from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { formatUtcSeconds } from '../terminal/listings.ts'
import { jsonLine, painter, printStateToStderr, table } from '../terminal/output.ts'
import { ProgressLine } from '../terminal/progress.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'
import { printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'
import { parseConfigs } from '../terminal/text-options.ts'
import { inPlaceText } from '../topics/topic-download.ts'

/** The timeout for starting a restore. It is longer than a new cluster waits for brokers that may still be starting. */
const START_TIMEOUT_MS = 60_000
const START_OPTIONS = [
  'from',
  'backup',
  'topic',
  'as',
  'config',
  'download',
  'inPlace',
  'groups',
  'pin',
  'detach',
] as const

interface RestoreOptions extends CommonOptions {
  readonly from?: string
  readonly backup?: string
  readonly topic?: string
  readonly as?: string
  readonly config?: readonly string[]
  readonly download?: boolean
  readonly inPlace?: boolean
  readonly groups?: boolean
  readonly pin: boolean
  readonly wait?: boolean
  readonly detach?: boolean
  readonly status?: boolean
  readonly cancel?: string
  readonly yes?: boolean
}

export function addRestoreCommand(command: Command, run: RunAction): void {
  withConnectionOptions(command)
    .option('--from <url>', "the backup's store, which the brokers open (default with --topic: their own)")
    .option('--backup <id>', 'the backup (default: the latest)')
    .option(
      '-t, --topic <name>',
      'restore only this topic (default: everything, into a cluster without topics)',
    )
    .option('--as <name>', 'a new name for that topic')
    .option(
      '-c, --config <name=value>',
      'replace a config of the restored topics, such as retention.ms=-1; may be repeated',
      collectRepeatedOption,
    )
    .option(
      '--download',
      "put all topics on the brokers' disks (default: those that are not tiered, if they fit)",
    )
    .addOption(
      new Option(
        '--in-place',
        'read topics from the object store, instead of waiting for their download',
      ).conflicts('download'),
    )
    .option(
      '--groups',
      "restore the progress of the topic's groups and queues (default: unless --as renames it)",
    )
    .option('--no-groups', 'restore the topic without that progress')
    .option('--no-pin', 'do not protect the backup from deletion; for a read-only store')
    .option('--wait', 'also wait until all replicas have their records, and the backup is no longer needed')
    .addOption(new Option('--detach', 'do not wait until the topics are usable').conflicts('wait'))
    .addOption(
      new Option('--status', 'list the running and the latest restores').conflicts([...START_OPTIONS]),
    )
    .addOption(
      new Option('--cancel <id>', 'end a restore that cannot finish').conflicts([
        ...START_OPTIONS,
        'status',
        'wait',
      ]),
    )
    .option('--yes', 'confirm --cancel')
    .option('--json', 'print the result as JSON')
    .addHelpText(
      'after',
      '\nThe restore goes on if you interrupt the command. Repeat the command to follow it again.',
    )
    .addHelpText(
      'after',
      examples(
        'vltava restore --from s3://my-bucket/vltava -b new-broker:7101',
        'vltava restore --topic orders --as orders-restored',
        'vltava restore --status --wait',
      ),
    )
    .action(
      run((options: RestoreOptions, terminal: Terminal) => {
        if (options.cancel !== undefined) return cancel(options.cancel, options, terminal)
        return (options.status === true ? list : start)(options, terminal)
      }),
    )
}

async function start(options: RestoreOptions, terminal: Terminal): Promise<void> {
  const { from, backup: backupId, topic, as, groups, pin, json = false } = options
  if (topic === undefined && as !== undefined)
    throw new UsageError('--as renames one topic, so it needs --topic')
  if (topic === undefined && from === undefined)
    throw new UsageError(
      'say what to restore: --from <url> for a whole cluster, or --topic <name> for one topic',
    )
  if (topic === undefined && groups === false)
    throw new UsageError('a whole cluster always gets its groups back, so --no-groups needs --topic')
  const download = options.inPlace === true ? false : options.download
  const configs = parseConfigs(options.config ?? [], '--config')
  const result = await withClient(options, terminal, async ({ admin: { restores } }) => {
    const restoreId = await restores.start({
      from,
      backupId,
      topic,
      as,
      configs,
      download,
      groups,
      pin,
      timeoutMs: START_TIMEOUT_MS,
    })
    if (options.detach !== true) return await follow(restores, restoreId, options, terminal)
    const started = (await restores.list()).find((restore) => restore.restoreId === restoreId)
    for (const line of started === undefined ? [] : introduction(started)) printToStderr(terminal, line)
    printToStderr(terminal, '"vltava restore --status" shows the progress.')
    return started ?? { restoreId }
  })
  terminal.stdout.write(json ? jsonLine(result) : `${result.restoreId}\n`)
}

async function follow(
  restores: RestoreAdmin,
  restoreId: string,
  { wait = false }: RestoreOptions,
  terminal: Terminal,
): Promise<RestoreDescription> {
  let last: RestoreDescription | undefined
  const line = new ProgressLine(terminal, () =>
    last === undefined ? '' : `${last.status}: ${progressText(last)}`,
  )
  const onProgress = (now: RestoreDescription): void => {
    if (last === undefined) for (const text of introduction(now)) line.printLine(text)
    else for (const text of now.warnings.slice(last.warnings.length)) line.printLine(`Warning: ${text}`)
    if (now.as !== null && now.status !== 'creating' && (last?.status ?? 'creating') === 'creating')
      line.printLine(groupsText(now))
    if (now.status === 'copying' && last?.status !== 'copying')
      line.printLine(`${now.as === null ? 'The cluster' : `Topic ${now.as}`} is ready for clients.`)
    if (now.problem !== null && now.problem !== last?.problem) line.printLine(`Waiting: ${now.problem}`)
    last = now
  }
  const restore = await restores
    .wait(restoreId, { until: wait ? 'complete' : 'usable', onProgress })
    .finally(() => line.end())
  for (const history of await restores.listInPlace())
    if (history.topic === (restore.as ?? history.topic)) printToStderr(terminal, inPlaceText(history))
  if (restore.status === 'complete')
    printStateToStderr(terminal, 'The restore is ', 'complete', ', and no longer needs the backup.')
  else
    printToStderr(
      terminal,
      'The restore finishes in the background. Keep the backup until "vltava restore --status" shows it as complete.',
    )
  return restore
}

async function list(options: RestoreOptions, terminal: Terminal): Promise<void> {
  const { all, inPlace } = await withClient(
    { ...options, onlyReads: true },
    terminal,
    async ({ admin: { restores } }) => {
      for (const { restoreId, status } of options.wait === true ? await restores.list() : [])
        if (status !== 'complete' && status !== 'incomplete')
          await follow(restores, restoreId, options, terminal)
      return { all: await restores.list(), inPlace: await restores.listInPlace() }
    },
  )
  const rows = all.map((restore) => [
    restore.restoreId,
    restore.status,
    restore.backupId,
    restore.as ?? '(all)',
    progressText(restore),
  ])
  terminal.stdout.write(
    options.json === true ? jsonLine(all) : table('ID STATUS BACKUP TOPIC PROGRESS', rows, painter(terminal)),
  )
  if (all.length === 0) printToStderr(terminal, 'Nothing has been restored into this cluster.')
  for (const { restoreId, problem } of all)
    if (problem !== null) printToStderr(terminal, `${restoreId}: ${problem}`)
  for (const history of inPlace) printToStderr(terminal, inPlaceText(history))
  if (options.wait === true) requireLatestComplete(all, terminal)
}

/**
 * Throws if the latest restore is incomplete. An earlier incomplete restore only gets a warning, because it stays in the list, and must not
 * fail the wait for the restore that replaces it.
 */
function requireLatestComplete(all: readonly RestoreDescription[], terminal: Terminal): void {
  for (const restore of all.filter(({ status }) => status === 'incomplete')) {
    const error = incompleteRestoreError(restore)
    if (restore === all.at(-1)) throw error
    printToStderr(terminal, `Warning: ${error.message}`)
  }
}

function groupsText({ groups, topic, as }: RestoreDescription): string {
  if (groups === null)
    return `The topic has no committed offsets or queue state${topic === as ? '' : '; --groups would restore them'}.`
  if (groups.count === 0) return 'No progress of a group or a queue was restored.'
  const others = groups.count - groups.names.length
  const names = `${groups.names.map(printableLine).join(', ')}${others > 0 ? ` and ${others} more` : ''}`
  return `These groups and queues go on from where they were in the backup: ${names}.`
}

async function cancel(restoreId: string, options: RestoreOptions, terminal: Terminal): Promise<void> {
  requireYes(
    options,
    terminal,
    'this gives up what is not yet restored, including committed offsets and timers',
  )
  const { isPinned } = await withClient(options, terminal, ({ admin }) => admin.restores.cancel(restoreId))
  if (options.json === true) terminal.stdout.write(jsonLine({ restoreId, isPinned }))
  printToStderr(terminal, `Restore ${restoreId} has ended.`)
  if (isPinned)
    printToStderr(
      terminal,
      'Its backup may still be pinned. Repeat the command when that store is reachable.',
    )
}

function introduction(restore: RestoreDescription): string[] {
  const { topic, as, backupId, cutAtMs, partitionCount, sizeBytes, warnings } = restore
  const what = topic === null ? 'the cluster' : `topic ${topic}${as === topic ? '' : ` as ${as}`}`
  const time = formatUtcSeconds(cutAtMs)
  return [
    `Restoring ${what} from backup ${backupId} of ${time}: ${plural(partitionCount, 'partition')}, ${formatByteSize(sizeBytes)}.`,
    ...warnings.map((warning) => `Warning: ${warning}`),
  ]
}

function progressText(restore: RestoreDescription): string {
  const { status, finishedPartitionCount, partitionCount, finishedBytes, sizeBytes } = restore
  const partitions = `${finishedPartitionCount} of ${plural(partitionCount, 'partition')}`
  return status === 'incomplete'
    ? partitions
    : `${partitions}, ${formatByteSize(finishedBytes)} of ${formatByteSize(sizeBytes)}`
}
