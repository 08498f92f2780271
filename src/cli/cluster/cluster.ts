import type { Command } from 'commander'
import type { RunAction, Terminal } from '../terminal/terminal.ts'
import { addBalanceCommand } from './balance.ts'
import { addDownCommand } from './down.ts'
import { addFinalizeCommand } from './finalize.ts'
import { addHealthCommand } from './health.ts'
import { addLogsCommand } from './logs.ts'
import { addMoveToCommand } from './move-to.ts'
import { addRecoverCommand } from './recover.ts'
import { addStatusCommand } from './status.ts'
import { addUpCommand } from './up.ts'

export function addClusterCommands(cluster: Command, terminal: Terminal, run: RunAction): void {
  addUpCommand(cluster, terminal, run)
  addStatusCommand(cluster, terminal, run)
  addLogsCommand(cluster, terminal, run)
  addDownCommand(cluster, terminal, run)
  addHealthCommand(cluster, terminal, run)
  addBalanceCommand(cluster, terminal, run)
  addMoveToCommand(cluster, terminal, run)
  addFinalizeCommand(cluster, terminal, run)
  addRecoverCommand(cluster, terminal, run)
}
