// The configs of a topic that a partition's leader applies to each produced batch. The registry derives them from the metadata once
// for each change, so that an append parses nothing.
import type { TopicConfig } from '../../core/metadata/settings/topic-configs.ts'
import type { KeyPartition, TimestampBounds } from '../../formats/record/record-rules.ts'
import type { MetadataOffset } from '../../model/ids.ts'

/** The configs by which a leader changes or refuses batches. Without them, it stores what producers send. */
type BatchConfigs = Pick<
  TopicConfig,
  | 'compressionType'
  | 'gzipLevel'
  | 'zstdLevel'
  | 'timestampType'
  | 'timestampBeforeMaxMs'
  | 'timestampAfterMaxMs'
>

/** Names a feature that converts and appends the produced batches of a topic. See `BatchConverter`. */
export type ConverterName = 'timers'

/** The configs of a topic that the leader of a partition applies. */
export interface TopicLimits extends Partial<BatchConfigs> {
  readonly topicName?: string
  readonly minInsyncReplicas: number
  readonly maxMessageBytes: number
  readonly flushMessages: number
  /** Whether the topic is compacted, so that every record needs a key. */
  readonly cleanupCompacts: boolean
  /** Whether only brokers may write to the topic. Its batches are stored as they are, whatever the cluster's defaults say. */
  readonly isInternal?: boolean
  /** Set for the timer topic, whose produced batches go to a converter instead of straight to the log. */
  readonly converter?: ConverterName | null
  /** Set if the topic has a key index: this partition's number and the topic's count, from which follows whether a key belongs here. */
  readonly keyPartition?: KeyPartition | null
  /**
   * Before an existing topic gets a key index, its leaders scan their logs for keys in the wrong partition. This is set in the last phase
   * of that check, in which they already refuse such keys. `checkId` is the metadata offset at which the check began.
   */
  readonly keyCheck?: (KeyPartition & { readonly checkId: MetadataOffset }) | null
}

export function enforcedKeyPartition({ keyPartition, keyCheck }: TopicLimits): KeyPartition | null {
  return keyPartition ?? keyCheck ?? null
}

export function usesLogAppendTime({ timestampType, isInternal }: TopicLimits): boolean {
  return timestampType === 'LogAppendTime' && isInternal !== true
}

/** @returns null if any timestamp is allowed, as it is when the leader replaces them all. */
export function timestampBoundsOf(limits: TopicLimits, clock: { wallMs(): number }): TimestampBounds | null {
  const { timestampBeforeMaxMs: beforeMaxMs = null, timestampAfterMaxMs: afterMaxMs = null } = limits
  if (beforeMaxMs === null && afterMaxMs === null) return null
  if (limits.isInternal === true || usesLogAppendTime(limits)) return null
  return { nowMs: Math.floor(clock.wallMs()), beforeMaxMs, afterMaxMs }
}
