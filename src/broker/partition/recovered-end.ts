import { endOffsetAtRecovery } from '../../core/log/epoch-history.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { LeaderRole } from './leader-role.ts'

/** The offset at which a leader's log ended after the recovery that began this leader epoch. */
export function recoveredEndOffset({ log, leaderEpoch }: LeaderRole, recoveryEpoch: LeaderEpoch): Offset {
  const { epochs, logStartOffset, logEndOffset } = log
  return endOffsetAtRecovery(
    { entries: epochs.entries, logStartOffset, logEndOffset },
    { leaderEpoch, recoveryEpoch },
  )
}
