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
