// Binds the cluster to one object store, and records its claims on its prefix there.
//
// A copy of a cluster's disks has the same prefix in the object store, and would delete the original's objects as garbage. So only the
// cluster with the latest claim, an object with a rising generation number, may change the store (ADR 70). A claim is firm if the cluster
// is sure that it is the original. Otherwise it is tentative, and deletions wait until a firm claim follows. They also wait after a
// takeover, the claim that an operator forces.
//
// A broker commits each claim twice. It proposes the claim with a random token before it writes the object, so that the cluster recognizes
// that object after any crash. It confirms the claim if it sees no rival after the write. Both requests may be repeated.
import type { NodeId } from '../../../model/ids.ts'
import {
  type BrokerSite,
  type ClaimKind,
  highestGeneration,
  NO_OWNERSHIP,
  PENDING_CLAIMS_MAX,
  type StoreOwnership,
} from '../../../model/object-storage/store-ownership.ts'
import type { ClusterImage } from '../cluster-image.ts'
import {
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
} from '../decisions/decision.ts'
import { isTiered } from '../settings/topic-configs.ts'

export interface ClaimProposal {
  readonly type: 'propose'
  readonly token: string
  readonly kind: ClaimKind
  /** The highest generation in the store. */
  readonly above: number
  /** The metadata's `waitingSince` as the broker saw it: the generation at which deletions were suspended, or null if they were allowed. */
  readonly waitingSince: number | null
}

export interface ClaimConfirmation {
  readonly type: 'confirm'
  readonly token: string
  readonly generation: number
  readonly brokerId: NodeId
  /** Where the broker runs, which helps to tell the original from a copy. */
  readonly site: BrokerSite
  /** What the garbage collector does from now on with objects that the metadata does not name. It spares them while `keepId` is set. */
  readonly unknownObjects: 'unchanged' | 'keep' | 'delete'
}

export function ownershipOf({ storeOwnership }: ClusterImage): StoreOwnership {
  return storeOwnership ?? NO_OWNERSHIP
}

/** A change that does not apply does nothing; the broker reads the outcome from the metadata. */
export function decideClaim(
  context: DecisionContext,
  change: ClaimProposal | ClaimConfirmation,
): Decision<MetadataChangeResponse> {
  const { image } = context
  const ownership =
    change.type === 'propose' ? withProposal(ownershipOf(image), change) : withConfirmation(image, change)
  return decisionOf(context, ownership === null ? [] : [{ type: 'store-ownership-changed', ownership }])
}

function withProposal(before: StoreOwnership, proposal: ClaimProposal): StoreOwnership | null {
  const { token, above } = proposal
  if (before.pending.some((claim) => claim.token === token)) return null
  // A firm claim allows deletions again. If they were suspended after the broker had read the metadata, as by a takeover, the broker has
  // judged an outdated state. Its claim then counts only as tentative.
  const hasNewWait = before.waitingSince !== null && before.waitingSince !== proposal.waitingSince
  const kind = proposal.kind === 'firm' && hasNewWait ? 'tentative' : proposal.kind
  const generation = Math.max(highestGeneration(before), above) + 1
  return { ...before, pending: [...before.pending, { generation, token, kind }].slice(-PENDING_CLAIMS_MAX) }
}

/**
 * Makes a pending claim the current one, and drops the older pending ones. `sites` has the last site of each registered broker. `keepId`
 * becomes the token of the claim that asks to keep unknown objects, and only a claim that is still pending can clear it.
 */
function withConfirmation(image: ClusterImage, confirmation: ClaimConfirmation): StoreOwnership | null {
  const { token, generation, brokerId, site, unknownObjects } = confirmation
  const before = ownershipOf(image)
  const others = before.sites.filter((each) => each.brokerId !== brokerId && image.brokers.has(each.brokerId))
  const sites = [...others, { brokerId, site }]
  const keepId = unknownObjects === 'keep' ? token : before.keepId
  const claim = before.pending.find((each) => each.token === token && each.generation === generation)
  // The claim is no longer pending if a later claim of another broker was confirmed first, which serves as well.
  if (claim === undefined) return generation <= before.generation ? { ...before, sites, keepId } : null
  // A firm claim allows deletions. A tentative one suspends them unless they are suspended already, and a takeover suspends them anew.
  const waitingSince = { firm: null, tentative: before.waitingSince ?? generation, takeover: generation }
  return {
    generation,
    pending: before.pending.filter((each) => each.generation > generation),
    waitingSince: waitingSince[claim.kind],
    keepId: unknownObjects === 'delete' ? null : keepId,
    sites,
  }
}

/**
 * The ownership of a cluster after a forced recovery, whose metadata may be stale. The recovered cluster yields to the old one if that
 * still runs, and its collector spares the objects that the metadata does not name.
 * @param keepId random, of up to 40 letters, digits, `-` and `_`
 */
export function recoveredOwnership(image: ClusterImage, keepId: string): StoreOwnership | undefined {
  if (image.objectStoreId === null) return image.storeOwnership
  const before = ownershipOf(image)
  return { ...before, waitingSince: before.generation, keepId }
}

/** Whether the cluster must keep its store. A tiered topic counts even without objects, because an upload may be in flight. */
export function isStorePinned({ objectStoreId, backups, topics }: ClusterImage): boolean {
  if (objectStoreId === null) return false
  if (backups.size > 0) return true
  return [...topics.values()].some(
    ({ configs, partitions }) =>
      isTiered(configs) ||
      partitions.some(({ remoteLog }) => remoteLog !== undefined && remoteLog.range.manifest !== null),
  )
}

/**
 * Binds the cluster to one object store. The metadata records a random id that is also in the store, where every broker must find it. The
 * binding can change only while the cluster has nothing in the store that it needs.
 *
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
