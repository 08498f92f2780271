// The list of the subcommands of `vltava cluster`, and `finalize`, which finishes a rolling upgrade.
import type { Command } from 'commander'
import { VERSION } from '../../base/version.ts'
import { METADATA_VERSION } from '../../model/metadata-format-changes.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { printJson, printToStderr, type Terminal } from '../terminal/terminal.ts'
import { addBalanceCommand } from './balance.ts'
import { addHealthCommand } from './health.ts'
import { addDownCommand, addLogsCommand, addStatusCommand, addUpCommand } from './local-commands.ts'
import { addMoveToCommand } from './move-to.ts'
import { addRecoverCommand } from './recover.ts'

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

/** Finalizing raises the cluster's metadata version, so that the nodes use the formats of the new release, and cannot be rolled back. */
export function addFinalizeCommand(cluster: Command, run: RunAction): void {
  withConnectionOptions(cluster.command('finalize'))
    .description('finish an upgrade: use the formats of the new release, which rules out a rollback')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava cluster finalize'))
    .action(run(finalize))
}

async function finalize(options: CommonOptions, terminal: Terminal): Promise<void> {
  const result = await withClient(options, terminal, ({ admin }) => admin.cluster.finalize())
  if (options.json === true) printJson(terminal, result)
  else printToStderr(terminal, `The cluster is finalized at metadata version ${result.metadataVersion}.`)
  if (result.metadataVersion < METADATA_VERSION)
    printToStderr(
      terminal,
      `Warning: The active controller is not upgraded to the release of this command, and has finalized only its own. To upgrade to ${VERSION}, start every node with it, and finalize again.`,
    )
}
