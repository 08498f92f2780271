// The clients' work in a simulation or a `vltava chaos run`. While faults are injected, they produce and consume in loops. Keep the order
// of the random calls in those loops, or each seed gives a different run.
//
// In the final phase (JEP-2), after all faults are healed, every consumer reads all partitions from the beginning. Without it, the checker
// could not tell a lost record from one that nobody has read yet. The history is the record of all client operations.

import type { Clock } from '../../base/clock.ts'
import type { Random } from '../../base/random.ts'
import type { TopicPartitionKey } from '../../core/history-checker/history.ts'
import { type HistoryRecorder, LargestOffsets } from '../../core/history-checker/history-recorder.ts'
import type { Offset } from '../../model/ids.ts'
import { randomChance, randomElement, randomIntBetween, shuffled } from '../process/random-choices.ts'
import type { RecordedConsumer } from './recorded-consumer.ts'
import type { RecordedProcessOptions } from './recorded-process.ts'
import type { RecordedProducer } from './recorded-producer.ts'

const SWITCH_PARTITIONS_PERCENT = 2

interface ClientLoopOptions {
  readonly random: Random
  /** The partitions to use. The list may grow while the loop runs. */
  readonly keys: readonly TopicPartitionKey[]
  readonly isRunning: () => boolean
  /** The chance that the client crashes before a send, or before it switches partitions. Default 0. */
  readonly crashPercent?: number
}

/** Calls `send` with random partitions and 1 to `valuesMax` new values at a time. */
export async function produceLoop(
  producer: RecordedProducer,
  loop: ClientLoopOptions & { readonly valuesMax: number; readonly nextValue: () => string },
  send: (key: TopicPartitionKey, values: readonly string[]) => Promise<void>,
): Promise<void> {
  const { random, keys, crashPercent = 0 } = loop
  while (loop.isRunning()) {
    if (randomChance(random, crashPercent)) await producer.crash()
    await send(
      randomElement(random, keys),
      Array.from({ length: randomIntBetween(random, 1, loop.valuesMax) }, loop.nextValue),
    )
  }
}

/** Polls all partitions, and now and then switches to a random subset, with a start position picked from `from`. */
export async function consumeLoop(
  consumer: RecordedConsumer,
  loop: ClientLoopOptions & { readonly from: readonly ('beginning' | 'last')[] },
  poll: () => Promise<void>,
): Promise<void> {
  const { random, keys, crashPercent = 0 } = loop
  await consumer.assign(keys, { from: 'beginning' })
  while (loop.isRunning()) {
    if (randomChance(random, SWITCH_PARTITIONS_PERCENT)) {
      if (randomChance(random, crashPercent)) await consumer.crash()
      const subset = shuffled(random, keys).slice(0, randomIntBetween(random, 1, keys.length))
      await consumer.assign(subset, { from: randomElement(random, loop.from) })
    }
    await poll()
  }
}

interface DrainOptions {
  readonly recorder: HistoryRecorder
  readonly clock: Clock
  /** The partitions to read. Default: all that appear in the history. */
  readonly keys?: readonly TopicPartitionKey[]
  /** The total time allowed for reading. Default 200,000. */
  readonly timeoutMs?: number
  /** A consumer that has not finished after this time is restarted. Default 10,000. */
  readonly restartMs?: number
  /** Poll timeout. Default 1,000. */
  readonly pollMs?: number
  /**
   * Log end offsets (exclusive) that the consumer must also reach. Needed for compacted topics, where a record that no client has
   * seen may have replaced an earlier one. By default the largest offset in the history is enough.
   */
  readonly ends?: ReadonlyMap<TopicPartitionKey, Offset>
  /** Whether the log was deleted up to and including this offset. Default: nothing is deleted. */
  readonly isDeleted?: (key: TopicPartitionKey, offset: number) => boolean
}

type PartitionLag = { readonly position: number; readonly largestOffset: number }

export interface DrainResult {
  /** Whether every partition was read up to its largest known offset. */
  readonly isComplete: boolean
  readonly laggingPartitions: ReadonlyMap<TopicPartitionKey, PartitionLag>
}

/**
 * Reads each partition from the beginning to its end offset (`ends`) and to the largest offset in the history, which other
 * consumers may raise meanwhile. Each attempt first records a consumer crash to reset its positions. The outer loop makes the attempts,
 * and the inner one polls until nothing lags or the attempt has lasted `restartMs`.
 */
export async function drainPartitions(
  consumer: RecordedConsumer,
  options: DrainOptions,
): Promise<DrainResult> {
  const { recorder, clock, timeoutMs = 200_000, restartMs = 10_000, pollMs = 1_000 } = options
  const { ends, isDeleted } = options
  const largest = new LargestOffsets()
  const deadlineMs = clock.monotonicMs() + timeoutMs
  for (;;) {
    const restartAtMs = Math.min(deadlineMs, clock.monotonicMs() + restartMs)
    largest.update(recorder.events)
    const keys = options.keys ?? [...largest.byPartition.keys()]
    await consumer.crash()
    await consumer.assign(keys, { from: 'beginning' })
    for (;;) {
      largest.update(recorder.events)
      const laggingPartitions = new Map<TopicPartitionKey, PartitionLag>()
      for (const key of keys) {
        const largestOffset = Math.max(largest.byPartition.get(key) ?? -1, (ends?.get(key) ?? 0) - 1)
        const position = consumer.positions.get(key) ?? 0
        if (position <= largestOffset && !isDeleted?.(key, largestOffset))
          laggingPartitions.set(key, { position, largestOffset })
      }
      if (laggingPartitions.size === 0) return { isComplete: true, laggingPartitions }
      const leftMs = restartAtMs - clock.monotonicMs()
      if (leftMs <= 0) {
        if (restartAtMs < deadlineMs) break
        return { isComplete: false, laggingPartitions }
      }
      await consumer.poll({ timeoutMs: Math.min(pollMs, leftMs) })
    }
  }
}

interface FinalReadsOptions extends DrainOptions, RecordedProcessOptions {
  /** The consumers to drain; at least one. Each reads all partitions. */
  readonly consumers: readonly RecordedConsumer[]
}

/** Records the start of the final phase and drains every consumer. The cluster must be healthy, with no sends in flight. */
export async function runFinalReads(options: FinalReadsOptions): Promise<readonly DrainResult[]> {
  const { consumers, recorder, nowMs } = options
  recorder.record({ process: recorder.newProcess(), timeMs: nowMs(), operation: { f: 'final-phase' } })
  return Promise.all(consumers.map((consumer) => drainPartitions(consumer, options)))
}
