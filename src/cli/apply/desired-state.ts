// What an apply file says. Values are canonical, as brokers store them, and keep their line for error messages.
import type { Acl } from '../../model/acls.ts'
import type { Quota } from '../../model/quotas.ts'

/** The top-level keys of the file. */
export const SECTIONS = ['brokerSettings', 'topics', 'groups', 'acls', 'quotas'] as const
export type Section = (typeof SECTIONS)[number]

export interface Located<Value> {
  readonly value: Value
  readonly line: number
}

export type DesiredConfigs = ReadonlyMap<string, Located<string>>

export interface DesiredTopic {
  readonly name: string
  readonly line: number
  /** Each count is null if the file omits it: a new topic gets the default, and an existing one keeps its own. */
  readonly partitions: Located<number> | null
  readonly replicationFactor: Located<number> | null
  readonly observers: Located<number> | null
  readonly configs: DesiredConfigs
}

/** A consumer group or a queue. */
export interface DesiredGroup {
  readonly name: string
  readonly line: number
  readonly configs: DesiredConfigs
}

/** A section is null if the file omits it or leaves it blank. */
export interface DesiredState {
  readonly brokerSettings: DesiredConfigs | null
  readonly topics: readonly DesiredTopic[] | null
  readonly groups: readonly DesiredGroup[] | null
  readonly acls: readonly Located<Acl>[] | null
  readonly quotas: readonly Located<Quota>[] | null
}

/** A reason to refuse the file. The message includes the fix. */
export interface Problem {
  /** Null if the problem is not in one line. */
  readonly line: number | null
  readonly message: string
}

/** `vltava export` writes these comments first and last, because YAML that is cut off between two lines is still valid. */
export const EXPORT_HEADER = '# Written by vltava export.'
export const EXPORT_FOOTER = '# End of vltava export.'
/** Marks an export that lacks what ACLs hid from its user. The mark is a key of the file, because JSON has no comments. */
export const PARTIAL_EXPORT_KEY = 'x-partial'

export function plainConfigs(configs: DesiredConfigs): Map<string, string> {
  return new Map([...configs].map(([name, { value }]) => [name, value]))
}
