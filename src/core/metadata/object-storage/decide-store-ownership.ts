// The two commits of a claim (ADR 70). The first comes before its object is written, so that the cluster recognizes that object
// after any crash. The second says that the broker saw no rival after writing it. Both may be repeated.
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

export interface ClaimProposal {
  readonly type: 'propose'
  readonly token: string
  readonly kind: ClaimKind
  /** The highest generation in the store. */
  readonly above: number
  /** `waitingSince` as the broker saw it. */
  readonly waitingSince: number | null
}

export interface ClaimConfirmation {
  readonly type: 'confirm'
  readonly token: string
  readonly generation: number
  readonly brokerId: NodeId
  readonly site: BrokerSite
  readonly unknownObjects: 'unchanged' | 'keep' | 'delete'
}

export function ownershipOf({ storeOwnership }: Pick<ClusterImage, 'storeOwnership'>): StoreOwnership {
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
  // A wait that the broker has not seen must not end with its claim.
  const hasNewWait = before.waitingSince !== null && before.waitingSince !== proposal.waitingSince
  const kind = proposal.kind === 'firm' && hasNewWait ? 'tentative' : proposal.kind
  const generation = Math.max(highestGeneration(before), above) + 1
  return { ...before, pending: [...before.pending, { generation, token, kind }].slice(-PENDING_CLAIMS_MAX) }
}

function withConfirmation(image: ClusterImage, confirmation: ClaimConfirmation): StoreOwnership | null {
  const { token, generation, brokerId, site, unknownObjects } = confirmation
  const before = ownershipOf(image)
  const others = before.sites.filter((each) => each.brokerId !== brokerId && image.brokers.has(each.brokerId))
  const sites = [...others, { brokerId, site }]
  const keepId = unknownObjects === 'keep' ? token : before.keepId
  const claim = before.pending.find((each) => each.token === token && each.generation === generation)
  // A later claim of another broker serves as well.
  if (claim === undefined) return generation <= before.generation ? { ...before, sites, keepId } : null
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
 * For a cluster that is recovered from metadata that may be stale. It yields to the old cluster if that still runs, and its
 * collector spares the objects that the metadata does not name.
 * @param keepId random, of up to 40 letters, digits, `-` and `_`
 */
export function recoveredOwnership(image: ClusterImage, keepId: string): StoreOwnership | undefined {
  if (image.objectStoreId === null) return image.storeOwnership
  const before = ownershipOf(image)
  return { ...before, waitingSince: before.generation, keepId }
}
