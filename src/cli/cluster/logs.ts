import type { Command } from 'commander'
import { printLogs } from '../local/cluster-logs.ts'
import { LocalCluster } from '../local/local-cluster.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { EXIT, type Terminal } from '../terminal/terminal.ts'
import { parseId, parseInteger } from '../terminal/text-options.ts'
import { DATA_DIR_OPTION } from './data-dir-option.ts'

interface LogsCommandOptions {
  readonly dataDir: string
  readonly follow?: boolean
  readonly lines: string
  readonly json?: boolean
}

export function addLogsCommand(cluster: Command, run: RunAction): void {
  cluster
    .command('logs')
    .argument('[broker]', 'the id of a broker, or "gateway" (default: all)')
    .description('show the logs of all brokers, or of one')
    .option(...DATA_DIR_OPTION)
    .option('-f, --follow', 'keep printing new lines')
    .option('-n, --lines <count>', 'the number of earlier lines to print', '50')
    .option('--json', 'print the JSON lines as they are in the log files')
    .addHelpText('after', examples('vltava cluster logs 2 --follow'))
    .action(run(logs))
}

async function logs(
  broker: string | undefined,
  options: LogsCommandOptions,
  terminal: Terminal,
): Promise<number> {
  const wanted = {
    broker:
      broker === undefined
        ? null
        : broker === 'gateway'
          ? ('gateway' as const)
          : parseId(broker, 'the broker'),
    lines: parseInteger(options.lines, { option: '--lines', min: 0, max: 1_000_000 }),
    isFollowing: options.follow === true,
    isJson: options.json === true,
  }
  await printLogs(LocalCluster.load(options.dataDir), wanted, terminal)
  return terminal.interrupted.aborted ? EXIT.interrupted : EXIT.done
}
