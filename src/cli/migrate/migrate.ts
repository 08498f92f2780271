// `vltava migrate` moves a Kafka cluster to Vltava in three steps, while MirrorMaker 2 copies the records. `plan` creates the topics and
// MirrorMaker's properties, `verify` compares the two clusters, and `switch` finishes the copy so that clients can move. The "way back" is
// a second MirrorMaker that copies new records from Vltava to Kafka after the switch.
import type { Command } from 'commander'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'
import { DEFAULT_DIRECTORY } from './migration-files.ts'
import { runPlan } from './plan.ts'
import { withSideOptions } from './sides.ts'
import { runSwitch } from './switch.ts'
import { runVerify } from './verify.ts'

export function addMigrateCommands(migrate: Command, run: RunAction): void {
  addSubcommand(
    migrate,
    'plan',
    "show what carries over from a Kafka cluster; with --apply, create the topics and MirrorMaker 2's properties",
  )
    .option('--apply', 'create the missing topics, and write the properties into --dir')
    .option('--acls', 'copy the ACLs too')
    .addHelpText(
      'after',
      examples(
        'vltava migrate plan --from kafka-1:9092',
        'vltava migrate plan --from-config client.properties --topics "orders,shop.*" --apply --acls',
      ),
    )
    .action(run(runPlan))

  withVerifyOptions(
    addSubcommand(
      migrate,
      'verify',
      'compare the records and committed offsets of both clusters; exit with 0 if it is safe to switch, 3 if not yet, 1 if they differ',
    ),
  )
    .addHelpText('after', examples('vltava migrate verify --from kafka-1:9092 --wait 10m'))
    .action(run(runVerify))

  withVerifyOptions(
    addSubcommand(
      migrate,
      'switch',
      "verify, then commit the groups' exact offsets, set the topics' final configs and prepare the way back",
    ),
  )
    .option('--no-way-back', 'do not prepare the copy back to Kafka, which writes to one topic there')
    .addHelpText('after', examples('vltava migrate switch --from kafka-1:9092 --wait 10m'))
    .action(run(runSwitch))
}

function addSubcommand(migrate: Command, name: string, description: string): Command {
  return withSideOptions(migrate.command(name).description(description))
    .option(
      '--topics <names>',
      'only these topics, comma-separated; * matches any text (default: all)',
      collectRepeatedOption,
    )
    .option('--exclude-topics <names>', 'leave out these topics', collectRepeatedOption)
    .option('--exclude-groups <names>', 'leave out these consumer groups', collectRepeatedOption)
    .option('--dir <directory>', 'the directory for the files of this migration', DEFAULT_DIRECTORY)
    .option('--json', 'print the result as JSON')
}

function withVerifyOptions(command: Command): Command {
  return command
    .option('--wait <time>', 'follow both clusters for up to this long, until it is safe')
    .option('--quiet-period <time>', 'how long the source must be without writes and commits', '5s')
    .option(
      '--allow-unverified <topics>',
      'accept records that only the target has in these topics, if the source may have deleted them',
      collectRepeatedOption,
    )
    .option('--back', 'for the way back: treat Vltava as the source and Kafka as the target')
}
