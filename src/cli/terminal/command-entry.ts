import type { Command } from 'commander'
import type { RunAction, Terminal } from './terminal.ts'

export type ConfigureCommand = (command: Command, terminal: Terminal, run: RunAction) => void

export interface CommandEntry {
  readonly usage: string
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

export function commandName({ usage }: CommandEntry): string {
  return usage.split(' ', 1)[0]!
}
