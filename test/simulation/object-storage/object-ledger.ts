// Knows which objects the committed metadata names, and judges every write and deletion in the bucket.
import type { MemoryBucket } from '../../../src/io/object-storage/store/memory-store.ts'
import { demand } from '../invariants/violation.ts'
import { isSameBytes } from './committed-log.ts'

export class ObjectLedger {
  readonly bucket: MemoryBucket
  /** By the partition or backup that needs them. */
  readonly #keysByOwner = new Map<string, readonly string[]>()
  /** Also of deleted objects, whose keys must not be used again. */
  readonly #written = new Map<string, Uint8Array>()
  readonly #everNamed = new Set<string>()

  constructor(bucket: MemoryBucket) {
    this.bucket = bucket
  }

  /** Replaces the keys that this owner needs. */
  name(owner: string, keys: readonly string[]): void {
    this.#keysByOwner.set(owner, keys)
    for (const key of keys) this.#everNamed.add(key)
  }

  wasNamed(key: string): boolean {
    return this.#everNamed.has(key)
  }

  /** @param bytes null for a deletion */
  onChange(key: string, bytes: Uint8Array | null): void {
    if (bytes === null) {
      for (const [owner, keys] of this.#keysByOwner)
        demand(!keys.includes(key), 'LOST-OBJECT', () => `${key} was deleted, but ${owner} needs it`)
    } else if (/^[^/]+\/(logs|backups)\//.test(key)) {
      demand(
        isSameBytes(bytes, this.#written.get(key) ?? bytes),
        'IMMUTABLE',
        () => `${key} was written again with other bytes`,
      )
      this.#written.set(key, bytes)
    }
  }

  /** The objects of a cluster that nobody needs. */
  garbage(clusterId: string): readonly string[] {
    const named = new Set([...this.#keysByOwner.values()].flat())
    return ['logs', 'backups']
      .flatMap((area) => this.bucket.keys(`${clusterId}/${area}/`))
      .filter((key) => !named.has(key))
  }
}
