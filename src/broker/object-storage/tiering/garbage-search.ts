// Finds the garbage among the listed keys of the object store: the objects that no partition and no backup refers to. Every object that no
// leader can commit any more starts as a candidate, and a walk through the manifests of the partitions and of all backups keeps those that
// it reaches.
// A partition's manifests form a tree, whose root the metadata names, and whose leaves are the data objects with the record batches.
//
// After this cluster has taken over the store from a copy of itself, or was recovered by force, the same search lists the objects that the
// metadata does not name. Those must be spared (`KeptObjects`).
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import { groupBy } from '../../../base/collections.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { type ClusterImage, hasKnownBackup, partitionOf } from '../../../core/metadata/cluster-image.ts'
import { GarbageCandidates, type ObjectOwner } from '../../../core/object-storage/listed-objects.ts'
import { type ManifestReference, rootOf } from '../../../core/object-storage/manifest.ts'
import { parsePartitionDirectory, partitionDirectory } from '../../../core/object-storage/object-names.ts'
import { BackupCatalog, isPublished } from '../../../io/object-storage/backups/backup-catalog.ts'
import { rangesOfBackupPartition } from '../../../io/object-storage/backups/backup-format.ts'
import { loadManifest, PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { isDamage } from '../../../io/object-storage/log/range-check.ts'
import type { ObjectStore } from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { ClusterId, TopicPartition } from '../../../model/ids.ts'
import { DELETED_TOPICS_MAX } from '../../../model/limits.ts'
import type { BackupManifest } from '../../../model/object-storage/backup-state.ts'
import { COLLECTOR_CONCURRENCY } from '../../../model/object-storage/object-limits.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'

interface GarbageSearch {
  readonly store: ObjectStore
  readonly cpu: ChecksumsAndCodecs
  readonly clusterId: ClusterId
  /** Must have every change that was committed before the listing ended, and no running backup. */
  readonly image: ClusterImage
  /** A manifest could not be read, so the objects of its partition stay. */
  readonly onUnreadable: (error: VltavaError) => void
  /** Called by `findUnknownObjects` for a manifest that is damaged. The objects that it lists count as unknown. */
  readonly onLostManifest?: (name: string) => void
}

export interface Garbage {
  readonly key: string
  readonly partition: TopicPartition
  readonly owner: ObjectOwner
}

interface Search extends GarbageSearch {
  /** Set by `findUnknownObjects`: every object that no manifest reaches is returned, even one that a leader could still commit. */
  readonly findsUnknown?: boolean
}

interface ListedPartition extends Omit<Garbage, 'key'> {
  readonly directory: string
  readonly candidates: GarbageCandidates
}

/**
 * Returns the keys that may be deleted. The `owner` of each is its partition in the metadata, or `deleted` if the topic is gone.
 * @throws VltavaError if the contents of a backup cannot be read, since they could refer to any object.
 */
export async function findGarbage(search: Search, keys: readonly string[]): Promise<Garbage[]> {
  const { store, cpu, clusterId } = search
  const byDirectory = groupByPartition(search, keys)
  const all = [...byDirectory.values()]
  await forEachConcurrently(all, COLLECTOR_CONCURRENCY, async (listed) => {
    const { owner } = listed
    if (owner !== 'deleted' && owner.remoteLog) await keepRange(search, listed, owner.remoteLog.range)
  })
  const hasCandidates = (): boolean => all.some(({ candidates }) => candidates.names.size > 0)
  if (!hasCandidates()) return []
  const catalog = new BackupCatalog(store, cpu)
  for await (const manifest of keptBackups(catalog, search)) {
    if (!hasCandidates()) break
    const { partitions } = await catalog.readContents(manifest)
    await forEachConcurrently(partitions, COLLECTOR_CONCURRENCY, async (backedUp) => {
      const listed = byDirectory.get(partitionDirectory(clusterId, backedUp.topicId, backedUp.partition))
      if (listed === undefined) return
      for (const range of rangesOfBackupPartition(backedUp)) await keepRange(search, listed, range)
    })
  }
  return all.flatMap(({ directory, candidates, partition, owner }) =>
    [...candidates.names].map((name) => ({ key: directory + name, partition, owner })),
  )
}

/** The objects that no partition and no backup is known to need. A copy of the cluster, or its state before a rollback, may need them. */
export function findUnknownObjects(
  search: Omit<GarbageSearch, 'onUnreadable'>,
  keys: readonly string[],
): Promise<Garbage[]> {
  const onUnreadable = (error: VltavaError): void => {
    throw error
  }
  return findGarbage({ ...search, onUnreadable, findsUnknown: true }, keys)
}

/**
 * The manifests of the backups whose objects must stay. They include the complete backups that the metadata has never had, because nobody
 * has asked to delete those.
 */
async function* keptBackups(
  catalog: BackupCatalog,
  { clusterId, image }: GarbageSearch,
): AsyncGenerator<BackupManifest> {
  for (const { manifest } of image.backups.values()) if (manifest !== null) yield manifest
  for (const [backupId, names] of await catalog.files(clusterId))
    if (isPublished(names) && !hasKnownBackup(image, backupId))
      yield await catalog.readManifest({ clusterId, backupId })
}

/**
 * Whether a restore may have brought the partition back under its old id since the search, so that the object is needed again. That is
 * possible if the search found the topic deleted, if the partition now reads from a backup (`source`), or if the version of its remote log
 * has gone down.
 */
export function mayBeRestored({ partition, owner }: Garbage, image: ClusterImage): boolean {
  const current = partitionOf(image, partition)
  if (current === null) return false
  return (
    owner === 'deleted' ||
    Boolean(current.remoteLog?.source) ||
    (current.remoteLog?.version ?? 0) < (owner.remoteLog?.version ?? 0)
  )
}

function groupByPartition(
  { clusterId, image, findsUnknown }: Search,
  keys: readonly string[],
): Map<string, ListedPartition> {
  const listed = new Map<string, ListedPartition>()
  for (const [directory, inside] of groupBy(keys, (key) => key.slice(0, key.lastIndexOf('/') + 1))) {
    const names = inside.map((key) => key.slice(directory.length))
    const partition = parsePartitionDirectory(clusterId, directory)
    // A search for unknown objects treats each partition as if it were deleted, so that no object is spared because it may be committed.
    const owner = partition && (findOwner(image, partition) ?? (findsUnknown ? 'deleted' : null))
    if (!partition || !owner) continue
    const candidates = new GarbageCandidates(names, findsUnknown ? 'deleted' : owner)
    listed.set(directory, { directory, partition, owner, candidates })
  }
  return listed
}

/**
 * Returns null for a partition that the metadata has never had, as after the controllers were recovered from an old copy. Its objects stay,
 * because they may be all that is left of it. The metadata remembers only a limited number of deleted topics, though, and a backup can
 * outlive that. So once that list is full, an unknown topic counts as deleted.
 */
function findOwner(image: ClusterImage, partition: TopicPartition): ObjectOwner | null {
  const { topics, deletedTopics } = image
  if (topics.has(partition.topicId)) return partitionOf(image, partition)
  return deletedTopics.has(partition.topicId) || deletedTopics.size >= DELETED_TOPICS_MAX ? 'deleted' : null
}

/**
 * Removes from the candidates every object that the range's manifests reach. If a manifest is unreadable, it removes all candidates, except
 * that a search for unknown objects passes over a damaged manifest.
 */
async function keepRange(
  { store, cpu, onUnreadable, onLostManifest, findsUnknown }: Search,
  { directory, candidates }: ListedPartition,
  range: RemoteRange,
): Promise<void> {
  const context = { objects: new PartitionObjects({ store, directory }), cpu }
  const keepEntries = async (reference: ManifestReference): Promise<void> => {
    const { entries } = await loadManifest(context, reference).catch((error: unknown) => {
      if (!findsUnknown || !isDamage(error)) throw error
      onLostManifest?.(reference.name)
      return { entries: [] }
    })
    // `keep` takes the entry off the candidates. It returns true for a manifest that is not visited yet and may list further candidates.
    for (const entry of entries) if (candidates.keep(entry)) await keepEntries(entry)
  }
  const root = rootOf(range)
  try {
    if (root !== null && candidates.keep(root)) await keepEntries(root)
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    candidates.keepAll()
    onUnreadable(error)
  }
}

/** A list of this length has about 25 MB. A data object and its index count once. */
const KEPT_OBJECTS_MAX = 1_000_000
const REMEDY = '`vltava store take-over --delete-unknown` shows them, and can give them up.'

interface KeptList {
  readonly store: ObjectStore
  readonly cpu: ChecksumsAndCodecs
  readonly clusterId: ClusterId
  readonly keepId: string
}

/**
 * The objects that the garbage collector spares after this cluster has taken over a store, or was recovered. The metadata does not name
 * them, but they may be the only copy of what the former cluster has uploaded. Their list is in the store, so that the metadata stays
 * small.
 */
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
