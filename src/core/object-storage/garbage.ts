// Decides which objects of a partition are garbage: nothing refers to them, and nothing ever can. An object is uploaded first, and counts
// only once the metadata commits a manifest that reaches it. Its name has the leader epoch and the version of that commit, so the name
// shows when the commit has become impossible.
//
// Garbage stays garbage, so a deletion is safe however late it lands, and so are two collectors at once (OBJ-11).
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { RemoteLog } from '../../model/object-storage/remote-log.ts'
import type { ManifestEntry } from './manifest.ts'
import { indexNameOf, parseObjectName, type WriterTag } from './object-names.ts'

/**
 * The partition to which the objects belong. It must come from metadata that is newer than the listing of the objects, and in which no
 * backup is running.
 */
export type ObjectOwner =
  | { readonly leaderEpoch: LeaderEpoch; readonly remoteLog?: RemoteLog | undefined }
  | 'deleted'

/**
 * Whether the object's writer may still lead, and the remote log has not reached the version for which the object was uploaded. An object
 * that a backup has uploaded has 'backup' in place of a version. It can no longer be committed, because `owner` comes from metadata in
 * which no backup is running.
 */
function mayStillBeCommitted({ leaderEpoch, version }: WriterTag, owner: ObjectOwner): boolean {
  if (owner === 'deleted') return false
  // Keep everything while the partition is being restored (`source`). A restore copies objects under the names of another cluster, which
  // prove nothing here.
  if (owner.remoteLog?.source) return true
  if (version === 'backup') return false
  return leaderEpoch >= owner.leaderEpoch && version > (owner.remoteLog?.version ?? 0)
}

/**
 * The objects that may be garbage. It starts with the listed names that no commit can introduce any more. The caller then walks the
 * manifests that are in use, and calls `keep` for each entry. The names that remain are garbage.
 */
export class GarbageCandidates {
  readonly #names = new Set<string>()
  readonly #visitedManifests = new Set<string>()
  #lowestOffset: Offset = Number.POSITIVE_INFINITY
  #highestOffset: Offset = -1

  constructor(listed: readonly string[], owner: ObjectOwner) {
    for (const name of listed) {
      const parsed = parseObjectName(name)
      if (parsed === null || mayStillBeCommitted(parsed, owner)) continue
      this.#names.add(name)
      this.#lowestOffset = Math.min(this.#lowestOffset, parsed.baseOffset)
      this.#highestOffset = Math.max(this.#highestOffset, parsed.baseOffset)
    }
  }

  get names(): ReadonlySet<string> {
    return this.#names
  }

  keepAll(): void {
    this.#names.clear()
  }

  /**
   * Keeps an object, and also its index if it is a data object (level 0). Returns true for a manifest whose entries the caller must then
   * keep too. Every name starts with the base offset of its entry, so a manifest of other offsets cannot refer to a candidate.
   */
  keep({
    name,
    level,
    baseOffset = 0,
    endOffset,
  }: Pick<ManifestEntry, 'name' | 'endOffset'> & Partial<ManifestEntry>): boolean {
    this.#names.delete(name)
    if (level === 0) {
      this.#names.delete(indexNameOf(name))
      return false
    }
    if (this.#names.size === 0 || this.#visitedManifests.has(name)) return false
    if (endOffset <= this.#lowestOffset || baseOffset > this.#highestOffset) return false
    this.#visitedManifests.add(name)
    return true
  }
}
