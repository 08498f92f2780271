// Handles an option that is given twice. Commander keeps only its last value. Scripts rely on that to override a setting, so it is allowed,
// with a warning. But where both values could be meant, as with two files, dropping one would do half the work, so that is refused.
import type { Command, Option } from 'commander'
import { printToStderr, type Terminal, UsageError } from './terminal.ts'

/** Options that name an input of the command, or what it acts on. */
const SELECTING_OPTIONS: ReadonlySet<string> = new Set([
  '--after',
  '--broker',
  '--cancel',
  '--config',
  '--depends-on',
  '--file',
  '--group',
  '--hanging',
  '--id',
  '--letter',
  '--mechanism',
  '--partition',
  '--prefix',
  '--queue',
  '--topic',
])

/**
 * Exceptions to SELECTING_OPTIONS. In these commands two values cannot both be meant, so the second is a script's override of its default.
 */
const OVERRIDABLE_OPTIONS: ReadonlySet<string> = new Set([
  'consume --group',
  'consume --queue',
  'list --after',
  'produce --partition',
])

/** A Commander argument parser for an option that may be repeated. It collects all values. */
export function collectRepeatedOption(value: string, before: readonly string[] = []): readonly string[] {
  return [...before, value]
}

/** Call once, after all options of the command are defined. */
export function checkRepeatedOptions(command: Command, terminal: Terminal): void {
  const values = new Map<string, string | null>()
  for (const spelling of command.options.filter(({ required, optional }) => required || optional)) {
    const option = command.options.find((one) => one.attributeName() === spelling.attributeName())!
    command.on(`option:${spelling.name()}`, (value: string | null) => {
      const name = overwrittenName(command, option, value)
      if (name === null) return
      if (values.has(name) && values.get(name) !== value) {
        // No message quotes a value, because it may be a secret.
        const remedy = remedyOfRefusal(command, option)
        if (remedy !== null) throw new UsageError(`${name} is given twice; ${remedy}`)
        printToStderr(terminal, `Warning: ${name} is given more than once, and only its last value applies.`)
      }
      values.set(name, value)
    })
  }
}

/** What a later value would replace: the option, or one setting of it. null if the command gets every value. */
function overwrittenName(command: Command, option: Option, value: string | null): string | null {
  if (option.parseArg !== collectRepeatedOption) return option.long!
  // The alter commands refuse a repeated config themselves.
  const isSetting = (option.long === '--set' || option.long === '--config') && command.name() !== 'alter'
  return isSetting ? `${option.long} ${value!.split('=', 1)[0]}` : null
}

/** The advice with which a repetition of the option is refused; null if the last value may override the others. */
function remedyOfRefusal(command: Command, { flags, long, parseArg }: Option): string | null {
  if (parseArg === collectRepeatedOption || OVERRIDABLE_OPTIONS.has(`${command.name()} ${long}`)) return null
  // One bootstrap address is enough to connect now, but a profile keeps its list for later.
  const isList =
    /<(list|names|ids|brokers|roles)>$/.test(flags) ||
    (flags.endsWith('<urls>') && command.parent?.name() === 'profile')
  if (isList) return 'give it once, with the values separated by commas'
  return SELECTING_OPTIONS.has(long!) ? 'the command takes only one' : null
}
