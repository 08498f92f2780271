import { hasRealTimers } from '../../io/platform/node/real-timers.ts'
import { VltavaError } from '../../model/errors.ts'

/** Throws if fake timers installed before the import hide the real ones, because the cluster would hang. */
export function checkRealTimers(call: string): void {
  if (hasRealTimers()) return
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `${call}: fake timers were enabled before Vltava was imported, and they hide the real ones. Import vltava/testing first, or enable the fake timers later.`,
  )
}
