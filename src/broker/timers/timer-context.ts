// What all parts of the timer coordinator share. A *timer* is a record that waits in the timer topic until it is due, and is then published
// to its *target* topic. A *shard* has the timers of one partition of the timer topic at its leader.
import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import { minIsrOf } from '../../core/metadata/eligible-replicas.ts'
import { topicConfigOf } from '../../core/metadata/settings/topic-configs.ts'
import type { TargetTopic } from '../../core/timers/publication.ts'
import { HEADER_BYTES } from '../../formats/record/batch-format.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import type { MemoryUse } from '../../model/memory-budgets.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LeadershipConfirmer } from '../feature/leadership-confirmer.ts'
import type { TransactionVerification } from '../partition/verification-guards.ts'
import type { TransactionCoordinator } from '../transactions/transaction-coordinator.ts'
import type { ScheduleCalculator } from './schedule-calculator.ts'
import type { TimerClock } from './timer-clock.ts'

/** Within a shard, `tasks` is the scope of its leadership. */
export interface TimerContext extends FeatureContext {
  readonly transactions: TransactionCoordinator
  readonly verifier: TransactionVerification
  readonly leadership: LeadershipConfirmer
  /** Gives the time by which timers become due, checked against the controllers' clocks. It gives none while the clock is in doubt. */
  readonly timerClock: TimerClock
  readonly calculator: ScheduleCalculator
  readonly counts: TimerCounts
  /** The memory of all shards of the broker. */
  readonly memory: () => MemoryUse
}

export interface TimerCounts {
  published: number
  /** The sum of the lateness of all published timers. */
  latenessMs: number
  dropped: number
  /** The runs of schedules; the published ones are part of `published`. */
  publishedRuns: number
  skippedRuns: number
}

export function toTargetTopic({ topicId, name, partitions, configs }: TopicImage): TargetTopic {
  const { maxMessageBytes, cleanupCompacts, compressionType, hasKeyIndex } = topicConfigOf(configs)
  // The target's leader may compress the batch, and random bytes grow a little by that.
  const mayGrow = compressionType !== 'producer' && compressionType !== 'uncompressed'
  const reserveBytes = mayGrow ? 64 + (maxMessageBytes >> 7) : 0
  const batchMaxBytes = Math.max(HEADER_BYTES, maxMessageBytes - reserveBytes)
  return {
    topicId,
    name,
    partitionsCount: partitions.length,
    needsKeys: cleanupCompacts,
    hasKeyIndex,
    batchMaxBytes,
  }
}

/** Why the metadata rules out a write with acks=all; null if it does not. */
export function unavailableReason(topic: TopicImage, index: PartitionIndex): string | null {
  const partition = topic.partitions[index]!
  if (partition.leader === null) return `Partition ${index} of ${topic.name} has no leader.`
  if (partition.isr.length >= minIsrOf(topic, partition)) return null
  return `Partition ${index} of ${topic.name} has fewer in-sync replicas than min.insync.replicas.`
}
