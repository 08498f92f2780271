// What the CLI, the console and the health check say about the controller quorum: why a controller has no vote, and what it means that none
// is active.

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

/** Names both possible causes, as a broker cannot tell a lost controller quorum from being cut off itself. */
export const STALE_METADATA_CAUSE =
  'No active controller can be reached: the controller quorum has no leader, or is cut off. Brokers, leaders and in-sync replicas are as last known.'

export const STALE_METADATA_EFFECT =
  'Writes have stopped on every partition whose leader or another in-sync replica is down, and so have reads and offset commits. No leader is elected, and no topic, config, user or ACL can change.'

export const STALE_METADATA_WARNING = `The metadata is stale. ${STALE_METADATA_CAUSE} ${STALE_METADATA_EFFECT}`

/** Explains why a broker that has just started has no metadata. */
export const NO_METADATA_YET_MESSAGE =
  'It finds no active controller, and takes no reads or writes until a majority of the controller quorum runs.'
