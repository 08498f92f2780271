// The types of the values of topic configs and group configs, and how they are parsed. Whatever Kafka accepts is accepted, because a tool
// that copies a topic gives up on the whole topic if one value is refused.
import { unreachable } from '../../../base/assert.ts'
import { splitList } from '../../../base/parsing.ts'

export interface SettingBase {
  readonly doc: string
  /**
   * Absent for an implemented config. The others are stored and reported, but change nothing: a `hint` tunes a part of Kafka
   * that works differently here, and a `missing-feature` config belongs to a feature that Vltava lacks.
   */
  readonly inert?: 'hint' | 'missing-feature'
  /** Kafka keeps the config internal or has removed it, so it is listed only for the topics that set it. */
  readonly isHidden?: true
}

interface IntegerSetting extends SettingBase {
  readonly type: 'integer'
  readonly unit: 'replicas' | 'bytes' | 'ms' | 'minutes' | 'hours' | 'records' | 'count'
  /** `min` and `max` are inclusive. */
  readonly min: number
  readonly max: number
  readonly except?: number
  /** Every int64 below `min` is accepted, and stands for `min`. */
  readonly acceptsLower?: true
  readonly default: number
}

interface RatioSetting extends SettingBase {
  readonly type: 'ratio'
  readonly default: number
}

interface ChoiceSetting extends SettingBase {
  readonly type: 'choice'
  readonly values: readonly string[]
  readonly default: string
}

/** `replicas` is a list of `partition:broker` pairs or `*`; `release` is a Kafka version, such as `2.8-IV1`. */
interface TextSetting extends SettingBase {
  readonly type: 'replicas' | 'release'
  readonly default: string
}

export type TopicSetting = IntegerSetting | RatioSetting | ChoiceSetting | TextSetting

/** Stands for Kafka's Long.MAX_VALUE, and for every other int64 that a number cannot hold. */
export const NO_LIMIT = Number.MAX_SAFE_INTEGER
/** The longest value that the metadata log and the native protocol carry. */
export const CONFIG_VALUE_MAX_CHARACTERS = 1_000

/** Returns the canonical form of the value, or null if it is invalid. */
export function canonicalValue(setting: TopicSetting, given: string): string | null {
  const value = given.trim()
  switch (setting.type) {
    case 'integer':
      return canonicalInteger(setting, value)
    case 'ratio': {
      // Java's syntax of a double, which allows an exponent and a suffix for the type.
      const digits = /^([+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?)[fd]?$/i.exec(value)?.[1]
      const number = Number(digits ?? Number.NaN)
      return number >= 0 && number <= 1 ? String(number) : null
    }
    case 'choice': {
      // Case, order and repetition do not matter.
      const normal = [...new Set(splitList(value.toLowerCase()))].toSorted().join(',')
      return setting.values.find((allowed) => allowed.toLowerCase() === normal) ?? null
    }
    case 'replicas':
      return canonicalReplicas(value)
    case 'release':
      return /^\d{1,2}(\.\d{1,2}){1,3}(-IV\d)?$/.test(value) ? value : null
    default:
      return unreachable(setting)
  }
}

function canonicalInteger(setting: IntegerSetting, value: string): string | null {
  if (!/^[+-]?\d{1,40}$/.test(value) || BigInt.asIntN(64, BigInt(value)) !== BigInt(value)) return null
  const number = Math.min(Number(value), NO_LIMIT)
  if (number < setting.min) return setting.acceptsLower ? String(setting.min) : null
  return number <= setting.max && number !== setting.except ? String(number) : null
}

/** A list that is too long to store becomes `*`, which includes every replica of it. */
function canonicalReplicas(value: string): string | null {
  if (value === '*') return value
  const pairs = splitList(value)
  if (!pairs.every((pair) => /^\d+:\d+$/.test(pair))) return null
  const list = pairs.join(',')
  return list.length > CONFIG_VALUE_MAX_CHARACTERS ? '*' : list
}

export function allowedValues(setting: TopicSetting): string {
  switch (setting.type) {
    case 'integer':
      return (
        describeAllowedRange(setting) + (setting.except === undefined ? '' : `, except ${setting.except}`)
      )
    case 'ratio':
      return 'a number from 0 to 1'
    case 'choice': {
      const values = setting.values.map((value) => JSON.stringify(value))
      return values.length === 1 ? values[0]! : `one of ${values.join(', ')}`
    }
    case 'replicas':
      return '"*" or a list of partition:broker pairs, such as "0:1,1:2"'
    case 'release':
      return 'a version of Kafka, such as "2.8"'
    default:
      return unreachable(setting)
  }
}

/** Clients parse this wording to show the range with units (client/common/config-text.ts). */
export function describeAllowedRange(range: {
  readonly unit: string
  readonly min: number
  readonly max: number
}): string {
  const { unit, min, max } = range
  return `a whole number ${unit === 'count' ? '' : `of ${unit} `}from ${min} to ${max}`
}
