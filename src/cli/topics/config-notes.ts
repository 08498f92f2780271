import { printableLine } from '../../base/printable.ts'
import { topicSettingOf } from '../../core/metadata/settings/topic-configs.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { printToStderr, type Terminal } from '../terminal/terminal.ts'

interface AcceptedChange {
  readonly set: Readonly<Record<string, string>>
  readonly delete?: readonly string[]
}

/** Names the parts of a change of topic configs that the cluster accepted, but that do less than they say. */
export function noteIneffectiveConfigs(
  terminal: Terminal,
  { set, delete: deleted = [] }: AcceptedChange,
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
