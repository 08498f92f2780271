/** Why a controller has no vote. Only append: the index is on the wire. */
export const NON_VOTER_STATES = [
  'joining',
  'missing',
  'not-started',
  'standby',
  'removed',
  'awaits-upgrade',
  'other-address',
] as const

/** Why a controller has no vote. */
export type NonVoterState = (typeof NON_VOTER_STATES)[number]

/** Completes "Controller 3 has no vote: ...". */
export const NON_VOTER_REASONS: Readonly<Record<NonVoterState, string>> = {
  joining: 'it is joining the voters',
  missing: 'it has not joined since its disk was replaced or the cluster was recovered',
  'not-started': 'it is in controller.quorum.voters, but does not follow the quorum',
  standby: 'one more voter would not make the quorum safer',
  removed: 'an operator removed it, or never added it',
  'awaits-upgrade': 'it cannot join by itself until the upgrade of the cluster has ended',
  'other-address': 'it has a new directory, and is not at the address of the voter with its id',
}
