// `vltava config describe | alter`: shows and changes the configs of a topic or a group, and the dynamic settings of brokers.
import type { Command } from 'commander'
import { printableLine } from '../base/display.ts'
import type { Admin } from '../client/admin/admin.ts'
import type { AlterConfigsOptions, ConfigDescription } from '../client/admin/config-calls.ts'
import {
  configFromInput,
  configText,
  isTypedNoLimit,
  withPlainNumbers,
} from '../client/common/config-text.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { formatColumns } from './terminal/output.ts'
import { collectRepeatedOption } from './terminal/repeated-options.ts'
import { isOutputTty, printJson, printToStderr, type Terminal, UsageError } from './terminal/terminal.ts'
import { parseId, parsePair } from './terminal/text-options.ts'
import {
  announceDeletion,
  confirmDeletion,
  noteIneffectiveConfigs,
  YES_OPTION,
} from './topics/config-change.ts'

/** Selects the topic, group or brokers whose configs are meant. Exactly one of these options must be given. */
interface ResourceOptions extends CommonOptions {
  readonly topic?: string
  readonly group?: string
  readonly broker?: string
  readonly allBrokers?: boolean
}

interface AlterOptions extends ResourceOptions {
  readonly set: readonly string[]
  readonly delete: readonly string[]
  readonly validateOnly?: boolean
  readonly yes?: boolean
}

export function addConfigCommands(config: Command, run: RunAction): void {
  const withResource = (command: Command): Command =>
    withConnectionOptions(command)
      .option('--topic <topic>', 'select the configs of this topic')
      .option('--group <group>', 'select the configs of this consumer group or queue')
      .option('--broker <id>', 'select the settings of this broker')
      .option(
        '--all-brokers',
        'select the cluster-wide defaults, which apply to topics and brokers without their own value',
      )
  withResource(config.command('describe'))
    .description(
      'show every config of a topic or group, or setting of a broker, with the source of its value',
    )
    .option('--json', 'print one JSON array, which includes allowed values and descriptions')
    .addHelpText(
      'after',
      examples('vltava config describe --topic orders', 'vltava config describe --broker 2'),
    )
    .action(run(describe))
  withResource(config.command('alter'))
    .description(
      'change topic configs, group configs or dynamic broker settings; the others keep their values',
    )
    .option(
      '--set <name=value>',
      'a new value, such as retention.ms=7d or segment.bytes=64MiB; may be repeated',
      collectRepeatedOption,
      [],
    )
    .option(
      '--delete <name>',
      'remove this override, so that the default applies again; may be repeated',
      collectRepeatedOption,
      [],
    )
    .option(
      '--validate-only',
      'validate the change, and count the records that it deletes, without applying it',
    )
    .option(...YES_OPTION)
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      examples(
        'vltava config alter --topic orders --set retention.ms=30d --set retention.bytes=10GiB',
        'vltava config alter --topic orders --delete retention.ms',
        'vltava config alter --group billing --set consumer.session.timeout.ms=1m',
        'vltava config alter --group senders --set share.delivery.count.limit=10',
        'vltava config alter --all-brokers --set log.retention.ms=30d',
        'vltava config alter --all-brokers --set replica.lag.time.max.ms=10s',
      ),
    )
    .action(run(alter))
}

type ConfigChange = Required<Pick<AlterConfigsOptions, 'set' | 'delete'>>

export type ConfigResource =
  | { readonly kind: 'topic'; readonly topic: string }
  | { readonly kind: 'group'; readonly group: string }
  /** A null broker means the cluster-wide default. */
  | { readonly kind: 'broker'; readonly broker: number | null }

export function parseConfigResource({
  topic,
  group,
  broker,
  allBrokers = false,
}: ResourceOptions): ConfigResource {
  const given = [topic !== undefined, group !== undefined, broker !== undefined, allBrokers].filter(Boolean)
  if (given.length !== 1)
    throw new UsageError('give one of --topic <topic>, --group <group>, --broker <id> or --all-brokers')
  if (topic !== undefined) return { kind: 'topic', topic }
  if (group !== undefined) return { kind: 'group', group }
  if (broker === undefined) return { kind: 'broker', broker: null }
  return { kind: 'broker', broker: parseId(broker, '--broker') }
}

function describeConfigs(admin: Admin, resource: ConfigResource): Promise<readonly ConfigDescription[]> {
  if (resource.kind === 'group') return admin.groups.describeConfigs(resource.group)
  return resource.kind === 'topic'
    ? admin.describeConfigs(resource.topic)
    : admin.brokers.describeConfigs(resource.broker)
}

/**
 * Replaces each value that the user typed as "no limit" by the number that means this for the config. The number depends on the config's
 * range, which is fetched from a broker.
 */
export async function withStoredNoLimits<Change extends Pick<ConfigChange, 'set'>>(
  admin: Admin,
  resource: ConfigResource,
  change: Change,
): Promise<Change> {
  const set = { ...change.set }
  if (!Object.values(set).some(isTypedNoLimit)) return change
  for (const config of await describeConfigs(admin, resource)) {
    const typed = set[config.name]
    try {
      if (typed !== undefined) set[config.name] = configFromInput(config, typed)
    } catch (error) {
      throw new UsageError((error as Error).message)
    }
  }
  return { ...change, set }
}

async function describe(options: ResourceOptions, terminal: Terminal): Promise<void> {
  const resource = parseConfigResource(options)
  const configs = await withClient(options, terminal, ({ admin }) => describeConfigs(admin, resource))
  if (options.json === true) printJson(terminal, configs)
  else
    terminal.stdout.write(
      `${formatColumns(configRows(resource, configs, { isForPeople: isOutputTty(terminal) }))}\n`,
    )
}

/** Scripts get the values as brokers store them; people get units and "no limit". */
export function configRows(
  resource: ConfigResource,
  configs: readonly ConfigDescription[],
  { isForPeople = false } = {},
): string[][] {
  const isBroker = resource.kind === 'broker'
  const rows = configs.map(({ name, value, source, dynamic, hasEffect }) => [
    name,
    ((isForPeople ? configText(name, value) : value) || '-') +
      (isForPeople && hasEffect === false ? ' (no effect)' : ''),
    source,
    ...(isBroker ? [dynamic ? 'yes' : 'no'] : []),
  ])
  return [['NAME', 'VALUE', 'SET-BY', ...(isBroker ? ['DYNAMIC'] : [])], ...rows]
}

/** Parses --set and --delete, and converts units such as `7d` to plain numbers. A typed "no limit" is left to `withStoredNoLimits`. */
export function parseConfigChange(
  options: Pick<AlterOptions, 'set' | 'delete'>,
  setFlag = '--set',
): ConfigChange {
  const pairs = options.set.map((pair) => parsePair(pair, setFlag))
  const names = [...pairs.map(({ name }) => name), ...options.delete]
  if (names.length === 0)
    throw new UsageError('give --set <name=value> or --delete <name>, or several of them')
  const duplicate = names.find((name, i) => names.indexOf(name) !== i)
  if (duplicate !== undefined) throw new UsageError(`${duplicate} is given twice; give it once`)
  const set = pairs.map(
    ({ name, value }) =>
      [name, isTypedNoLimit(value) ? value : withPlainNumbers({ [name]: value })[name]!] as const,
  )
  return { set: Object.fromEntries(set), delete: options.delete }
}

async function alter(options: AlterOptions, terminal: Terminal): Promise<void> {
  const { validateOnly = false } = options
  const resource = parseConfigResource(options)
  const typed = { ...parseConfigChange(options), validateOnly }
  const change = await withClient(options, terminal, async ({ admin }) => {
    const stored = await withStoredNoLimits(admin, resource, typed)
    // Of the other resources, only the settings of all brokers decide what topics keep.
    if (resource.kind === 'topic' || (resource.kind === 'broker' && resource.broker === null)) {
      const target = { ...stored, topic: resource.kind === 'topic' ? resource.topic : null }
      if (validateOnly) {
        const summary = await announceDeletion(admin, target, terminal)
        if (summary !== null) printToStderr(terminal, `${summary}.`)
      } else if (options.yes !== true) await confirmDeletion(admin, target, terminal)
    }
    if (resource.kind === 'topic') await admin.alterConfigs({ topic: resource.topic, ...stored })
    else if (resource.kind === 'group') await admin.groups.alterConfigs({ group: resource.group, ...stored })
    else await admin.brokers.alterConfigs({ broker: resource.broker, ...stored })
    return stored
  })
  if (options.json === true) printJson(terminal, { ...resource, ...change })
  else
    printToStderr(
      terminal,
      validateOnly ? 'The change would be taken.' : `Changed the settings of ${resourceName(resource)}.`,
    )
  if (resource.kind === 'topic') noteIneffectiveConfigs(terminal, change)
}

function resourceName(resource: ConfigResource): string {
  if (resource.kind === 'topic') return resource.topic
  if (resource.kind === 'group') return `group ${printableLine(resource.group)}`
  return resource.broker === null ? 'all brokers' : `broker ${resource.broker}`
}
