// The table of node settings (topic configs are in topic-configs.ts). Each row has the name (Kafka's where one exists), default,
// bounds, documentation, whether it is dynamic, and the component that uses it. Config files and --set use these names;
// environment variables use VLTAVA_ plus the name in upper case, with _ for . and -.

import { VltavaError } from '../../../model/errors.ts'
import { HOST_PATTERN } from '../../../model/host.ts'
import { PARTITIONS_PER_TOPIC_MAX, REPLICAS_MAX } from '../../../model/limits.ts'
import { RACK_PATTERN } from '../../../model/rack.ts'
import { describeAllowedRange } from './allowed-range.ts'
import { AUTHORIZER_SETTINGS } from './authorizer-settings.ts'
import { BACKUP_SETTINGS } from './backup-settings.ts'
import { COLLECTOR_SETTINGS } from './collector-settings.ts'
import { CONNECTION_SETTINGS } from './connection-settings.ts'
import { GROUP_SETTINGS } from './group-settings.ts'
import { KEY_INDEX_SETTINGS } from './key-index-settings.ts'
import { LISTENER_SETTINGS } from './listener-settings.ts'
import { LOGIN_SETTINGS } from './login-settings.ts'
import { RECOVERY_SETTINGS } from './recovery-settings.ts'
import { REMOTE_STORAGE_SETTINGS } from './remote-storage-settings.ts'
import { SHARE_GROUP_SETTINGS } from './share-group-settings.ts'
import { STORE_CHECK_SETTINGS } from './store-check-settings.ts'
import { TIERING_SETTINGS } from './tiering-settings.ts'
import { TIMER_SETTINGS } from './timer-settings.ts'
import { TLS_SETTINGS } from './tls-settings.ts'
import {
  checkedTopicDefault,
  defaultNamesOf,
  isTopicDefault,
  TOPIC_DEFAULT_NODE_SETTINGS,
  type TopicDefaultName,
} from './topic-default-settings.ts'
import { TRANSACTION_SETTINGS } from './transaction-settings.ts'

interface SettingBase {
  readonly doc: string
  /** Whether all nodes of a cluster must have the same value. */
  readonly clusterWide: boolean
}

export interface IntegerSetting extends SettingBase {
  readonly type: 'integer'
  readonly unit: 'ms' | 's' | 'minutes' | 'bytes' | 'percent' | 'count'
  readonly fallback: number
  /** `min` and `max` are inclusive. */
  readonly min: number
  readonly max: number
  /** The configured value that means "no limit". Components see null instead. */
  readonly noLimit?: number
  /** Whether `vltava config alter` can change the setting without a restart. */
  readonly isLive: boolean
  /** Which component reads the setting, as `component.field`; null if src/server/node-server.ts reads it by name. */
  readonly usedAs: `${string}.${string}` | null
}

/** String settings are static: src/server/node-server.ts reads them by name at startup. */
export interface TextSetting extends SettingBase {
  readonly type: 'text'
  /** The default value; null if there is none. */
  readonly fallback: string | null
  /** Selects how src/server/setting-readers.ts normalizes the value. If absent, the string is used as is. */
  readonly form?:
    | 'name'
    | 'names'
    | 'host'
    | 'url'
    | 'store-url'
    | 'endpoint'
    | 'voters'
    | 'origins'
    | 'mechanisms'
    | 'principals'
    | 'claims'
    | 'listeners'
    | 'listener-name'
    | 'advertised-urls'
    | 'advertised-hosts'
    | 'security-protocols'
  /** Accepted aliases for values. YAML 1.1 tools such as Helm and Ansible turn on/off into true/false. */
  readonly synonyms?: Readonly<Record<string, string>>
  /** Whether a configuration file may give the value as a list instead of a string. */
  readonly isList?: true
  /** A regular expression that the normalized value must match, and its description. */
  readonly pattern?: { readonly regex: RegExp; readonly meaning: string }
}

export type NodeSetting = IntegerSetting | TextSetting

type IntegerSettingRange = Pick<IntegerSetting, 'unit' | 'fallback' | 'min' | 'max'>

const integerSettingFactory =
  <IsLive extends boolean>(isLive: IsLive) =>
  <UsedAs extends IntegerSetting['usedAs']>(usedAs: UsedAs, range: IntegerSettingRange, doc: string) =>
    ({ type: 'integer', ...range, usedAs, isLive, clusterWide: false, doc }) as const

const dynamicSetting = integerSettingFactory(true)
const readOnlySetting = integerSettingFactory(false)

const NO_LIMIT = Number.MAX_SAFE_INTEGER

/** A dynamic rate limit in bytes per second, unlimited by default. */
const dynamicByteRateSetting = <UsedAs extends IntegerSetting['usedAs']>(
  usedAs: UsedAs,
  min: number,
  doc: string,
) => ({
  ...dynamicSetting(usedAs, { unit: 'bytes', fallback: NO_LIMIT, min, max: NO_LIMIT }, doc),
  noLimit: NO_LIMIT,
})

const DAY_MS = 86_400_000
const MIB = 1024 * 1024

export const NODE_SETTINGS = {
  'node.id': readOnlySetting(
    null,
    { unit: 'count', fallback: 1, min: 0, max: 2 ** 31 - 1 },
    'The id of this node, unique in the cluster. A new broker may take the id of an unregistered one.',
  ),
  'node.id.from.hostname': {
    type: 'text',
    fallback: 'false',
    form: 'name',
    synonyms: { on: 'true', off: 'false' },
    pattern: { regex: /^(true|false)$/, meaning: 'true or false' },
    doc: 'Whether node.id is the ordinal in the host name, as in a StatefulSet: the host vltava-2 is node 2.',
    clusterWide: false,
  },
  'process.roles': {
    type: 'text',
    fallback: 'broker,controller',
    form: 'names',
    isList: true,
    pattern: {
      regex: /^(broker|controller|broker,controller|controller,broker|auto)$/,
      meaning: '"broker", "controller" or both with a comma, or "auto"',
    },
    doc: 'The roles of this node. A controller must be one of controller.quorum.voters. With auto, the node is a broker, and also a controller if that list names it.',
    clusterWide: false,
  },
  'log.dir': {
    type: 'text',
    fallback: null,
    doc: 'The data directory. Only one process can use it at a time.',
    clusterWide: false,
  },
  'listener.host': {
    type: 'text',
    fallback: '127.0.0.1',
    form: 'host',
    doc: 'The address to listen on. Any address other than loopback needs TLS and authentication, or a trusted network.',
    clusterWide: false,
  },
  'listener.port': readOnlySetting(
    null,
    { unit: 'count', fallback: 7101, min: 0, max: 65_535 },
    'The port for both WebSocket and HTTP. 0 picks a free port.',
  ),
  'advertised.url': {
    type: 'text',
    fallback: null,
    form: 'url',
    pattern: { regex: /^wss?:\/\/\S+$/, meaning: 'a URL such as ws://host:7101' },
    doc: 'The URL at which clients and other nodes reach this node; by default ws://<listener.host>:<listener.port>. A node that listens on all addresses (0.0.0.0, ::) uses its own entry in controller.quorum.voters. Without such an entry, each client is given the address that it connected to. Behind a proxy, the URL may have a path. With several listeners, it describes the inter-broker listener.',
    clusterWide: false,
  },
  'kafka.listener.port': readOnlySetting(
    null,
    { unit: 'count', fallback: -1, min: -1, max: 65_535 },
    'The port for Kafka clients, on listener.host. 0 picks a free port, and -1 turns the listener off. Set it on all brokers or on none. If it is not set, vltava serve without peers tries 9092, and local clusters pick free ports.',
  ),
  'kafka.advertised.host': {
    type: 'text',
    fallback: null,
    form: 'host',
    pattern: {
      regex: /^(?![0.:]+$)([\w.-]{1,253}|(?=.*:.*:)[\da-fA-F:.]{2,45})$/,
      meaning: 'a name or an address that clients can dial, without a port',
    },
    doc: 'The host at which Kafka clients reach this broker; by default the host of advertised.url.',
    clusterWide: false,
  },
  'kafka.advertised.port': readOnlySetting(
    null,
    { unit: 'count', fallback: 0, min: 0, max: 65_535 },
    'The port at which Kafka clients reach this broker. 0 means the port that it listens on.',
  ),
  ...LISTENER_SETTINGS,
  ...LOGIN_SETTINGS,
  'auto.finalize': {
    type: 'text',
    fallback: 'new-cluster',
    form: 'name',
    pattern: {
      regex: /^(new-cluster|always|never|[0-9]+[.][0-9]+[.][0-9]+)$/,
      meaning: 'new-cluster, always, never or a release such as 0.7.0',
    },
    doc: 'When the active controller finalizes without `vltava cluster finalize`, which rules out a rollback. With new-cluster, only when it forms the cluster. With always, also once every node is upgraded; with a release, once every node runs that one.',
    clusterWide: false,
  },
  'auto.create.topics.enable': {
    type: 'text',
    fallback: 'true',
    form: 'name',
    synonyms: { on: 'true', off: 'false' },
    pattern: { regex: /^(true|false)$/, meaning: 'true or false' },
    doc: 'Whether a topic is created when a Kafka client requests it, with num.partitions and default.replication.factor. Native clients never create topics this way.',
    clusterWide: false,
  },
  'num.partitions': dynamicSetting(
    'broker.defaultPartitions',
    { unit: 'count', fallback: 1, min: 1, max: PARTITIONS_PER_TOPIC_MAX },
    'The number of partitions of a topic that a Kafka client creates without giving a number.',
  ),
  ...TOPIC_DEFAULT_NODE_SETTINGS,
  'broker.rack': {
    type: 'text',
    fallback: null,
    pattern: RACK_PATTERN,
    doc: 'The rack or availability zone of this broker, shared by brokers that can fail together. The replicas of a partition are spread over as many racks as possible. A broker without one is in the rack of the other brokers on its host. If that leaves a broker without a rack, racks are ignored.',
    clusterWide: false,
  },
  'broker.host': {
    type: 'text',
    fallback: null,
    pattern: HOST_PATTERN,
    doc: 'The machine on which this broker runs; by default its host name. After the racks, the replicas of a partition are spread over as many hosts as possible. Set it in a container, which has a host name of its own. It is only a label, and nobody connects to it.',
    clusterWide: false,
  },
  'controller.quorum.voters': {
    type: 'text',
    fallback: null,
    form: 'voters',
    isList: true,
    pattern: {
      regex: /^\d+@[^\s,@]+(,\d+@[^\s,@]+)*$/,
      meaning: 'a list such as 1@127.0.0.1:7101,2@127.0.0.1:7102',
    },
    doc: 'The controllers, as id@host:port, or as id@wss://host/path behind a proxy. Without it, this node is a single-node cluster.',
    clusterWide: true,
  },
  'cluster.secret.file': {
    type: 'text',
    fallback: null,
    doc: 'A file with the secret that all nodes of the cluster share. Anyone who has the secret can act as any node.',
    clusterWide: true,
  },
  'cluster.secret': {
    type: 'text',
    fallback: null,
    doc: 'The cluster secret itself. Set it in the environment (VLTAVA_CLUSTER_SECRET), because other users can see arguments.',
    clusterWide: true,
  },
  ...TLS_SETTINGS,
  'allowed.origins': {
    type: 'text',
    fallback: '',
    form: 'origins',
    isList: true,
    doc: "The origins of web pages that may connect, comma-separated, such as https://console.example.com. Pages served from the node's own host and port may also connect, if the host is localhost or an IP address.",
    clusterWide: false,
  },
  'console.enable': {
    type: 'text',
    fallback: 'true',
    form: 'name',
    synonyms: { on: 'true', off: 'false' },
    pattern: { regex: /^(true|false)$/, meaning: 'true or false' },
    doc: 'Whether a broker serves the console at its port, and lets the consoles of the other brokers connect.',
    clusterWide: false,
  },
  ...AUTHORIZER_SETTINGS,
  'log.level': {
    type: 'text',
    fallback: 'info',
    form: 'name',
    pattern: { regex: /^(debug|info|warn|error|silent)$/, meaning: 'debug, info, warn, error or silent' },
    doc: 'The lowest level of events to log.',
    clusterWide: false,
  },
  'broker.heartbeat.interval.ms': readOnlySetting(
    'broker.heartbeatIntervalMs',
    { unit: 'ms', fallback: 500, min: 10, max: 60_000 },
    'How often a broker sends a heartbeat to the controller.',
  ),
  'broker.session.timeout.ms': readOnlySetting(
    'controller.sessionTimeoutMs',
    { unit: 'ms', fallback: 3_000, min: 50, max: 600_000 },
    'A broker that sends no heartbeat for this long is fenced.',
  ),
  'broker.disconnect.grace.ms': readOnlySetting(
    'controller.disconnectGraceMs',
    { unit: 'ms', fallback: 250, min: 0, max: 60_000 },
    'A broker whose connection to the active controller closed is fenced after this time, unless the same process reconnects.',
  ),
  'controller.quorum.election.timeout.ms': readOnlySetting(
    'controller.electionTimeoutMs',
    { unit: 'ms', fallback: 1_000, min: 50, max: 60_000 },
    'A controller starts an election if it hears from no leader for between one and two times this timeout. Above 1 s, it also lengthens the waits of any node for its peers.',
  ),
  'controller.quorum.heartbeat.interval.ms': readOnlySetting(
    'controller.quorumHeartbeatIntervalMs',
    { unit: 'ms', fallback: 100, min: 5, max: 10_000 },
    'How often the leader of the quorum sends a heartbeat. While the metadata does not change and every controller responds, it waits up to 2.5 times as long, within a quarter of the election timeout.',
  ),
  'metadata.log.max.record.bytes.between.snapshots': readOnlySetting(
    'controller.bytesBetweenSnapshots',
    { unit: 'bytes', fallback: 20 * MIB, min: 1_024, max: 1_024 * MIB },
    'The bytes of new metadata records after which a controller takes a snapshot. It then deletes the log up to the previous snapshot. The default is capped at 1/128 of the memory limit.',
  ),
  'metadata.log.max.snapshot.interval.ms': readOnlySetting(
    'controller.snapshotIntervalMs',
    { unit: 'ms', fallback: 3_600_000, min: 0, max: 365 * DAY_MS },
    'The time after which the next committed change triggers a snapshot, whatever its size. 0 turns this off.',
  ),
  'leader.imbalance.check.interval.seconds': dynamicSetting(
    'controller.balanceIntervalMs',
    { unit: 's', fallback: 300, min: 0, max: DAY_MS / 1_000 },
    'How often the active controller moves leadership back to preferred replicas that are in sync. 0 turns this off.',
  ),
  'unclean.leader.election.wait.ms': dynamicSetting(
    'controller.uncleanElectionWaitMs',
    { unit: 'ms', fallback: 10_000, min: 0, max: DAY_MS },
    'How long the controller waits for replicas that are down before it elects one that may lack acknowledged records.',
  ),
  'replica.lag.time.max.ms': dynamicSetting(
    'broker.replicaLagTimeMaxMs',
    { unit: 'ms', fallback: 30_000, min: 100, max: DAY_MS },
    'A follower that has not caught up with the log end for this long is removed from the ISR.',
  ),
  'replica.fetch.wait.max.ms': dynamicSetting(
    'broker.replicaFetchWaitMaxMs',
    { unit: 'ms', fallback: 500, min: 1, max: 30_000 },
    "The longest time that a follower's fetch waits at the leader for new records.",
  ),
  'replica.fetch.max.bytes': dynamicSetting(
    'broker.replicaFetchMaxBytes',
    { unit: 'bytes', fallback: 4 * MIB, min: 1_024, max: 16 * MIB },
    "The most bytes per partition in a follower's fetch.",
  ),
  'replica.fetch.response.max.bytes': dynamicSetting(
    'broker.replicaFetchResponseMaxBytes',
    { unit: 'bytes', fallback: 10 * MIB, min: 1_024, max: 16 * MIB },
    "The most bytes in a follower's whole fetch. The default is capped at 1/128 of the memory limit.",
  ),
  'leader.replication.throttled.rate': dynamicByteRateSetting(
    'broker.leaderThrottledBytesPerSecond',
    1_024,
    'The bytes per second that this broker, as a leader, sends to replicas that a reassignment adds, until they are in sync. There is no limit by default. Other replicas are never throttled.',
  ),
  'follower.replication.throttled.rate': dynamicByteRateSetting(
    'broker.followerThrottledBytesPerSecond',
    1_024,
    'The bytes per second that this broker fetches for replicas that a reassignment adds to it, until they are in sync. There is no limit by default. Its other replicas are never throttled.',
  ),
  'replica.high.watermark.checkpoint.interval.ms': readOnlySetting(
    'broker.checkpointIntervalMs',
    { unit: 'ms', fallback: 5_000, min: 100, max: DAY_MS },
    'How often high watermarks and recovery points are saved.',
  ),
  'log.retention.check.interval.ms': dynamicSetting(
    'broker.retentionCheckIntervalMs',
    { unit: 'ms', fallback: 300_000, min: 100, max: DAY_MS },
    'How often logs are checked for records to delete by age or size, and for segments older than segment.ms.',
  ),
  'producer.id.expiration.ms': {
    ...readOnlySetting(
      'broker.producerIdExpirationMs',
      { unit: 'ms', fallback: DAY_MS, min: 1_000, max: 2 ** 31 - 1 },
      'How long a partition remembers an idempotent producer after its last batch. Keep it above twice the deliveryTimeoutMs of producers.',
    ),
    clusterWide: true,
  },
  'offsets.topic.num.partitions': readOnlySetting(
    'groups.topicPartitions',
    { unit: 'count', fallback: 16, min: 1, max: 1_000 },
    'The number of partitions of __consumer_offsets, which is created for the first consumer group. The number never changes afterwards.',
  ),
  'offsets.topic.replication.factor': readOnlySetting(
    'groups.topicReplicationFactor',
    { unit: 'count', fallback: 0, min: 0, max: REPLICAS_MAX },
    'The replication factor of __consumer_offsets. 0 means min(3, registered brokers). The topic grows to it by itself, but never shrinks.',
  ),
  'offsets.commit.timeout.ms': readOnlySetting(
    'groups.commitTimeoutMs',
    { unit: 'ms', fallback: 5_000, min: 10, max: 300_000 },
    'How long a request of a consumer group waits for the in-sync replicas. It waits longer while commits are slow.',
  ),
  'offsets.retention.minutes': readOnlySetting(
    'groups.retentionMs',
    { unit: 'minutes', fallback: 10_080, min: 1, max: 3_650 * 1_440 },
    'How long a group keeps its committed offsets in a topic that no member subscribes to, counted from its last commit there and its last rebalance. Afterwards it starts like a new group: by default at the end, which skips the waiting records. The progress of dead-letter replays does not expire.',
  ),
  'offsets.retention.check.interval.ms': readOnlySetting(
    'groups.retentionCheckIntervalMs',
    { unit: 'ms', fallback: 600_000, min: 100, max: DAY_MS },
    'How often expired committed offsets are deleted, along with groups that have neither members nor offsets.',
  ),
  'group.consumer.heartbeat.interval.ms': readOnlySetting(
    'groups.heartbeatIntervalMs',
    { unit: 'ms', fallback: 5_000, min: 10, max: 600_000 },
    'How often a group member sends a heartbeat; at least three times per session timeout. Assignments do not wait for a heartbeat.',
  ),
  'group.consumer.session.timeout.ms': readOnlySetting(
    'groups.sessionTimeoutMs',
    { unit: 'ms', fallback: 45_000, min: 100, max: 3_600_000 },
    'A member without a heartbeat for this long is removed. The partitions of a static member wait this long.',
  ),
  'group.consumer.disconnect.grace.ms': readOnlySetting(
    'groups.disconnectGraceMs',
    { unit: 'ms', fallback: 1_000, min: 0, max: 3_600_000 },
    'A member whose connection closed is removed after this time, unless it reconnects, is static or is a Kafka client.',
  ),
  'group.consumer.failover.grace.ms': readOnlySetting(
    'groups.failoverGraceMs',
    { unit: 'ms', fallback: 10_000, min: 100, max: 3_600_000 },
    'How long a new coordinator waits for members that are neither static nor Kafka clients.',
  ),
  'group.initial.rebalance.delay.ms': readOnlySetting(
    'groups.initialRebalanceDelayMs',
    { unit: 'ms', fallback: 500, min: 0, max: 600_000 },
    'How long the first members of a classic group wait for more members before partitions are assigned.',
  ),
  'group.min.session.timeout.ms': readOnlySetting(
    'groups.sessionTimeoutMinMs',
    { unit: 'ms', fallback: 6_000, min: 1, max: DAY_MS },
    'The shortest session timeout that a member of a classic group may request.',
  ),
  'group.max.session.timeout.ms': readOnlySetting(
    'groups.sessionTimeoutMaxMs',
    { unit: 'ms', fallback: 1_800_000, min: 1, max: 7 * DAY_MS },
    'The longest session timeout that a member of a classic group may request.',
  ),
  ...GROUP_SETTINGS,
  ...SHARE_GROUP_SETTINGS,
  ...TRANSACTION_SETTINGS,
  ...TIMER_SETTINGS,
  ...KEY_INDEX_SETTINGS,
  ...RECOVERY_SETTINGS,
  ...BACKUP_SETTINGS,
  ...REMOTE_STORAGE_SETTINGS,
  ...COLLECTOR_SETTINGS,
  ...STORE_CHECK_SETTINGS,
  ...TIERING_SETTINGS,
  'log.tail.cache.bytes': readOnlySetting(
    'storage.tailCacheBytes',
    { unit: 'bytes', fallback: 64 * MIB, min: 0, max: 64 * 1024 * MIB },
    'Memory for the recent records of all partitions. The default is capped at 1/8 of the memory limit.',
  ),
  'log.journal.bytes': readOnlySetting(
    'journal.fileBytes',
    { unit: 'bytes', fallback: 64 * MIB, min: 0, max: 4 * 1024 * MIB },
    'The size of the write-ahead journal, in which small appends to all partitions share one fsync. 0 turns it off; otherwise at least 16 KiB.',
  ),
  'log.journal.buffer.bytes': readOnlySetting(
    'journal.bufferBytes',
    { unit: 'bytes', fallback: 16 * MIB, min: 8 * 1024, max: 4 * 1024 * MIB },
    'Memory for records that are in the journal but not yet in their segments. The same amount of disk space is reserved. The default is capped at 1/32 of the memory limit.',
  ),
  'log.journal.append.max.bytes': readOnlySetting(
    'journal.appendMaxBytes',
    { unit: 'bytes', fallback: 32 * 1024, min: 0, max: MIB },
    'Larger appends to a partition bypass the journal, so that they are written only once.',
  ),
  'log.journal.checkpoint.interval.ms': readOnlySetting(
    'journal.checkpointIntervalMs',
    { unit: 'ms', fallback: 60_000, min: 1, max: DAY_MS },
    'The longest time that records stay only in the journal. A checkpoint also starts when the journal is half full.',
  ),
  'log.producer.state.bytes': readOnlySetting(
    'storage.producerStateBytes',
    { unit: 'bytes', fallback: 128 * MIB, min: 0, max: 64 * 1024 * MIB },
    'Memory for the state of idempotent producers, about 40 bytes per producer and partition. The default is capped at 1/32 of the memory limit.',
  ),
  'queued.max.response.bytes': readOnlySetting(
    'fetch.responsesMaxBytes',
    { unit: 'bytes', fallback: 256 * MIB, min: MIB, max: 64 * 1024 * MIB },
    'Memory for the fetch responses of all consumers and followers, until they are sent. The default is capped at 1/16 of the memory limit.',
  ),
  'remote.log.cache.bytes': readOnlySetting(
    'remote.cacheBytes',
    { unit: 'bytes', fallback: 128 * MIB, min: MIB, max: 64 * 1024 * MIB },
    'Memory for records and indexes that were read from the object store, including read-ahead. The default is capped at 1/16 of the memory limit.',
  ),
  'log.disk.usage.warn.percent': dynamicSetting(
    'disk.warnPercent',
    { unit: 'percent', fallback: 85, min: 1, max: 100 },
    'The disk usage at which a warning is logged.',
  ),
  'log.disk.usage.max.percent': dynamicSetting(
    'disk.maxPercent',
    { unit: 'percent', fallback: 95, min: 1, max: 100 },
    'The disk usage at which new records are refused with DISK_FULL. Reads, deletion and the metadata log continue. 100 means no limit.',
  ),
  'log.disk.reserve.bytes': dynamicSetting(
    'disk.reserveBytes',
    { unit: 'bytes', fallback: 10 * 1024 * MIB, min: 0, max: 1024 * 1024 * MIB },
    'The most disk space that must stay free, however large the disk is. The warning starts at three times this amount.',
  ),
  'log.disk.check.interval.ms': readOnlySetting(
    'disk.checkIntervalMs',
    { unit: 'ms', fallback: 1_000, min: 10, max: 600_000 },
    'How often free disk space is checked.',
  ),
  'log.scrub.interval.ms': readOnlySetting(
    'scrub.intervalMs',
    { unit: 'ms', fallback: 7 * DAY_MS, min: 0, max: 24 * DAY_MS },
    'How often all logs are read to find damage (the scrub). 0 turns this off.',
  ),
  'log.scrub.bytes.per.second': dynamicSetting(
    'scrub.bytesPerSecond',
    { unit: 'bytes', fallback: 8 * MIB, min: 1_024, max: 1024 * MIB },
    'The most bytes per second that the scrub reads.',
  ),
  'log.cleaner.backoff.ms': dynamicSetting(
    'cleaner.backoffMs',
    { unit: 'ms', fallback: 15_000, min: 1, max: DAY_MS },
    'How long the log cleaner sleeps when no log needs compaction.',
  ),
  'log.cleaner.dedupe.buffer.size': dynamicSetting(
    'cleaner.dedupeBufferBytes',
    { unit: 'bytes', fallback: 128 * MIB, min: MIB, max: 2 ** 31 - 1 },
    'Memory for the keys of a log during compaction, about 40 bytes for a key of 20 bytes. Keys that do not fit wait for the next run. The default is capped at 1/32 of the memory limit.',
  ),
  'log.cleaner.erase.max.lag.ms': dynamicSetting(
    'cleaner.eraseMaxLagMs',
    { unit: 'ms', fallback: DAY_MS, min: 30 * 60_000, max: 365 * DAY_MS },
    'The time within which the bytes of an erased key, or of records below the log start offset, leave the segments. The cleaner starts after half of it.',
  ),
  'log.cleaner.io.max.bytes.per.second': dynamicByteRateSetting(
    'cleaner.ioMaxBytesPerSecond',
    MIB,
    'The bytes per second that the log cleaner reads and writes. There is no limit by default.',
  ),
  ...CONNECTION_SETTINGS,
  'controlled.shutdown.timeout.ms': dynamicSetting(
    'broker.controlledShutdownTimeoutMs',
    { unit: 'ms', fallback: 5_000, min: 0, max: 600_000 },
    'How long a stopping broker waits for its partitions to get new leaders. It waits at most 2 s for a majority of the controllers. The rest of the shutdown follows this wait, and Docker kills a container after 10 s.',
  ),
} as const satisfies Readonly<Record<string, NodeSetting>>

type NodeSettingsTable = typeof NODE_SETTINGS
type SettingNameOf<Row> = {
  [Name in keyof NodeSettingsTable]: NodeSettingsTable[Name] extends Row ? Name : never
}[keyof NodeSettingsTable]

export type NodeSettingName = keyof NodeSettingsTable
export type IntegerSettingName = SettingNameOf<IntegerSetting>
export type TextSettingName = SettingNameOf<TextSetting>
export type DynamicSettingName = SettingNameOf<{ readonly isLive: true }>

// The part of a setting's `usedAs` after the component, or `never` for a setting of another component. For example, `num.partitions` has
// `usedAs: 'broker.defaultPartitions'`, so `ComponentSettings<'broker'>` has the field `defaultPartitions`.
type ComponentFieldName<
  Name extends NodeSettingName,
  Component extends string,
> = NodeSettingsTable[Name] extends {
  readonly usedAs: `${Component}.${infer Field}`
}
  ? Field
  : never

/** One component's settings, keyed by the field names that it uses. Times are in milliseconds; null means no limit. */
export type ComponentSettings<Component extends string> = {
  readonly [Name in NodeSettingName as ComponentFieldName<Name, Component>]: NodeSettingsTable[Name] extends {
    readonly noLimit: number
  }
    ? number | null
    : number
}

export const NODE_SETTING_NAMES = Object.keys(NODE_SETTINGS) as readonly NodeSettingName[]
export const DYNAMIC_SETTING_NAMES = NODE_SETTING_NAMES.filter(isDynamicSetting)

export function isNodeSetting(name: string): name is NodeSettingName {
  return Object.hasOwn(NODE_SETTINGS, name)
}

export function isDynamicSetting(name: string): name is DynamicSettingName {
  const row: NodeSetting | null = isNodeSetting(name) ? NODE_SETTINGS[name] : null
  return row?.type === 'integer' && row.isLive
}

type Bounds = Pick<IntegerSetting, 'min' | 'max'>

export function describeAllowedNodeValues(setting: NodeSetting): string {
  return setting.type === 'integer' ? describeAllowedRange(setting) : (setting.pattern?.meaning ?? 'text')
}

export function parseBoundedInteger({ min, max }: Bounds, text: string): number | null {
  const value = /^-?\d{1,16}$/.test(text) ? Number(text) : Number.NaN
  return value >= min && value <= max ? value : null
}

/** Validates a dynamic config value and returns its canonical form. */
export function checkedDynamicValue(name: DynamicSettingName | TopicDefaultName, text: string): string {
  if (isTopicDefault(name)) return checkedTopicDefault(name, text)
  const value = parseBoundedInteger(NODE_SETTINGS[name], text.trim())
  if (value !== null) return String(value)
  throw new VltavaError(
    'INVALID_CONFIG',
    `${name} must be ${describeAllowedRange(NODE_SETTINGS[name])}, got ${JSON.stringify(text.slice(0, 60))}.`,
  )
}

export function checkedDynamicName(name: string): DynamicSettingName | TopicDefaultName {
  if (isDynamicSetting(name) || isTopicDefault(name)) return name
  const [meant] = defaultNamesOf(name)
  if (meant !== undefined)
    throw new VltavaError(
      'INVALID_CONFIG',
      `${name} belongs to a topic. The default for all topics is ${meant}.`,
    )
  const known = `While nodes run, ${DYNAMIC_SETTING_NAMES.join(', ')} and the topic defaults, such as log.retention.ms, can be changed.`
  throw new VltavaError(
    'INVALID_CONFIG',
    isNodeSetting(name)
      ? `${name} needs a restart: set it in the configuration file of each node, and start the node again. ${known}`
      : `Unknown setting of a node ${JSON.stringify(name.slice(0, 200))}. ${known}`,
  )
}
