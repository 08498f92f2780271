// `vltava apply` makes a cluster's topics, configs, ACLs and quotas match a file. This file has the options and the result of planning
// that. To prune is to delete what the cluster has and the file lacks. `vltava apply --json` prints the types `Change` and `Extra` as they
// are defined here.
import type { Acl } from '../../model/acls.ts'
import type { QuotaEntity } from '../../model/quotas.ts'
import type { Problem } from './desired-state.ts'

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
export type Extra =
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
