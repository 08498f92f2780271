// Keeps SCRAM salts and keys inside the cluster, since they would allow offline password guessing (SEC-36).
import type { ClusterImage } from '../core/metadata/cluster-image.ts'
import { type MetadataRecord, metadataBatchSchema } from '../core/metadata/metadata-records.ts'
import { decodeWire, encodeWire } from '../formats/protocol/wire/codec.ts'
import type { ControllerEnvironment } from './controller-environment.ts'

const NO_BYTES = new Uint8Array(0)

/** Redacts the SCRAM credentials in a metadata log entry before it is sent to a client. */
export function withoutCredentials(entry: Uint8Array | null): Uint8Array | null {
  const records = entry === null ? [] : decodeWire(metadataBatchSchema, entry)
  return records.some(({ type }) => type === 'user-changed')
    ? encodeWire(metadataBatchSchema, records.map(redact))
    : entry
}

function redact(record: MetadataRecord): MetadataRecord {
  if (record.type !== 'user-changed') return record
  const credentials = record.credentials.map(({ mechanism, iterations }) => ({
    mechanism,
    iterations,
    salt: NO_BYTES,
    storedKey: NO_BYTES,
    serverKey: NO_BYTES,
  }))
  return { ...record, credentials }
}

/**
 * Returns an image listener that makes the directory owner-only once the cluster has users. Until then the permissions stay,
 * since backups may run under another account. Some mounts do not support chmod, so a failure is only logged.
 */
export function restrictDirectoryIfUsersExist(
  { fileSystem, log }: Pick<ControllerEnvironment, 'fileSystem' | 'log'>,
  path: string,
): (image: Pick<ClusterImage, 'users'>) => void {
  let isAttempted = false
  return ({ users }) => {
    if (isAttempted || users.size === 0) return
    isAttempted = true
    fileSystem.makePrivate?.(path).catch((error: unknown) => {
      log.warn('metadata-not-private', {
        path,
        reason: `${String(error)}. It holds credentials: let only this account read it.`,
      })
    })
  }
}
