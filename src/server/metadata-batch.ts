// Handles entries of the metadata log outside the controller: for the commands that show them, and for clients of earlier releases.
import { type MetadataRecord, metadataBatchSchema } from '../core/metadata/metadata-records.ts'
import { recordsForVersion } from '../core/metadata/readable-records.ts'
import type { ResponseOf } from '../formats/protocol/api.ts'
import type { readMetadataLog } from '../formats/protocol/cluster-admin.ts'
import { decodeWire, encodeWire } from '../formats/protocol/wire/codec.ts'
import { VltavaError } from '../model/errors.ts'
import { METADATA_VERSION } from '../model/metadata-format-changes.ts'

/**
 * Decodes one entry of the metadata log, as `Admin.readMetadataLog` returns it.
 * @throws VltavaError PROTOCOL_VIOLATION for other bytes, and for records of a later release
 */
export function decodeMetadataBatch(entry: Uint8Array): readonly MetadataRecord[] {
  return decodeWire(metadataBatchSchema, entry)
}

/** The msgpack array headers that start a metadata batch with a single record. Every SCRAM user change is such a batch. */
const SINGLE_RECORD_PREFIX = [0x91, 0x92] as const

/** Whether a record value from any log is a metadata entry that contains SCRAM credentials. */
export function containsCredentials(value: Uint8Array | null): boolean {
  if (value === null || SINGLE_RECORD_PREFIX.some((byte, i) => value[i] !== byte)) return false
  try {
    return decodeMetadataBatch(value).some(
      (record) => record.type === 'user-changed' && record.credentials.length > 0,
    )
  } catch (thrown) {
    if (thrown instanceof VltavaError) return false
    throw thrown
  }
}

/** Re-encodes metadata log entries for the client's API version, since a client cannot decode the records of a later release. */
export function downConvert(
  apiVersion: number,
  { body }: { readonly body: ResponseOf<typeof readMetadataLog> },
): { readonly body: ResponseOf<typeof readMetadataLog> } {
  if (apiVersion >= METADATA_VERSION) return { body }
  const entries = body.entries.map((entry) =>
    entry === null
      ? null
      : encodeWire(metadataBatchSchema, recordsForVersion(apiVersion, decodeMetadataBatch(entry))),
  )
  return { body: { ...body, entries } }
}
