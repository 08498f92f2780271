// Binds the cluster to one object store. The metadata records a random id that is also in the store, where every broker must find it. The
// binding can change only while the cluster has nothing in the store that it needs.
import type { ClusterImage } from '../cluster-image.ts'
import {
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
} from '../decisions/decision.ts'

/** Whether the cluster must keep its store. A tiered topic counts even without objects, because an upload may be in flight. */
export function isStorePinned({ objectStoreId, backups, topics }: ClusterImage): boolean {
  if (objectStoreId === null) return false
  if (backups.size > 0) return true
  return [...topics.values()].some(
    ({ configs, partitions }) =>
      configs.get('remote.storage.enable') === 'true' ||
      partitions.some(({ remoteLog }) => remoteLog !== undefined && remoteLog.range.manifest !== null),
  )
}

/**
 * A compare-and-set: the change is accepted only if the cluster is still bound to `previousStoreId` (null for no store), and may leave that
 * store. A refusal is no error. The response has the id that is bound afterwards.
 */
export function decideBindStore(
  context: DecisionContext,
  { storeId, previousStoreId }: { readonly storeId: string; readonly previousStoreId: string | null },
): Decision<MetadataChangeResponse & { readonly storeId: string | null }> {
  const { image } = context
  const isAccepted = image.objectStoreId === previousStoreId && !isStorePinned(image)
  const { records, response } = decisionOf(
    context,
    isAccepted ? [{ type: 'object-store-changed', storeId }] : [],
  )
  return { records, response: { ...response, storeId: isAccepted ? storeId : image.objectStoreId } }
}
