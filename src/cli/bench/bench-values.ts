// Benchmark values are random words, which compress realistically, unlike identical values or random bytes.
import { seededRandom } from '../../base/random.ts'

/** The total size of the pregenerated record values: larger than several batches, so that no batch repeats a value. */
const VALUE_POOL_BYTES = 1024 * 1024
const POOL_VALUES_MAX = 65_536
const VOCABULARY_SIZE = 500

/** In the latency benchmark, each value starts with two doubles: the run id and the scheduled send time. */
export const LATENCY_HEADER_BYTES = 16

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
