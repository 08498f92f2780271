import type { Command } from 'commander'
import type { RunAction, Terminal } from './terminal.ts'

/** Adds options, subcommands and actions to a command. */
export type FillCommand = (command: Command, terminal: Terminal, run: RunAction) => void

export interface CommandEntry {
  /** The command name and arguments in Commander syntax. */
  readonly usage: string
  readonly summary: string
  readonly load: () => Promise<FillCommand>
}

/** `consume <topics...>` -> `consume`. */
export function nameOf({ usage }: CommandEntry): string {
  return usage.split(' ', 1)[0]!
}
