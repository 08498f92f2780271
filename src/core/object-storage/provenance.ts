// Decides which listed objects may stand in for a lost manifest. A deposed leader, or another history of the cluster, can have left
// other records under the same offsets, and the latter even under the same leader epochs.
import type { RemoteLog } from '../../model/object-storage/remote-log.ts'
import { parseObjectName, writerIdOf } from './object-names.ts'

export interface LostManifest {
  readonly name: string
  readonly remoteLog: Pick<RemoteLog, 'writers' | 'restoredEpoch'>
  /** The objects that were unknown at a takeover or a recovery, and the manifests that were lost by then; null without such a list. */
  readonly kept: { has(name: string): boolean } | null
}

export function mayBelongTo({ name: manifestName, remoteLog, kept }: LostManifest, name: string): boolean {
  const object = parseObjectName(name)
  const manifest = parseObjectName(manifestName)
  if (object === null || manifest === null) return false
  // The names of restored objects have the versions of another partition.
  if (object.leaderEpoch >= (remoteLog.restoredEpoch ?? 0)) {
    const { version } = object
    // The objects of a backup may have abort markers that the log never had.
    if (version === 'backup' || object.leaderEpoch > manifest.leaderEpoch) return false
    if (manifest.version !== 'backup' && version > manifest.version) return false
    const writerId =
      remoteLog.writers?.findLast(({ fromVersion }) => fromVersion <= version)?.writerId ?? null
    if (writerId !== null) return writerIdOf(name) === writerId
  }
  // An object of this history was unknown only if its manifest was lost already.
  return kept === null || !kept.has(name) || kept.has(manifestName)
}
