// The benchmark's load generator. With a target rate, send times are fixed up front and do not wait for the cluster, so that
// stalls show up as latency (no coordinated omission).
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises'

/** Yield to the event loop after this many records or bytes, to process responses and signals. */
const RECORDS_PER_LOOP_TURN_MAX = 1_000
const BYTES_PER_LOOP_TURN_MAX = 256 * 1024

/** The load stops at whichever limit is reached first; Infinity means no limit. */
export interface LoadSpec {
  readonly records: number
  readonly durationMs: number
  readonly sizeBytes: number
  /** The target rate in records per second; null means as fast as possible. */
  readonly rate: number | null
}

/** Records to send now. Record `i` was scheduled for `firstDueMs + i * recordIntervalMs`. */
export interface ScheduledSends {
  readonly count: number
  readonly firstDueMs: number
  readonly recordIntervalMs: number
}

export interface LoadClock {
  nowMs(): number
  pause(ms: number): Promise<void>
}

const REAL_CLOCK: LoadClock = {
  nowMs: () => performance.now(),
  pause: (ms) => (ms > 0 ? delay(Math.ceil(ms)) : nextTurn()),
}

export async function* scheduleSends(
  load: LoadSpec,
  time: LoadClock = REAL_CLOCK,
): AsyncGenerator<ScheduledSends> {
  const recordIntervalMs = load.rate === null ? 0 : 1_000 / load.rate
  const stepRecords = Math.min(RECORDS_PER_LOOP_TURN_MAX, Math.ceil(BYTES_PER_LOOP_TURN_MAX / load.sizeBytes))
  const startMs = time.nowMs()
  let sent = 0
  for (let nowMs = startMs; sent < load.records && nowMs - startMs < load.durationMs; nowMs = time.nowMs()) {
    const due =
      recordIntervalMs === 0
        ? load.records
        : Math.min(load.records, Math.floor((nowMs - startMs) / recordIntervalMs) + 1)
    const count = Math.min(due - sent, stepRecords)
    if (count > 0)
      yield {
        count,
        recordIntervalMs,
        firstDueMs: recordIntervalMs === 0 ? nowMs : startMs + sent * recordIntervalMs,
      }
    sent += count
    // Sleep at least 1 ms when on schedule; spinning at a high rate would take a core from local brokers.
    await time.pause(
      sent < due || recordIntervalMs === 0
        ? 0
        : Math.max(1, startMs + sent * recordIntervalMs - time.nowMs()),
    )
  }
}
