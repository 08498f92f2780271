// Reads the YAML file of `vltava apply`, which declares the desired topics, groups, ACLs, quotas and broker settings. It finds every
// problem that can be found without a cluster. `reader.report` collects a problem and returns null, so reading goes on after one.
//
// `reader.check` runs a validation, and reports what it throws in the same way. `reader.fields` returns the known keys of a map and reports
// the others; its optional callback gives the advice for an unknown key.
import { withPlainNumbers } from '../../client/common/config-text.ts'
import { checkGroupConfigValue, GROUP_CONFIGS } from '../../core/metadata/settings/group-configs.ts'
import {
  checkedDynamicName,
  checkedDynamicValue,
  DYNAMIC_SETTING_NAMES,
  isNodeSetting,
} from '../../core/metadata/settings/node-settings.ts'
import {
  checkTopicConfigValue,
  isTopicSetting,
  TOPIC_SETTINGS,
} from '../../core/metadata/settings/topic-configs.ts'
import { TOPIC_DEFAULT_NAMES } from '../../core/metadata/settings/topic-defaults.ts'
import { checkGroupId } from '../../model/group-names.ts'
import { PARTITIONS_PER_TOPIC_MAX, REPLICAS_MAX } from '../../model/limits.ts'
import { userNameOf } from '../../model/login.ts'
import {
  QUOTA_ENTITY_FIELDS,
  QUOTA_NAMES,
  type Quota,
  type QuotaValue,
  quotaChangeValidationError,
  quotaKey,
  toQuotaValues,
  withCanonicalIp,
} from '../../model/quotas.ts'
import { topicNameValidationError } from '../../model/topic-name.ts'
import { decodeYaml, REPLACEMENT_CHARACTER } from '../../server/yaml-syntax.ts'
import { readQuotaValue } from '../security/quota.ts'
import { parseInteger } from '../terminal/text-options.ts'
import {
  type DesiredConfigs,
  type DesiredGroup,
  type DesiredState,
  type DesiredTopic,
  EXPORT_FOOTER,
  EXPORT_HEADER,
  type Located,
  PARTIAL_EXPORT_KEY,
  type Problem,
  SECTIONS,
} from './apply-file.ts'
import { readAcls } from './read-acls.ts'
import { parseYamlTree, quote, ValueReader, type YamlValue } from './value-reader.ts'

const TOPIC_KEYS = ['name', 'partitions', 'replicationFactor', 'observers', 'configs'] as const
const EMPTY_FILE_MESSAGE = `The file is empty. Give it at least one of the sections ${SECTIONS.join(', ')}; vltava export writes an example.`

interface ConfigRules {
  readonly key: string
  readonly example: string
  readonly names: readonly string[]
  /** Whether the name is spelled right, even if it cannot be set here. */
  readonly isKnown: (name: string) => boolean
  readonly canonicalValue: (name: string, plainValue: string) => string
}

const TOPIC_CONFIG_RULES: ConfigRules = {
  key: 'configs',
  example: 'retention.ms: 7d',
  names: Object.keys(TOPIC_SETTINGS),
  isKnown: isTopicSetting,
  canonicalValue: checkTopicConfigValue,
}

const GROUP_CONFIG_RULES: ConfigRules = {
  key: 'configs',
  example: 'share.delivery.count.limit: 10',
  names: Object.keys(GROUP_CONFIGS),
  isKnown: (name) => Object.hasOwn(GROUP_CONFIGS, name),
  // null leaves out the ranges that the controllers' settings define, because only the cluster knows them.
  canonicalValue: (name, value) => checkGroupConfigValue(name, value, null),
}

const BROKER_SETTING_RULES: ConfigRules = {
  key: 'brokerSettings',
  example: 'replica.lag.time.max.ms: 10s',
  names: [...DYNAMIC_SETTING_NAMES, ...TOPIC_DEFAULT_NAMES],
  isKnown: isNodeSetting,
  canonicalValue: (name, value) => checkedDynamicValue(checkedDynamicName(name), value),
}

export function readApplyFile(
  bytes: Uint8Array,
  { prunesTopics = false } = {},
): { readonly desired: DesiredState } | { readonly problems: readonly Problem[] } {
  const reader = new ValueReader()
  const text = decodeYaml(bytes)
  const root = isIntact(text, reader) ? parseYamlTree(text, reader.problems) : null
  const desired = root === null ? null : readSections(root, reader)
  // An export has this key if ACLs hid something from the user who made it.
  const partialMark = root?.kind === 'map' ? root.entries.get(PARTIAL_EXPORT_KEY) : undefined
  if (prunesTopics && partialMark !== undefined)
    reader.report(
      partialMark.line,
      'This export is partial, so --prune topics would delete the topics that its user could not see. Use a complete export, or remove this line if no topic is missing.',
    )
  return desired === null || reader.problems.length > 0 ? { problems: reader.problems } : { desired }
}

function isIntact(text: string, reader: ValueReader): boolean {
  const lines = text.trimEnd().split('\n')
  // Bytes of another encoding do no harm in a comment line.
  const damaged = lines.findIndex((line) => line.includes(REPLACEMENT_CHARACTER) && !/^\s*#/.test(line))
  if (damaged >= 0) reader.report(damaged + 1, 'This line is not UTF-8. Save the file as UTF-8.')
  const lineOf = (comment: string): number =>
    lines.findIndex((line) => line.trimStart().startsWith(comment)) + 1
  if (lineOf(EXPORT_HEADER) > 0 && lineOf(EXPORT_FOOTER) === 0)
    reader.report(
      lines.length,
      `The file seems cut off, because its last line "${EXPORT_FOOTER}" is missing. Restore the file, or add that line if nothing else is missing.`,
    )
  return reader.problems.length === 0
}

function readSections(root: YamlValue, reader: ValueReader): DesiredState | null {
  if (root.kind === 'null') return reader.report(null, EMPTY_FILE_MESSAGE)
  const entries = reader.entries(root, 'The file', 'topics:')
  if (entries === null) return null
  // As in Compose files, keys that begin with x- only hold anchors.
  const fields = reader.fields(new Map([...entries].filter(([key]) => !key.startsWith('x-'))), SECTIONS)
  const read = <Result>(
    value: YamlValue | undefined,
    readSection: (value: YamlValue, reader: ValueReader) => Result,
  ): Result | null => (value === undefined || value.kind === 'null' ? null : readSection(value, reader))
  const desired = {
    brokerSettings: read(fields.brokerSettings, (value) => readConfigs(value, BROKER_SETTING_RULES, reader)),
    topics: read(fields.topics, (value) => readNamedItems(value, 'Topic', readTopic, reader)),
    groups: read(fields.groups, (value) => readNamedItems(value, 'Group', readGroup, reader)),
    acls: read(fields.acls, readAcls),
    quotas: read(fields.quotas, readQuotas),
  }
  const isEmpty = reader.problems.length === 0 && SECTIONS.every((section) => desired[section] === null)
  return isEmpty ? reader.report(null, EMPTY_FILE_MESSAGE) : desired
}

function readNamedItems<Item extends DesiredTopic | DesiredGroup>(
  section: YamlValue,
  noun: 'Topic' | 'Group',
  readItem: (item: YamlValue, reader: ValueReader) => Item | null,
  reader: ValueReader,
): readonly Item[] {
  const items = new Map<string, Item>()
  for (const value of reader.items(section, `${noun.toLowerCase()}s`, 'name: orders')) {
    const item = readItem(value, reader)
    if (item === null) continue
    const first = items.get(item.name)
    if (first === undefined) items.set(item.name, item)
    else reader.report(item.line, `${noun} ${item.name} is in line ${first.line} already. List it once.`)
  }
  return [...items.values()]
}

function readGroup(item: YamlValue, reader: ValueReader): DesiredGroup | null {
  const entries = reader.entries(item, 'A group', 'name: billing')
  if (entries === null) return null
  const fields = reader.fields(entries, ['name', 'configs'], (key) =>
    GROUP_CONFIG_RULES.isKnown(key) ? 'Indent it below "configs:".' : undefined,
  )
  const configs = readConfigs(fields.configs, GROUP_CONFIG_RULES, reader)
  if (fields.name === undefined)
    return reader.report(item.line, 'This group has no name. Add one, such as "name: billing".')
  const name = reader.text(fields.name, 'name')
  return name && reader.check(name.line, () => ({ name: checkGroupId(name.value), line: name.line, configs }))
}

function readTopic(item: YamlValue, reader: ValueReader): DesiredTopic | null {
  const entries = reader.entries(item, 'A topic', 'name: orders')
  if (entries === null) return null
  const fields = reader.fields(entries, TOPIC_KEYS, (key) => {
    if (TOPIC_CONFIG_RULES.isKnown(key)) return 'Indent it below "configs:".'
    if (key === 'topic') return 'Did you mean name?'
    return /^(replicas|replication|rf)$/.test(key) ? 'Did you mean replicationFactor?' : undefined
  })
  const count = (key: (typeof TOPIC_KEYS)[number], min: number, max: number): Located<number> | null => {
    const text = fields[key] === undefined ? null : reader.numberText(fields[key], key)
    return (
      text &&
      reader.check(text.line, () => ({
        line: text.line,
        value: parseInteger(text.value, { option: key, min, max }),
      }))
    )
  }
  const topic = {
    partitions: count('partitions', 1, PARTITIONS_PER_TOPIC_MAX),
    replicationFactor: count('replicationFactor', 1, REPLICAS_MAX),
    observers: count('observers', 0, REPLICAS_MAX - 1),
    configs: readConfigs(fields.configs, TOPIC_CONFIG_RULES, reader),
  }
  if (fields.name === undefined)
    return reader.report(item.line, 'This topic has no name. Add one, such as "name: orders".')
  const name = reader.text(fields.name, 'name')
  if (name === null) return null
  const problem = topicNameValidationError(name.value)
  return problem === null
    ? { ...topic, name: name.value, line: name.line }
    : reader.report(name.line, problem)
}

function readConfigs(given: YamlValue | undefined, rules: ConfigRules, reader: ValueReader): DesiredConfigs {
  const configs = new Map<string, Located<string>>()
  if (given === undefined || given.kind === 'null') return configs
  for (const [name, { line, value }] of reader.entries(given, rules.key, rules.example) ?? []) {
    if (!rules.isKnown(name)) {
      const remedy =
        reader.suggestion(name, rules.names) ??
        `Use a name that vltava config describe lists, as in "${rules.example}".`
      reader.report(line, `Unknown name ${quote(name)} in ${rules.key}. ${remedy}`)
      continue
    }
    // Only a cleanup policy may be a list. A name or a version stays as it is written, and any other value may be a number.
    const parts = name.endsWith('cleanup.policy')
      ? reader.texts(value, name)
      : [
          (/\.(name|version)$/.test(name) ? reader.text(value, name) : reader.numberText(value, name)) ?? [],
        ].flat()
    if (parts.length === 0) continue
    const text = parts.map((part) => part.value).join(',')
    // `withPlainNumbers` turns a value with a unit, such as 7d, into the number that is stored.
    const canonical = reader.check(line, () =>
      rules.canonicalValue(name, withPlainNumbers({ [name]: text })[name]!),
    )
    if (canonical !== null) configs.set(name, { value: canonical, line })
  }
  return configs
}

function readQuotas(section: YamlValue, reader: ValueReader): readonly Located<Quota>[] {
  const quotas = new Map<string, Located<Quota>>()
  for (const item of reader.items(section, 'quotas', 'user: alice')) {
    const quota = readQuota(item, reader)
    if (quota === null) continue
    const first = quotas.get(quotaKey(quota.entity))
    if (first === undefined) quotas.set(quotaKey(quota.entity), { value: quota, line: item.line })
    else
      reader.report(
        item.line,
        `Line ${first.line} has quotas for the same entity already. Merge the two entries.`,
      )
  }
  return [...quotas.values()]
}

/** The export uses this notation for the very large and very small quotas that Kafka's tools can set. */
const EXPONENT_NOTATION = /^\d(\.\d+)?e[+-]\d+$/

function readQuota(item: YamlValue, reader: ValueReader): Quota | null {
  const problemsBefore = reader.problems.length
  const entries = reader.entries(item, 'A quota', 'user: alice')
  if (entries === null) return null
  const fields = reader.fields(entries, [...QUOTA_ENTITY_FIELDS, ...QUOTA_NAMES])
  const textOf = (key: keyof typeof fields): Located<string> | null =>
    fields[key] === undefined ? null : reader.text(fields[key], key)
  const [user = null, clientId = null, ip = null] = QUOTA_ENTITY_FIELDS.map((key) => textOf(key)?.value)
  const entity = withCanonicalIp({ user: user === null ? null : userNameOf(user), clientId, ip })
  const values = QUOTA_NAMES.flatMap((name): QuotaValue[] => {
    const text = fields[name] === undefined ? null : reader.numberText(fields[name], name)
    if (text === null) return []
    const read = EXPONENT_NOTATION.test(text.value)
      ? { value: Number(text.value) }
      : readQuotaValue(name, text.value)
    if ('value' in read) return [{ name, value: read.value }]
    reader.report(text.line, `${name} ${read.problem}.`)
    return []
  })
  if (reader.problems.length > problemsBefore) return null
  const problem =
    quotaChangeValidationError({ entity, values, removed: [] }) ??
    (values.length === 0 ? `This entry sets no quota. Add one of ${QUOTA_NAMES.join(', ')}.` : null)
  return problem === null ? { entity, values: toQuotaValues(values) } : reader.report(item.line, problem)
}
