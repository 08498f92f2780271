// Serves `vltava store take-over`. A cluster that seems to be a copy of another may not write to their common prefix in the object store.
// With this command, an operator first sees what a takeover would mean, and then makes this cluster the owner (ADR 70).
//
// *Unknown* objects are in the store, but the metadata does not name them. They may be the former owner's only copy of some records. So a
// takeover spares them by default, and the metadata's `keepId` then names their list. *Missing* objects are named, but not in the store.

import { forEachConcurrently } from '../../base/async/concurrency.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { type ClusterImage, hasKnownBackup } from '../../core/metadata/cluster-image.ts'
import { ownershipOf } from '../../core/metadata/object-storage/decide-store-ownership.ts'
import { type ManifestReference, rootOf } from '../../core/object-storage/manifest.ts'
import { logsDirectory, parseObjectName, partitionDirectory } from '../../core/object-storage/object-names.ts'
import {
  planStoreTakeover,
  type StoreTakeoverReport,
  TAKEOVER_ROWS_MAX,
  takeOverStore,
} from '../../formats/protocol/object-store.ts'
import { BackupCatalog, isPublished } from '../../io/object-storage/backups/backup-catalog.ts'
import { loadManifest, PartitionObjects } from '../../io/object-storage/log/partition-objects.ts'
import { listInBatches, listObjects, type ObjectStore } from '../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { BACKUPS_MAX } from '../../model/object-storage/backup-state.ts'
import { COLLECTOR_BATCH_KEYS, COLLECTOR_CONCURRENCY } from '../../model/object-storage/object-limits.ts'
import type { RemoteRange } from '../../model/object-storage/remote-log.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { type AuthorizingRouter, perRequest } from '../../security/acl/native-policy.ts'
import { PolledCalls } from '../feature/polled-calls.ts'
import type { PrefixOwnership } from './common/prefix-ownership.ts'
import type { StoreContext } from './common/store-context.ts'
import { findUnknownObjects } from './tiering/garbage-search.ts'

/** The plans that a broker works on at once. Each lists the whole prefix. */
const PLANS_MAX = 2

export function addTakeoverHandlers(router: AuthorizingRouter, context: StoreContext): void {
  const plans = new PolledCalls<StoreTakeoverReport>(context, 'takeover-plan', PLANS_MAX)
  router.handle(planStoreTakeover, perRequest(ACTIONS.alterCluster), async ({ body }) => ({
    body: { result: await plans.poll(body, () => plan(context)) },
  }))
  router.handle(takeOverStore, perRequest(ACTIONS.alterCluster), async ({ body }) => {
    const { ownership, refusal } = await inspect(context)
    // Take over only if that changes something, so that a repeated request has no effect. For the owner, the one possible change is to give
    // up the unknown objects that are still spared.
    if (refusal !== null || (body.deletesUnknown && ownershipOf(context.image()).keepId !== null))
      await ownership.takeOver(body.deletesUnknown ? 'delete' : 'keep')
    return { body: {} }
  })
}

async function plan(context: StoreContext): Promise<StoreTakeoverReport> {
  const { store, refusal } = await inspect(context)
  const { cpu } = context.environment
  return { refusal, ...(await compareWithStore({ store, cpu, image: context.image() })) }
}

/** Finds out who owns the prefix. `refusal` says why this cluster does not; it is null if this cluster is the owner. */
async function inspect({ stores, probe, freshImage }: StoreContext): Promise<{
  readonly store: ObjectStore
  readonly ownership: PrefixOwnership
  readonly refusal: string | null
}> {
  const { ownership } = probe
  if (stores.own === null || ownership === null) throw new VltavaError('INVALID_CONFIG', probe.problem!)
  await freshImage()
  await probe.requireRightStore(stores.own)
  // `ownership.inspect` resolves to null if the cluster is refused, and has then stored the reason in `ownership.refusal`.
  const refusal = (await ownership.inspect()) === null ? ownership.refusal!.message : null
  return { store: stores.own, ownership, refusal }
}

interface Comparison {
  readonly store: ObjectStore
  readonly cpu: ChecksumsAndCodecs
  readonly image: ClusterImage
}

type Report<Field extends keyof StoreTakeoverReport> = Pick<StoreTakeoverReport, Field>

/**
 * Shows what a takeover means: which objects and backups the metadata does not know, and which it needs but the store lacks. It only reads.
 */
async function compareWithStore(comparison: Comparison): Promise<Omit<StoreTakeoverReport, 'refusal'>> {
  const { store, image } = comparison
  const backups = await compareBackups(comparison)
  // Leave out the backups that the store has lost. Their lists of partitions cannot be read, so objects that only they named count as
  // unknown.
  const present = [...image.backups].filter(([backupId]) => !backups.missingBackups.includes(backupId))
  return {
    prefix: `${store.url}/${image.clusterId}`,
    ...(await findUnknown({ ...comparison, image: { ...image, backups: new Map(present) } })),
    ...(await findMissing(comparison)),
    ...backups,
  }
}

async function compareBackups({
  store,
  cpu,
  image,
}: Comparison): Promise<Report<'unknownBackups' | 'missingBackups'>> {
  const files = await new BackupCatalog(store, cpu).files(image.clusterId!)
  const published = [...files].filter(([, names]) => isPublished(names)).map(([backupId]) => backupId)
  return {
    unknownBackups: published.filter((backupId) => !hasKnownBackup(image, backupId)).slice(-BACKUPS_MAX),
    missingBackups: [...image.backups.values()]
      .filter(({ backupId, status }) => status === 'complete' && !published.includes(backupId))
      .map(({ backupId }) => backupId),
  }
}

async function findUnknown(
  comparison: Comparison,
): Promise<Report<'unknown' | 'unknownObjectCount' | 'unknownBytes'>> {
  const { store, image } = comparison
  const clusterId = image.clusterId!
  const rows = new Map<string, StoreTakeoverReport['unknown'][number]>()
  const totals = { unknownObjectCount: 0, unknownBytes: 0 }
  for await (const objects of listInBatches(store, logsDirectory(clusterId), COLLECTOR_BATCH_KEYS)) {
    const sizes = new Map(objects.map(({ key, sizeBytes }) => [key, sizeBytes]))
    for (const unknown of await findUnknownObjects({ ...comparison, clusterId }, [...sizes.keys()])) {
      if (!unknown.key.endsWith('.log')) continue
      const { topicId, partition } = unknown.partition
      const directory = partitionDirectory(clusterId, topicId, partition)
      const { baseOffset } = parseObjectName(unknown.key.slice(directory.length))!
      const sizeBytes = sizes.get(unknown.key)!
      totals.unknownObjectCount++
      totals.unknownBytes += sizeBytes
      const row = rows.get(directory)
      if (row === undefined && rows.size === TAKEOVER_ROWS_MAX) continue
      rows.set(directory, {
        topic: image.topics.get(topicId)?.name ?? topicId,
        partition,
        startOffset: Math.min(row?.startOffset ?? baseOffset, baseOffset),
        objectCount: (row?.objectCount ?? 0) + 1,
        sizeBytes: (row?.sizeBytes ?? 0) + sizeBytes,
      })
    }
  }
  return { ...totals, unknown: [...rows.values()].sort(byPartition) }
}

/** Finds the partitions whose objects the store lacks. It skips those with a `source`, which a restore still reads from a backup. */
async function findMissing(comparison: Comparison): Promise<Report<'missing' | 'missingPartitionCount'>> {
  const { clusterId, topics } = comparison.image
  const stored = [...topics.values()].flatMap(({ topicId, name, partitions }) =>
    partitions.flatMap(({ partition, remoteLog }) =>
      remoteLog?.range.manifest && remoteLog.source === null
        ? { topic: name, partition, range: remoteLog.range, topicId }
        : [],
    ),
  )
  const missing: StoreTakeoverReport['missing'][number][] = []
  await forEachConcurrently(stored, COLLECTOR_CONCURRENCY, async ({ topic, topicId, partition, range }) => {
    const offsets = await missingOffsets(
      comparison,
      partitionDirectory(clusterId!, topicId, partition),
      range,
    )
    if (offsets !== null) missing.push({ topic, partition, ...offsets })
  })
  return {
    missingPartitionCount: missing.length,
    missing: missing.sort(byPartition).slice(0, TAKEOVER_ROWS_MAX),
  }
}

/**
 * Walks a partition's tree of manifests, in which level 0 is a data object. Returns the range from the first offset that the store cannot
 * serve to the last; null if it has all of them.
 */
async function missingOffsets(
  { store, cpu }: Comparison,
  directory: string,
  range: RemoteRange,
): Promise<{ readonly startOffset: Offset; readonly endOffset: Offset } | null> {
  const names = new Set<string>()
  for await (const { key } of listObjects(store, directory)) names.add(key.slice(directory.length))
  const context = { objects: new PartitionObjects({ store, directory }), cpu }
  let startOffset = range.endOffset
  let endOffset = range.startOffset
  const visit = async (entry: ManifestReference): Promise<void> => {
    try {
      if (entry.level !== 0)
        for (const child of (await loadManifest(context, entry)).entries) await visit(child)
      if (names.has(entry.name)) return
    } catch (error) {
      if (!(error instanceof VltavaError && error.code === 'REMOTE_OBJECT_DAMAGED')) throw error
    }
    // The entry is not in the listing, or is a damaged manifest. Either way its offsets count as missing.
    startOffset = Math.min(startOffset, Math.max(entry.baseOffset ?? 0, range.startOffset))
    endOffset = Math.max(endOffset, entry.endOffset)
  }
  await visit(rootOf(range)!)
  return startOffset < endOffset ? { startOffset, endOffset } : null
}

function byPartition(
  a: { readonly topic: string; readonly partition: number },
  b: { readonly topic: string; readonly partition: number },
): number {
  return a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1
}
