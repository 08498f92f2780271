import type { Duration } from '../../base/units.ts'
import { booleanOption, type OptionsInput, showValue } from '../../client/common/options.ts'
import { durationOption, toMs } from '../../client/common/unit-options.ts'
import { VltavaError } from '../../model/errors.ts'

/** The limit is far below the time since 1970, so that a timestamp is not mistaken for a duration. */
const ADVANCE = durationOption({ min: 0, max: '3650d', fallback: 0 })

export const WHEN_IDLE_OPTIONS = {
  /** How long brokers and workers may stay busy before the call fails. Default `'15s'`, and `'3m'` in a simulation. */
  timeout: durationOption({ min: 1, max: '1h', fallback: null }),
} as const

export const ADVANCE_TIME_OPTIONS = {
  ...WHEN_IDLE_OPTIONS,
  /** Lets time move on once a handler has run this long, for a test that holds one up. Default: wait until handlers finish. */
  handlerWait: durationOption({ min: 0, max: '1h', fallback: null }),
  /** Set to true to move in one step, without stopping at each due time. A chain of retries then advances by one. Default false. */
  jump: booleanOption(false),
} as const

/** The options of `cluster.advanceTime()`. */
export type AdvanceTimeOptions = OptionsInput<typeof ADVANCE_TIME_OPTIONS>
/** The options of `cluster.whenIdle()`. */
export type WhenIdleOptions = OptionsInput<typeof WHEN_IDLE_OPTIONS>

export function resolveAdvanceMs(duration: Duration): number {
  if (ADVANCE.check(duration)) return toMs(duration)
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `advanceTime: needs ${ADVANCE.allowed}, got ${showValue(duration)}.`,
  )
}
