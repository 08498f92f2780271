// The load of a benchmark: when records are sent, and their keys and values. With a target rate, send times are fixed up front and do not
// wait for the cluster, so that stalls show up as latency (no coordinated omission).
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises'
import { seededRandom } from '../../base/random.ts'

/** Yield to the event loop after this many records or bytes, to process responses and signals. */
const RECORDS_PER_LOOP_TURN_MAX = 1_000
const BYTES_PER_LOOP_TURN_MAX = 256 * 1024

/** The load stops at whichever limit is reached first; Infinity means no limit. */
export interface BenchLimits {
  readonly records: number
  readonly durationMs: number
}

export interface LoadSpec extends BenchLimits {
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

const REAL_CLOCK = {
  nowMs: () => performance.now(),
  pause: (ms: number): Promise<void> => (ms > 0 ? delay(Math.ceil(ms)) : nextTurn()),
} as const

export async function* scheduleSends(load: LoadSpec, time = REAL_CLOCK): AsyncGenerator<ScheduledSends> {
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

/** Cycles through `count` distinct keys. They are zero-padded numbers, so that all records have the same size. */
export class BenchKeys {
  readonly sizeBytes: number
  readonly #count: number | null
  #nextIndex = 0

  /** @param count null for records without a key */
  constructor(count: number | null) {
    this.#count = count
    this.sizeBytes = count === null ? 0 : String(count - 1).length
  }

  next(): string | null {
    return this.#count === null ? null : String(this.#nextIndex++ % this.#count).padStart(this.sizeBytes, '0')
  }
}

/** The total size of the pregenerated record values: larger than several batches, so that no batch repeats a value. */
const VALUE_POOL_BYTES = 1024 * 1024
const POOL_VALUES_MAX = 65_536
const VOCABULARY_SIZE = 500

/** In the latency benchmark, each value starts with two doubles: the run id and the scheduled send time. */
export const LATENCY_HEADER_BYTES = 16

/** The values of the records. They are random words, which compress realistically, unlike identical values or random bytes. */
export class BenchValues {
  readonly #values: readonly Buffer[]
  /** The benchmark's start time, which distinguishes its records from those of other producers. */
  readonly #runId = performance.timeOrigin + performance.now()
  #nextIndex = 0

  constructor(sizeBytes: number) {
    const length = Math.min(POOL_VALUES_MAX, Math.ceil(VALUE_POOL_BYTES / sizeBytes))
    const text = randomText(length * sizeBytes)
    this.#values = Array.from({ length }, (_, i) => text.subarray(i * sizeBytes, (i + 1) * sizeBytes))
  }

  next(): Buffer {
    return this.#values[this.#nextIndex++ % this.#values.length]!
  }

  nextWithSendTime(dueMs: number): Buffer {
    const value = Buffer.from(this.next())
    value.writeDoubleBE(this.#runId, 0)
    value.writeDoubleBE(dueMs, 8)
    return value
  }

  /** Returns the value's scheduled send time; null if it is not from this benchmark run. */
  scheduledSendTimeMsOf(value: Uint8Array | null): number | null {
    if (value === null || value.length < LATENCY_HEADER_BYTES) return null
    const view = new DataView(value.buffer, value.byteOffset, LATENCY_HEADER_BYTES)
    return view.getFloat64(0) === this.#runId ? view.getFloat64(8) : null
  }
}

function randomText(bytes: number): Buffer {
  const random = seededRandom(1)
  const words = Array.from({ length: VOCABULARY_SIZE }, () => `${random.u32().toString(36)} `)
  const text = Buffer.alloc(bytes)
  for (let at = 0; at < bytes; ) at += text.write(words[random.u32() % VOCABULARY_SIZE]!, at, 'latin1')
  return text
}
