// The options that all calls that write records share, and the hints in the error for an option or a record field that a call does not
// have. Such a name often belongs to another argument or another call, and ignoring it would drop an effect that the caller relies on.
import { editDistance } from '../../base/parsing.ts'
import type { Duration } from '../../base/units.ts'
import { type AbortOptions, resolveSignal } from './abort.ts'
import { checkOptionName, type OptionNames } from './options.ts'

/** The options of a delayed send. Give either `delay` or `at`. */
export interface DelayOptions {
  /** How long the broker holds the record, from when it gets it: milliseconds, or a duration such as `'10m'`. 0 to 366 days. */
  readonly delay?: Duration | undefined
  /** When to publish the record: a `Date` or milliseconds since 1970, at most 366 days ahead. A time in the past means at once. */
  readonly at?: Date | number | undefined
  /**
   * The id of the timer: 1 to 255 bytes of text. The record replaces the topic's pending timer with this id, if there is one.
   * Default: a random id.
   */
  readonly timerId?: string | undefined
}

/** Runs for every send with options, which may be any value: programs pass `send` to `map`. */
export function hasDelayOptions(options: unknown): options is DelayOptions {
  // An array has a method `at`.
  if (typeof options !== 'object' || options === null || Symbol.iterator in options) return false
  const { delay, at, timerId } = options as DelayOptions
  return delay !== undefined || at !== undefined || timerId !== undefined
}

/** Up to this edit distance, a name counts as misspelled. It lets kafkajs's `timestamp` match `timestampMs`. */
const MISSPELLING_DISTANCE_MAX = 2

/**
 * A *guard* is an option that makes the leader check something before it stores a write. A plain send takes none. There are three:
 * - `id`: store nothing if the log already has a record that was sent with this key and id.
 * - `ifVersion`: store only if the key's latest record has this version or, with null, if the key is absent.
 * - `ifEndOffset`: store only if the partition ends at this offset.
 *
 * The last two are the *conditions*. The option `unique` is no guard by itself: it only frees an `id` for reuse once its job is finished.
 */
export const GUARD_NAMES = ['id', 'ifVersion', 'ifEndOffset'] as const

export const DELAY_NAMES = ['delay', 'at', 'timerId'] as const

/** The remedy for options in an argument after the options. */
export const ONE_OPTIONS_OBJECT = 'Put all options into the second argument.'

/** A sentence for the error message, which says what to do instead of passing one of these names. */
type Remedy = readonly [names: readonly string[], remedy: string]

/** The remedies that every write call gives, for the guards and for `unique`, which needs the same call as `id`. */
const COMMON_REMEDIES: readonly Remedy[] = [
  [['id', 'unique'], 'Call send(value, { id }) of a typed topic, outside of a transaction.'],
  [['ifVersion'], 'Call append(key, values, { ifVersion }) of a typed topic, outside of a transaction.'],
  [['ifEndOffset'], 'Call append(key, values, { ifEndOffset }) of a typed topic, outside of a transaction.'],
]

/**
 * Describes the names that a write call accepts, for `checkOptionName`, which throws INVALID_ARGUMENT for a name that is not `known`. The
 * error's hint is the first that fits: one of the call's own `remedies`, a common remedy, or a known name with a similar spelling.
 * @param noun what the error calls a name
 */
export function writeNames(
  known: readonly string[],
  remedies: readonly Remedy[] = [],
  noun: string = 'option',
): OptionNames {
  return {
    known,
    noun,
    remedyFor: (name) =>
      [...remedies, ...COMMON_REMEDIES].find(([names]) => names.includes(name))?.[1] ??
      suggestSpelling(name, known),
  }
}

/** Checks the option names of a write that takes no conditions, and returns its abort signal, or null if it has none. */
export function resolveWriteSignal(
  options: AbortOptions | undefined,
  call: string,
  names: OptionNames,
): AbortSignal | null {
  if (typeof options === 'object' && options !== null) checkConditionNames(options, names, call)
  return resolveSignal(options, call, names)
}

/**
 * Throws if the options have a condition that the call does not take. The usual check of names uses `for...in`, which does not list the
 * getters of a class. Options such as `new (class { get ifVersion() { ... } })()` would pass it, and be written without their condition.
 */
export function checkConditionNames(options: object, names: OptionNames, call: string): void {
  if ('ifVersion' in options) checkOptionName(options, 'ifVersion', names, call)
  if ('ifEndOffset' in options) checkOptionName(options, 'ifEndOffset', names, call)
}

function suggestSpelling(name: string, known: readonly string[]): string | undefined {
  const meant = known.find((one) => {
    if (Math.abs(name.length - one.length) > MISSPELLING_DISTANCE_MAX) return false
    const distance = editDistance(name.toLowerCase(), one.toLowerCase())
    return distance <= MISSPELLING_DISTANCE_MAX && distance < Math.min(name.length, one.length)
  })
  return meant && `Did you mean "${meant}"?`
}
