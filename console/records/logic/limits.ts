const MIB = 1024 * 1024

/** Rows per page of search results. */
export const PAGE_ROWS = 100
/** Rows rendered while a live tail runs: one tall screen. The rest appear when it stops. */
export const TAIL_RENDERED_ROWS = 50
/** Headers rendered in the dialogs that show and produce a record. */
export const SHOWN_HEADERS_MAX = 100
/** Rows kept in memory. Browsers render this many without noticeable lag. */
export const BUFFER_ROWS_MAX = 1_000
/** Byte limit of the rows kept in memory and, separately, of the matches that a search has yet to merge. */
export const BUFFER_MAX_BYTES = 32 * MIB
/** Limits of one read. Filtering this much takes only a few frames, so the page stays responsive. */
export const READ_MAX_BYTES = MIB
export const READ_RECORDS_MAX = 5_000
/** Concurrent reads per search. */
export const PARALLEL_READS_MAX = 6
/** Bytes of a key or value shown in a table row. */
export const PREVIEW_MAX_BYTES = 240
/** Bytes of a value that a table row checks for MessagePack. */
export const PREVIEW_DECODED_MAX_BYTES = 4_096
/** Characters of a key or value rendered in the record dialog. Copies and downloads are not truncated. */
export const SHOWN_MAX_CHARS = 200_000
/** Lines of JSON that the record dialog renders at first, and with each "Show more lines". */
export const JSON_PAGE_LINES = 1_000
/** Characters rendered of one JSON string, so that an embedded file does not hide the fields after it. */
export const JSON_TOKEN_MAX_CHARS = 5_000
/** Deeper JSON is not indented further, which would leave no width for its text. */
export const JSON_INDENT_LEVELS_MAX = 20
/** Lines that can be produced in one paste. */
export const PASTED_LINES_MAX = 10_000
/** How long a transaction may hold records back before the page says so. */
export const TRANSACTION_WAIT_MS = 2_000
