// The limits of uploads and of retention in the object store.

/** Bytes that an upload reads and checks in one turn of the event loop, which producers may have to wait for. */
export const UPLOAD_READ_BYTES = 256 * 1024

/** Partitions in one commit-remote-log request. Each becomes a metadata record of about 200 bytes. */
export const REMOTE_LOG_COMMITS_MAX = 1_000

/** Objects that retention drops with one commit, so that a long walk does not hold up the partition's uploads. */
export const RETENTION_OBJECTS_MAX = 10_000

/** Samples per partition from which the age of its upload backlog is estimated. */
export const BACKLOG_SAMPLES_MAX = 16
