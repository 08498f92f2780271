// The plan of `vltava apply`, which is the changes that make a cluster match a file, and the diff that shows it. To prune is to delete what
// the cluster has and the file lacks. `vltava apply --json` prints the types `Change` and `Extra` as they are defined here.

import { unreachable } from '../../base/assert.ts'
import { formatCount, plural, printableLine } from '../../base/display.ts'
import { topicSettingOf } from '../../core/metadata/settings/topic-configs.ts'
import { ACL_WILDCARD, type Acl } from '../../model/acls.ts'
import { QUOTA_ENTITY_FIELDS, type QuotaEntity } from '../../model/quotas.ts'
import { describeReplicaCounts } from './actual-state.ts'
import { configText, type Problem, quotaText } from './apply-file.ts'

/** What `--prune` can delete. `configs` are the overrides of the topics that the file lists. */
export const PRUNE_KINDS = [
  'topics',
  'configs',
  'group-configs',
  'acls',
  'quotas',
  'broker-settings',
] as const
export type PruneKind = (typeof PRUNE_KINDS)[number]

export interface PlanOptions {
  readonly prune: readonly PruneKind[]
  /** Topics to delete by name. They may be workers' dead-letter or retry topics, which `--prune topics` never deletes. */
  readonly pruneTopics: readonly string[]
  readonly allowMassDelete: boolean
  /**
   * Allows lowering a replication factor. That is refused otherwise, because an outdated file must not take away replicas that were added
   * since.
   */
  readonly allowFewerReplicas?: boolean
}

/** A config or a quota. Null means that it is not set. */
export interface ValueChange<Value = string> {
  readonly name: string
  readonly from: Value | null
  readonly to: Value | null
}

export type Change = { readonly warnings: readonly string[] } & (
  | {
      readonly action: 'alter-broker-settings'
      readonly configs: readonly ValueChange[]
      /** The topics that can lose records because of the new topic defaults. */
      readonly deletesRecordsOf?: readonly string[]
    }
  | {
      readonly action: 'create-topic'
      readonly topic: string
      readonly partitions: number
      readonly replicationFactor: number
      /** Set if the file gives no replication factor, so that none is recorded as the owner's choice. */
      readonly isDefaultFactor?: true
      readonly observers: number
      readonly configs: readonly ValueChange[]
    }
  | { readonly action: 'add-partitions'; readonly topic: string; readonly from: number; readonly to: number }
  | {
      readonly action: 'alter-configs'
      readonly topic: string
      readonly configs: readonly ValueChange[]
      /** Whether the topic can lose records that it keeps at present. */
      readonly deletesRecords: boolean
      /** The cluster-wide defaults of the configs that change, if any are set. */
      readonly defaults?: Readonly<Record<string, string>>
    }
  | {
      readonly action: 'alter-replication-factor'
      readonly topic: string
      readonly from: number
      readonly to: number
    }
  | {
      readonly action: 'alter-group-configs'
      readonly group: string
      readonly configs: readonly ValueChange[]
    }
  | { readonly action: 'delete-topic'; readonly topic: string }
  | {
      readonly action: 'alter-quotas'
      readonly entity: QuotaEntity
      readonly quotas: readonly ValueChange<number>[]
    }
  | {
      readonly action: 'add-acl' | 'remove-acl'
      readonly acl: Acl
      /**
       * Set if this change may take away the caller's permission to change ACLs. The remaining changes must then be in the same request.
       */
      readonly mayLockOut?: true
    }
)

/** Something that the cluster has and the file lacks, and that stays. */
type Extra =
  | { readonly kind: 'topics'; readonly topic: string; readonly isProtected: boolean }
  | { readonly kind: 'configs'; readonly topic: string; readonly name: string; readonly value: string }
  | { readonly kind: 'group-configs'; readonly group: string; readonly name: string; readonly value: string }
  | { readonly kind: 'acls'; readonly acl: Acl }
  | { readonly kind: 'quotas'; readonly entity: QuotaEntity; readonly name: string; readonly value: number }
  | { readonly kind: 'broker-settings'; readonly name: string; readonly value: string }

export interface Plan {
  /** In the order in which they must be made. */
  readonly changes: Change[]
  readonly extras: Extra[]
  readonly warnings: string[]
  /** The reasons to refuse the file. If there are any, no change may be made. */
  readonly problems: Problem[]
}

/** The changes that turn `actual` into `desired`, sorted by name. Values that only `actual` has are kept unless pruned. */
export function diffValues<Value>(
  desired: ReadonlyMap<string, Value>,
  actual: ReadonlyMap<string, Value>,
  prunes: boolean,
): {
  readonly changed: readonly ValueChange<Value>[]
  readonly kept: readonly { name: string; value: Value }[]
} {
  const differences = [...new Set([...desired.keys(), ...actual.keys()])]
    .sort()
    .map((name) => ({ name, from: actual.get(name) ?? null, to: desired.get(name) ?? null }))
    .filter(({ from, to }) => from !== to)
  return {
    changed: differences.filter(({ to }) => prunes || to !== null),
    kept: differences.flatMap(({ name, from, to }) =>
      prunes || to !== null ? [] : [{ name, value: from! }],
    ),
  }
}

/** A file may cover a small part of a large cluster, and the changes must not scroll away. `--json` has everything. */
const EXTRAS_SHOWN_PER_KIND = 10

/** The text that shows a plan. A line begins with `+` for an addition, `~` for a change and `-` for a deletion. */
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
