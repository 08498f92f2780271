import type { Command } from 'commander'
import type { RunAction, Terminal } from './terminal.ts'

export type ConfigureCommand = (command: Command, terminal: Terminal, run: RunAction) => void

export interface CommandEntry {
  readonly usage: string
  readonly summary: string
  readonly load: () => Promise<ConfigureCommand>
}

export function commandName({ usage }: CommandEntry): string {
  return usage.split(' ', 1)[0]!
}
