// Typed topics share option tables with the low-level API, whose durations are milliseconds with names such as `maxWaitMs`.
// This module gives each of those a second name, `maxWait`, that takes a duration such as '30s'.
import type { Duration } from '../../base/units.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  type Option,
  type OptionsInput,
  type OptionTable,
  type ResolvedOptions,
  resolveOptions,
} from './options.ts'
import { toMs } from './unit-options.ts'

/** Adds an option `x`, which takes a duration, for each option `xMs`. */
export type WithDurations<Options> = Options & {
  readonly [Key in keyof Options as Key extends `${infer Name}Ms` ? Name : never]?: Duration | undefined
}

/** Like `resolveOptions`, but accepts both names of a duration. The result has only the table's names. */
export function resolveWithDurations<T extends OptionTable>(
  table: T,
  input: NoInfer<WithDurations<OptionsInput<T>>>,
  call: string,
): ResolvedOptions<T> {
  const durations: Record<string, Option<undefined>> = {}
  for (const [key, option] of Object.entries(table)) {
    if (!key.endsWith('Ms')) continue
    durations[key.slice(0, -2)] = {
      fallback: { value: undefined },
      allowed: `a duration such as "30s" (in ms, ${option.allowed})`,
      check: (value) => option.check(toMs(value as Duration)),
    }
  }
  const resolved: Record<string, unknown> = resolveOptions<OptionTable>(
    { ...durations, ...table },
    input,
    call,
  )
  for (const name of Object.keys(durations)) {
    if (resolved[name] !== undefined) {
      if (input[`${name}Ms`] !== undefined)
        throw new VltavaError('INVALID_ARGUMENT', `${call}: give option "${name}" or "${name}Ms", not both.`)
      resolved[`${name}Ms`] = toMs(resolved[name] as Duration)
    }
    delete resolved[name]
  }
  return resolved as ResolvedOptions<T>
}
