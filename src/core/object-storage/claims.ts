// Decides whether a cluster owns its prefix in the object store (ADR 70). A copy of a cluster's data directories has the same cluster id,
// and so the same prefix. If both clusters used it, each would delete the other's objects as garbage.
//
// So the owner writes claims: objects whose names have a rising generation and a random token, which its metadata records too. A cluster
// that finds a later claim which it did not make has a rival. A claim is firm or tentative. A tentative one allows no deletion, and becomes
// firm after a wait. A cluster may outbid tentative claims if it has claimed before, was restarted in place, and is not in such a wait
// itself. In every other case, a cluster with a rival gives way.
//
// The kind of claim depends on the brokers' sites. A site identifies a broker's data directory and machine, and so tells a restart from a
// possible copy.
import type { ClusterId, NodeId } from '../../model/ids.ts'
import type { BrokerSite, ClaimKind, StoreOwnership } from '../../model/object-storage/store-ownership.ts'

export interface Claim {
  readonly generation: number
  readonly isFirm: boolean
  readonly token: string
}

/**
 * How a broker's site compares with that of its last claim, best first.
 * - `restarted`: the same directory in the same location, without a reboot.
 * - `moved`: the same directory, in another location or after a reboot.
 * - `replaced`: another directory in the same location.
 * - `copy`: another directory in another location.
 */
const SITE_MATCHES = ['restarted', 'moved', 'replaced', 'copy'] as const

export type SiteMatch = (typeof SITE_MATCHES)[number]

/**
 * A refusal, because a rival has the better right (`outbid`) or this cluster seems to be a `copy`; or else the claim to make.
 * `keepsUnknown` says that the objects which the metadata does not name must be kept, and not deleted as garbage.
 */
export type ClaimPlan =
  | { readonly refusal: 'outbid' | 'copy' }
  | { readonly refusal: null; readonly kind: ClaimKind; readonly keepsUnknown: boolean }

const CLAIM_PATTERN = /^(\d{15})-(firm|tentative)-([\w-]{1,40})$/

export function claimsDirectory(clusterId: ClusterId): string {
  return `${clusterId}/owner/`
}

export function claimName({ generation, isFirm, token }: Claim): string {
  return `${String(generation).padStart(15, '0')}-${isFirm ? 'firm' : 'tentative'}-${token}`
}

/** null for a name that Vltava does not write. */
export function parseClaimName(name: string): Claim | null {
  const match = CLAIM_PATTERN.exec(name)
  return match && { generation: Number(match[1]), isFirm: match[2] === 'firm', token: match[3]! }
}

/**
 * The claims of other clusters that compete with this one's. `generation` is that of this cluster's last confirmed claim, and `pending`
 * lists its own claims that are not confirmed yet.
 * A foreign claim at or below `generation` does not compete. Either this cluster saw it and outbid it. Or it was written after this cluster
 * had listed the claims, and then its writer has seen this cluster's claim.
 */
export function rivalClaims(claims: readonly Claim[], { generation, pending }: StoreOwnership): Claim[] {
  const ownTokens = new Set(pending.map(({ token }) => token))
  return claims.filter((claim) => claim.generation > generation && !ownTokens.has(claim.token))
}

/** The best match of any broker with the site of its last claim. One broker that stayed vouches for all that were replaced. */
export function matchSites({ sites }: StoreOwnership, now: ReadonlyMap<NodeId, BrokerSite>): SiteMatch {
  const matches = new Set(
    sites.flatMap(({ brokerId, site }) => (now.has(brokerId) ? matchSite(site, now.get(brokerId)!) : [])),
  )
  return SITE_MATCHES.find((match) => matches.has(match)) ?? 'copy'
}

function matchSite(before: BrokerSite, now: BrokerSite): SiteMatch {
  // Inodes are reused, and some network file systems renumber them, so the creation time is better where there is one.
  const field = before.createdAt !== '' && now.createdAt !== '' ? 'createdAt' : 'inode'
  const isSameLocation = before.location === now.location
  if (before[field] !== now[field]) return isSameLocation ? 'replaced' : 'copy'
  return isSameLocation && before.bootId === now.bootId ? 'restarted' : 'moved'
}

export interface ClaimFacts {
  readonly ownership: StoreOwnership
  readonly rivals: readonly Claim[]
  readonly match: SiteMatch
  /** Whether this broker has been the owner for the whole wait since `ownership.waitingSince`. */
  readonly hasWaited: boolean
}

/** Which claim the cluster may make now. `waitingSince` is set while deletions wait for a firm claim, as after a forced recovery. */
export function planClaim({ ownership, rivals, match, hasWaited }: ClaimFacts): ClaimPlan {
  const isSettled = match === 'restarted' && ownership.waitingSince === null
  // A cluster that has never claimed has no better right than the one that was first.
  const mayOutbid = isSettled && ownership.generation > 0 && !rivals.some(({ isFirm }) => isFirm)
  if (rivals.length > 0 && !mayOutbid) return { refusal: 'outbid' }
  if (match === 'copy') return { refusal: 'copy' }
  return {
    refusal: null,
    kind: isSettled || hasWaited ? 'firm' : 'tentative',
    keepsUnknown: match === 'replaced',
  }
}
