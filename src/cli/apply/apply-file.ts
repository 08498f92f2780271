// The file that `vltava apply` reads and `vltava export` writes: its sections, what it says once it is read, and how it spells values.
// Values that were read are canonical, as brokers store them, and keep their line for error messages.

import { configUnit } from '../../client/common/config-text.ts'
import type { Acl } from '../../model/acls.ts'
import { isByteRate, type Quota } from '../../model/quotas.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'
import { parseChoice, splitCommas } from '../terminal/text-options.ts'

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

export const ONLY_OPTION = [
  '--only <sections>',
  `limit the command to these sections, comma-separated: ${SECTIONS.join(', ')}`,
  collectRepeatedOption,
] as const

export function parseOnly(lists: readonly string[] | undefined): readonly Section[] {
  return lists === undefined
    ? SECTIONS
    : splitCommas(lists).map((name) => parseChoice(name, SECTIONS, '--only'))
}

type Unit = readonly [suffix: string, size: number]

const DURATION_UNITS: readonly Unit[] = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1_000],
]
const SIZE_UNITS: readonly Unit[] = [
  ['TiB', 1024 ** 4],
  ['GiB', 1024 ** 3],
  ['GB', 1e9],
  ['MiB', 1024 ** 2],
  ['MB', 1e6],
  ['KiB', 1024],
]

/**
 * Formats a config with a unit, such as `7d` or `1GiB`. A unit is used only where it is exact, so that reading the text gives the same
 * value.
 */
export function configText(name: string, value: string): string {
  const unit = configUnit(name)
  if (!/^\d+$/.test(value)) return value
  return withUnit(Number(value), unit === 'ms' ? DURATION_UNITS : unit === 'bytes' ? SIZE_UNITS : [])
}

export function quotaText(name: string, value: number): string {
  if (value > Number.MAX_SAFE_INTEGER) return value.toExponential()
  return withUnit(value, isByteRate(name) ? SIZE_UNITS : [])
}

function withUnit(value: number, units: readonly Unit[]): string {
  const unit = units.find(([, size]) => value > 0 && value % size === 0)
  return unit === undefined ? String(value) : `${value / unit[1]}${unit[0]}`
}
