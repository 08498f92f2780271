// Limits on consumers' reads from the object store, for each broker.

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
