import { type Command, Option } from 'commander'
import { assert } from '../../base/assert.ts'

/**
 * Accepts the spellings of other tools, such as `{ '--replicas': '--replication-factor' }`. An alias sets the value of its option, and
 * is left out of the help and of completion.
 */
export function withOptionAliases(command: Command, aliases: Readonly<Record<string, string>>): Command {
  for (const [flag, long] of Object.entries(aliases)) {
    const option = command.options.find((one) => one.long === long)
    assert(option?.required === true, 'an alias stands for an option that takes a value')
    const alias = new Option(`${flag} <value>`).hideHelp()
    alias.attributeName = () => option.attributeName()
    if (option.parseArg !== undefined) alias.parseArg = option.parseArg
    command.addOption(alias)
  }
  return command
}
