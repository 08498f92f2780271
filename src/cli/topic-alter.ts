// `vltava topic alter` adds partitions to a topic, and changes its configs and its replication factor. Those are separate requests, so it
// validates the later ones first where it can.
import type { Command } from 'commander'
import { plural } from '../base/display.ts'
import { splitList } from '../base/parsing.ts'
import type { Admin } from '../client/admin/admin.ts'
import type { ReplicationFactorProgress } from '../client/admin/replication-factor.ts'
import { REPLICAS_MAX } from '../model/limits.ts'
import { type CommonOptions, withClient } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import {
  noteBrokerThrottle,
  obstaclePrinter,
  parseThrottle,
  THROTTLE_OPTION,
} from './terminal/move-options.ts'
import { ProgressLine, progressBar } from './terminal/progress.ts'
import { collectRepeatedOption } from './terminal/repeated-options.ts'
import { ADMIN_SPELLINGS, withSpellings } from './terminal/spellings.ts'
import { EXIT, printToStderr, type Terminal, UsageError } from './terminal/terminal.ts'
import { parseOptionalInteger } from './terminal/text-options.ts'
import { confirmDeletion, noteIneffectiveConfigs, YES_OPTION } from './topics/config-change.ts'
import {
  CONFIG_OPTION,
  INT32_RANGE,
  type TopicOption,
  topicNames,
  withTopicArgument,
} from './topics/topic-options.ts'

interface AlterOptions extends CommonOptions, TopicOption {
  readonly partitions?: string
  readonly allowReordering?: boolean
  readonly config: readonly string[]
  readonly deleteConfig: readonly string[]
  readonly replicationFactor?: string
  readonly wait?: boolean
  readonly throttle?: string
  readonly yes?: boolean
}

interface FactorChange {
  readonly topics: readonly string[]
  readonly replicationFactor: number | 'default'
  readonly waits: boolean
  readonly throttle: number | null
}

export const ADD_PARTITIONS = 'use "vltava topic alter <topic> --partitions <count>" with the new total'

export function addAlterCommand(command: Command, run: RunAction): void {
  withTopicArgument(command, 'several')
    .description('change the configs or the replication factor of a topic, or add partitions to it')
    .option(
      '-p, --partitions <count>',
      'the new total number of partitions, which cannot decrease; keys may map to different partitions afterwards',
    )
    .option(
      '--allow-reordering',
      'add partitions even if a queue that orders by key has unfinished keyed jobs',
    )
    .option(...CONFIG_OPTION)
    .option(
      '--delete-config <name>',
      'remove this config, so that the default applies again; may be repeated',
      collectRepeatedOption,
      [],
    )
    .option(...YES_OPTION)
    .option(
      '-r, --replication-factor <count>',
      'the new number of replicas of each partition, or "default"; only this option takes several topics',
    )
    .option('--wait', 'wait until every partition has the new replication factor')
    .option(...THROTTLE_OPTION)
    .addHelpText(
      'after',
      examples(
        'vltava topic alter orders --partitions 12',
        'vltava topic alter orders payments --replication-factor 3 --wait',
        'vltava topic alter orders --config retention.ms=3d --delete-config retention.bytes',
      ),
    )
    .action(run(alter))
  // Adds the options of kcat, rpk and Kafka's tools, without listing them in the help. An alias is another name of an option, a translated
  // flag sets this command's own options, and a refused flag fails with the given advice.
  withSpellings(command, ADMIN_SPELLINGS, {
    aliases: {
      '-t': '--topic',
      '-s, --set': '--config',
      '--add-config': '--config',
      '-d, --delete': '--delete-config',
    },
    translated: { '--no-confirm': { '--yes': true } },
    refused: {
      '-n, --num': ADD_PARTITIONS,
      '--dry, --dry-run': 'use "vltava config alter --topic <topic> --validate-only"',
      '--append, --subtract': 'give the whole list, as in --config cleanup.policy=compact,delete',
      '--retention': 'use --config retention.ms=<time>',
      '--compact': 'use --config cleanup.policy=compact',
    },
  })
}

async function alter(topics: readonly string[], options: AlterOptions, terminal: Terminal): Promise<number> {
  const names = topicNames(topics, options)
  const name = names[0]!
  const partitions = parseOptionalInteger(options.partitions, { option: '--partitions', ...INT32_RANGE })
  const factor = parseFactorChange(names, options)
  const given = { set: options.config, delete: options.deleteConfig.flatMap(splitList) }
  const hasConfigs = given.set.length + given.delete.length > 0
  const changesMore = partitions !== null || hasConfigs
  if (!changesMore && factor === null)
    throw new UsageError(
      'give --partitions <count>, --config <name=value> or --delete-config <name>, or --replication-factor <count>',
    )
  if (changesMore && names.length > 1)
    throw new UsageError('this command takes one topic; run it once for each')
  const { parseConfigChange, withStoredNoLimits } = await import('./config.ts')
  const typed = hasConfigs ? { topic: name, ...parseConfigChange(given, '--config') } : null
  return await withClient(options, terminal, async ({ admin }) => {
    // A value that was typed as "no limit" becomes the number that means this for its config.
    const change = typed && (await withStoredNoLimits(admin, { kind: 'topic', topic: name }, typed))
    // Validate the new factor before anything changes. But a new min.insync.replicas may be what allows it, so it is then checked only
    // later.
    const changesMinIsr = [...given.set, ...given.delete].some((text) => text.includes('min.insync.replicas'))
    if (factor !== null && !changesMinIsr)
      for (const topic of names)
        await admin.alterReplicationFactor({
          topic,
          replicationFactor: factor.replicationFactor,
          validateOnly: true,
        })
    // If the new configs would delete records, this asks the user, and throws without consent.
    if (change !== null && options.yes !== true) await confirmDeletion(admin, change, terminal)
    if (partitions !== null) {
      // Partitions cannot be removed again, so a wrong config must be found first.
      if (change !== null) await admin.alterConfigs({ ...change, validateOnly: true })
      await admin.createPartitions(name, partitions, { allowReordering: options.allowReordering })
      printToStderr(terminal, `Topic ${name} has ${plural(partitions, 'partition')}.`)
    }
    if (change !== null) {
      await admin.alterConfigs(change)
      printToStderr(terminal, `Changed the configs of ${name}.`)
      noteIneffectiveConfigs(terminal, change)
    }
    return factor === null ? EXIT.done : await changeFactor(admin, factor, terminal)
  })
}

function parseFactorChange(topics: readonly string[], options: AlterOptions): FactorChange | null {
  const replicationFactor =
    options.replicationFactor === 'default'
      ? 'default'
      : parseOptionalInteger(options.replicationFactor, {
          option: '--replication-factor',
          min: 1,
          max: REPLICAS_MAX,
        })
  const waits = options.wait === true
  const throttle = parseThrottle(options.throttle)
  if (replicationFactor !== null) return { topics, replicationFactor, waits, throttle }
  if (waits || throttle !== null)
    throw new UsageError('--wait and --throttle need --replication-factor <count>')
  return null
}

async function changeFactor(admin: Admin, change: FactorChange, terminal: Terminal): Promise<number> {
  const { topics, waits, throttle } = change
  // Tells the user about a replication throttle in the brokers' settings, which one of Kafka's tools may have left behind.
  await noteBrokerThrottle(admin, terminal)
  // Start the change of every topic before waiting for any, or an interrupted wait would leave some of them unchanged.
  // `follow` sets the factor again, so a single topic that is waited for needs no start here.
  const startedFirst = waits && topics.length === 1 ? [] : topics
  for (const topic of startedFirst) {
    const { replicationFactor } = await admin.alterReplicationFactor({
      topic,
      replicationFactor: change.replicationFactor,
      throttleBytesPerSecond: throttle,
    })
    if (!waits)
      printToStderr(
        terminal,
        `Topic ${topic} is set to replication factor ${replicationFactor}. The controller changes its replicas; --wait follows that.`,
      )
  }
  for (const topic of waits ? topics : [])
    if (!(await follow(admin, { ...change, topic }, terminal))) return EXIT.interrupted
  return EXIT.done
}

/** Sets one topic's replication factor, and shows the progress until it is reached. Returns false if the user interrupted the wait. */
async function follow(
  admin: Admin,
  change: FactorChange & { readonly topic: string },
  terminal: Terminal,
): Promise<boolean> {
  const { topic } = change
  let last: ReplicationFactorProgress | null = null
  const line = new ProgressLine(terminal, () =>
    last === null
      ? ''
      : `${progressBar(1 - last.partitionsLeft / last.partitions)}  ${plural(last.partitionsLeft, 'partition')} of ${topic} left`,
  )
  const printObstacles = obstaclePrinter((text) => line.printLine(text))
  const onProgress = (progress: ReplicationFactorProgress): void => {
    printObstacles(progress.obstacle === null ? [] : [`Waiting: ${progress.obstacle}.`])
    last = progress
  }
  try {
    const { replicationFactor } = await admin.alterReplicationFactor({
      topic,
      replicationFactor: change.replicationFactor,
      throttleBytesPerSecond: change.throttle,
      wait: true,
      onProgress,
      signal: terminal.interrupted,
    })
    line.printLine(`Topic ${topic} has replication factor ${replicationFactor}.`)
    return true
  } catch (error) {
    if (!terminal.interrupted.aborted || last === null) throw error
    line.printLine('The change goes on. Run the command again to wait for it.')
    return false
  } finally {
    line.end()
  }
}
