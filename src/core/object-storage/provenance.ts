// Decides which objects in the store may have belonged to a manifest that is lost. A manifest lists the objects of a range of offsets, so
// without it, a repair has only the names in a listing to go by. A name has the object's leader epoch, the version of the remote log for
// which it was written, and usually the id of its writer.
//
// Matching offsets are not enough. A deposed leader can have left other records under the same offsets. Another history of the cluster,
// such as a copy or the cluster before a recovery, can have done so even under the same leader epochs.
import type { RemoteLog } from '../../model/object-storage/remote-log.ts'
import { parseObjectName, writerIdOf } from './object-names.ts'

export interface LostManifest {
  readonly name: string
  readonly remoteLog: Pick<RemoteLog, 'writers' | 'restoredEpoch'>
  /**
   * The list made when the cluster took over the store or was recovered: the objects that its metadata did not name, and the manifests that
   * were lost by then. null if there is no such list.
   */
  readonly kept: { has(name: string): boolean } | null
}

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
