// Judges the objects in a listing of a partition by their names: which are garbage, and which may have belonged to a manifest that is lost.
//
// An object is *garbage* if nothing refers to it, and nothing ever can. It is uploaded first, and counts only once the metadata commits a
// manifest that reaches it. Its name has the leader epoch and the version of that commit, so the name shows when the commit has become
// impossible.
//
// Garbage stays garbage, so a deletion is safe however late it lands, and so are two collectors at once (OBJ-11).
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { RemoteLog } from '../../model/object-storage/remote-log.ts'
import type { ManifestEntry } from './manifest.ts'
import { indexNameOf, parseObjectName, type WriterTag, writerIdOf } from './object-names.ts'

/**
 * The partition to which the objects belong. It must come from metadata that is newer than the listing of the objects, and in which no
 * backup is running.
 */
export type ObjectOwner =
  | { readonly leaderEpoch: LeaderEpoch; readonly remoteLog?: RemoteLog | undefined }
  | 'deleted'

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

interface LostManifest {
  readonly name: string
  readonly remoteLog: Pick<RemoteLog, 'writers' | 'restoredEpoch'>
  /**
   * The list made when the cluster took over the store or was recovered: the objects that its metadata did not name, and the manifests that
   * were lost by then. null if there is no such list.
   */
  readonly kept: { has(name: string): boolean } | null
}

/**
 * Whether an object may have belonged to a manifest that is lost. A manifest lists the objects of a range of offsets, so without it, a
 * repair has only the names in a listing to go by. A name has the object's leader epoch, the version of the remote log for which it was
 * written, and usually the id of its writer.
 *
 * Matching offsets are not enough. A deposed leader can have left other records under the same offsets. Another history of the cluster,
 * such as a copy or the cluster before a recovery, can have done so even under the same leader epochs.
 */
export function mayBelongTo({ name: manifestName, remoteLog, kept }: LostManifest, name: string): boolean {
  const object = parseObjectName(name)
  const manifest = parseObjectName(manifestName)
  if (object === null || manifest === null) return false
  // Objects from before `restoredEpoch` come from a backup. Their names have the versions of another partition, which prove nothing here.
  if (object.leaderEpoch >= (remoteLog.restoredEpoch ?? 0)) {
    const { version } = object
    // The objects of a backup may have abort markers that the log never had.
    if (version === 'backup' || object.leaderEpoch > manifest.leaderEpoch) return false
    // A manifest cannot list an object that was written after it.
    if (manifest.version !== 'backup' && version > manifest.version) return false
    // `writers` records which leadership committed each of the latest versions. If that is known for this version, an object of any other
    // writer was never committed.
    const writerId =
      remoteLog.writers?.findLast(({ fromVersion }) => fromVersion <= version)?.writerId ?? null
    if (writerId !== null) return writerIdOf(name) === writerId
  }
  // The metadata does not say who committed this version, so the list decides. An object on it was unknown to this cluster's metadata, and
  // counts as from another history. But if the manifest is on the list too, it was lost already, and its own objects were unknown as well.
  return kept === null || !kept.has(name) || kept.has(manifestName)
}
