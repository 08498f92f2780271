// The final phase of a run (JEP-2): all faults are over, and every consumer reads everything from the beginning.
import type { Clock } from '../../base/clock.ts'
import type { HistoryKey } from '../../history/history.ts'
import { LargestOffsets } from '../../history/history-offsets.ts'
import type { Offset } from '../../model/ids.ts'
import type { RecordedConsumer } from './recorded-consumer.ts'
import type { RecordedProcessOptions } from './recorded-process.ts'

export interface DrainOptions extends Pick<RecordedProcessOptions, 'recorder'> {
  readonly clock: Clock
  /** The keys to read. Default: every key in the history. */
  readonly keys?: readonly HistoryKey[]
  /** The time limit in milliseconds. Default 200,000. */
  readonly timeoutMs?: number
  /** A consumer that is not done after this time starts anew, in milliseconds. Default 10,000. */
  readonly restartMs?: number
  /** The timeout of one poll in milliseconds. Default 1,000. */
  readonly pollMs?: number
  /**
   * The end offsets of the logs, exclusive, which the consumer must reach too. Useful for compacted topics, where an unseen
   * record may have replaced an earlier one. Default: the largest offset in the history is enough.
   */
  readonly ends?: ReadonlyMap<HistoryKey, Offset>
  /** Whether the record at this offset, and so all earlier ones, was deleted. Default: no record is. */
  readonly isGone?: (key: HistoryKey, offset: number) => boolean
}

export interface Drained {
  /** Whether every key was read to the largest offset in the history and to its given end. */
  readonly isComplete: boolean
  /** The keys that were not read completely. */
  readonly behind: ReadonlyMap<HistoryKey, { readonly position: number; readonly largestOffset: number }>
}

const NO_ENDS: ReadonlyMap<HistoryKey, Offset> = new Map()

/**
 * Reads all keys from the beginning until each has reached the largest offset in the history, which other consumers may raise
 * meanwhile, and its given end. Each attempt begins with a crash of the consumer.
 */
export async function drain(consumer: RecordedConsumer, options: DrainOptions): Promise<Drained> {
  const { recorder, clock, timeoutMs = 200_000, restartMs = 10_000, pollMs = 1_000 } = options
  const { ends = NO_ENDS, isGone = () => false } = options
  const largest = new LargestOffsets()
  const deadlineMs = clock.monotonicMs() + timeoutMs
  for (;;) {
    const restartAtMs = Math.min(deadlineMs, clock.monotonicMs() + restartMs)
    largest.update(recorder.events)
    const keys = options.keys ?? [...largest.byKey.keys()]
    await consumer.crash()
    await consumer.assign(keys, { from: 'beginning' })
    for (;;) {
      largest.update(recorder.events)
      const behind = keysBehind(consumer, { keys, largest, ends, isGone })
      if (behind.size === 0) return { isComplete: true, behind }
      const leftMs = restartAtMs - clock.monotonicMs()
      if (leftMs <= 0) {
        if (restartAtMs < deadlineMs) break
        return { isComplete: false, behind }
      }
      await consumer.poll({ timeoutMs: Math.min(pollMs, leftMs) })
    }
  }
}

export interface FinalPhaseOptions extends DrainOptions, RecordedProcessOptions {
  /** The consumers, one or more. Each of them reads everything. */
  readonly consumers: readonly RecordedConsumer[]
}

/**
 * Records the start of the final phase, and lets every consumer read everything. The cluster must be whole, and no sends may be
 * in flight. @returns the result of each consumer.
 */
export async function finalPhase(options: FinalPhaseOptions): Promise<readonly Drained[]> {
  const { consumers, recorder, nowMs } = options
  recorder.record({ process: recorder.newProcess(), timeMs: nowMs(), operation: { f: 'final-phase' } })
  return Promise.all(consumers.map((consumer) => drain(consumer, options)))
}

function keysBehind(
  consumer: RecordedConsumer,
  options: {
    readonly keys: readonly HistoryKey[]
    readonly largest: LargestOffsets
    readonly ends: ReadonlyMap<HistoryKey, Offset>
    readonly isGone: (key: HistoryKey, offset: number) => boolean
  },
): Drained['behind'] {
  const { keys, largest, ends, isGone } = options
  const behind = new Map<HistoryKey, { readonly position: number; readonly largestOffset: number }>()
  for (const key of keys) {
    const largestOffset = Math.max(largest.byKey.get(key) ?? -1, (ends.get(key) ?? 0) - 1)
    const position = consumer.positions.get(key) ?? 0
    if (position <= largestOffset && !isGone(key, largestOffset)) behind.set(key, { position, largestOffset })
  }
  return behind
}
