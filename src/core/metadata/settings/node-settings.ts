// biome-ignore-all lint/style/noExcessiveLinesPerFile: one table has all settings, so that a new one has one place
// The table of all node settings; topic configs are in topic-configs.ts. A row has the name (Kafka's where one exists), the default, the
// bounds, the documentation, and the component that uses the value. Config files and --set use these names. Environment variables use
// VLTAVA_ plus the name in upper case, with _ for . and -.
//
// A new setting is one row. Its validation, its line in the manual and its field in `ComponentSettings` follow from that.

import { HOST_PATTERN, RACK_PATTERN } from '../../../model/broker-location.ts'
import { VltavaError } from '../../../model/errors.ts'
import { INT32_MAX } from '../../../model/id-schemas.ts'
import {
  MEMBERS_PER_GROUP_MAX,
  PARTITIONS_PER_TOPIC_MAX,
  REPLICAS_MAX,
  SHARE_DELIVERY_COUNT_MAX,
  SHARE_LOCK_MAX_MS,
  SHARE_LOCK_MIN_MS,
  SHARE_LOCKS_MAX,
} from '../../../model/limits.ts'
import { BACKUPS_MAX } from '../../../model/object-storage/backup-state.ts'
import { describeAllowedRange, NO_LIMIT } from './config-values.ts'
import {
  checkedTopicDefault,
  defaultNamesOf,
  isTopicDefault,
  TOPIC_DEFAULT_NAMES,
  TOPIC_DEFAULTS,
  type TopicDefaultName,
} from './topic-defaults.ts'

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
  /** Selects how src/server/config.ts normalizes the value. If absent, the string is used as is. */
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

type UsedAs = IntegerSetting['usedAs']
type Range = Pick<IntegerSetting, 'unit' | 'fallback' | 'min' | 'max'>

/** An integer whose change needs a restart. */
function readOnlySetting<Field extends UsedAs>(usedAs: Field, range: Range, doc: string) {
  return { type: 'integer', ...range, usedAs, isLive: false, clusterWide: false, doc } as const
}

/** An integer that can change while the node runs. */
function dynamicSetting<Field extends UsedAs>(usedAs: Field, range: Range, doc: string) {
  return { ...readOnlySetting(usedAs, range, doc), isLive: true } as const
}

/** A dynamic rate limit in bytes per second, unlimited by default. */
function dynamicByteRateSetting<Field extends UsedAs>(usedAs: Field, min: number, doc: string) {
  const range = { unit: 'bytes', fallback: NO_LIMIT, min, max: NO_LIMIT } as const
  return { ...dynamicSetting(usedAs, range, doc), noLimit: NO_LIMIT }
}

/** As in Kafka, the default of 2^31 - 1 means no limit. */
function connectionLimit<Field extends UsedAs>(usedAs: Field, doc: string) {
  const range = { unit: 'count', fallback: INT32_MAX, min: 1, max: INT32_MAX } as const
  return { ...dynamicSetting(usedAs, range, doc), noLimit: INT32_MAX }
}

/** The lowest or the highest value of a group config. The name of the field says which. */
function groupConfigBound<Field extends `controller.${string}`>(usedAs: Field, range: Range, config: string) {
  const end = usedAs.includes('Min') ? 'lowest' : 'highest'
  return readOnlySetting(
    usedAs,
    range,
    `The ${end} value that the controller accepts for the group config ${config}.`,
  )
}

/** Unless `traits` say otherwise, a text has no default, and nodes may have different values. */
function textSetting(traits: Partial<TextSetting>, doc: string): TextSetting {
  return { type: 'text', fallback: null, clusterWide: false, ...traits, doc }
}

function booleanSetting(fallback: 'true' | 'false' | null, doc: string): TextSetting {
  return textSetting({ ...choiceOf('true', 'false'), fallback, synonyms: { on: 'true', off: 'false' } }, doc)
}

/** The traits of a text that is one of these words. */
function choiceOf(...words: readonly string[]): Partial<TextSetting> {
  const meaning = `${words.slice(0, -1).join(', ')} or ${words.at(-1)}`
  return { form: 'name', pattern: { regex: new RegExp(`^(${words.join('|')})$`), meaning } }
}

const DAY_MS = 86_400_000
const MIB = 1024 * 1024

/** Accepts Kafka's default of 2^31 - 1, so that a Kafka broker's value can be copied. */
const GROUP_SIZE = { unit: 'count', fallback: MEMBERS_PER_GROUP_MAX, min: 1, max: INT32_MAX } as const
const SESSION_TIMEOUT = { unit: 'ms', min: 100, max: 3_600_000 } as const
const HEARTBEAT_INTERVAL = { unit: 'ms', min: 10, max: 600_000 } as const
const ASSIGNMENT_INTERVAL = { unit: 'ms', min: 0, max: 3_600_000 } as const
const LOCK_DURATION = { unit: 'ms', min: SHARE_LOCK_MIN_MS, max: SHARE_LOCK_MAX_MS } as const
const DELIVERY_COUNT = { unit: 'count', min: 1, max: SHARE_DELIVERY_COUNT_MAX } as const
const LOCK_COUNT = { unit: 'count', min: 1, max: SHARE_LOCKS_MAX } as const

/** The settings of named listeners, which src/server/listeners/ parses and checks. */
export const LISTENER_SETTINGS = {
  listeners: textSetting(
    { isList: true, form: 'listeners' },
    'Named listeners for WebSocket and HTTP, such as INTERNAL://:7101,EXTERNAL://:17101. An empty host means listener.host. It replaces listener.port. A client is given the addresses of the listener that it used.',
  ),
  'advertised.listeners': textSetting(
    { isList: true, form: 'advertised-urls' },
    'Where the clients of each of the listeners reach this node, as NAME://host:port, or as NAME=wss://example.com/broker-1 behind a proxy. The default is the address that the listener is bound to.',
  ),
  'kafka.listeners': textSetting(
    { isList: true, form: 'listeners' },
    'Named listeners for Kafka clients, such as INTERNAL://:9092,EXTERNAL://:19092. An empty host means listener.host. It replaces kafka.listener.port.',
  ),
  'kafka.advertised.listeners': textSetting(
    { isList: true, form: 'advertised-hosts' },
    'Where the clients of each of the kafka.listeners reach this broker, as NAME://host:port. It replaces kafka.advertised.host and kafka.advertised.port.',
  ),
  'listener.security.protocol.map': textSetting(
    { isList: true, form: 'security-protocols' },
    'Whether the listeners of a name use TLS, such as INTERNAL:PLAINTEXT,EXTERNAL:SSL. SASL_PLAINTEXT and SASL_SSL mean the same, and need login=required. A listener that is not listed uses TLS if the node has a certificate, and accepts plaintext too with allow.plaintext.listeners=true.',
  ),
  'inter.broker.listener.name': textSetting(
    { form: 'listener-name' },
    'Which of the listeners other nodes connect to; by default the first. advertised.url and controller.quorum.voters give the address of this listener.',
  ),
} as const

/** A node only reports its topic defaults to the controller, so it keeps them as text. */
const TOPIC_DEFAULT_NODE_SETTINGS = Object.fromEntries(
  TOPIC_DEFAULT_NAMES.map((name) => {
    const traits = { clusterWide: true, ...(name === 'log.cleanup.policy' && { isList: true as const }) }
    return [name, textSetting(traits, TOPIC_DEFAULTS[name].setting.doc)]
  }),
) as Readonly<Record<TopicDefaultName, TextSetting>>

export const NODE_SETTINGS = {
  // The node and its listeners.
  'node.id': readOnlySetting(
    null,
    { unit: 'count', fallback: 1, min: 0, max: INT32_MAX },
    'The id of this node, unique in the cluster. A new broker may take the id of an unregistered one.',
  ),
  'node.id.from.hostname': booleanSetting(
    'false',
    'Whether node.id is the ordinal in the host name, as in a StatefulSet: the host vltava-2 is node 2.',
  ),
  'process.roles': textSetting(
    {
      fallback: 'broker,controller',
      form: 'names',
      isList: true,
      pattern: {
        regex: /^(broker|controller|broker,controller|controller,broker|auto)$/,
        meaning: '"broker", "controller" or both with a comma, or "auto"',
      },
    },
    'The roles of this node. A controller must be one of controller.quorum.voters. With auto, the node is a broker, and also a controller if that list names it.',
  ),
  'log.dir': textSetting({}, 'The data directory. Only one process can use it at a time.'),
  'listener.host': textSetting(
    { fallback: '127.0.0.1', form: 'host' },
    'The address to listen on. Any address other than loopback needs TLS and authentication, or a trusted network.',
  ),
  'listener.port': readOnlySetting(
    null,
    { unit: 'count', fallback: 7101, min: 0, max: 65_535 },
    'The port for both WebSocket and HTTP. 0 picks a free port.',
  ),
  'advertised.url': textSetting(
    { form: 'url', pattern: { regex: /^wss?:\/\/\S+$/, meaning: 'a URL such as ws://host:7101' } },
    'The URL at which clients and other nodes reach this node; by default ws://<listener.host>:<listener.port>. A node that listens on all addresses (0.0.0.0, ::) uses its own entry in controller.quorum.voters. Without such an entry, each client is given the address that it connected to. Behind a proxy, the URL may have a path. With several listeners, it describes the inter-broker listener.',
  ),
  'kafka.listener.port': readOnlySetting(
    null,
    { unit: 'count', fallback: -1, min: -1, max: 65_535 },
    'The port for Kafka clients, on listener.host. 0 picks a free port, and -1 turns the listener off. Set it on all brokers or on none. If it is not set, vltava serve without peers tries 9092, and local clusters pick free ports.',
  ),
  'kafka.advertised.host': textSetting(
    {
      form: 'host',
      pattern: {
        regex: /^(?![0.:]+$)([\w.-]{1,253}|(?=.*:.*:)[\da-fA-F:.]{2,45})$/,
        meaning: 'a name or an address that clients can dial, without a port',
      },
    },
    'The host at which Kafka clients reach this broker; by default the host of advertised.url.',
  ),
  'kafka.advertised.port': readOnlySetting(
    null,
    { unit: 'count', fallback: 0, min: 0, max: 65_535 },
    'The port at which Kafka clients reach this broker. 0 means the port that it listens on.',
  ),
  ...LISTENER_SETTINGS,

  // Authentication.
  // YAML tools such as Helm turn `off` into `false`.
  login: textSetting(
    { ...choiceOf('off', 'optional', 'required'), fallback: 'off', synonyms: { false: 'off' } },
    'Whether native and Kafka clients must authenticate. With optional, unauthenticated clients are User:ANONYMOUS. A verified client certificate always counts as authentication.',
  ),
  'bootstrap.admin.password.file': textSetting(
    {},
    'A file with the password of the first user, whom the broker creates at startup if the cluster has no users. An existing password is never changed.',
  ),
  'bootstrap.admin.user': textSetting(
    { fallback: 'admin' },
    'The name of the user that bootstrap.admin.password.file creates. With the authorizer on, super.users must list it.',
  ),
  'sasl.enabled.mechanisms': textSetting(
    {
      fallback: 'SCRAM-SHA-256,SCRAM-SHA-512,PLAIN,OAUTHBEARER',
      form: 'mechanisms',
      isList: true,
      pattern: {
        regex: /^((SCRAM-SHA-256|SCRAM-SHA-512|PLAIN|OAUTHBEARER)(,|$))+$/,
        meaning: 'some of SCRAM-SHA-256, SCRAM-SHA-512, PLAIN and OAUTHBEARER, with commas',
      },
    },
    'The SASL mechanisms that clients can use. By default, PLAIN is offered only over TLS. If you list it yourself, Kafka listeners with SASL_PLAINTEXT offer it too. Tokens need OAUTHBEARER.',
  ),
  'sasl.oauthbearer.jwks.endpoint.url': textSetting(
    {
      pattern: {
        regex:
          /^(https:\/\/[^\s/@]+(\/\S*)?|file:\/.+|http:\/\/(localhost|127\.0\.0\.1|\[::1\])(:\d+)?\/\S*)$/,
        meaning: 'an https:// or file:// URL, or http:// on loopback',
      },
    },
    'The public keys (JWKS) of an identity provider whose JWTs are accepted. Also set the expected issuer and audience.',
  ),
  'sasl.oauthbearer.expected.issuer': textSetting({}, 'The value that the iss claim of a JWT must have.'),
  'sasl.oauthbearer.expected.audience': textSetting(
    { form: 'claims', isList: true },
    'Comma-separated audiences. The aud claim of a JWT must contain one of them.',
  ),
  'sasl.oauthbearer.sub.claim.name': textSetting(
    { fallback: 'sub' },
    'The claim of a JWT that names the user.',
  ),
  'metrics.access': textSetting(
    { ...choiceOf('anyone', 'login') },
    'Who can read /metrics. With login, a reader needs a password (HTTP Basic, over TLS), a JWT or a certificate, and permission to describe the cluster. The default is login if authentication is required or the authorizer is on.',
  ),

  // Upgrades, and the defaults of topics.
  'auto.finalize': textSetting(
    {
      fallback: 'new-cluster',
      form: 'name',
      pattern: {
        regex: /^(new-cluster|always|never|[0-9]+[.][0-9]+[.][0-9]+)$/,
        meaning: 'new-cluster, always, never or a release such as 0.7.0',
      },
    },
    'When the active controller finalizes without `vltava cluster finalize`, which rules out a rollback. With new-cluster, only when it forms the cluster. With always, also once every node is upgraded; with a release, once every node runs that one.',
  ),
  'auto.create.topics.enable': booleanSetting(
    'true',
    'Whether a topic is created when a Kafka client requests it, with num.partitions and default.replication.factor. Native clients never create topics this way.',
  ),
  'num.partitions': dynamicSetting(
    'broker.defaultPartitions',
    { unit: 'count', fallback: 1, min: 1, max: PARTITIONS_PER_TOPIC_MAX },
    'The number of partitions of a topic that a Kafka client creates without giving a number.',
  ),
  ...TOPIC_DEFAULT_NODE_SETTINGS,

  // Where the node runs, and how it finds the others.
  'broker.rack': textSetting(
    { pattern: RACK_PATTERN },
    'The rack or availability zone of this broker, shared by brokers that can fail together. The replicas of a partition are spread over as many racks as possible. A broker without one is in the rack of the other brokers on its host. If that leaves a broker without a rack, racks are ignored.',
  ),
  'broker.host': textSetting(
    { pattern: HOST_PATTERN },
    'The machine on which this broker runs; by default its host name. After the racks, the replicas of a partition are spread over as many hosts as possible. Set it in a container, which has a host name of its own. It is only a label, and nobody connects to it.',
  ),
  'controller.quorum.voters': textSetting(
    {
      form: 'voters',
      isList: true,
      pattern: {
        regex: /^\d+@[^\s,@]+(,\d+@[^\s,@]+)*$/,
        meaning: 'a list such as 1@127.0.0.1:7101,2@127.0.0.1:7102',
      },
      clusterWide: true,
    },
    'The controllers, as id@host:port, or as id@wss://host/path behind a proxy. Without it, this node is a single-node cluster.',
  ),
  'cluster.secret.file': textSetting(
    { clusterWide: true },
    'A file with the secret that all nodes of the cluster share. Anyone who has the secret can act as any node.',
  ),
  'cluster.secret': textSetting(
    { clusterWide: true },
    'The cluster secret itself. Set it in the environment (VLTAVA_CLUSTER_SECRET), because other users can see arguments.',
  ),

  // TLS. PEM files have librdkafka's names, since Kafka brokers only have key stores.
  'ssl.certificate.location': textSetting(
    {},
    "A PEM file with the certificate of this node and its intermediates (Kafka's ssl.keystore.location with ssl.keystore.type=PEM). It turns on TLS for all listeners, unless listener.security.protocol.map says otherwise. The certificate, key and CA files are reloaded when they change, without a restart.",
  ),
  'ssl.key.location': textSetting(
    {},
    'A PEM file with the private key, without a passphrase. It may be the file of the certificate.',
  ),
  'ssl.ca.location': textSetting(
    {},
    "A PEM file with the root or intermediate CAs that sign the certificates of other nodes and clients (Kafka's ssl.truststore.location). Without it, nodes trust the CAs of Node.js. The identity provider's certificate may come from either set.",
  ),
  'ssl.client.auth': textSetting(
    { ...choiceOf('none', 'requested', 'required'), fallback: 'none' },
    'Whether TLS clients must present a certificate signed by a CA in ssl.ca.location. Nodes present their own certificate.',
  ),
  // Nodes always authenticate each other with the cluster secret instead of SASL.
  'security.inter.broker.protocol': textSetting(
    {
      form: 'name',
      synonyms: { sasl_ssl: 'ssl', sasl_plaintext: 'plaintext' },
      pattern: { regex: /^(ssl|plaintext)$/, meaning: 'SSL or PLAINTEXT' },
    },
    'How this node connects to other nodes. SSL is the default if it has a certificate. Use PLAINTEXT while some nodes have none.',
  ),
  'allow.plaintext.listeners': booleanSetting(
    null,
    'With true, the ports also accept connections without TLS. With false, a node with a certificate serves them only /healthz and /readyz, and a node without one starts only on loopback. The default is false if there is a certificate, authentication, users or ACLs.',
  ),

  // Web pages.
  'allowed.origins': textSetting(
    { fallback: '', form: 'origins', isList: true },
    "The origins of web pages that may connect, comma-separated, such as https://console.example.com. Pages served from the node's own host and port may also connect, if the host is localhost or an IP address.",
  ),
  'console.enable': booleanSetting(
    'true',
    'Whether a broker serves the console at its port, and lets the consoles of the other brokers connect.',
  ),

  // Authorization.
  authorizer: textSetting(
    { ...choiceOf('on', 'off'), fallback: 'off', synonyms: { true: 'on', false: 'off' } },
    'Whether this node enforces ACLs, so that a client may do only what an ACL allows. Set it on controllers too.',
  ),
  'super.users': textSetting(
    {
      fallback: '',
      form: 'principals',
      isList: true,
      pattern: {
        // Reject a comma or space before "User:", which would silently merge two principals into one name.
        regex: /^(?!.*[,\s]User:)(User:[^;*\s][^;]*(;|$))*$/,
        meaning: 'principals with semicolons between them, such as User:admin;User:CN=ops,O=Shop',
      },
    },
    'Principals that are exempt from ACLs.',
  ),
  'allow.everyone.if.no.acl.found': booleanSetting(
    'false',
    'With true, every client may do everything with a topic, a group or the cluster that no ACL applies to. Until the cluster has an ACL, that includes changing ACLs and passwords. Give all nodes the same value.',
  ),

  // Logging, failure detection and the controllers.
  'log.level': textSetting(
    { ...choiceOf('debug', 'info', 'warn', 'error', 'silent'), fallback: 'info' },
    'The lowest level of events to log.',
  ),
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

  // Replication and retention.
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
      { unit: 'ms', fallback: DAY_MS, min: 1_000, max: INT32_MAX },
      'How long a partition remembers an idempotent producer after its last batch. Keep it above twice the deliveryTimeoutMs of producers.',
    ),
    clusterWide: true,
  },

  // Consumer groups.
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
  'group.max.size': readOnlySetting(
    'groups.classicMembersMax',
    GROUP_SIZE,
    `The most members of a classic group. A value above ${MEMBERS_PER_GROUP_MAX} acts as ${MEMBERS_PER_GROUP_MAX}.`,
  ),
  'group.consumer.max.size': readOnlySetting(
    'groups.consumerMembersMax',
    GROUP_SIZE,
    `The most members of a group of native clients or of Kafka clients with group.protocol=consumer. A value above ${MEMBERS_PER_GROUP_MAX} acts as ${MEMBERS_PER_GROUP_MAX}.`,
  ),
  'group.consumer.assignment.interval.ms': readOnlySetting(
    'groups.assignmentIntervalMs',
    { unit: 'ms', fallback: 0, min: 0, max: 3_600_000 },
    'The shortest time between two assignments of a group. Members that join or leave meanwhile share one rebalance.',
  ),
  'group.consumer.min.session.timeout.ms': groupConfigBound(
    'controller.groupSessionTimeoutMinMs',
    { unit: 'ms', fallback: 45_000, min: 100, max: 3_600_000 },
    'consumer.session.timeout.ms',
  ),
  'group.consumer.max.session.timeout.ms': groupConfigBound(
    'controller.groupSessionTimeoutMaxMs',
    { unit: 'ms', fallback: 60_000, min: 100, max: 3_600_000 },
    'consumer.session.timeout.ms',
  ),
  'group.consumer.min.heartbeat.interval.ms': groupConfigBound(
    'controller.groupHeartbeatIntervalMinMs',
    { unit: 'ms', fallback: 5_000, min: 10, max: 3_600_000 },
    'consumer.heartbeat.interval.ms',
  ),
  'group.consumer.max.heartbeat.interval.ms': groupConfigBound(
    'controller.groupHeartbeatIntervalMaxMs',
    { unit: 'ms', fallback: 15_000, min: 10, max: 3_600_000 },
    'consumer.heartbeat.interval.ms',
  ),
  'group.consumer.min.assignment.interval.ms': groupConfigBound(
    'controller.groupAssignmentIntervalMinMs',
    { unit: 'ms', fallback: 0, min: 0, max: 3_600_000 },
    'consumer.assignment.interval.ms',
  ),
  'group.consumer.max.assignment.interval.ms': groupConfigBound(
    'controller.groupAssignmentIntervalMaxMs',
    { unit: 'ms', fallback: 15_000, min: 0, max: 3_600_000 },
    'consumer.assignment.interval.ms',
  ),

  // Share groups, which are queues.
  'group.share.max.size': readOnlySetting(
    'groups.shareMembersMax',
    { unit: 'count', fallback: MEMBERS_PER_GROUP_MAX, min: 1, max: MEMBERS_PER_GROUP_MAX },
    'The most members of a share group.',
  ),
  'group.share.max.share.sessions': readOnlySetting(
    'groups.shareSessionsMax',
    { unit: 'count', fallback: 2_000, min: 1, max: INT32_MAX },
    'The most members of all share groups that may fetch from this broker at once.',
  ),
  'group.share.persist.deliveries': booleanSetting(
    'false',
    "Whether each attempt of a job is stored before a worker gets it, so that it counts even if the job crashes the broker too. It is for workers in the broker's process, and startBroker turns it on.",
  ),
  'group.share.session.timeout.ms': readOnlySetting(
    'groups.shareSessionTimeoutMs',
    { ...SESSION_TIMEOUT, fallback: 45_000 },
    'A member of a share group without a heartbeat for this long is removed.',
  ),
  'group.share.heartbeat.interval.ms': readOnlySetting(
    'groups.shareHeartbeatIntervalMs',
    { ...HEARTBEAT_INTERVAL, fallback: 5_000 },
    'How often a member of a share group sends a heartbeat; at least three times per session timeout.',
  ),
  'group.share.assignment.interval.ms': readOnlySetting(
    'groups.shareAssignmentIntervalMs',
    { ...ASSIGNMENT_INTERVAL, fallback: 0 },
    'The shortest time between two assignments of the Kafka clients in a share group.',
  ),
  'group.share.record.lock.duration.ms': readOnlySetting(
    'groups.shareLockDurationMs',
    { ...LOCK_DURATION, fallback: 30_000 },
    'How long a member of a share group holds a record without renewing its lock.',
  ),
  'group.share.delivery.count.limit': readOnlySetting(
    'groups.shareDeliveryCountLimit',
    { ...DELIVERY_COUNT, fallback: 5 },
    'How often a share group delivers a record at most.',
  ),
  'group.share.partition.max.record.locks': readOnlySetting(
    'groups.shareLocksMax',
    { ...LOCK_COUNT, fallback: 2_000 },
    'The most records of one partition that the members of a share group may hold at once.',
  ),
  'group.share.min.session.timeout.ms': groupConfigBound(
    'controller.shareSessionTimeoutMinMs',
    { ...SESSION_TIMEOUT, fallback: 45_000 },
    'share.session.timeout.ms',
  ),
  'group.share.max.session.timeout.ms': groupConfigBound(
    'controller.shareSessionTimeoutMaxMs',
    { ...SESSION_TIMEOUT, fallback: 60_000 },
    'share.session.timeout.ms',
  ),
  'group.share.min.heartbeat.interval.ms': groupConfigBound(
    'controller.shareHeartbeatIntervalMinMs',
    { ...HEARTBEAT_INTERVAL, fallback: 5_000 },
    'share.heartbeat.interval.ms',
  ),
  'group.share.max.heartbeat.interval.ms': groupConfigBound(
    'controller.shareHeartbeatIntervalMaxMs',
    { ...HEARTBEAT_INTERVAL, fallback: 15_000 },
    'share.heartbeat.interval.ms',
  ),
  'group.share.min.assignment.interval.ms': groupConfigBound(
    'controller.shareAssignmentIntervalMinMs',
    { ...ASSIGNMENT_INTERVAL, fallback: 0 },
    'share.assignment.interval.ms',
  ),
  'group.share.max.assignment.interval.ms': groupConfigBound(
    'controller.shareAssignmentIntervalMaxMs',
    { ...ASSIGNMENT_INTERVAL, fallback: 15_000 },
    'share.assignment.interval.ms',
  ),
  'group.share.min.record.lock.duration.ms': groupConfigBound(
    'controller.shareLockDurationMinMs',
    { ...LOCK_DURATION, fallback: 15_000 },
    'share.record.lock.duration.ms',
  ),
  'group.share.max.record.lock.duration.ms': groupConfigBound(
    'controller.shareLockDurationMaxMs',
    { ...LOCK_DURATION, fallback: 60_000 },
    'share.record.lock.duration.ms',
  ),
  'group.share.min.delivery.count.limit': groupConfigBound(
    'controller.shareDeliveryCountLimitMin',
    { ...DELIVERY_COUNT, fallback: 2 },
    'share.delivery.count.limit',
  ),
  'group.share.max.delivery.count.limit': groupConfigBound(
    'controller.shareDeliveryCountLimitMax',
    { ...DELIVERY_COUNT, fallback: 10 },
    'share.delivery.count.limit',
  ),
  'group.share.min.partition.max.record.locks': groupConfigBound(
    'controller.shareLockLimitMin',
    { ...LOCK_COUNT, fallback: 100 },
    'share.partition.max.record.locks',
  ),
  'group.share.max.partition.max.record.locks': groupConfigBound(
    'controller.shareLockLimitMax',
    { ...LOCK_COUNT, fallback: 4_000 },
    'share.partition.max.record.locks',
  ),

  // Transactions, delayed delivery and key indexes.
  'transaction.state.log.num.partitions': readOnlySetting(
    'transactions.topicPartitions',
    { unit: 'count', fallback: 16, min: 1, max: 1_000 },
    'The number of partitions of __transaction_state, which is created for the first transaction. The number never changes afterwards.',
  ),
  'transaction.state.log.replication.factor': readOnlySetting(
    'transactions.topicReplicationFactor',
    { unit: 'count', fallback: 0, min: 0, max: REPLICAS_MAX },
    'The replication factor of __transaction_state. 0 means min(3, registered brokers). The topic grows to it by itself, but never shrinks.',
  ),
  'transaction.state.log.commit.timeout.ms': readOnlySetting(
    'transactions.commitTimeoutMs',
    { unit: 'ms', fallback: 5_000, min: 10, max: 300_000 },
    'How long a request to a transaction coordinator waits for the in-sync replicas. It waits longer while commits are slow.',
  ),
  'transaction.max.timeout.ms': readOnlySetting(
    'transactions.timeoutMaxMs',
    { unit: 'ms', fallback: 3_600_000, min: 10, max: INT32_MAX },
    'The longest transaction timeout that a producer may request. An open transaction can hold back read_committed consumers for this long.',
  ),
  'transactional.id.expiration.ms': readOnlySetting(
    'transactions.idExpirationMs',
    { unit: 'ms', fallback: 604_800_000, min: 10, max: INT32_MAX },
    'How long the coordinator keeps a transactional id after its last transaction. Ids that the native client generates are kept for at most 15 minutes.',
  ),
  'transaction.remove.expired.transaction.cleanup.interval.ms': readOnlySetting(
    'transactions.expirationCheckIntervalMs',
    { unit: 'ms', fallback: 300_000, min: 10, max: INT32_MAX },
    'How often expired transactional ids are deleted.',
  ),
  'timer.topic.num.partitions': readOnlySetting(
    'timers.topicPartitions',
    { unit: 'count', fallback: 6, min: 1, max: 100 },
    'The number of partitions of __vltava_timers, which is created for the first delayed record. The number never changes afterwards.',
  ),
  'timer.topic.replication.factor': readOnlySetting(
    'timers.topicReplicationFactor',
    { unit: 'count', fallback: 0, min: 0, max: REPLICAS_MAX },
    'The replication factor of __vltava_timers. 0 means min(3, registered brokers). The topic grows to it by itself, but never shrinks.',
  ),
  'key.index.max.bytes': readOnlySetting(
    'broker.keyIndexMaxBytes',
    { unit: 'bytes', fallback: 128 * MIB, min: 16 * 1024, max: INT32_MAX },
    "The memory of all key indexes, for their newest entries and the Bloom filters of their files. The default is at most 1/16 of the node's memory.",
  ),

  // Forced recovery and backups.
  'recovery.cleanup.hold.ms': dynamicSetting(
    'broker.recoveryCleanupHoldMs',
    { unit: 'ms', fallback: 3_600_000, min: 0, max: 30 * DAY_MS },
    'How long retention and compaction wait after `vltava cluster recover`, because the recovered topic configs may be outdated.',
  ),
  'standby.point.interval.ms': dynamicSetting(
    'broker.standbyPointIntervalMs',
    { unit: 'ms', fallback: 5_000, min: 100, max: 30_000 },
    'How often a standby takes a new consistent point. A disaster loses what was written since the last one.',
  ),
  'backup.interval.ms': dynamicSetting(
    'backup.intervalMs',
    { unit: 'ms', fallback: 0, min: 0, max: 366 * DAY_MS },
    'The time from the start of one scheduled backup to the next. 0 means no schedule. It needs remote.storage.url, and skips a cluster without topics. Give all brokers the same backup settings: those of the active broker with the lowest id apply.',
  ),
  'backup.retention.count': dynamicSetting(
    'backup.retentionCount',
    { unit: 'count', fallback: 24, min: 1, max: BACKUPS_MAX - 100 },
    'How many complete scheduled backups are kept while the schedule is on. Other backups stay until you delete them.',
  ),
  'backup.stall.timeout.ms': dynamicSetting(
    'backup.stallTimeoutMs',
    { unit: 'ms', fallback: 1_800_000, min: 1_000, max: DAY_MS },
    'A backup fails if it makes no progress for this long, as when the store is down.',
  ),

  // The object store. No setting holds an access key, so none can appear in a listing of configs.
  'remote.storage.url': textSetting(
    { form: 'store-url' },
    'The object store for tiered topics and backups: s3://bucket, s3://bucket/prefix or file:///directory. Every broker must see the same store.',
  ),
  'remote.storage.s3.endpoint': textSetting(
    { form: 'endpoint' },
    'The address of an S3-compatible server, such as https://minio.example.com:9000. Without it, brokers use Amazon S3.',
  ),
  'remote.storage.s3.region': textSetting(
    { pattern: { regex: /^[\w-]{1,64}$/, meaning: 'a region such as eu-central-1' } },
    'The region of the bucket. The default is AWS_REGION, else AWS_DEFAULT_REGION, else us-east-1.',
  ),
  'remote.storage.s3.path.style': booleanSetting(
    null,
    'Whether requests name the bucket in the path instead of the host name. The default is true with an endpoint, or if the name of the bucket has a dot.',
  ),
  'remote.storage.s3.credentials.file': textSetting(
    {},
    'A file with the lines aws_access_key_id=... and aws_secret_access_key=..., and optionally aws_session_token=... Changes apply without a restart. Without it, brokers read the environment variables of those names in upper case.',
  ),
  'remote.storage.s3.credentials.provider': textSetting(
    { ...choiceOf('static', 'aws-chain'), fallback: 'static' },
    "static takes the keys from the credentials file or the environment. aws-chain uses AWS's credential chain, which includes IAM roles, and needs the package @aws-sdk/credential-provider-node.",
  ),
  'remote.storage.s3.ca.location': textSetting(
    {},
    "A PEM file with the CAs that sign the endpoint's certificate. Without it, brokers trust the CAs of Node.js.",
  ),
  'remote.storage.s3.sse': textSetting(
    { pattern: { regex: /^(AES256|aws:kms|aws:kms:dsse)$/, meaning: 'AES256, aws:kms or aws:kms:dsse' } },
    "The server-side encryption of new objects: AES256 (SSE-S3), aws:kms (SSE-KMS) or aws:kms:dsse. The default is aws:kms if a key id is set, and else the bucket's default.",
  ),
  'remote.storage.s3.sse.kms.key.id': textSetting(
    { pattern: { regex: /^[!-~]{1,2048}$/, meaning: 'the id, ARN or alias of a KMS key' } },
    "The KMS key that encrypts new objects. Without it, aws:kms uses the store's own key.",
  ),
  'remote.storage.timeout.ms': readOnlySetting(
    null,
    { unit: 'ms', fallback: 15_000, min: 100, max: 600_000 },
    'A request to the object store fails if it makes no progress for this long. An S3 request is attempted three times.',
  ),
  'remote.storage.cleanup.interval.ms': dynamicSetting(
    'remote.cleanupIntervalMs',
    { unit: 'ms', fallback: 3_600_000, min: 100, max: 7 * DAY_MS },
    'The pause between two searches for objects that no partition and no backup needs. While no topic or backup changes, the pause is 24 times as long.',
  ),
  'remote.storage.delete.delay.ms': dynamicSetting(
    'remote.deleteDelayMs',
    { unit: 'ms', fallback: 300_000, min: 0, max: 7 * DAY_MS },
    'How long an object stays after it was found to be unneeded, so that reads in progress can finish.',
  ),
  'remote.storage.claim.wait.ms': dynamicSetting(
    'remote.claimWaitMs',
    { unit: 'ms', fallback: 120_000, min: 0, max: 7 * DAY_MS },
    'How long no object and no uploaded segment is deleted after a takeover, or after all brokers were rebooted or moved at once. Another cluster with the same id needs up to a minute to notice.',
  ),
  'remote.storage.check.interval.ms': dynamicSetting(
    'remote.checkIntervalMs',
    { unit: 'ms', fallback: DAY_MS, min: 0, max: 365 * DAY_MS },
    'The pause between two checks of all objects of tiered topics and backups. With 0, they are checked only on request, and after damage was found.',
  ),
  'remote.storage.check.max.requests.per.second': dynamicSetting(
    'remote.checkRequestsPerSecond',
    { unit: 'count', fallback: 50, min: 1, max: 100_000 },
    'The rate of requests of that check. It needs two for each data object, and more for those that it reads.',
  ),
  'remote.storage.check.max.bytes.per.second': dynamicSetting(
    'remote.checkBytesPerSecond',
    { unit: 'bytes', fallback: 8 * MIB, min: 1024, max: NO_LIMIT },
    'The rate at which that check reads. If it cannot read all records in a quarter of the interval, each check reads another part of them.',
  ),

  // Uploads of tiered topics.
  'remote.log.object.bytes': dynamicSetting(
    'remote.objectBytes',
    { unit: 'bytes', fallback: 64 * MIB, min: 1024, max: 1024 * MIB },
    "The size of a full object. A tiered partition uploads once this many bytes are waiting, or the topic's segment.bytes if that is less.",
  ),
  'remote.log.upload.interval.ms': dynamicSetting(
    'remote.uploadIntervalMs',
    { unit: 'ms', fallback: 600_000, min: 0, max: 7 * DAY_MS },
    "A tiered partition uploads a smaller object once a record has waited this long, or for the topic's segment.ms if that is less.",
  ),
  'remote.log.manager.task.interval.ms': dynamicSetting(
    'remote.taskIntervalMs',
    { unit: 'ms', fallback: 5_000, min: 10, max: 3_600_000 },
    'How often a broker looks for records to upload, and for uploaded segments to delete from its disk.',
  ),
  'remote.log.manager.copier.thread.pool.size': dynamicSetting(
    'remote.uploadConcurrency',
    { unit: 'count', fallback: 8, min: 1, max: 64 },
    "How many tiered partitions a broker uploads at once. The name is Kafka's; no threads are started.",
  ),
  'remote.log.manager.copy.max.bytes.per.second': dynamicSetting(
    'remote.copyMaxBytesPerSecond',
    { unit: 'bytes', fallback: NO_LIMIT, min: 1024, max: NO_LIMIT },
    'The average rate at which a broker may upload, for tiered topics and backups together. Keep it above the rate at which the broker receives records for tiered topics, or its disk fills up.',
  ),

  // Memory, the journal and the disk.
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
    { unit: 'bytes', fallback: 128 * MIB, min: MIB, max: INT32_MAX },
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

  // Connections and shutdown.
  'max.connections.per.ip': connectionLimit(
    'connections.perAddressMax',
    'The most client connections from one IP address, on all listeners together. There is no limit by default. Other nodes do not count.',
  ),
  'max.connections.per.user': connectionLimit(
    'connections.perUserMax',
    'The most connections of one authenticated user. There is no limit by default.',
  ),
  'max.connection.creation.rate': connectionLimit(
    'connections.perSecondMax',
    'The most new client connections per second. There is no limit by default.',
  ),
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

export function describeAllowedNodeValues(setting: NodeSetting): string {
  return setting.type === 'integer' ? describeAllowedRange(setting) : (setting.pattern?.meaning ?? 'text')
}

export function parseBoundedInteger({ min, max }: IntegerSetting, text: string): number | null {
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
