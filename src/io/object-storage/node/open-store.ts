import type { StoreAccess } from '../../../core/metadata/settings/current-settings.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { ObjectStore } from '../store/object-store.ts'
import { parseStoreUrl } from '../store/store-url.ts'
import { DirectoryStore } from './directory-store.ts'
import { S3Store, type S3StoreOptions } from './s3-store.ts'

/** Opens a directory or a bucket, without any I/O. @throws VltavaError INVALID_CONFIG */
export function openNodeStore(url: string, access: StoreAccess, options: S3StoreOptions): ObjectStore {
  const location = parseStoreUrl(url)
  if (location.scheme === 'file') return new DirectoryStore(location.url, options.clock, access.timeoutMs)
  if (location.scheme === 's3') return new S3Store(location, access, options)
  throw new VltavaError(
    'INVALID_CONFIG',
    `${location.url} exists only in test clusters; use s3://bucket or file:///directory.`,
  )
}
