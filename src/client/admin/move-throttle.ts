// The option with which a call limits the copying of the reassignments that it starts (ADR 21).
import { listPartitionReassignments } from '../../formats/protocol/reassign.ts'
import { VltavaError } from '../../model/errors.ts'
import { THROTTLE_RANGE } from '../../model/reassignment-throttle.ts'
import { type Call, CONTROLLER } from '../cluster/call.ts'
import { customOption, integerOption } from '../common/options.ts'

export const THROTTLE_OPTION = customOption<number | null>({
  fallback: null,
  allowed: `an integer from ${THROTTLE_RANGE.min}, or null`,
  check: (value) => value === null || integerOption({ ...THROTTLE_RANGE, fallback: 0 }).check(value),
})

/** Returns the throttle as a request carries it. Refuses it if the cluster would copy at full speed instead. */
export async function checkedThrottle(
  call: Call,
  bytesPerSecond: number | null,
): Promise<number | undefined> {
  if (bytesPerSecond === null) return undefined
  if ((await call.send(listPartitionReassignments, {}, CONTROLLER)).throttlesMoves) return bytesPerSecond
  throw new VltavaError(
    'UNSUPPORTED_VERSION',
    'A throttle for single moves needs nodes of release 0.7.0. Finish the upgrade, or leave the throttle out and set ' +
      'leader.replication.throttled.rate and follower.replication.throttled.rate for all brokers.',
  )
}
