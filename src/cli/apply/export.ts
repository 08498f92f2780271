// `vltava export` writes a cluster's topics, group configs, ACLs, quotas and broker settings as the YAML or JSON file that `vltava apply`
// reads. The same state always gives the same text, so that exports can be compared.
import { chmod, realpath, rename, rm, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Command } from 'commander'
import { Document, isScalar, visit } from 'yaml'
import { groupBy } from '../../base/collections.ts'
import { formatByteSize } from '../../base/display.ts'
import { starredPrefix, toPrincipal } from '../../client/common/acl-shorthands.ts'
import {
  builtInReplicationFactor,
  defaultReplicationFactor,
} from '../../core/metadata/settings/topic-defaults.ts'
import { retryWhileBusy } from '../../io/storage/files/node-busy-files.ts'
import { ACL_OPERATIONS, ACL_WILDCARD, type Acl } from '../../model/acls.ts'
import { VltavaError } from '../../model/errors.ts'
import { APPLY_FILE_MAX_BYTES } from '../../model/limits.ts'
import { userNameOf } from '../../model/login.ts'
import { QUEUE_PAUSED_CONFIG } from '../../model/queues/queue-policy.ts'
import { QUOTA_ENTITY_FIELDS, type Quota, quotaKey, toQuotaValueList } from '../../model/quotas.ts'
import { THROTTLE_SETTINGS } from '../../model/reassignment-throttle.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { confirmedWrite } from '../terminal/confirmed-write.ts'
import { examples } from '../terminal/help.ts'
import { expandHome } from '../terminal/secret-file.ts'
import { EXIT, printToStderr, type Terminal, wallMs } from '../terminal/terminal.ts'
import {
  type ActualState,
  type ActualTopic,
  type Configs,
  describeReplicaCounts,
  fetchState,
  isUnreadable,
  MIN_ISR,
  mayOnTopic,
  type Unreadable,
} from './actual-state.ts'
import {
  configText,
  EXPORT_FOOTER,
  EXPORT_HEADER,
  ONLY_OPTION,
  PARTIAL_EXPORT_KEY,
  parseOnly,
  quotaText,
  SECTIONS,
  type Section,
} from './apply-file.ts'
import { defaultsAfter } from './plan-topics.ts'
import { aclDoubt, KEY_BY_RESOURCE, ROLES, roleOperations } from './read-acls.ts'

interface ExportOptions extends CommonOptions {
  readonly output?: string
  readonly only?: readonly string[]
  readonly allowPartial?: boolean
}

export function addExportCommand(command: Command, run: RunAction): void {
  withConnectionOptions(command)
    .option(
      '-o, --output <path>',
      'the file to write, which is replaced atomically (default: standard output)',
    )
    .option(...ONLY_OPTION)
    .option('--allow-partial', 'write what you may see, instead of failing if ACLs hide something')
    .option('--json', 'write JSON instead of YAML; the default for a path that ends in .json')
    .addHelpText('after', examples('vltava export -o topics.yaml', 'vltava export --only acls,quotas'))
    .action(run(exportState))
}

async function exportState(options: ExportOptions, terminal: Terminal): Promise<number> {
  const { output = '-' } = options
  const sections = parseOnly(options.only)
  const actual = await withClient(options, terminal, ({ admin }) => fetchState(admin, []))
  const format = options.json === true || /\.json$/i.test(output) ? 'json' : 'yaml'
  const { text, omissions, warnings } = writeApplyFile(actual, sections, format)
  if (omissions.length > 0 && options.allowPartial !== true) {
    for (const omission of omissions) printToStderr(terminal, omission)
    printToStderr(
      terminal,
      'vltava: The export would be partial, so nothing was written. --allow-partial writes it anyway.',
    )
    return EXIT.failed
  }
  const bytes = Buffer.from(text)
  for (const warning of [...omissions, ...warnings]) printToStderr(terminal, `Warning: ${warning}`)
  if (bytes.length > APPLY_FILE_MAX_BYTES)
    printToStderr(
      terminal,
      `Warning: vltava apply reads at most ${formatByteSize(APPLY_FILE_MAX_BYTES)}. Split the export with --only.`,
    )
  if (output === '-')
    return (await confirmedWrite(terminal, bytes)) || terminal.isOutputClosed() ? EXIT.done : EXIT.failed
  try {
    await replaceFile(expandHome(output), bytes)
  } catch (cause) {
    throw new VltavaError(
      'STORAGE_ERROR',
      `${output} cannot be written (${(cause as Error).message.split(',', 1)[0]}). Give the path of a file in a writable directory.`,
      { cause },
    )
  }
  printToStderr(terminal, `Wrote ${output}.`)
  return EXIT.done
}

/** Readers see the old or the new content, never a part. The file keeps its mode, and a symbolic link stays one. */
async function replaceFile(path: string, bytes: Uint8Array): Promise<void> {
  const existing = await stat(path).catch(() => null)
  // A rename would put a file in the place of a pipe or a device such as /dev/stdout.
  if (existing !== null && !existing.isFile()) return await writeFile(path, bytes)
  const target = existing === null ? path : await realpath(path)
  const temporary = join(dirname(target), `.vltava-export-${process.pid}-${wallMs()}`)
  try {
    await writeFile(temporary, bytes, { flag: 'wx', flush: true, mode: existing === null ? 0o666 : 0o600 })
    if (existing !== null) await chmod(temporary, existing.mode)
    await retryWhileBusy(() => rename(temporary, target))
  } finally {
    await rm(temporary, { force: true })
  }
}

/** Characters that are invisible, or that `vltava apply` would take for a sign of a wrong encoding. */
const CHARACTERS_TO_ESCAPE = /[\u00a0\ufeff\ufffd-\uffff]/g
const PARTIAL_NOTE = 'This export is partial. It has only what its user was allowed to see.'

/**
 * Returns the text of the file. `omissions` say what it lacks, because the caller may not see it, and `warnings` where it can only
 * approximate the cluster.
 */
export function writeApplyFile(
  actual: ActualState,
  sections: readonly Section[],
  format: 'yaml' | 'json',
): { text: string; omissions: readonly string[]; warnings: readonly string[] } {
  const omissions: string[] = []
  const warnings: string[] = []
  const readable = <Content extends object>(
    section: Section,
    content: Content | Unreadable,
    write: (content: Content) => unknown,
  ): unknown => {
    if (!isUnreadable(content)) return write(content)
    omissions.push(`The section ${section} is missing: ${content.reason}`)
    return undefined
  }
  const writers: Readonly<Record<Section, () => unknown>> = {
    brokerSettings: () =>
      readable('brokerSettings', actual.brokerSettings, (settings: Configs) =>
        configEntries(new Map([...settings].filter(([name]) => !THROTTLE_SETTINGS.includes(name)))),
      ),
    topics: () => topicEntries(actual, omissions, warnings),
    groups: () =>
      readable('groups', actual.groups, (groups: ReadonlyMap<string, Configs>) =>
        groupEntries(groups, warnings),
      ),
    acls: () => readable('acls', actual.acls, aclEntries),
    quotas: () => readable('quotas', actual.quotas, quotaEntries),
  }
  const written = Object.fromEntries(
    SECTIONS.filter((section) => sections.includes(section)).map((section) => [section, writers[section]()]),
  )
  const content = { ...(omissions.length > 0 && { [PARTIAL_EXPORT_KEY]: PARTIAL_NOTE }), ...written }
  const text = format === 'json' ? `${JSON.stringify(content, null, 2)}\n` : toYaml(content)
  const escaped = text.replace(
    CHARACTERS_TO_ESCAPE,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
  return { text: escaped, omissions, warnings }
}

function toYaml(content: object): string {
  // With `compat`, names such as no and 1_000 are quoted for the tools that read YAML 1.1.
  const document = new Document(content, { compat: 'yaml-1.1', aliasDuplicateObjects: false })
  visit(document, {
    Seq(_key, list) {
      list.flow = list.items.every(isScalar)
    },
    Scalar(_key, scalar) {
      if (String(scalar.value).search(CHARACTERS_TO_ESCAPE) >= 0) scalar.type = 'QUOTE_DOUBLE'
    },
  })
  const body = document.toString({ lineWidth: 0, flowCollectionPadding: false })
  return `${EXPORT_HEADER} Keep the last line: vltava apply uses it to detect a file that was cut off.\n${body}${EXPORT_FOOTER}\n`
}

function topicEntries(actual: ActualState, omissions: string[], warnings: string[]): readonly object[] {
  const { principal } = actual.permissions
  const topics = sortedBy(actual.topics, ({ name }) => name)
  const hidesConfigs = ({ name }: ActualTopic): boolean =>
    !mayOnTopic(actual.permissions, 'describe-configs', name)
  if (actual.mayHideTopics)
    omissions.push(
      `Topics may be missing: ${principal} needs the permission "describe" on the cluster and on the topic "*".`,
    )
  const hidden = topics.filter(hidesConfigs)
  if (hidden.length > 0)
    omissions.push(
      `Topic ${hidden[0]!.name}${hidden.length > 1 ? ` and ${hidden.length - 1} more are` : ' is'} missing: ${principal} lacks the permission "describe-configs" there.`,
    )
  return topics.filter((topic) => !hidesConfigs(topic)).map((topic) => topicEntry(topic, actual, warnings))
}

function topicEntry(
  { name, partitions, replicaCounts, configs: stored, isReplicationChosen }: ActualTopic,
  actual: ActualState,
  warnings: string[],
): object {
  const { replicationFactor, observers } = replicaCounts[0]
  if (replicaCounts.length > 1)
    warnings.push(
      `The partitions of ${name} differ in their replicas. The file has ${describeReplicaCounts(replicaCounts[0])} for all.`,
    )
  const configs = new Map(stored)
  if (Number(configs.get(MIN_ISR)) > replicationFactor) {
    warnings.push(
      `${name} has ${MIN_ISR} ${configs.get(MIN_ISR)}, above its replication factor. The file has ${replicationFactor}, which is in effect.`,
    )
    configs.set(MIN_ISR, String(replicationFactor))
  }
  // A low replication factor that nobody chose is left out. Applying the file to another cluster would record it as the owner's choice, and
  // the health check would no longer report it there.
  const isShort =
    isReplicationChosen === false &&
    replicationFactor <
      Math.min(
        builtInReplicationFactor(actual.brokersCount - observers),
        defaultReplicationFactor(defaultsAfter(actual, [])) ?? Number.POSITIVE_INFINITY,
      )
  if (isShort)
    warnings.push(
      `${name} has replication factor ${replicationFactor}, which is below the default, and nobody is known to have chosen it. The file leaves it out.`,
    )
  return {
    name,
    partitions,
    ...(!isShort && { replicationFactor }),
    ...(observers > 0 && { observers }),
    ...(configs.size > 0 && { configs: configEntries(configs) }),
  }
}

function groupEntries(groups: ReadonlyMap<string, Configs>, warnings: string[]): readonly object[] {
  for (const [name, configs] of groups)
    if (configs.get(QUEUE_PAUSED_CONFIG) === 'true')
      warnings.push(
        `Queue ${JSON.stringify(name)} is paused. Applying the file pauses it again, unless you remove ${QUEUE_PAUSED_CONFIG}.`,
      )
  return sortedBy([...groups], ([name]) => name).map(([name, configs]) => ({
    name,
    configs: configEntries(configs),
  }))
}

function configEntries(configs: Configs): object {
  return Object.fromEntries(
    sortedBy([...configs], ([name]) => name).map(([name, value]) => [
      name,
      unquoted(configText(name, value)),
    ]),
  )
}

/** One entry for each principal, host and resource, so that a change of permissions changes few lines. */
function aclEntries(acls: readonly Acl[]): readonly object[] {
  const groups = groupBy(acls, (acl) =>
    [acl.principal, acl.permission, acl.host, acl.resource, acl.name, acl.pattern].join('\n'),
  )
  return sortedBy([...groups], ([key]) => key).map(([, group]) => aclEntry(group))
}

/**
 * Writes ACLs that differ only in their operation as one entry. It names a role, such as `producer`, if the operations are exactly that
 * role's. It writes a prefix as `name*`, and adds `pattern` where the name alone could be misread.
 */
function aclEntry(group: readonly Acl[]): object {
  const { principal, permission, host, resource, name, pattern } = group[0]!
  const operations = ACL_OPERATIONS.filter((operation) => group.some((acl) => acl.operation === operation))
  const role = ROLES.find((one) => {
    const granted = roleOperations([one], resource)
    return (
      permission === 'allow' &&
      granted.length === operations.length &&
      granted.every((operation) => operations.includes(operation))
    )
  })
  const isAmbiguous = pattern === 'literal' ? starredPrefix(name) !== null : resource === 'cluster'
  const needsPattern = isAmbiguous || group.some((acl) => aclDoubt(acl) !== null)
  const shownName = pattern === 'prefixed' && !needsPattern ? `${name}*` : name
  return {
    [permission]: toPrincipal(userNameOf(principal)) === principal ? userNameOf(principal) : principal,
    ...(host !== ACL_WILDCARD && { host }),
    ...(role === undefined ? { operation: operations.length === 1 ? operations[0] : operations } : { role }),
    [KEY_BY_RESOURCE[resource]]: resource === 'cluster' ? true : shownName,
    ...(needsPattern && { pattern }),
  }
}

function quotaEntries(quotas: readonly Quota[]): readonly object[] {
  return sortedBy(quotas, ({ entity }) => quotaKey(entity)).map(({ entity, values }) => ({
    ...Object.fromEntries(
      QUOTA_ENTITY_FIELDS.filter((key) => entity[key] !== null).map((key) => [key, entity[key]]),
    ),
    ...Object.fromEntries(
      toQuotaValueList(values).map(({ name, value }) => [name, unquoted(quotaText(name, value))]),
    ),
  }))
}

function unquoted(text: string): string | number | boolean {
  if (text === 'true' || text === 'false') return text === 'true'
  return String(Number(text)) === text ? Number(text) : text
}

/** Sorts by code units, which unlike a locale are the same on every machine. */
function sortedBy<Item>(items: readonly Item[], keyOf: (item: Item) => string): readonly Item[] {
  return items.toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))
}
