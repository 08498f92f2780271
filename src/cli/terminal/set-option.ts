import { isNodeSetting } from '../../core/metadata/settings/node-settings.ts'
import { unknownSettingMessage } from '../../server/setting-names.ts'
import { UsageError } from './terminal.ts'
import { parsePair } from './text-options.ts'

/** Parses repeated `--set name=value` options. Rejects the `fixed` settings, which the command sets itself. */
export function parseSetOptions(
  pairs: readonly string[],
  fixed: readonly string[] = [],
): Readonly<Record<string, string>> {
  const settings = pairs.map((pair) => parsePair(pair, '--set'))
  for (const { name } of settings) {
    if (!isNodeSetting(name))
      throw new UsageError(`--set: ${unknownSettingMessage(name)}; "vltava serve --help" lists them`)
    if (fixed.includes(name)) throw new UsageError(`--set: ${name} is chosen for each broker by this command`)
  }
  return Object.fromEntries(settings.map(({ name, value }) => [name, value]))
}
