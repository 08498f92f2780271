// Finds the store and the key of each object of a partition. A partition that was restored from a backup has objects in two places: the
// older ones in the backup's directory (its source), and the newer ones in its own. The leader epoch in an object's name tells which.
import { damagedObjectError, type ObjectIdentity } from '../../../core/object-storage/object-encoding.ts'
import { parseObjectName } from '../../../core/object-storage/object-names.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch } from '../../../model/ids.ts'
import type { ByteRange, ObjectStore } from '../store/object-store.ts'

export interface PartitionObjectsOptions {
  /** null on a broker without a store of its own, which can still read the source of a restore. */
  readonly store: ObjectStore | null
  /** Ends in `/`. */
  readonly directory: string
  /** Where a restored partition reads the objects whose names have a leader epoch below `leaderEpoch`. */
  readonly source?: {
    readonly store: ObjectStore
    readonly directory: string
    readonly leaderEpoch: LeaderEpoch
  } | null
}

export interface ObjectLocation {
  readonly store: ObjectStore
  readonly key: string
}

/** Resolves the names in a partition's manifests to stores and keys. */
export class PartitionObjects {
  readonly directory: string
  readonly #options: PartitionObjectsOptions

  constructor(options: PartitionObjectsOptions) {
    this.directory = options.directory
    this.#options = options
  }

  isInSource(name: string): boolean {
    const { source } = this.#options
    if (!source) return false
    const parsed = parseObjectName(name)
    return parsed !== null && parsed.leaderEpoch < source.leaderEpoch
  }

  /** Where the object is read. */
  locate(name: string): ObjectLocation {
    if (!this.isInSource(name)) return this.locateOwn(name)
    const { store, directory } = this.#options.source!
    return { store, key: directory + name }
  }

  /** Where the object is written or copied to. Nothing is ever written to a source. */
  locateOwn(name: string): ObjectLocation {
    const { store } = this.#options
    if (store !== null) return { store, key: this.directory + name }
    throw new VltavaError(
      'REMOTE_STORAGE_UNAVAILABLE',
      'The partition has records in an object store, but this broker has none. Set remote.storage.url as on the other brokers.',
    )
  }

  identify(name: string): ObjectIdentity {
    const { store, key } = this.locate(name)
    return { name, location: `${store.url.replace(/\/$/, '')}/${key}` }
  }

  /** @throws VltavaError REMOTE_OBJECT_DAMAGED if the object is missing, and the errors of the store. */
  async get(name: string, range?: ByteRange): Promise<Uint8Array> {
    const { store, key } = this.locate(name)
    const bytes = await store.get(key, range)
    if (bytes === null) throw damagedObjectError(this.identify(name), 'is missing')
    return bytes
  }
}
