// `vltava topic download`. A topic that was restored "in place" reads its old records from the object store. This command has the brokers
// download those records to all replicas.
import type { Command } from 'commander'
import { formatByteSize, operand, plural } from '../../base/display.ts'
import type { InPlaceHistory } from '../../client/admin/object-storage/restore-admin.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { ProgressLine } from '../terminal/progress.ts'
import { ADMIN_SPELLINGS, withSpellings } from '../terminal/spellings.ts'
import { printToStderr, type Terminal } from '../terminal/terminal.ts'

interface DownloadOptions extends CommonOptions {
  readonly detach?: boolean
  readonly cancel?: boolean
}

export function addDownloadCommand(command: Command, run: RunAction): void {
  withConnectionOptions(command.argument('<topic>', 'the name of the topic'))
    .description('download restored records that are only in the object store to all replicas')
    .option('--detach', 'do not wait for the download')
    .option('--cancel', 'stop the download, and keep the records in the object store')
    .addHelpText('after', '\nThe topic stays available. The download goes on if you interrupt the command.')
    .addHelpText('after', examples('vltava topic download orders'))
    .action(run(download))
  withSpellings(command, ADMIN_SPELLINGS)
}

export function inPlaceText({
  topic,
  state,
  sizeBytes,
}: Pick<InPlaceHistory, 'topic' | 'state' | 'sizeBytes'>): string {
  const where = `Topic ${topic} has ${formatByteSize(sizeBytes)} of restored records that are only in the object store.`
  const action = state === 'downloading' ? 'Follow their download' : 'Download them'
  return `${where} ${action} with: vltava topic download ${operand(topic)}`
}

async function download(name: string, options: DownloadOptions, terminal: Terminal): Promise<void> {
  const outcome = await withClient(options, terminal, async ({ admin: { restores } }) => {
    if (options.cancel === true) {
      await restores.keepInPlace(name)
      return `Restored records of ${name} that are only in the object store stay there.`
    }
    await restores.download(name)
    if (options.detach === true)
      return '"vltava restore --status" lists the topic until its download has ended.'
    let last: InPlaceHistory | undefined
    const line = new ProgressLine(terminal, () =>
      last === undefined
        ? ''
        : `downloading: ${plural(last.partitionCount, 'partition')} and ${formatByteSize(last.remainingBytes)} left`,
    )
    const onProgress = (now: InPlaceHistory): void => {
      if (now.problem !== null && !last?.problem) line.printLine(`Waiting: ${now.problem}`)
      last = now
    }
    await restores.waitForDownload(name, { onProgress }).finally(() => line.end())
    return `Topic ${name} reads no restored records from the object store.`
  })
  printToStderr(terminal, outcome)
}
