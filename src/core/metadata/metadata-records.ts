// The record schemas of the metadata log. Each Raft entry holds one batch of records that is applied atomically (RAFT-34).
//
// An *incarnation* is one run of a broker's process. *Auto-join* is the active controller giving a new controller a vote without an
// operator.

import {
  boolean,
  type Infer,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  struct,
  text,
  union,
  withOmittedFallback,
} from '../../base/schema.ts'
import { aclSchema } from '../../model/acls.ts'
import { advertisedListenersSchema, kafkaAddressSchema } from '../../model/broker-addresses.ts'
import { hostSchema, rackSchema } from '../../model/broker-location.ts'
import {
  brokerEpochSchema,
  clusterIdSchema,
  directoryIdSchema,
  incarnationIdSchema,
  leaderEpochOrNoneSchema,
  leaderEpochSchema,
  nodeIdSchema,
  offsetSchema,
  partitionEpochSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import { keyCheckSchema } from '../../model/key-check.ts'
import {
  GROUP_NAME_MAX_CHARACTERS,
  REPLICAS_MAX,
  STANDBYS_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
  VOTERS_MAX,
} from '../../model/limits.ts'
import { metadataVersionSchema } from '../../model/metadata-format-changes.ts'
import { backupIdSchema, backupStateSchema } from '../../model/object-storage/backup-state.ts'
import { logDamageSchema, remoteLogSchema } from '../../model/object-storage/remote-log.ts'
import { restoreIdSchema, restoreStateSchema } from '../../model/object-storage/restore-state.ts'
import { storeCheckSchema } from '../../model/object-storage/store-check.ts'
import { storeOwnershipSchema } from '../../model/object-storage/store-ownership.ts'
import { quotaEntitySchema, quotaValuesSchema } from '../../model/quotas.ts'
import { moveThrottleSchema } from '../../model/reassignment-throttle.ts'
import { recoverySchema } from '../../model/recovery.ts'
import { replicationFactorSchema, topicReplicationFields } from '../../model/topic-replication.ts'
import { credentialsSchema, userNameSchema } from '../../model/users.ts'

export const DETAIL_MAX_CHARACTERS = 300

/** The reason for a change, with the node that observed it and when. Shown by `vltava explain`. */
const causeSchema = struct({
  kind: oneOf([
    'topic-created',
    'broker-registered',
    'heartbeat-missed',
    'link-closed',
    'broker-caught-up',
    'controlled-shutdown',
    'leader-fenced',
    'replica-caught-up',
    'replica-lagging',
    'log-offline',
    'unclean-restart',
    'operator',
    'unclean-election',
    'preferred-leader',
    'configs-changed',
    'synced-again',
    'tail-dropped',
    'longest-log',
    'leader-handed-over',
  ]),
  /** The node that observed the cause. */
  observerId: nodeIdSchema,
  /** The wall clock of the node that observed the cause, in milliseconds since the Unix epoch. */
  observedAtMs: integer(0, Number.MAX_SAFE_INTEGER),
  /** The evidence, such as "no heartbeat of broker 2 for 3,012 ms". */
  detail: text(DETAIL_MAX_CHARACTERS),
})

export type Cause = Infer<typeof causeSchema>

const replicas = list(nodeIdSchema, REPLICAS_MAX)

export const configsSchema = list(struct({ name: text(200), value: text(1_000) }), 100)

export const truncatedLogEndsSchema = list(
  struct({
    brokerId: nodeIdSchema,
    /** The leader epoch of the last remaining batch; -1 if the log is empty. */
    leaderEpoch: leaderEpochOrNoneSchema,
    /** The log end offset after crash recovery. */
    endOffset: offsetSchema,
  }),
  REPLICAS_MAX,
)

export const reassignmentSchema = struct({
  /** The replicas before the reassignment, in order; cancelling restores them. */
  original: replicas,
  /** The replicas after the reassignment, the preferred leader first. */
  target: replicas,
  /** The limit on its copying; absent if it has none. Nodes of 0.6.0 ignore it. */
  throttleBytesPerSecond: optional(moveThrottleSchema),
})

export const storedReplicationSchema = struct({
  ...topicReplicationFields,
  /** The throttle of the reassignments toward `target`; absent if there is none. Nodes of 0.6.0 ignore it. */
  throttleBytesPerSecond: optional(moveThrottleSchema),
})

export const votersSchema = list(
  struct({
    nodeId: nodeIdSchema,
    directoryId: directoryIdSchema,
    /** The voter's advertised URL; null for the cluster's initial voters. */
    url: nullable(text(500)),
  }),
  VOTERS_MAX,
)

export const voteChangeSchema = struct({
  /** The controller whose vote changed. */
  nodeId: nodeIdSchema,
  /** `removed` and `added` by an operator; `replaced` and then `joined` by auto-join. A `removed` node does not join by itself. */
  change: oneOf(['removed', 'added', 'replaced', 'joined']),
  /** The lost directory that auto-join removed from the voters; otherwise null. */
  formerDirectoryId: nullable(directoryIdSchema),
})

const userRecordSchema = struct({
  /** The user name, without the `User:` prefix. */
  name: userNameSchema,
  /** At most one credential per SCRAM mechanism. */
  credentials: credentialsSchema,
})

export const aclRecordSchema = struct({
  /** The ACL binding. */
  acl: aclSchema,
})

export const quotaRecordSchema = struct({
  /** The clients that the quotas apply to. */
  entity: quotaEntitySchema,
  /** The limits, each enforced per broker. */
  values: quotaValuesSchema,
})

export const backupRecordSchema = struct({
  /** The complete state of the backup. */
  backup: backupStateSchema,
})

export const removedBackupRecordSchema = struct({
  /** The id of the backup. */
  backupId: backupIdSchema,
})

export const restoreRecordSchema = struct({
  /** The complete state of the restore. */
  restore: restoreStateSchema,
})

export const producerIdBaseRecordSchema = struct({
  /** Added to the number of each block of producer ids. */
  base: integer(0, 2 ** 32),
})

export const storeCheckRecordSchema = struct({
  /** Replaces the previous state. */
  check: storeCheckSchema,
})

export const objectStoreRecordSchema = struct({
  /** A random id that is also in the store, where every broker must find it. */
  storeId: text(100),
})

export const recoveryRecordSchema = struct({
  /** Where the new history begins. */
  recovery: recoverySchema,
})

export const storeOwnershipRecordSchema = struct({
  /** The whole new state. */
  ownership: storeOwnershipSchema,
})

/** A removed standby that returns after this many further removals counts as a new broker. */
export const REMOVED_STANDBYS_MAX = 32

export const standbysRecordSchema = struct({
  /** The complete new list, in ascending order. A node need not have registered. */
  nodeIds: list(nodeIdSchema, STANDBYS_MAX),
  /** The data directories of removed standbys, oldest first. They cannot register as ordinary brokers. */
  removedDirectoryIds: list(directoryIdSchema, REMOVED_STANDBYS_MAX),
})

export const metadataRecordSchema = union({
  /** The first record of a cluster. */
  'cluster-formed': struct({
    clusterId: clusterIdSchema,
    voters: votersSchema,
  }),
  /** Registers a new broker incarnation, initially fenced. Its broker epoch is the metadata offset of this batch. */
  'broker-registered': struct({
    brokerId: nodeIdSchema,
    brokerEpoch: brokerEpochSchema,
    incarnationId: incarnationIdSchema,
    directoryId: directoryIdSchema,
    url: text(500),
    cause: causeSchema,
    /** The broker's broker.rack; null if not set. */
    rack: rackSchema,
    /** The highest metadata version that the broker supports (model/metadata-format-changes.ts). */
    metadataVersion: withOmittedFallback(metadataVersionSchema, 0),
    /** The broker's broker.host; absent if it is unknown. */
    host: hostSchema,
  }),
  'broker-fencing-changed': struct({
    brokerId: nodeIdSchema,
    brokerEpoch: brokerEpochSchema,
    fenced: boolean(),
    shuttingDown: boolean(),
    cause: causeSchema,
    // Stored records have a version if their broker had registered with a controller of 0.1.0.
    /** Always written as null. Any other value replaces the broker's metadata version. */
    metadataVersion: withOmittedFallback(nullable(metadataVersionSchema), null),
  }),
  'topic-created': struct({
    topicId: topicIdSchema,
    name: text(TOPIC_NAME_MAX_CHARACTERS),
    configs: configsSchema,
    // Releases up to 0.3.0 did not store this field, so the choice is unknown for their topics.
    /** The replication factor, if the owner chose it. */
    requestedReplicationFactor: optional(replicationFactorSchema),
  }),
  /** Deletes the topic with its partitions. Brokers delete the data after this record is committed. */
  'topic-deleted': struct({ topicId: topicIdSchema }),
  'partition-created': struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** The first replica is the preferred leader. */
    replicas,
    isr: replicas,
    leader: nullable(nodeIdSchema),
    cause: causeSchema,
    /** Whether records count toward the high watermark only once they are fsynced, as with flush.messages 1. */
    synced: boolean(),
    /** The replicas that are observers: they replicate asynchronously and never join the ISR. */
    observers: replicas,
  }),
  /** The complete new state of a partition. partitionEpoch must be the previous one + 1. */
  'partition-changed': struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    isr: replicas,
    leader: nullable(nodeIdSchema),
    /** Incremented for each new leader, each new broker epoch of the leader, each change of the replicas, and at the end of a reassignment. */
    leaderEpoch: leaderEpochSchema,
    partitionEpoch: partitionEpochSchema,
    cause: causeSchema,
    /** Eligible leader replicas: outside the ISR, but with every committed record. */
    elr: replicas,
    /** Replicas that left both the ISR and the ELR since the ISR fell below min.insync.replicas. */
    lastKnownElr: replicas,
    /**
     * Whether records count toward the high watermark only once they are fsynced. Raising flush.messages clears it; the leader
     * sets it again once all records are fsynced.
     */
    synced: boolean(),
    /** ELR members whose log tail was truncated by crash recovery. They are elected only as a last resort. */
    droppedTails: truncatedLogEndsSchema,
    /** The replicas that replicate asynchronously and never join the ISR. */
    observers: replicas,
    /** The new replica list, which also bumps the leader epoch; null if unchanged. */
    replicas: nullable(replicas),
    /** The reassignment in progress; null if there is none. */
    reassignment: nullable(reassignmentSchema),
  }),
  /** Replaces all config overrides of a topic. The resulting partition changes are in the same batch. */
  'topic-configs-changed': struct({
    topicId: topicIdSchema,
    configs: configsSchema,
    cause: causeSchema,
  }),
  /** A voter was added to or removed from the controller quorum. The record's Raft entry lists the same voters. */
  'voters-changed': struct({
    /** The new voter set. */
    voters: votersSchema,
    cause: causeSchema,
  }),
  /** Replaces all dynamic configs of one node, or the cluster-wide defaults. */
  'broker-configs-changed': struct({
    /** The node id; null for the cluster-wide defaults, which per-node values override. */
    brokerId: nullable(nodeIdSchema),
    configs: configsSchema,
    cause: causeSchema,
  }),
  /** Cordons or uncordons a broker. A cordoned broker keeps its replicas but is assigned no new ones. */
  'broker-cordon-changed': struct({
    brokerId: nodeIdSchema,
    /** False uncordons the broker. */
    cordoned: boolean(),
    cause: causeSchema,
  }),
  /** Removes a broker and its dynamic configs. The broker must be fenced and host no replicas. */
  'broker-unregistered': struct({
    brokerId: nodeIdSchema,
    /** The epoch of the broker's last registration. */
    brokerEpoch: brokerEpochSchema,
    cause: causeSchema,
  }),
  /** Allocates a block of producer ids to a broker. The block number is the metadata offset of this batch. */
  'producer-ids-allocated': struct({ brokerId: nodeIdSchema }),
  /** Only raises the metadata version. Nodes read it from stored metadata, and do not write it. */
  'groups-enabled': struct({}),
  /** The broker's advertised Kafka listener, valid until its next registration. */
  'kafka-address-changed': struct({
    brokerId: nodeIdSchema,
    /** host:port; null if the broker has no Kafka listener. */
    kafkaAddress: kafkaAddressSchema,
    /** The broker's broker.host; absent if it stays as it is. */
    host: hostSchema,
  }),
  /** Replaces all credentials of a user. An empty list deletes the user. */
  'user-changed': userRecordSchema,
  /** Adds an ACL. */
  'acl-added': aclRecordSchema,
  /** Removes an ACL. */
  'acl-removed': aclRecordSchema,
  /** Replaces all quotas of an entity. */
  'quota-changed': quotaRecordSchema,
  /** Only raises the metadata version. Nodes read it from stored metadata, and do not write it. */
  'journal-enabled': struct({}),
  /** The addresses of the broker's named listeners. They stay valid across registrations. */
  'listeners-changed': struct({
    brokerId: nodeIdSchema,
    /** null if the broker has no named listener. */
    listeners: advertisedListenersSchema,
  }),
  /** Only raises the metadata version. Nodes read it from stored metadata, and do not write it. */
  'kafka-topics-enabled': struct({}),
  /** Replaces all configs of a group. */
  'group-configs-changed': struct({
    groupId: text(GROUP_NAME_MAX_CHARACTERS),
    configs: configsSchema,
    cause: causeSchema,
  }),
  /** Only raises the metadata version. Nodes read it from stored metadata, and do not write it. */
  'acl-ranges-enabled': struct({}),
  /** Only raises the metadata version. Nodes read it from stored metadata, and do not write it. */
  'topic-defaults-enabled': struct({}),
  /** Replaces the topic defaults on which the configurations of all brokers agree. Dynamic defaults take precedence. */
  'static-topic-defaults-changed': struct({
    configs: configsSchema,
    cause: causeSchema,
  }),
  /** Only raises the metadata version. Nodes read it from stored metadata, and do not write it. */
  'transactions-enabled': struct({}),
  /** Only raises the metadata version. Nodes read it from stored metadata, and do not write it. */
  'share-groups-enabled': struct({}),
  /** Only raises the metadata version. Nodes read it from stored metadata, and do not write it. */
  'timers-enabled': struct({}),
  /** Commits the part of a partition that is in the object store. */
  'remote-log-changed': struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** Its version must be the previous one + 1. */
    remoteLog: remoteLogSchema,
  }),
  /** Gives a partition the history of a backup. It is in the same batch as the partition's creation. */
  'partition-restored': struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** The first leader epoch, above all epochs of the history. */
    leaderEpoch: leaderEpochSchema,
    /** The history, and where it is. */
    remoteLog: remoteLogSchema,
  }),
  /** Adds a backup, or replaces its state. */
  'backup-changed': backupRecordSchema,
  /** Removes a backup. The objects that only it named become garbage. */
  'backup-removed': removedBackupRecordSchema,
  /** Adds a restore, or replaces its state. */
  'restore-changed': restoreRecordSchema,
  /** Removes a restore that has ended. */
  'restore-removed': struct({
    /** The id of the restore. */
    restoreId: restoreIdSchema,
  }),
  /** Makes a restored cluster allocate producer ids above those of the original. */
  'producer-id-base-raised': producerIdBaseRecordSchema,
  /** Binds the cluster to its object store. */
  'object-store-changed': objectStoreRecordSchema,
  /** Only raises the metadata version. Nodes read it from stored metadata, and do not write it. */
  'tiering-enabled': struct({}),
  /** The last forced recovery. It occurs only in snapshots, because a recovery replaces the log with one. */
  'cluster-recovered': recoveryRecordSchema,
  /** The latest change of a controller's vote. It is in the same batch as the change of the voters, if there is one. */
  'vote-changed': voteChangeSchema,
  /** Records a step of a claim on the cluster's prefix in the object store. */
  'store-ownership-changed': storeOwnershipRecordSchema,
  /** Records the replication factor that a topic's owner asks for, and starts or ends a change of its partitions to it. */
  'replication-factor-changed': struct({
    topicId: topicIdSchema,
    /** The complete new state. */
    replication: storedReplicationSchema,
    cause: causeSchema,
  }),
  /** Replaces what is known about the missing and corrupt objects of a partition. */
  'remote-damage-changed': struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** null if there are none. */
    damage: nullable(logDamageSchema),
  }),
  /** Calls for a check of all objects, or notes the end of one. */
  'store-check-changed': storeCheckRecordSchema,
  /** Only raises the metadata version. Nodes read it from stored metadata, and do not write it. */
  'restores-extended': struct({}),
  /** Only raises the metadata version. Nodes read it from stored metadata, and do not write it. */
  'job-controls-enabled': struct({}),
  /** Only raises the metadata version. Nodes read it from stored metadata, and do not write it. */
  'key-index-enabled': struct({}),
  /** Allows every format up to this version, and so ends the possibility of a rollback. */
  'upgrade-finalized': struct({
    /** The newest version that the active controller's release reads. */
    metadataVersion: metadataVersionSchema,
  }),
  /** Records a step of the check that precedes the key index of an existing topic. */
  'key-check-changed': struct({
    topicId: topicIdSchema,
    /** The complete new state; null once the check has passed or was cancelled. */
    keyCheck: nullable(keyCheckSchema),
  }),
  /** Replaces the list of the standbys, which copy every partition without being among its replicas. */
  'standbys-changed': standbysRecordSchema,
  /** Only raises the metadata version. Nodes read it from stored metadata, and do not write it. */
  'queue-patches-enabled': struct({}),
})

export type MetadataRecord = Infer<typeof metadataRecordSchema>
export type MetadataRecordOf<Type extends MetadataRecord['type']> = Extract<
  MetadataRecord,
  { readonly type: Type }
>

/** The content of one Raft entry. */
export const metadataBatchSchema = list(metadataRecordSchema, 100_000)
