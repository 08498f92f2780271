// `vltava partition accept-loss` handles corrupt records that no replica can repair. Without --offsets it lists them. With --offsets it
// gives them up for good, so that readers skip them.
import type { Command } from 'commander'
import { plural } from '../../base/number-text.ts'
import type { Admin } from '../../client/admin/admin.ts'
import type { RecordLossPlan } from '../../client/admin/log-calls.ts'
import type { TopicPartition } from '../../client/common/records.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import {
  EXIT,
  printJson,
  printLinesToStderr,
  printToStderr,
  type Terminal,
  UsageError,
} from '../terminal/terminal.ts'
import { parsePartitionName } from '../terminal/text-options.ts'

interface AcceptLossOptions extends CommonOptions {
  readonly offsets?: string
}

export function addAcceptLossCommand(partition: Command, run: RunAction): void {
  withConnectionOptions(
    partition
      .command('accept-loss')
      .argument('<topic/partition>', 'the topic and partition, such as orders/0'),
  )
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
  { offsets, json }: Pick<AcceptLossOptions, 'offsets' | 'json'>,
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
