// What `vltava topic` and `vltava config` say about a change of configs: they ask before one that deletes records, and name the parts that
// have no effect.

import { printableLine } from '../../base/display.ts'
import type { Admin } from '../../client/admin/admin.ts'
import type { ConfigChange } from '../../client/admin/retention/config-changes.ts'
import { topicSettingOf } from '../../core/metadata/settings/topic-configs.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { askForYes } from '../terminal/confirm.ts'
import { printToStderr, type Terminal, UsageError, wallMs } from '../terminal/terminal.ts'

export const YES_OPTION = [
  '--yes',
  'confirm a change that deletes records, such as a shorter retention',
] as const

/** A null topic means the settings of all brokers. */
type Change = ConfigChange & { readonly topic: string | null }

/** Prints which records the change deletes, and returns how many in words; null if it deletes none. */
export async function announceDeletion(
  admin: Admin,
  change: Change,
  terminal: Terminal,
): Promise<string | null> {
  // Loaded on demand, so that the other subcommands of `vltava topic` start without the tables of configs.
  const { previewDeletion } = await import('../../client/admin/retention/preview-deletion.ts')
  const preview = await previewDeletion(admin, { topic: change.topic, nowMs: wallMs() }, change)
  for (const warning of preview?.warnings ?? []) printToStderr(terminal, warning)
  return preview?.summary ?? null
}

/** Throws unless the change deletes no records, or the user agrees to it at a terminal. */
export async function confirmDeletion(admin: Admin, change: Change, terminal: Terminal): Promise<void> {
  const summary = await announceDeletion(admin, change, terminal)
  if (summary === null) return
  if (!terminal.isInputTty || !terminal.isErrorTty)
    throw new UsageError(`${summary}; add --yes if you mean it. Nothing was changed.`)
  await askForYes(terminal, summary)
}

/** Names the parts of a change of topic configs that the cluster accepted, but that do less than they say. */
export function noteIneffectiveConfigs(
  terminal: Terminal,
  { set = {}, delete: deleted = [] }: ConfigChange,
): void {
  for (const name of Object.keys(set)) {
    const setting = topicSettingOf(name)
    if (setting?.inert !== undefined)
      printToStderr(terminal, `Note: ${name} is stored, but has no effect. ${setting.doc}`)
  }
  if (Number(set['max.message.bytes']) > BATCH_ABSOLUTE_MAX_BYTES)
    printToStderr(terminal, 'Note: batches above 8 MiB are refused, however high max.message.bytes is.')
  for (const name of deleted) {
    if (topicSettingOf(name) === null)
      printToStderr(terminal, `Note: ${printableLine(name)} is not a topic config; check its spelling.`)
  }
}
