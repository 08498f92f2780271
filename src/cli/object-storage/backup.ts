// `vltava backup create | list | verify | check-store | delete`. The brokers do the work in the object store; these commands start it and
// print its progress.
import type { Command } from 'commander'
import { formatByteSize, plural } from '../../base/display.ts'
import type { BackupDescription } from '../../client/admin/object-storage/backup-admin.ts'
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
import { EXIT, printToStderr, type Terminal } from '../terminal/terminal.ts'

const FROM_HELP =
  "a store with backups of any cluster, which a broker opens (default: this cluster's backups)"
const EXAMPLE_ID = '20260131T235900Z-0k3j9x1b7q'

interface BackupOptions extends CommonOptions {
  readonly from?: string
  readonly full?: boolean
  readonly detach?: boolean
  readonly force?: boolean
  readonly yes?: boolean
}

export function addBackupCommands(backup: Command, run: RunAction): void {
  withConnectionOptions(backup.command('create'))
    .description('back up the cluster to the store of remote.storage.url, and print the id of the backup')
    .option(
      '--full',
      'reuse nothing of earlier backups, and first read and repair the objects of tiered topics',
    )
    .option('--detach', 'do not wait until the backup is complete')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      '\nThe backup goes on if you interrupt the command. "vltava backup delete" cancels it.',
    )
    .addHelpText('after', examples('vltava backup create'))
    .action(run(create))
  withConnectionOptions(backup.command('list').alias('ls'))
    .description('list the backups, oldest first')
    .option('--from <url>', FROM_HELP)
    .option('--json', 'print one JSON array')
    .addHelpText('after', examples('vltava backup list', 'vltava backup list --from s3://my-bucket/vltava'))
    .action(run(list))
  withConnectionOptions(backup.command('verify').argument('[id]', 'the backup (default: the latest)'))
    .description('read every object of a backup, and check it')
    .option('--from <url>', FROM_HELP)
    .option('--json', 'print one JSON object')
    .addHelpText('after', '\nExits with 1 if an object is missing or damaged, or the backup is partial.')
    .addHelpText('after', examples('vltava backup verify', `vltava backup verify ${EXAMPLE_ID}`))
    .action(run(verify))
  withConnectionOptions(backup.command('check-store'))
    .description('check the objects of all tiered topics and backups now, and wait for the result')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      '\nThe check keeps to its rate limits, and goes on if you interrupt the command. Exits with 1 if it finds damage.',
    )
    .addHelpText('after', examples('vltava backup check-store'))
    .action(run(checkStore))
  withConnectionOptions(backup.command('delete').alias('rm').argument('<id>', 'the backup'))
    .description('delete a backup, or cancel a running one; the other backups stay complete')
    .option(
      '--force',
      'even if the store is lost, or a restore still reads from the backup and then loses history',
    )
    .option('--yes', 'confirm that the backup is deleted permanently; required')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples(`vltava backup delete ${EXAMPLE_ID} --yes`))
    .action(run(remove))
}

async function create(options: BackupOptions, terminal: Terminal): Promise<void> {
  const { full, json = false } = options
  if (options.detach === true) {
    const backupId = await withClient(options, terminal, ({ admin }) => admin.backups.start({ full }))
    terminal.stdout.write(json ? jsonLine({ backupId }) : `${backupId}\n`)
    printToStderr(terminal, 'The backup has started. "vltava backup list" shows its progress.')
    return
  }
  let last: BackupDescription | undefined
  const line = new ProgressLine(terminal, () => (last === undefined ? '' : progressText(last)))
  const onProgress = (now: BackupDescription): void => {
    if (now.backupId !== last?.backupId) line.printLine(`Backup ${now.backupId} is running.`)
    if (now.problem !== null && now.problem !== last?.problem) line.printLine(`Waiting: ${now.problem}`)
    last = now
  }
  const backup = await withClient(options, terminal, ({ admin }) =>
    admin.backups.create({ full, onProgress }),
  ).finally(() => line.end())
  terminal.stdout.write(json ? jsonLine(backup) : `${backup.backupId}\n`)
  printToStderr(
    terminal,
    `The backup is complete: ${plural(backup.topicCount ?? 0, 'topic')}, ${sizeText(backup.sizeBytes)}. ${sizeText(backup.uploadedBytes)} had to be uploaded.`,
  )
}

async function list(options: BackupOptions, terminal: Terminal): Promise<void> {
  const { from } = options
  const backups = await withClient(options, terminal, ({ admin }) => admin.backups.list({ from }))
  if (options.json === true) {
    terminal.stdout.write(jsonLine(backups))
    return
  }
  const rows = backups.map((backup) => [
    backup.backupId,
    backup.isDamaged ? 'damaged' : backup.status,
    backup.cutAtMs === null ? null : formatUtcSeconds(backup.cutAtMs),
    backup.topicCount,
    sizeText(backup.sizeBytes),
    ...(from === undefined
      ? [sizeText(backup.uploadedBytes), backup.isScheduled ? 'yes' : 'no']
      : [backup.clusterId]),
  ])
  terminal.stdout.write(
    table(
      `ID STATUS AS-OF TOPICS SIZE ${from === undefined ? 'UPLOADED SCHEDULED' : 'CLUSTER'}`,
      rows,
      painter(terminal),
    ),
  )
  if (backups.length === 0)
    printToStderr(
      terminal,
      from === undefined
        ? 'There is no backup. "vltava backup create" makes one.'
        : 'That store has no backup.',
    )
  for (const backup of backups) {
    if (backup.status === 'running') printToStderr(terminal, `${backup.backupId}: ${progressText(backup)}`)
    if (backup.problem !== null) printToStderr(terminal, `${backup.backupId}: ${backup.problem}`)
  }
}

async function verify(
  backupId: string | undefined,
  options: BackupOptions,
  terminal: Terminal,
): Promise<number> {
  let status = ''
  const line = new ProgressLine(terminal, () => status)
  const result = await withClient(options, terminal, ({ admin }) =>
    admin.backups.verify({
      backupId,
      from: options.from,
      onProgress: (now) => {
        status = `${sizeText(now.verifiedBytes)} of ${sizeText(now.backup.sizeBytes)} read, ${plural(now.problems.length, 'problem')}`
      },
    }),
  ).finally(() => line.end())
  const { backup, objectCount, verifiedBytes, problems } = result
  const rows = problems.map(({ topic, partition, problem }) => [topic, partition, problem])
  terminal.stdout.write(options.json === true ? jsonLine(result) : table('TOPIC PARTITION PROBLEM', rows))
  const report = (state: string, rest: string): void =>
    printStateToStderr(terminal, `Backup ${backup.backupId} is `, state, rest)
  if (problems.length === 0)
    report('intact', `: ${plural(objectCount, 'object')}, ${sizeText(verifiedBytes)}.`)
  else if (backup.status === 'partial') report('partial', '. "vltava cluster health" names the remedy.')
  else report('damaged', '. Later backups may share these objects, so run "vltava backup create --full".')
  return problems.length === 0 ? EXIT.done : EXIT.failed
}

async function checkStore(options: BackupOptions, terminal: Terminal): Promise<number> {
  const result = await withClient(options, terminal, ({ admin }) => admin.backups.checkStore())
  const { objectCount, damagedCount } = result
  if (options.json === true) terminal.stdout.write(jsonLine(result))
  printToStderr(
    terminal,
    damagedCount === 0
      ? `Checked ${plural(objectCount, 'object')}, and found no damage.`
      : `Found ${plural(damagedCount, 'missing or corrupt object')}. The brokers repair what they can, and "vltava cluster health" shows what is left.`,
  )
  return damagedCount === 0 ? EXIT.done : EXIT.failed
}

async function remove(backupId: string, options: BackupOptions, terminal: Terminal): Promise<void> {
  requireYes(options, terminal, `this deletes backup ${backupId} permanently`)
  await withClient(options, terminal, ({ admin }) => admin.backups.delete(backupId, { force: options.force }))
  if (options.json === true) terminal.stdout.write(jsonLine({ backupId }))
  printToStderr(
    terminal,
    `Backup ${backupId} is deleted. The objects that only it needed are removed in the background.`,
  )
}

function progressText({ finishedPartitionCount, partitionCount, uploadedBytes }: BackupDescription): string {
  if (partitionCount === 0) return 'starting'
  return `${finishedPartitionCount} of ${plural(partitionCount, 'partition')}, ${sizeText(uploadedBytes)} uploaded`
}

function sizeText(bytes: number | null): string | null {
  return bytes === null ? null : formatByteSize(bytes)
}
