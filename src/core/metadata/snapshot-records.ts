// The record schemas of a metadata snapshot. They hold state rather than changes, and the compiler checks that they cover every
// image field. Append new image fields here, with a fallback.

import {
  boolean,
  type Infer,
  integer,
  list,
  nullable,
  optional,
  type Schema,
  struct,
  text,
  union,
  withOmittedFallback,
} from '../../base/schema.ts'
import { hostSchema } from '../../model/host.ts'
import {
  brokerEpochSchema,
  clusterIdSchema,
  directoryIdSchema,
  incarnationIdSchema,
  leaderEpochSchema,
  metadataOffsetSchema,
  nodeIdSchema,
  partitionEpochSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import type { BrokerEpoch } from '../../model/ids.ts'
import { kafkaAddressSchema } from '../../model/kafka-address.ts'
import { keyCheckSchema } from '../../model/key-check.ts'
import {
  GROUP_NAME_MAX_CHARACTERS,
  REPLICAS_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
  VOTERS_MAX,
} from '../../model/limits.ts'
import { advertisedListenersSchema } from '../../model/listeners/advertised-listeners.ts'
import { metadataVersionSchema } from '../../model/metadata-format-changes.ts'
import { lineageSchema } from '../../model/metadata-lineage.ts'
import { remoteLogSchema } from '../../model/object-storage/remote-log.ts'
import { rackSchema } from '../../model/rack.ts'
import { credentialsSchema, userNameSchema } from '../../model/users.ts'
import type { BrokerImage, PartitionImage, VoterImage } from './cluster-image.ts'
import {
  aclRecordSchema,
  backupRecordSchema,
  configsSchema,
  objectStoreRecordSchema,
  producerIdBaseRecordSchema,
  quotaRecordSchema,
  reassignmentSchema,
  recoveryRecordSchema,
  removedBackupRecordSchema,
  restoreRecordSchema,
  standbysRecordSchema,
  storeCheckRecordSchema,
  storedReplicationSchema,
  storeOwnershipRecordSchema,
  truncatedLogEndsSchema,
  voteChangeSchema,
} from './metadata-records.ts'

type FieldsOf<T> = { readonly [Field in keyof T]-?: Schema<T[Field]> }

const replicas = list(nodeIdSchema, REPLICAS_MAX)

const voterFields: FieldsOf<VoterImage> = {
  nodeId: nodeIdSchema,
  directoryId: directoryIdSchema,
  url: nullable(text(500)),
}

type BrokerFields = FieldsOf<Omit<BrokerImage, 'isStandby' | 'host'>> & { readonly host: typeof hostSchema }

const brokerFields: Readonly<BrokerFields> = {
  brokerId: nodeIdSchema,
  brokerEpoch: brokerEpochSchema,
  incarnationId: incarnationIdSchema,
  directoryId: directoryIdSchema,
  url: text(500),
  fenced: boolean(),
  shuttingDown: boolean(),
  /** -1 if the broker was never unfenced. */
  unfencedEpoch: integer<BrokerEpoch>(-1, Number.MAX_SAFE_INTEGER),
  stateOffset: metadataOffsetSchema,
  rack: rackSchema,
  cordoned: withOmittedFallback(boolean(), false),
  metadataVersion: withOmittedFallback(metadataVersionSchema, 0),
  /** host:port of the broker's Kafka listener, or null. */
  kafkaAddress: kafkaAddressSchema,
  /** The addresses of the broker's named listeners, or null. */
  listeners: advertisedListenersSchema,
  /** The broker's broker.host; absent if it is unknown. */
  host: hostSchema,
}

const partitionFields = {
  partition: partitionIndexSchema,
  replicas,
  isr: replicas,
  leader: nullable(nodeIdSchema),
  leaderEpoch: leaderEpochSchema,
  partitionEpoch: partitionEpochSchema,
  elr: replicas,
  lastKnownElr: replicas,
  synced: boolean(),
  droppedTails: truncatedLogEndsSchema,
  observers: replicas,
  reassignment: nullable(reassignmentSchema),
  /** The part of the partition that is in the object store, if there ever was one. */
  remoteLog: optional(remoteLogSchema),
  /** The last decision that may have given up committed records, if there was one. */
  acceptedLoss: optional(
    struct({
      /** The leader epoch that the decision began. */
      leaderEpoch: leaderEpochSchema,
      /** The replicas that have been in the ISR since. */
      rejoined: replicas,
    }),
  ),
  /** The last leader epoch whose leader may have had a rolled-back disk, if there was one. */
  suspectElectionEpoch: optional(leaderEpochSchema),
} as const satisfies FieldsOf<PartitionImage>

export const snapshotRecordSchema = union({
  /** The header record: the last applied offset and the cluster-level state. */
  snapshot: struct({
    metadataOffset: metadataOffsetSchema,
    clusterId: nullable(clusterIdSchema),
    voters: list(struct(voterFields), VOTERS_MAX),
    metadataVersion: withOmittedFallback(metadataVersionSchema, 0),
    /** False in the snapshots of releases up to 0.4.0, which did not write `acceptedLoss`. */
    tracksAcceptedLoss: withOmittedFallback(boolean(), false),
    /** Of the log that the snapshot replaces. Releases up to 0.4.0 and a forced recovery write none. */
    lineage: optional(lineageSchema),
  }),
  broker: struct(brokerFields),
  /** Followed by the topic's partition records, in order. */
  topic: struct({
    topicId: topicIdSchema,
    name: text(TOPIC_NAME_MAX_CHARACTERS),
    configs: configsSchema,
    /** Absent unless the owner chose the replication factor, or it is being changed. */
    replication: optional(storedReplicationSchema),
    /** Present while the topic waits for the key index, or after that was refused. */
    keyCheck: optional(keyCheckSchema),
  }),
  partition: struct(partitionFields),
  'deleted-topic': struct({ topicId: topicIdSchema, metadataOffset: metadataOffsetSchema }),
  /** The last record. A snapshot without it is incomplete. */
  end: struct({
    /** The number of records before this one. */
    recordsCount: integer(1, Number.MAX_SAFE_INTEGER),
  }),
  /** The dynamic configs of a node, or the cluster-wide defaults if brokerId is null. */
  'broker-configs': struct({
    brokerId: nullable(nodeIdSchema),
    configs: configsSchema,
  }),
  'user-changed': struct({
    /** The user name, without the `User:` prefix. */
    name: userNameSchema,
    /** At most one credential per SCRAM mechanism. */
    credentials: credentialsSchema,
    /** The metadata offset of the user's creation. Releases up to 0.6.0 write none. */
    createdAtOffset: optional(metadataOffsetSchema),
  }),
  'acl-added': aclRecordSchema,
  'quota-changed': quotaRecordSchema,
  'group-configs': struct({ groupId: text(GROUP_NAME_MAX_CHARACTERS), configs: configsSchema }),
  /** The topic defaults on which the configurations of all brokers agree. Absent if there are none. */
  'static-topic-defaults': struct({ configs: configsSchema }),
  'backup-changed': backupRecordSchema,
  'backup-removed': removedBackupRecordSchema,
  'restore-changed': restoreRecordSchema,
  'producer-id-base-raised': producerIdBaseRecordSchema,
  'object-store-changed': objectStoreRecordSchema,
  'cluster-recovered': recoveryRecordSchema,
  'vote-changed': voteChangeSchema,
  'store-ownership-changed': storeOwnershipRecordSchema,
  'store-check-changed': storeCheckRecordSchema,
  'standbys-changed': standbysRecordSchema,
})

export type SnapshotRecord = Infer<typeof snapshotRecordSchema>
