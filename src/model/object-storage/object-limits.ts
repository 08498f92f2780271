// The limits of writing, reading and collecting objects in the object store. None of them is part of a stored format. A data object holds
// record batches in indexed blocks. Manifests list the data objects as a tree, and the collector deletes objects that nothing refers to.

const KIB = 1024
const MIB = 1024 * KIB

/** A block ends with the batch that reaches this size. It is the least that a read fetches, and takes 32 bytes of the index. */
export const OBJECT_BLOCK_BYTES = 128 * KIB
/** An object up to this size is sent from memory. A larger one is read from its source again. */
export const OBJECT_BUFFER_MAX_BYTES = MIB
/** Entries of one level in a manifest. Two million objects need three levels, and a root of at most 50 KB. */
export const MANIFEST_FAN_OUT = 128

/** The size of a range GET: large enough that the bytes cost more than the request, small enough for many in parallel. */
export const REMOTE_CHUNK_BYTES = 4 * MIB
/** The read-ahead of one sequential reader. It covers 50 ms of latency at more than 1 GB/s. */
export const REMOTE_READ_AHEAD_MAX_BYTES = 64 * MIB
/** The objects that are read ahead for one sequential reader. It limits small objects, each of which costs two requests. */
export const REMOTE_READ_AHEAD_MAX_OBJECTS = 24
/** The readers that a broker tracks for read-ahead. With more, their shares of the cache would be too small to help. */
export const REMOTE_READERS_MAX = 512
/** The cached manifests below the roots, of about 50 KiB each. A reader of old history uses one or two at a time. */
export const REMOTE_OLDER_MANIFESTS_MAX = 320
/** After this pause, a reader loses its share of the cache, and what was read ahead for it is evicted first. */
export const REMOTE_READER_IDLE_MS = 10_000
/** GETs in flight for the readers of one broker. Each takes a connection. */
export const REMOTE_LOADS_MAX = 32
/** GETs that wait for a connection or for memory. Further reads fail with a retriable error. */
export const REMOTE_QUEUED_LOADS_MAX = 4096

/** The keys that the collector examines at once, and the garbage that it lets wait for one grace period. About 8 MB each. */
export const COLLECTOR_BATCH_KEYS = 20_000
/** The collector's requests in flight. */
export const COLLECTOR_CONCURRENCY = 8

// The reads of consumers, for each broker.

/** Distinct fetch positions that are being loaded. Further fetches wait, so that abandoned loads cannot pile up in an outage. */
export const REMOTE_LOADING_POSITIONS_MAX = 1_024
/** Loaded batches that wait for their fetch outside of the cache. */
export const REMOTE_LOADED_MAX_BYTES = 8 * 1024 * 1024
/** Fetch positions whose last failure is remembered. */
export const REMOTE_FAILURES_MAX = 10_000
/** Lookups and point reads (single reads without a consumer) in flight; one for each partition of a large broker. */
export const REMOTE_WAITS_MAX = 10_000
/** What point reads and scans hold together while they wait for the store: two reads of the largest size. */
export const REMOTE_WAITING_MAX_BYTES = 16 * 1024 * 1024
/**
 * How long a request waits for the store. It is below the clients' default request timeouts, so that they learn the cause. The read goes
 * on, and a retry finds its result in the cache.
 */
export const REMOTE_WAIT_MAX_MS = 10_000

// Uploads and retention.

/** Bytes that an upload reads and checks in one turn of the event loop, which producers may have to wait for. */
export const UPLOAD_READ_BYTES = 256 * 1024
/** Partitions in one commit-remote-log request. Each becomes a metadata record of about 200 bytes. */
export const REMOTE_LOG_COMMITS_MAX = 1_000
/** Objects that retention drops with one commit, so that a long walk does not hold up the partition's uploads. */
export const RETENTION_OBJECTS_MAX = 10_000
/** Samples per partition from which the age of its upload backlog is estimated. */
export const BACKLOG_SAMPLES_MAX = 16
