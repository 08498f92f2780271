// Every limit that is not a setting, with its unit, its reason and its relation to the others. Limits that follow the memory of a
// node are in memory-budgets.ts.
import { assert } from '../base/assert.ts'

/** Bytes of a frame header (msgpack) before the hello. */
export const HEADER_UNAUTHENTICATED_MAX_BYTES = 64 * 1024
/** Bytes of a frame header afterwards: metadata of 10,000 partitions fits. */
export const HEADER_MAX_BYTES = 4 * 1024 * 1024
/** Bytes of one whole message before the connection said hello: its header, the length before it, no payload. */
export const MESSAGE_UNAUTHENTICATED_MAX_BYTES = HEADER_UNAUTHENTICATED_MAX_BYTES + 4
/** Bytes of one whole message. A produce or fetch of 16 MiB of batches plus its header fits. */
export const MESSAGE_MAX_BYTES = 24 * 1024 * 1024
/** Bytes of record batches in one fetch response (Kafka's fetch.max.bytes is 50 MiB; ours keeps frames short). */
export const FETCH_RESPONSE_MAX_BYTES = 16 * 1024 * 1024
/** Nesting of msgpack arrays in a header; the deepest schema has 8. */
export const HEADER_DEPTH_MAX = 16
/** Values in one header, nested ones included: metadata of 10,000 partitions has about 200,000. */
export const HEADER_ELEMENTS_MAX = 2 ** 20
/**
 * Fragments of one WebSocket message. Chrome sends large messages in pieces of 131,000 bytes, on Android of 64 KiB: MESSAGE_MAX_BYTES
 * in 400 of them. That limit bounds the memory, not this one.
 */
export const FRAGMENTS_MAX = 1_024
/** Socket reads one unfinished WebSocket message may take: MESSAGE_MAX_BYTES in TCP segments of 1,400 bytes. */
export const BUFFERED_CHUNKS_MAX = 18_000
/** Requests in flight of a connection in one direction; the next one is refused. */
export const REQUESTS_IN_FLIGHT_MAX = 1024
/** Bytes in the send queue of one connection. Beyond it the connection is closed, because the other end does not read. */
export const OUTPUT_BUFFER_MAX_BYTES = 64 * 1024 * 1024
/** Milliseconds within which a new connection must say hello and log in, and a peer must send its proof. */
export const HELLO_TIMEOUT_MS = 5_000
/** Characters of a token for a login. Identity providers stay below the 16 KiB of an HTTP header. */
export const LOGIN_TOKEN_MAX_CHARACTERS = 32_000
/** Scopes of a token of the cluster. Each request of its holder goes through them. */
export const TOKEN_SCOPES_MAX = 64
/** Milliseconds that a token of the cluster lasts at most, since nothing takes a single one back. */
export const TOKEN_LIFETIME_MAX_MS = 86_400_000
/** Passwords that wait at a node for their stretching: about a second of work. */
export const STRETCHES_WAITING_MAX = 256
/** The least bytes of a cluster secret: one of less than 128 bits could be guessed offline from one handshake. */
export const CLUSTER_SECRET_MIN_BYTES = 16
/** Connections of clients that a node serves at a time, fewer with little memory; Node needs about 20 KiB for each idle one. */
export const CONNECTIONS_MAX = 10_000
/** Milliseconds between two checks whether the other end of a connection is alive. */
export const KEEPALIVE_INTERVAL_MS = 5_000
/** Milliseconds without any sign of life after which a connection is dead; three pings fit. */
export const KEEPALIVE_TIMEOUT_MS = 15_000
/** Bytes of an unfinished message that must arrive in each keepalive interval; 13 kbit/s, since connections share a slow link. */
export const UNFINISHED_MESSAGE_PROGRESS_BYTES = 8 * 1024
/** Milliseconds that a WebSocket waits for the close frame of the other end before it drops the socket. */
export const CLOSE_TIMEOUT_MS = 2_000
/** Milliseconds within which an HTTP request, or a WebSocket handshake, must arrive. */
export const HTTP_REQUEST_TIMEOUT_MS = 5_000
/** Milliseconds from the accept to the end of a TLS handshake, which takes two round trips at most. */
export const TLS_HANDSHAKE_TIMEOUT_MS = 5_000
/** Bytes of a file of certificates or keys. The bundle of all public authorities has about 220 KB. */
export const PEM_FILE_MAX_BYTES = 1024 * 1024
/** Bytes of the key set of an identity provider. A key with its certificate has about 2 KB. */
export const JWKS_MAX_BYTES = 1024 * 1024
/** Bytes of a configuration file. Real ones have a few KB, and the YAML parser needs seconds for each MB. */
export const CONFIG_FILE_MAX_BYTES = 1024 * 1024
/** Names, list items and brackets in a configuration file. The parser's time grows with their square. */
export const CONFIG_FILE_ENTRIES_MAX = 10_000
/** Bytes of the file of a cluster secret, so that a wrong path cannot fill the memory. */
export const SECRET_FILE_MAX_BYTES = 16 * 1024 * 1024
/** Bytes of a reassignment plan, which a command holds in memory: enough for 300,000 partitions. */
export const PLAN_FILE_MAX_BYTES = 64 * 1024 * 1024
/** Bytes of the header lines of an HTTP request, and their number. */
export const HTTP_HEADER_MAX_BYTES = 16 * 1024
export const HTTP_HEADERS_MAX = 100
/** Bytes of a request at the Kafka listener: Kafka's socket.request.max.bytes, which its clients count on. Less with little memory. */
export const KAFKA_FRAME_MAX_BYTES = 100 * 1024 * 1024
/** Bytes of unanswered requests from which a Kafka connection is not read. Java's producer has 5 MiB in flight. */
export const KAFKA_UNANSWERED_MAX_BYTES = 8 * 1024 * 1024
/** Milliseconds after which an idle Kafka connection is closed: Kafka's connections.max.idle.ms. Clients close theirs earlier. */
export const KAFKA_IDLE_MAX_MS = 600_000
/** Milliseconds that a Produce or a Fetch waits at most, whatever it asks for; as for a native fetch. */
export const KAFKA_WAIT_MAX_MS = 300_000
/** Topics that a broker makes by itself at the same time. Clients ask again for the others. */
export const KAFKA_TOPICS_IN_THE_MAKING_MAX = 100
/** Characters of a topic name (Kafka's rule). */
export const TOPIC_NAME_MAX_CHARACTERS = 249
/** Characters of the name of a rack; the same as for topics. */
export const RACK_MAX_CHARACTERS = 249
/** Partitions of one topic. */
export const PARTITIONS_PER_TOPIC_MAX = 10_000
/**
 * Replicas on one broker. Fencing it changes each of them in one metadata batch, which must fit into one Raft entry of
 * 2 MiB: about 100 bytes each with a replication factor of 3.
 */
export const REPLICAS_PER_BROKER_MAX = 10_000
/**
 * Deleted topics that the metadata remembers, about 1 MB. A broker that is down while more topics are deleted keeps the files of the
 * oldest ones.
 */
export const DELETED_TOPICS_MAX = 10_000
/** Bytes of a snapshot of the metadata, which a node collects before it reads it: 200 for each of 2 million partitions. */
export const METADATA_SNAPSHOT_MAX_BYTES = 512 * 1024 * 1024
/** Users of a cluster, about 2 KB of memory each on every node. */
export const USERS_MAX = 20_000
/** Rules of a cluster. Kafka's DescribeAcls has no pages, so one answer must hold them all. */
export const ACLS_MAX = 50_000
/** Entities with quotas in a cluster: one for each user. */
export const QUOTAS_MAX = 20_000
/** Budgets of quotas in use at one node, about 200 bytes each: three for each connection. Further clients share budgets. */
export const QUOTA_BUDGETS_MAX = 30_000
/** Milliseconds of the longest throttle time that a node tells and a client obeys. */
export const THROTTLE_MAX_MS = 300_000
/** Bytes of the requests of one kind and connection that wait for a quota: the default buffer of a producer. */
export const THROTTLED_LINE_MAX_BYTES = 32 * 1024 * 1024
/** This many bytes may wait even while other connections have filled the memory for such requests: a few fetches. */
export const THROTTLED_LINE_MIN_BYTES = 16 * 1024
/** Rules that one request adds or removes, as in Kafka. With 200 bytes each they fit into one Raft entry. */
export const ACLS_PER_CHANGE_MAX = 10_000
/** Comparisons of a filter with a rule that one removal costs the controller, whose heartbeats wait meanwhile. */
export const ACL_COMPARISONS_MAX = 1_000_000
/** Users, rules or quotas in one native answer. With the longest names, 3 KB each, they fit into a frame header. */
export const ACCESS_PAGE_MAX = 1_000
/** Characters of a user name: the 255 that SASL PLAIN must carry (RFC 4616). */
export const USER_NAME_MAX_CHARACTERS = 255
/** Characters of a principal in a rule, and of a name in a quota. The subject of a certificate fits. */
export const PRINCIPAL_MAX_CHARACTERS = 512
/** Subjects of client certificates whose matching principals a node caches, about 200 bytes each. Others are parsed again. */
export const CACHED_SUBJECTS_MAX = 10_000
/** Characters of the longest spelling of an IPv6 address. */
export const IP_ADDRESS_MAX_CHARACTERS = 45
/** Rounds of PBKDF2 in a credential: Kafka's bounds, which its clients check too. */
export const SCRAM_ITERATIONS_MIN = 4_096
export const SCRAM_ITERATIONS_MAX = 16_384
/** Bytes of a salt: twice the longest hash. */
export const SCRAM_SALT_MAX_BYTES = 128
/** Replicas of one partition. */
export const REPLICAS_MAX = 64
/** Voters of the controller quorum. */
export const VOTERS_MAX = 9
/** Relays that one connection between nodes carries. A broker uses one, and keeps replaced ones for a few seconds. */
export const RELAYS_PER_CONNECTION_MAX = 16
/** Members of the controller quorum in one answer: voters, replaced disks of voters, and learners. */
export const QUORUM_MEMBERS_MAX = 64
/** Nodes of one cluster. */
export const NODES_MAX = 1_000
/** Logs in one heartbeat that lost their end at an unclean start: after a power loss this can be all of them. */
export const DROPPED_TAILS_MAX = 80_000
/** Partitions in one produce, fetch or list-offsets request. */
export const PARTITIONS_PER_REQUEST_MAX = 10_000
/** Fetch sessions of one connection; a peer needs one, a client one for each consumer. Further readers fetch without a session. */
export const FETCH_SESSIONS_PER_CONNECTION_MAX = 64
/** Partitions of one fetch session, as many as a broker hosts. Readers of more partitions fetch without a session. */
export const FETCH_SESSION_PARTITIONS_MAX = 10_000
/** Partitions in all fetch sessions of clients at one broker, fewer with many sessions or little memory. Further clients fetch without a session. */
export const FETCH_SESSION_PARTITIONS_PER_BROKER_MAX = 200_000
/** Requests of one fetch session that wait for their turn; a reader has at most two in flight. */
export const FETCH_SESSION_REQUESTS_MAX = 4
/** Records of one point read. */
export const READ_RECORDS_MAX = 100_000
/** Characters of a token. Browsers keep 4,096 bytes of a cookie, with its name and attributes (RFC 6265, 6.1). */
export const TOKEN_MAX_CHARACTERS = 3_800
/** Leader epochs of one partition in a token. A loss in an older epoch is not reported; the order of reads still holds. */
export const TOKEN_EPOCHS_MAX = 8
/** Batches that a producer has in flight for one partition. A log remembers as many of each producer, as in Kafka. */
export const BATCHES_IN_FLIGHT_MAX = 5
/** Idempotent producers that one partition remembers, which bounds its snapshot. Beyond it the least recently seen are evicted. */
export const PRODUCERS_PER_PARTITION_MAX = 20_000
/** Producer ids of one block. Ids stay below 2^53 for 2^33 changes of the metadata. Another size would give ids out twice. */
export const PRODUCER_IDS_PER_BLOCK = 2 ** 20
/** Characters of the name of a group, and of the ids of a member; the same as for topics. */
export const GROUP_NAME_MAX_CHARACTERS = 249
/** Groups in one partition of the internal topic. Their list fits into one answer. */
export const GROUPS_PER_PARTITION_MAX = 5_000
/** Partitions of groups in the metrics of one broker. Each makes four series, and all fit into one request. */
export const METERED_POSITIONS_MAX = PARTITIONS_PER_REQUEST_MAX
/** Partitions of groups that a scrape looks at to choose these. */
export const SURVEYED_POSITIONS_MAX = 100_000

/** Topics or partitions in one survey of the console; ten times the cluster that the page is made for. */
export const SURVEY_ROWS_MAX = 100_000
/** Times of records in each of the two generations that a leader remembers for lags; about 2 MB. */
export const RECORD_TIMES_MAX = 20_000
/** Members of one group. Each change of them computes an assignment for all. */
export const MEMBERS_PER_GROUP_MAX = 1_000
/** Topics that the members of one group subscribe to. */
export const TOPICS_PER_GROUP_MAX = 1_000
/** Partitions that one group reads or has positions for. The positions fit into one answer. */
export const PARTITIONS_PER_GROUP_MAX = 10_000
/** Bytes of all members of a classic group. They are one record, which must fit the default of max.message.bytes. */
export const CLASSIC_GROUP_MAX_BYTES = 1_000_000
/** Protocols that a classic member offers. Clients offer up to four, and each join compares those of all members. */
export const PROTOCOLS_PER_MEMBER_MAX = 16
/** Characters of the note that one of Kafka's clients stores with a position (Kafka's offset.metadata.max.bytes). */
export const POSITION_METADATA_MAX_CHARACTERS = 4_096
/** Characters of a pattern of topics, and instructions of its compiled form. Each topic of the cluster is tested against it. */
export const TOPIC_PATTERN_SIZE_MAX = 1_000
/** Patterns of topics whose matches a broker remembers. */
export const TOPIC_PATTERNS_CACHED_MAX = 256
/** Records of groups that wait for one partition of the internal topic: five seconds of commits at full speed. */
export const GROUP_RECORDS_WAITING_MAX = 100_000
/** Elements of all arrays in one request of Kafka's protocol, up to 40 MB once decoded. 10,000 partitions need about 50,000. */
export const KAFKA_ELEMENTS_MAX = 2 ** 18
/** Topics, partitions or resources that one administration request of Kafka's protocol acts on. Further ones are refused. */
export const KAFKA_ADMIN_ENTRIES_MAX = 10_000
/** Changes of one such request that are at the controller at a time. Heartbeats share that connection. */
export const KAFKA_ADMIN_CHANGES_AT_ONCE_MAX = 16
/** Rules or filters of one such request in one change. With the longest names they fit into a Raft entry. */
export const KAFKA_ACLS_AT_ONCE_MAX = 500
/** Partitions in one answer to DescribeTopicPartitions (Kafka's max.request.partition.size.limit). */
export const KAFKA_PARTITIONS_PER_PAGE_MAX = 2_000
/** Producers in one answer to DescribeProducers, 37 bytes each. Further partitions are refused. */
export const KAFKA_DESCRIBED_PRODUCERS_MAX = 200_000
/** Topics in one request. */
export const TOPICS_PER_REQUEST_MAX = 1_000

/** Topics, and groups, in one request for permissions. Each takes eight checks, so the answer takes a few milliseconds. */
export const PERMISSION_NAMES_MAX = 1_000
/** The largest record batch, also once it is expanded; no setting can exceed it. It limits buffers while a batch is read. */
export const BATCH_ABSOLUTE_MAX_BYTES = 8 * 1024 * 1024
/** Compressed batches for one partition in a request. Each costs the leader the start of a codec; clients send one. */
export const COMPRESSED_BATCHES_MAX = 256
/** Appends that wait at a broker until it has time to expand them, and their bytes: a few seconds of ordinary work. */
export const EXPANSIONS_WAITING_MAX = 10_000
export const EXPANSIONS_WAITING_MAX_BYTES = 64 * 1024 * 1024
/** Default of max.message.bytes: 1 MiB and the 12 bytes before Kafka's batch length (Kafka's value). */
export const MAX_MESSAGE_BYTES_DEFAULT = 1_048_588
/** Records with a longer key are never compacted. The memory of a compaction must hold at least one key. */
export const COMPACTION_KEY_MAX_BYTES = 64 * 1024

assert(
  FETCH_RESPONSE_MAX_BYTES + HEADER_MAX_BYTES <= MESSAGE_MAX_BYTES,
  'a fetch response must fit into a message',
)
assert(
  BATCH_ABSOLUTE_MAX_BYTES <= FETCH_RESPONSE_MAX_BYTES,
  'the largest batch must fit into a fetch response',
)
assert(HEADER_UNAUTHENTICATED_MAX_BYTES <= HEADER_MAX_BYTES, 'authentication must not lower the header limit')
assert(
  MESSAGE_MAX_BYTES <= OUTPUT_BUFFER_MAX_BYTES,
  'the largest message must fit into an output buffer that is empty',
)
assert(
  BUFFERED_CHUNKS_MAX * 1_400 >= MESSAGE_MAX_BYTES,
  'the largest message must fit into the chunks allowed',
)
assert(
  FETCH_SESSION_PARTITIONS_MAX <= PARTITIONS_PER_REQUEST_MAX,
  'a session must begin with one request, and an answer must be able to be about all of it',
)
assert(2 * KEEPALIVE_INTERVAL_MS < KEEPALIVE_TIMEOUT_MS, 'a lost ping must not end a connection')
