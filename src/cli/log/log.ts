// vltava log dump | verify: read-only inspection of a node's files. Safe while the node is running.
import type { Command } from 'commander'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { dumpLog } from './log-dump.ts'
import { verifyLogs } from './log-verify.ts'

export function addLogCommands(log: Command, run: RunAction): void {
  log
    .command('dump')
    .argument(
      '<path>',
      'a data directory, the directory of a partition, or a file in them (.log, .index, .timeindex, .txnindex, meta.json, recovery-points, leader-epochs and so on)',
    )
    .description('print the contents of a segment, an index, a state file or a directory')
    .option('--records', 'print each record of the batches as well')
    .option('--from <offset>', 'start at this offset', '0')
    .option('--limit <count>', 'stop after this many lines')
    .option('--json', 'print one JSON object per line')
    .addHelpText(
      'after',
      '\nThe type of a file is recognized by its name. The node may be running, in which case its active segments\n' +
        'may end in a write that is still in progress.\n\n' +
        'The exit code is 0 if everything was readable, 1 if something is damaged, and 2 for a usage error.',
    )
    .addHelpText('after', examples('vltava log dump /srv/vltava'))
    .action(run(dumpLog))
  log
    .command('verify')
    .argument(
      '<path>',
      'the log.dir of a node, or the directory of one partition in it (topics/<topic id>/<partition>)',
    )
    .description('check every batch, index and state file of a data directory or a partition')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      '\nNothing is changed, and the node may be running. Warnings and notes do not count as damage, because the\n' +
        'node rebuilds what they refer to.\n\n' +
        'The exit code is 0 without damage, 1 with damage, and 2 for a usage error.',
    )
    .addHelpText('after', examples('vltava log verify /srv/vltava'))
    .action(run(verifyLogs))
}
