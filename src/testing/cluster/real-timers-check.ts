import { VltavaError } from '../../model/errors.ts'
import { hasRealTimers } from '../../platform/node/real-timers.ts'

/** @throws VltavaError INVALID_ARGUMENT where the call would hang under fake timers. */
export function checkRealTimers(call: string): void {
  if (hasRealTimers()) return
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `${call}: fake timers were enabled before vltava was imported, and they hide the real ones. Import vltava/testing first, or enable the fake timers later.`,
  )
}
