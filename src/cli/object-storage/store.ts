// `vltava store take-over` makes this cluster the owner of its prefix in the object store. A cluster that was started from copied or old
// data directories shares its id with another history, and only one of the two may upload and delete there. The command first shows what
// the takeover means.
import type { Command } from 'commander'
import { formatByteSize, plural } from '../../base/display.ts'
import type { TakeoverPlan } from '../../client/admin/object-storage/store-admin.ts'
import {
  type CommonOptions,
  requireYes,
  withClient,
  withConnectionOptions,
} from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { jsonLine, table } from '../terminal/output.ts'
import { EXIT, printToStderr, type Terminal } from '../terminal/terminal.ts'

interface TakeOverOptions extends CommonOptions {
  readonly deleteUnknown?: boolean
  readonly yes?: boolean
}

export function addStoreCommands(store: Command, run: RunAction): void {
  withConnectionOptions(store.command('take-over'))
    .description(
      'make this cluster the owner of its prefix in the object store, and fence any other with its id',
    )
    .option(
      '--delete-unknown',
      'give up the objects that this cluster does not know, instead of keeping them',
    )
    .option('--yes', 'take over; without it, the command only shows what that means')
    .option('--json', 'print one JSON object')
    .addHelpText('after', '\nA cluster needs this after it was started from copied or old data directories.')
    .addHelpText('after', examples('vltava store take-over', 'vltava store take-over --yes'))
    .action(run(takeOver))
}

function takeOver(options: TakeOverOptions, terminal: Terminal): Promise<number> {
  const { deleteUnknown = false } = options
  return withClient(options, terminal, async ({ admin }) => {
    const plan = await admin.store.planTakeover()
    terminal.stdout.write(options.json === true ? jsonLine(plan) : describeTakeover(plan, deleteUnknown))
    if (plan.refusal === null && !deleteUnknown) return EXIT.done
    requireYes(options, terminal, 'nothing was changed')
    await admin.store.takeOver({ deleteUnknown })
    printToStderr(
      terminal,
      `This cluster owns ${plan.prefix}. Deletions resume after remote.storage.claim.wait.ms.`,
    )
    return EXIT.done
  })
}

export function describeTakeover(plan: TakeoverPlan, deletesUnknown: boolean): string {
  const { prefix, refusal, missing, missingPartitionCount, unknownBackups, missingBackups } = plan
  const parts = [
    refusal === null
      ? `This cluster owns ${prefix}.\n`
      : `${refusal}.\nAfter a takeover, any other cluster with this id can no longer upload or back up. It loses the history that this one deletes.\n`,
  ]
  if (missingPartitionCount > 0) {
    const rows = missing.map(({ topic, partition, startOffset, endOffset }) => [
      topic,
      partition,
      startOffset,
      endOffset - 1,
    ])
    parts.push(
      `The store cannot serve all the history of ${plural(missingPartitionCount, 'partition')} now. ` +
        'Once this cluster owns the prefix, it restores those records that are still in a data object or on a replica. ' +
        'Run "vltava backup check-store" to start that; "vltava cluster health" then reports the rest as lost.\n' +
        table('TOPIC PARTITION FIRST-MISSING LAST-MISSING', rows) +
        omitted(missingPartitionCount > missing.length),
    )
  }
  if (plan.unknownObjectCount > 0) parts.push(describeUnknown(plan, deletesUnknown))
  if (unknownBackups.length > 0)
    parts.push(
      `These backups are unknown to this cluster. They stay, and "vltava restore --from" can read them: ${unknownBackups.join(', ')}\n`,
    )
  if (missingBackups.length > 0)
    parts.push(`These backups of this cluster are no longer in the store: ${missingBackups.join(', ')}\n`)
  return parts.join('\n')
}

function describeUnknown(
  { refusal, unknown, unknownObjectCount, unknownBytes }: TakeoverPlan,
  isDeleted: boolean,
): string {
  const rows = unknown.map(({ topic, partition, startOffset, objectCount, sizeBytes }) => [
    topic,
    partition,
    startOffset,
    objectCount,
    formatByteSize(sizeBytes),
  ])
  const kept = refusal === null ? 'Those from before a takeover or a recovery stay' : 'They stay'
  const fate = isDeleted
    ? 'Their records will be deleted, and so will all that another cluster uploads until it is fenced. Objects of topics that this cluster never had stay.'
    : `${kept}, unless you add --delete-unknown.`
  return (
    `This cluster does not use ${plural(unknownObjectCount, 'object')} with ${formatByteSize(unknownBytes)}. ${fate}\n` +
    table('TOPIC PARTITION FIRST-OFFSET OBJECTS SIZE', rows) +
    omitted(unknownObjectCount > unknown.reduce((sum, { objectCount }) => sum + objectCount, 0))
  )
}

function omitted(hasMore: boolean): string {
  return hasMore ? 'More partitions are affected than can be listed.\n' : ''
}
