// The objects that the garbage collector spares after this cluster has taken over a store, or was recovered. The metadata does not name
// them, but they may be the only copy of what the former cluster has uploaded. Their list is in the store, so that the metadata stays
// small.
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { ObjectStore } from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { ClusterId } from '../../../model/ids.ts'

/** A list of this length has about 25 MB. A data object and its index count once. */
const KEPT_OBJECTS_MAX = 1_000_000
const REMEDY = '`vltava store take-over --delete-unknown` shows them, and can give them up.'

export interface KeptList {
  readonly store: ObjectStore
  readonly cpu: Pick<ChecksumsAndCodecs, 'crc32c'>
  readonly clusterId: ClusterId
  readonly keepId: string
}

export class KeptObjects {
  readonly #ids: Set<string>

  constructor(ids: Iterable<string> = []) {
    this.#ids = new Set(ids)
  }

  /**
   * Resolves to null if the list is missing or damaged. It is then safe to make a new list, which lacks only the objects that the metadata
   * has come to name since.
   */
  static async load(list: KeptList): Promise<KeptObjects | null> {
    const bytes = await list.store.get(keyOf(list))
    if (bytes === null) return null
    const [checksum, ...ids] = new TextDecoder().decode(bytes).split('\n')
    return checksum === checksumOf(ids, list) ? new KeptObjects(ids) : null
  }

  /** Without indexes and manifests. */
  get dataObjectCount(): number {
    return [...this.#ids].filter((id) => id.endsWith('.log')).length
  }

  has(key: string): boolean {
    return this.#ids.has(objectId(key))
  }

  add(key: string): void {
    if (this.#ids.add(objectId(key)).size <= KEPT_OBJECTS_MAX) return
    throw new VltavaError(
      'POLICY_VIOLATION',
      `The store has over ${KEPT_OBJECTS_MAX} objects that this cluster does not know, so it deletes nothing. ${REMEDY}`,
    )
  }

  save(list: KeptList): Promise<void> {
    const ids = [...this.#ids]
    return list.store.put(keyOf(list), new TextEncoder().encode([checksumOf(ids, list), ...ids].join('\n')))
  }
}

function keyOf({ clusterId, keepId }: KeptList): string {
  return `${clusterId}/kept/${keepId}`
}

/** Identifies an object by the random part of its name and its extension. An index has the id of its data object. */
function objectId(key: string): string {
  return key.slice(key.lastIndexOf('-') + 1).replace(/\.index$/, '.log')
}

function checksumOf(ids: readonly string[], { cpu }: KeptList): string {
  return String(cpu.crc32c(new TextEncoder().encode(ids.join('\n'))))
}
