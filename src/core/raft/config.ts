// Raft configuration. The defaults suit a LAN: round trips below 5 ms, fsync below 20 ms.
import {
  APPEND_ABSOLUTE_MAX_BYTES,
  ENTRY_ABSOLUTE_MAX_BYTES,
  ENTRY_OVERHEAD_BYTES,
  SNAPSHOT_CHUNK_ABSOLUTE_MAX_BYTES,
} from './messages.ts'

const SETTINGS = {
  /**
   * A voter that has no leader campaigns after a random time in [t, 2t). t is also the leader lease: a node that heard from a
   * leader within t rejects vote requests. A leader steps down after 1.5 t without contact to a majority. The default is ten
   * heartbeats (four of an idle leader), so that a GC pause or a few lost messages do not trigger an election.
   */
  electionTimeoutMs: { default: 1_000, min: 10, max: 600_000 },
  /** At most half the election timeout, so that one heartbeat may be lost. */
  heartbeatIntervalMs: { default: 100, min: 1, max: 300_000 },
  /** Replaces the heartbeat interval while the leader is idle, if it is longer. */
  idleHeartbeatIntervalMs: { default: 0, min: 0, max: 300_000 },
  /** Minimum delay before retrying a failed campaign after the connection to the leader closed. */
  fastRetryMinMs: { default: 50, min: 1, max: 60_000 },
  /**
   * Maximum delay before retrying a failed campaign after losing the leader. The range from the minimum must be well above two
   * round trips plus two fsyncs, or nodes that lost the leader at the same moment keep splitting the vote.
   */
  fastRetryMaxMs: { default: 100, min: 1, max: 60_000 },
  entryMaxBytes: { default: 1_048_576, min: 1, max: ENTRY_ABSOLUTE_MAX_BYTES },
  /** Maximum size of the entries in one append. Must fit the largest entry plus overhead, or replication would stall. */
  appendMaxBytes: { default: 1_310_720, min: 1, max: APPEND_ABSOLUTE_MAX_BYTES },
  /**
   * Maximum unacknowledged appends per follower. With appendMaxBytes it bounds the send buffers for a slow follower. The default
   * allows 12,800 small appends per second at a 5 ms round trip.
   */
  inflightAppendsMax: { default: 64, min: 1, max: 10_000 },
  /**
   * The leader rejects proposals above this many uncommitted bytes, which bounds memory while it has no quorum. Must fit the
   * largest entry plus overhead.
   */
  uncommittedMaxBytes: { default: 16_777_216, min: 1, max: 1_073_741_824 },
  /** Log entries kept although a snapshot covers them, so that a slightly lagging follower can catch up without the snapshot. */
  trailingEntries: { default: 5_000, min: 0, max: 1_000_000 },
  /**
   * Size of a snapshot chunk; one is in flight per follower. The default gives 250 MB/s at a 1 ms round trip, and is small enough
   * not to delay heartbeats on a slow link.
   */
  snapshotChunkBytes: { default: 262_144, min: 1, max: SNAPSHOT_CHUNK_ABSOLUTE_MAX_BYTES },
} as const

export type RaftConfig = { readonly [K in keyof typeof SETTINGS]: number }

export const RAFT_DEFAULTS: RaftConfig = Object.fromEntries(
  Object.entries(SETTINGS).map(([name, setting]) => [name, setting.default]),
) as RaftConfig

/** An idle leader stretches its heartbeat interval by up to this factor. */
const IDLE_HEARTBEAT_INTERVALS_MAX = 2.5
/** Even an idle leader sends this number of heartbeats in an election timeout, so that a lost one or a pause causes no election. */
const HEARTBEATS_PER_ELECTION_TIMEOUT_MIN = 4

export function chooseIdleHeartbeatIntervalMs(
  heartbeatIntervalMs: number,
  electionTimeoutMs: number,
): number {
  return Math.floor(
    Math.min(
      IDLE_HEARTBEAT_INTERVALS_MAX * heartbeatIntervalMs,
      electionTimeoutMs / HEARTBEATS_PER_ELECTION_TIMEOUT_MIN,
    ),
  )
}

export function validateConfig(config: RaftConfig): void {
  for (const [name, { min, max }] of Object.entries(SETTINGS)) {
    const value = config[name as keyof RaftConfig]
    check(Number.isSafeInteger(value) && value >= min && value <= max, {
      name,
      value,
      rule: `must be an integer from ${min} to ${max}`,
    })
  }
  const { electionTimeoutMs, heartbeatIntervalMs, fastRetryMinMs, fastRetryMaxMs } = config
  check(heartbeatIntervalMs * 2 <= electionTimeoutMs, {
    name: 'heartbeatIntervalMs',
    value: heartbeatIntervalMs,
    rule: `must be at most half of electionTimeoutMs (${electionTimeoutMs})`,
  })
  check(fastRetryMinMs <= fastRetryMaxMs, {
    name: 'fastRetryMinMs',
    value: fastRetryMinMs,
    rule: `must be at most fastRetryMaxMs (${fastRetryMaxMs})`,
  })
  const largestEntryBytes = config.entryMaxBytes + ENTRY_OVERHEAD_BYTES
  for (const name of ['appendMaxBytes', 'uncommittedMaxBytes'] as const) {
    check(config[name] >= largestEntryBytes, {
      name,
      value: config[name],
      rule: `must be at least entryMaxBytes and ${ENTRY_OVERHEAD_BYTES} bytes of overhead (${largestEntryBytes})`,
    })
  }
}

function check(isValid: boolean, setting: { name: string; value: number; rule: string }): void {
  if (!isValid) throw new RangeError(`raft setting ${setting.name} is ${setting.value}: it ${setting.rule}`)
}
