/** Caps the heartbeat interval, so that a member's session survives two lost heartbeats. */
const HEARTBEATS_PER_SESSION_MIN = 3
/**
 * Members' heartbeats are aligned to this many time slots per heartbeat interval, so that they arrive together. Waking the
 * process costs more than handling a heartbeat.
 */
const WAKEUPS_PER_HEARTBEAT_INTERVAL = 20

/**
 * The delay until a member's next heartbeat, for a response that is sent at `nowMs`. It is one interval, shortened so that it ends at the
 * start of a time slot. With an interval of 2,000 ms a slot has 100 ms, so a response at 1,030 gets a delay of 1,970.
 */
export function heartbeatDelayMs(
  heartbeatIntervalMs: number,
  sessionTimeoutMs: number,
  nowMs: number,
): number {
  const intervalMs = Math.min(heartbeatIntervalMs, sessionTimeoutMs / HEARTBEATS_PER_SESSION_MIN)
  return Math.ceil(intervalMs - (nowMs % (intervalMs / WAKEUPS_PER_HEARTBEAT_INTERVAL)))
}
