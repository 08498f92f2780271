// A forced recovery may give up the end of a log, and later records then reuse those offsets. This file finds the offset from which
// that can have happened.
import { endOffsetAtRecovery } from '../../core/log/epoch-history.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { LeaderRole } from './leader-role.ts'

/** The offset at which a leader's log ended after the recovery that began `recoveryEpoch`. */
export function recoveredEndOffset({ log, leaderEpoch }: LeaderRole, recoveryEpoch: LeaderEpoch): Offset {
  const { epochs, logStartOffset, logEndOffset } = log
  return endOffsetAtRecovery(
    { entries: epochs.entries, logStartOffset, logEndOffset },
    { leaderEpoch, recoveryEpoch },
  )
}
