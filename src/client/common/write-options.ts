// What the calls that write records say about an option or a record field that they do not have. Such a name often belongs to another
// argument or another call, and the caller relies on its effect.
import { editDistance } from '../../base/edit-distance.ts'
import { type AbortOptions, resolveSignal } from './abort.ts'
import { checkOptionName, type OptionNames } from './options.ts'

/** Up to this edit distance, a name counts as misspelled. It lets kafkajs's `timestamp` match `timestampMs`. */
const MISSPELLING_DISTANCE_MAX = 2

/** The options that guard a write, which only an append checks. */
export const GUARD_NAMES = ['id', 'ifVersion', 'ifEndOffset'] as const

export const DELAY_NAMES = ['delay', 'at', 'timerId'] as const

/** The remedy for options in an argument after the options. */
export const ONE_OPTIONS_OBJECT = 'Put all options into the second argument.'

type Remedy = readonly [names: readonly string[], remedy: string]

const GUARD_REMEDIES: readonly Remedy[] = [
  [['id', 'unique'], 'Call send(value, { id }) of a typed topic, outside of a transaction.'],
  [['ifVersion'], 'Call append(key, values, { ifVersion }) of a typed topic, outside of a transaction.'],
  [['ifEndOffset'], 'Call append(key, values, { ifEndOffset }) of a typed topic, outside of a transaction.'],
]

export function writeNames(
  known: readonly string[],
  remedies: readonly Remedy[] = [],
  noun: string = 'option',
): OptionNames {
  return {
    known,
    noun,
    remedyFor: (name) =>
      [...remedies, ...GUARD_REMEDIES].find(([names]) => names.includes(name))?.[1] ??
      suggestSpelling(name, known),
  }
}

/** `resolveSignal` for a plain send. It also finds a condition that is a getter of a class, which a loop over the names misses. */
export function resolveWriteSignal(
  options: AbortOptions | undefined,
  call: string,
  names: OptionNames,
): AbortSignal | null {
  if (typeof options === 'object' && options !== null) checkConditionNames(options, names, call)
  return resolveSignal(options, call, names)
}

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
