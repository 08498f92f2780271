// The stale metadata warning, shared by the CLI, the console and the health endpoints.

/** Names both possible causes, as a broker cannot tell a lost controller quorum from being cut off itself. */
export const STALE_METADATA_CAUSE =
  'No active controller can be reached: the controller quorum has no leader, or is cut off. Brokers, leaders and in-sync replicas are as last known.'

export const STALE_METADATA_EFFECT =
  'Writes have stopped on every partition whose leader or another in-sync replica is down, and so have reads and offset commits. No leader is elected, and no topic, config, user or ACL can change.'

export const STALE_METADATA_WARNING = `The metadata is stale. ${STALE_METADATA_CAUSE} ${STALE_METADATA_EFFECT}`

/** Explains why a broker that has just started has no metadata. */
export const NO_METADATA_YET_MESSAGE =
  'It finds no active controller, and takes no reads or writes until a majority of the controller quorum runs.'
