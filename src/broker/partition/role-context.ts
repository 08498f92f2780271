// What the leader's and the follower's role of a partition get from their broker, from their `Partition`, and from the metadata.
import type { PartitionImage, TopicImage } from '../../core/metadata/cluster-image.ts'
import { minIsrOf } from '../../core/metadata/eligible-replicas.ts'
import type { TopicConfig } from '../../core/metadata/settings/topic-configs.ts'
import type { BrokerStates } from '../../core/replication/isr.ts'
import type { KeyPartition } from '../../formats/record/batch-validation.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import type { BrokerEpoch, LeaderEpoch, MetadataOffset, PartitionKey } from '../../model/ids.ts'
import { isWrittenOnlyByBrokers, TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import type { RemoteReads } from '../object-storage/reads/remote-reads.ts'
import type { ParkedFetches } from './delayed-requests.ts'
import type { FollowerLivenessTracker, LagCheck, Tickable } from './follower-checks.ts'
import type { IsrProposer } from './isr-proposer.ts'
import type { LogConflicts } from './log-conflicts.ts'
import type { RemoteReplica, RemoteTargetState } from './remote-replica.ts'

export interface RoleContext extends BrokerContext {
  readonly isrProposer: IsrProposer
  readonly followerLiveness: FollowerLivenessTracker
  readonly lagCheck: LagCheck
  /** Collects, for the controller, the cases in which a leader lacks records of another replica that may be committed. */
  readonly conflicts: LogConflicts
  readonly remoteReads: RemoteReads | undefined
}

/** The parts of a Partition that outlast its roles. */
export interface RoleHost extends Tickable {
  readonly key: PartitionKey
  readonly log: PartitionLog
  readonly highWatermarkWaiters: ParkedFetches
  readonly remote: RemoteReplica | null
}

/** What the newest metadata says about one partition. */
export interface PartitionTargetState {
  readonly image: PartitionImage
  readonly brokerEpoch: BrokerEpoch
  readonly brokers: BrokerStates
  readonly limits: TopicLimits
  /** The first leader epoch after the last forced recovery, if there was one. */
  readonly recoveryEpoch?: LeaderEpoch | undefined
  /** Present if the image has a remote log. */
  readonly remote?: RemoteTargetState | undefined
}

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

/**
 * The configs of a topic that a partition's leader applies to each produced batch. They are derived from the metadata once for each change,
 * so that an append parses nothing.
 */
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

export function topicLimitsOf(
  topic: TopicImage,
  image: PartitionImage,
  config: TopicConfig,
): Required<TopicLimits> {
  const placement = { partition: image.partition, partitionsCount: topic.partitions.length }
  // Every append reads these limits. A spread would give each partition's object its own hidden class in V8, and slow that down.
  return {
    maxMessageBytes: config.maxMessageBytes,
    flushMessages: config.flushMessages,
    compressionType: config.compressionType,
    gzipLevel: config.gzipLevel,
    zstdLevel: config.zstdLevel,
    timestampType: config.timestampType,
    timestampBeforeMaxMs: config.timestampBeforeMaxMs,
    timestampAfterMaxMs: config.timestampAfterMaxMs,
    topicName: topic.name,
    minInsyncReplicas: minIsrOf(topic, image),
    // The timer topic is compacted, but takes records without a key, because its converter adds one.
    cleanupCompacts: config.cleanupCompacts && topic.name !== TIMERS_TOPIC,
    isInternal: isWrittenOnlyByBrokers(topic.name),
    converter: topic.name === TIMERS_TOPIC ? 'timers' : null,
    keyPartition: config.hasKeyIndex ? placement : null,
    keyCheck:
      topic.keyCheck?.phase === 'enforcing' ? { ...placement, checkId: topic.keyCheck.checkId } : null,
  }
}
