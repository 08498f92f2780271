// How the table of commands and the modules of the commands become one Commander program.
import type { Command } from 'commander'
import type { Terminal } from './terminal.ts'

/**
 * Turns a function into a Commander action. The function gets the command's arguments, its options (even if it has none) and the
 * terminal. It returns the exit code, or nothing for success.
 */
export type RunAction = <Args extends unknown[]>(
  action: (...args: [...Args, Terminal]) => Promise<number> | Promise<void> | void,
) => (...args: unknown[]) => Promise<void>

export type ConfigureCommand = (command: Command, run: RunAction) => void

export interface CommandEntry {
  readonly name: string
  readonly summary: string
  /**
   * Imports the command's module. Given the command line's `args`, it may skip defining the options of subcommands that are not named
   * there.
   */
  readonly load: (args?: readonly string[]) => Promise<ConfigureCommand>
}

export interface CommandGroup {
  readonly task: string
  readonly commands: readonly CommandEntry[]
}

/** Given a command line, it loads only the module of the command that is named there. Without `run`, the commands do nothing. */
export async function addCommands(
  program: Command,
  entries: readonly CommandEntry[],
  args?: readonly string[],
  run: RunAction = () => async () => {},
): Promise<Command> {
  // In "vltava help topic", the command whose module must be loaded is the second argument.
  const named = args?.filter((arg) => !arg.startsWith('-')).slice(0, args[0] === 'help' ? 2 : 1)
  for (const { name, summary, load } of entries) {
    const command = program.command(name).description(summary)
    if (named?.includes(name) ?? true) (await load(args))(command, run)
  }
  return program
}
