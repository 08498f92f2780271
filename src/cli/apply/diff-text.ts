// The text that `vltava apply` shows for a plan, the changes that would make the cluster match a file. A line begins with `+` for an
// addition, `~` for a change and `-` for a deletion. Extras are what the cluster has and the file lacks, and what stays.
import { unreachable } from '../../base/assert.ts'
import { printableLine } from '../../base/printable.ts'
import { topicSettingOf } from '../../core/metadata/settings/topic-configs.ts'
import { ACL_WILDCARD, type Acl } from '../../model/acls.ts'
import { QUOTA_ENTITY_FIELDS, type QuotaEntity } from '../../model/quotas.ts'
import { formatCount, plural } from '../terminal/output.ts'
import { describeReplicaCounts } from './actual-state.ts'
import { type Change, type Extra, type Plan, PRUNE_KINDS, type ValueChange } from './changes.ts'
import type { Problem } from './desired-state.ts'
import { configText, quotaText } from './value-text.ts'

/** A file may cover a small part of a large cluster, and the changes must not scroll away. `--json` has everything. */
const EXTRAS_SHOWN_PER_KIND = 10
const PROBLEMS_SHOWN = 30

export function diffText({ changes, extras }: Plan): string {
  const lines = changes.flatMap((change) => [
    ...changeLines(change),
    ...change.warnings.map((warning) => `    ! ${warning}`),
  ])
  for (const kind of PRUNE_KINDS) {
    const ofKind = extras.filter((extra) => extra.kind === kind)
    if (ofKind.length === 0) continue
    if (lines.length > 0) lines.push('')
    lines.push(`Not in the file, and kept (see --prune ${kind}):`)
    for (const extra of ofKind.slice(0, EXTRAS_SHOWN_PER_KIND)) lines.push(`  ${extraText(extra)}`)
    if (ofKind.length > EXTRAS_SHOWN_PER_KIND)
      lines.push(`  and ${formatCount(ofKind.length - EXTRAS_SHOWN_PER_KIND)} more, which --json lists`)
  }
  return lines.map((line) => `${printableLine(line)}\n`).join('')
}

/** Lines in the form `file:line: message`, which editors and CI systems turn into links. */
export function problemLines(fileName: string, problems: readonly Problem[]): readonly string[] {
  const lines = problems
    .slice(0, PROBLEMS_SHOWN)
    .map(({ line, message }) => `${fileName}${line === null ? '' : `:${line}`}: ${message}`)
  const shown = problems.length > PROBLEMS_SHOWN ? `, of which the first ${PROBLEMS_SHOWN} are shown` : ''
  return [...lines, `vltava: ${plural(problems.length, 'problem')}${shown}. Nothing was changed.`]
}

export function changeLines(change: Change): readonly string[] {
  switch (change.action) {
    case 'alter-broker-settings':
      return ['~ broker settings', ...change.configs.map((config) => valueLine(config, configText))]
    case 'create-topic':
      return [
        `+ topic ${change.topic}: ${plural(change.partitions, 'partition')}, ${describeReplicaCounts(change)}`,
        ...change.configs.map(({ name, to }) => `    ${name}: ${topicConfigText(name, to!)}`),
      ]
    case 'alter-replication-factor':
      return [`~ topic ${change.topic}: replication factor ${change.from} -> ${change.to}`]
    case 'add-partitions':
      return [`~ topic ${change.topic}: ${change.from} -> ${plural(change.to, 'partition')}`]
    case 'alter-configs':
      return [
        `~ topic ${change.topic}`,
        ...change.configs.map((config) =>
          valueLine(config, topicConfigText, defaultText(config.name, change.defaults?.[config.name])),
        ),
      ]
    case 'alter-group-configs':
      return [`~ group ${change.group}`, ...change.configs.map((config) => valueLine(config, configText))]
    case 'delete-topic':
      return [`- topic ${change.topic}`]
    case 'alter-quotas':
      return [`~ ${entityText(change.entity)}`, ...change.quotas.map((quota) => valueLine(quota, quotaText))]
    case 'add-acl':
      return [`+ ${aclText(change.acl)}`]
    case 'remove-acl':
      return [`- ${aclText(change.acl)}`]
    default:
      return unreachable(change)
  }
}

function defaultText(name: string, clusterWide: string | undefined): string | undefined {
  const value = clusterWide ?? topicSettingOf(name)?.default
  return value === undefined ? undefined : `${configText(name, String(value))} (default)`
}

function topicConfigText(name: string, value: string): string {
  return `${configText(name, value) || '""'}${topicSettingOf(name)?.inert === undefined ? '' : ' (no effect)'}`
}

function valueLine<Value>(
  { name, from, to }: ValueChange<Value>,
  textOf: (name: string, value: Value) => string,
  unset = '(not set)',
): string {
  return `    ${name}: ${from === null ? unset : textOf(name, from)} -> ${to === null ? unset : textOf(name, to)}`
}

function extraText(extra: Extra): string {
  switch (extra.kind) {
    case 'topics':
      return `topic ${extra.topic}${extra.isProtected ? " (a worker's topic, which only --prune-topic deletes)" : ''}`
    case 'configs':
      return `topic ${extra.topic}, ${extra.name}: ${configText(extra.name, extra.value)}`
    case 'group-configs':
      return `group ${extra.group}, ${extra.name}: ${configText(extra.name, extra.value)}`
    case 'acls':
      return aclText(extra.acl)
    case 'quotas':
      return `${entityText(extra.entity)}, ${extra.name}: ${quotaText(extra.name, extra.value)}`
    case 'broker-settings':
      return `${extra.name}: ${configText(extra.name, extra.value)}`
    default:
      return unreachable(extra)
  }
}

function aclText({ permission, principal, host, operation, resource, name, pattern }: Acl): string {
  const target =
    resource === 'cluster' ? 'the cluster' : `${resource} ${pattern === 'prefixed' ? 'prefix ' : ''}${name}`
  return `ACL ${permission} ${principal}${host === ACL_WILDCARD ? '' : ` from ${host}`}: ${operation} on ${target}`
}

function entityText(entity: QuotaEntity): string {
  return `quotas of ${QUOTA_ENTITY_FIELDS.flatMap((key) => (entity[key] === null ? [] : [`${key} ${entity[key]}`])).join(' and ')}`
}
