import type { Command } from 'commander'
import type { RunAction } from '../terminal/command-entry.ts'
import { addBalanceCommand } from './balance.ts'
import { addDownCommand } from './down.ts'
import { addFinalizeCommand } from './finalize.ts'
import { addHealthCommand } from './health.ts'
import { addLogsCommand } from './logs.ts'
import { addMoveToCommand } from './move-to.ts'
import { addRecoverCommand } from './recover.ts'
import { addStatusCommand } from './status.ts'
import { addUpCommand } from './up.ts'

export function addClusterCommands(cluster: Command, run: RunAction): void {
  addUpCommand(cluster, run)
  addStatusCommand(cluster, run)
  addLogsCommand(cluster, run)
  addDownCommand(cluster, run)
  addHealthCommand(cluster, run)
  addBalanceCommand(cluster, run)
  addMoveToCommand(cluster, run)
  addFinalizeCommand(cluster, run)
  addRecoverCommand(cluster, run)
}
