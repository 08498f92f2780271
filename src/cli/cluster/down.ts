// vltava cluster down: stops the local cluster, and deletes it on request.
import { relative, resolve } from 'node:path'
import type { Command } from 'commander'
import { deleteClusterFiles } from '../local/cluster-directory.ts'
import { fetchVersionRefusals } from '../local/local-client.ts'
import { LocalCluster } from '../local/local-cluster.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { plural } from '../terminal/output.ts'
import { printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'
import { DATA_DIR_OPTION } from './data-dir-option.ts'

export const STOP_TIMEOUT_MS = 15_000

export function addDownCommand(cluster: Command, run: RunAction): void {
  cluster
    .command('down')
    .description('stop the brokers and keep their data')
    .option(...DATA_DIR_OPTION)
    .option('--delete-data', 'also delete the files of the cluster; requires --yes')
    .option('--yes', 'confirm --delete-data')
    .addHelpText('after', examples('vltava cluster down --delete-data --yes'))
    .action(run(down))
}

async function down(
  options: { dataDir: string; deleteData?: boolean; yes?: boolean },
  terminal: Terminal,
): Promise<void> {
  const cluster = await LocalCluster.open(options.dataDir)
  if (options.deleteData === true && options.yes !== true) {
    throw new UsageError(
      `--delete-data deletes the cluster in ${resolve(options.dataDir)} with all records; add --yes if you mean it`,
    )
  }
  // Such a broker is stopped like any other, which needs no connection and is the first step of its upgrade.
  for (const refusal of (await fetchVersionRefusals(cluster)).values())
    printToStderr(terminal, `Warning: ${refusal}`)
  const running = cluster.runningNodes().length
  const hadGateway = cluster.gateway !== null && cluster.isRunning(cluster.gateway)
  const killed = await cluster.stop(STOP_TIMEOUT_MS)
  if (hadGateway) printToStderr(terminal, 'The gateway stopped.')
  if (running === 0) printToStderr(terminal, 'No broker was running.')
  else if (killed.length === 0) printToStderr(terminal, `${plural(running, 'broker')} stopped.`)
  else printToStderr(terminal, `Brokers ${killed.join(', ')} did not stop in time and were killed.`)
  if (options.deleteData === true) deleteCluster(cluster, terminal)
}

function deleteCluster(cluster: LocalCluster, terminal: Terminal): void {
  const { dataDir, nodes } = cluster
  const { paths, isDirectoryDeleted } = deleteClusterFiles(cluster)
  const names = paths.map((path) => relative(dataDir, path)).join(', ')
  const where = isDirectoryDeleted ? `${dataDir} with` : `from ${dataDir}`
  printToStderr(terminal, `Deleted ${where} all data of ${plural(nodes.length, 'broker')}: ${names}.`)
  if (!isDirectoryDeleted)
    printToStderr(terminal, `${dataDir} stays, because it has files that are not the cluster's.`)
}
