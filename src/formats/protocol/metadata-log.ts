// A client sends this request to read the history of the cluster's metadata. Any broker forwards it to the active controller.
import { bytes, integer, list, nullable, struct } from '../../base/schema.ts'
import { metadataOffsetSchema } from '../../model/id-schemas.ts'
import { METADATA_VERSION } from '../../model/metadata-format-changes.ts'
import { defineApi } from './api.ts'

/** The API version is the metadata version, so callers receive records in a format that they can read. */
export const readMetadataLog = defineApi({
  key: 37,
  name: 'read-metadata-log',
  effect: 'read',
  version: METADATA_VERSION,
  caller: 'client',
  servedBy: 'controller through any broker',
  oneWay: false,
  doc: 'Reads the committed metadata log, which records the cause of every change. Forwarded to the active controller.',
  request: struct({
    /** The first metadata offset to read; an offset below the log start means the log start. */
    fromOffset: metadataOffsetSchema,
    /** Maximum bytes of entries to return. The first entry is always returned. */
    maxBytes: integer(1, 1024 * 1024),
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({
    /** The first readable offset; earlier entries were replaced by a snapshot. */
    startOffset: metadataOffsetSchema,
    /** The last committed offset. */
    endOffset: metadataOffsetSchema,
    /** The offset of the first entry. */
    fromOffset: metadataOffsetSchema,
    /**
     * Batches of metadata records without gaps; null for an empty leader-change entry. The list is empty if the requested offset
     * is above endOffset.
     */
    entries: list(nullable(bytes(0, 4 * 1024 * 1024)), 100_000),
  }),
  errors: ['NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})
