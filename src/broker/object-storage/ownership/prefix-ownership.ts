// A cluster and a copy of it have the same id, and so the same prefix in the object store. Only one may write and delete there. This file
// knows whether this broker's cluster is that owner, and is the gate that admits every write and deletion (ADR 70).
//
// A cluster shows its ownership with claims, which are objects with a growing generation. A rival is a newer claim that this cluster did
// not make. A claim also records the broker's site (its data directory and address), which tells a restart from a copy. Where that leaves
// doubt, the claim is tentative: deletions wait, so that another cluster has time to object, and then a firm claim follows.
//
// The store probe drives it: `inspect` before it writes anything, `establish` before it reports the store as ready, and then `renew`.

import { hasKnownBackup, isBrokerActive } from '../../../core/metadata/cluster-image.ts'
import { isStorePinned, ownershipOf } from '../../../core/metadata/object-storage/decide-store-ownership.ts'
import { type ClaimPlan, matchSites, planClaim, type SiteMatch } from '../../../core/object-storage/claims.ts'
import {
  BackupCatalog,
  DELETION_MARK_NAME,
  isPublished,
} from '../../../io/object-storage/backups/backup-catalog.ts'
import { type ObjectStore, unavailableError } from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import { type BrokerSite, highestGeneration } from '../../../model/object-storage/store-ownership.ts'
import type { NodeFinding } from '../../../model/problems.ts'
import type { StoreGate } from '../reads/object-stores.ts'
import type { PeerSites } from './broker-site.ts'
import { ClaimChain, type ClaimContext, type ClaimListing, type ClaimRequest } from './claim-chain.ts'

/** How old the last listing of claims may be at a write or deletion. Both are far below the default `remote.storage.claim.wait.ms`. */
const LISTING_MAX_AGE_MS = { put: 60_000, delete: 5_000 } as const
/**
 * The pause between renewals is this, times the square of the number of old claims that are still in the store. So a bucket that forbids
 * deletions has only about 300 claims after ten years.
 */
const RENEWAL_PAUSE_MS = 30_000
/** If the store has more claims than this, a broker that restarts at the same site does not add another. */
const RESTART_CLAIMS_MAX = 4
const CLAIM_ATTEMPTS = 3
const NAMED_BROKERS_MAX = 5

const REFUSALS = {
  outbid:
    'another cluster with the same id has claimed it. One of the two is a copy, or this one was rolled back to old data',
  copy: 'no running broker has the data directory or the address with which it was claimed, so this cluster seems to be a copy',
  outdated:
    'it has a backup that this cluster has never heard of, so this cluster is a copy or was rolled back',
} as const

const NOT_OWNER_ADVICE =
  'The cluster reads from the store, but writes and deletes nothing there. A copy for tests can stay that way. ' +
  'If this is the real cluster, stop the other one and run `vltava store take-over`, which first shows what that means.'

/** Why the cluster may not change the store, and what to do about it. */
export type Refusal = Pick<NodeFinding, 'message' | 'advice' | 'command'>

type AllowedPlan = Extract<ClaimPlan, { readonly refusal: null }>

export interface PrefixOwnershipOptions extends ClaimContext {
  readonly settings: { readonly remote: { readonly claimWaitMs: number } }
  /** The store without the gate, since this class is the gate. */
  readonly store: ObjectStore
  readonly site: () => Promise<BrokerSite>
  readonly peerSites: () => Promise<PeerSites>
  /** Called when the gate has seen a rival. */
  readonly onRival: () => void
}

export interface Inspection {
  readonly listing: ClaimListing
  readonly plan: AllowedPlan
}

export class PrefixOwnership implements StoreGate {
  readonly #options: PrefixOwnershipOptions
  readonly #chain: ClaimChain
  #refusal: Refusal | null = null
  /** The last listing without a rival, since this process first became the owner; null while it is not. */
  #verified: ClaimListing | null = null
  #verifying: Promise<ClaimListing> | null = null
  #claimedAtMs = Number.NEGATIVE_INFINITY
  /**
   * The highest generation at this broker's last write or deletion. A newer claim must follow such a change. Otherwise a cluster that
   * starts from an earlier disk snapshot could not tell that it is outdated.
   */
  #changedAtGeneration = -1
  /** The wait of deletions: the generation since which they wait, and when this broker began to count the time. */
  #wait: { readonly since: number; readonly startedAtMs: number } | null = null

  constructor(options: PrefixOwnershipOptions) {
    this.#options = options
    this.#chain = new ClaimChain(options, options.store)
  }

  /** null if the cluster is the owner, or if no check has ended yet. */
  get refusal(): Refusal | null {
    return this.#refusal
  }

  get isCopy(): boolean {
    return this.#refusal?.advice === NOT_OWNER_ADVICE
  }

  get isOwner(): boolean {
    return this.#verified !== null
  }

  /** The time until deletions may begin; null if they do not wait. */
  get waitLeftMs(): number | null {
    const { image, settings } = this.#options
    const { waitingSince } = ownershipOf(image())
    if (waitingSince === null) return null
    const waitedMs = this.#wait?.since === waitingSince ? this.#nowMs - this.#wait.startedAtMs : 0
    return Math.max(0, settings.remote.claimWaitMs - waitedMs)
  }

  /** Lists the claims and plans this cluster's next one, without writing. Resolves to null if the cluster is not the owner. */
  async inspect(): Promise<Inspection | null> {
    const listing = await this.#chain.list()
    const { ownership, rivals } = listing
    // A tentative claim may become firm once this broker has been the owner throughout the current wait of deletions.
    const hasWaited = this.isOwner && this.#wait?.since === ownership.waitingSince && this.waitLeftMs === 0
    const absent = this.#absentClaimants(listing)
    // The cluster gives way to a firm rival whatever the sites are, so it does not ask the other brokers for theirs.
    const match = rivals.some(({ isFirm }) => isFirm) ? 'copy' : await this.#match(listing)
    const plan = planClaim({ ownership, rivals, match, hasWaited })
    if (plan.refusal === 'copy' && absent.length > 0) return this.#awaitBrokers(absent)
    if (plan.refusal !== null) return this.#refuse(plan.refusal)
    // Release 0.3.0 made no claims, so a copy that ran that release has left no rival. Before this cluster's first claim, the only sign of
    // such a copy is a backup in the store that the metadata does not know.
    const isFirst = ownership.generation === 0 && ownership.keepId === null && !this.isOwner
    if (isFirst && (await this.#hasUnknownBackup())) return this.#refuse('outdated')
    return { listing, plan }
  }

  /** Claims the prefix unless this process already owns it. Resolves to null if another cluster wins. */
  async establish(first: Inspection): Promise<Inspection | null> {
    let inspection: Inspection | null = first
    for (let attempt = 0; inspection !== null; attempt++) {
      if (attempt === CLAIM_ATTEMPTS) throw this.#error('another cluster with the same id keeps claiming it.')
      const { listing, plan }: Inspection = inspection
      const after = (await this.#needsClaim(listing)) ? await this.#claim(inspection) : listing
      if (after.rivals.length === 0) {
        this.#accept(after)
        return { listing: after, plan }
      }
      inspection = await this.inspect()
    }
    return null
  }

  /** Call when a check has failed after `inspect` found no objection, so that an earlier refusal does not hide the failure. */
  forgetRefusal(): void {
    this.#refusal = null
  }

  /** Restarts the wait of deletions. Call when a check has failed, because another cluster cannot object while the store is down. */
  restartWait(): void {
    if (this.#wait !== null) this.#wait = { ...this.#wait, startedAtMs: this.#nowMs }
  }

  /**
   * Makes a new claim if this broker has never made one, if the wait of deletions is over, or if this broker has changed the store since
   * the last claim and the pause between renewals has passed. It then reports any rival. Without one, it deletes the old claims if this
   * broker has just made a new one. If the claim fails with an error, the cluster stays the owner.
   */
  async renew(inspection: Inspection): Promise<void> {
    const { listing, plan } = inspection
    const { generation, waitingSince, sites } = listing.ownership
    const pauseMs = RENEWAL_PAUSE_MS * (listing.claims.length - 1) ** 2
    const isDue =
      // Every broker records its site, so that the cluster's ownership does not depend on one of them.
      !sites.some(({ brokerId }) => brokerId === this.#options.nodeId) ||
      (waitingSince !== null && plan.kind === 'firm') ||
      (generation <= this.#changedAtGeneration && this.#nowMs >= this.#claimedAtMs + pauseMs)
    const after = isDue ? await this.#claim(inspection) : listing
    if (after.rivals.length > 0) this.#options.onRival()
    else if (after.atMs <= this.#claimedAtMs) await this.#chain.deleteOldClaims(after).catch(ignoreStoreError)
  }

  /**
   * Claims the prefix on an operator's order, whoever owns it. `unknownObjects` is what becomes of objects that the metadata does not name.
   * @throws VltavaError REMOTE_STORAGE_UNAVAILABLE if another cluster claims at the same moment
   */
  async takeOver(unknownObjects: 'keep' | 'delete'): Promise<void> {
    const { site, image, environment } = this.#options
    const request: ClaimRequest = { kind: 'takeover', site: await site(), unknownObjects }
    // A chain of its own, because the probe may be making a claim too.
    const chain = new ClaimChain(this.#options, this.#options.store)
    const after = await chain.claim(await chain.list(), request)
    // `keepId` is set in the metadata while unknown objects are spared. If it contradicts the request, this claim has not taken effect.
    if (after.rivals.length > 0 || (ownershipOf(image()).keepId === null) !== (unknownObjects === 'delete'))
      throw this.#error('another claim was made at the same moment. Try again.')
    environment.log.warn('object-store-taken-over', {
      generation: after.ownership.generation,
      unknownObjects,
    })
    this.#accept(after)
  }

  /** Throws unless this cluster may write or delete the key now. */
  async admit(request: 'put' | 'delete', key: string): Promise<void> {
    // Writing a deletion mark ends a backup, so it counts as a deletion. Removing a pin, which only protects a backup during a restore,
    // does not.
    const isDeletion = request === 'put' ? key.endsWith(`/${DELETION_MARK_NAME}`) : !key.includes('/pins/')
    const operation = isDeletion ? 'delete' : 'put'
    const isOwnKey = this.#isOwnKey(key)
    if (
      isOwnKey &&
      this.#verified !== null &&
      this.#nowMs - this.#verified.atMs > LISTING_MAX_AGE_MS[operation]
    )
      await this.#verify()
    // A refusal also covers keys outside the own prefix. Those are the pins of restores, which a copy shares with its original.
    if (this.#refusal !== null)
      throw new VltavaError('REMOTE_STORAGE_UNAVAILABLE', `${this.#refusal.message}. ${this.#refusal.advice}`)
    if (!isOwnKey) return
    if (!this.isOwner) throw this.#error('this broker has not yet confirmed that its cluster owns it.')
    if (isDeletion && this.waitLeftMs !== null)
      throw this.#error('deletions wait until no other cluster has objected (remote.storage.claim.wait.ms).')
  }

  onChanged(key: string): void {
    if (this.#isOwnKey(key)) this.#changedAtGeneration = highestGeneration(ownershipOf(this.#options.image()))
  }

  /** Whether local records may be deleted because the store has them. Another owner could delete their objects. */
  async mayDelete(): Promise<boolean> {
    if (this.waitLeftMs !== null) return false
    const admitted = this.admit('delete', `${this.#options.image().clusterId}/`).then(() => true)
    return (await admitted.catch(ignoreStoreError)) ?? false
  }

  async #verify(): Promise<void> {
    this.#verifying ??= this.#chain.list().finally(() => {
      this.#verifying = null
    })
    const listing = await this.#verifying
    if (listing.rivals.length === 0 && !listing.isClaimMissing) {
      if (this.isOwner) this.#verified = listing
      return
    }
    this.#options.onRival()
    throw this.#error("this cluster's claim is no longer the latest. Another cluster may have taken over.")
  }

  /**
   * Compares the brokers' sites with those in the claims. `restarted`: the same directory, location and boot. `moved`: the same directory
   * elsewhere or after a reboot. `replaced`: another directory at the same location. `copy`: neither is the same. The best match counts.
   */
  async #match({ ownership, claims }: ClaimListing): Promise<SiteMatch> {
    const { nodeId, site, peerSites, image } = this.#options
    const isUnused = claims.length === 0 && !isStorePinned(image())
    if (this.isOwner || ownership.generation === 0 || isUnused) return 'restarted'
    const own = new Map([[nodeId, await site()]])
    if (matchSites(ownership, own) === 'restarted') return 'restarted'
    const { sites, silent } = await peerSites()
    const match = matchSites(ownership, new Map([...sites, ...own]))
    // Both of these results have lasting effects, so they need the response of every active broker.
    if ((match === 'copy' || match === 'replaced') && silent.length > 0)
      throw this.#error(`broker ${silent[0]} has not yet confirmed that this cluster owns it.`)
    return match
  }

  /** The brokers that are down, and whose sites could show that this cluster is no copy. */
  #absentClaimants({ ownership }: ClaimListing): NodeId[] {
    const { brokers } = this.#options.image()
    return ownership.sites
      .map(({ brokerId }) => brokerId)
      .filter((brokerId) => brokers.has(brokerId) && !isBrokerActive(brokers.get(brokerId)))
      .sort((a, b) => a - b)
  }

  async #hasUnknownBackup(): Promise<boolean> {
    const { store, environment, image, freshImage } = this.#options
    if (image().objectStoreId === null) return false
    const files = await new BackupCatalog(store, environment.cpu).files(image().clusterId!)
    const published = [...files].filter(([, names]) => isPublished(names))
    if (published.every(([backupId]) => hasKnownBackup(image(), backupId))) return false
    const fresh = await freshImage()
    return published.some(([backupId]) => !hasKnownBackup(fresh, backupId))
  }

  async #needsClaim({ claims, rivals, ownership, isClaimMissing }: ClaimListing): Promise<boolean> {
    const { nodeId, site } = this.#options
    if (rivals.length > 0 || isClaimMissing) return true
    if (this.isOwner) return false
    const isInPlace = matchSites(ownership, new Map([[nodeId, await site()]])) === 'restarted'
    return !isInPlace || claims.length <= RESTART_CLAIMS_MAX
  }

  async #claim({ listing, plan }: Inspection): Promise<ClaimListing> {
    const site = await this.#options.site()
    const unknownObjects = plan.keepsUnknown ? 'keep' : 'unchanged'
    const after = await this.#chain.claim(listing, { kind: plan.kind, site, unknownObjects })
    this.#claimedAtMs = this.#nowMs
    return after
  }

  #accept(listing: ClaimListing): void {
    const { environment, settings } = this.#options
    const { waitingSince: since } = listing.ownership
    if (since !== null && (this.#wait?.since !== since || !this.isOwner)) {
      this.#wait = { since, startedAtMs: this.#nowMs }
      environment.log.info('object-store-deletions-wait', { waitMs: settings.remote.claimWaitMs })
    }
    this.#verified = listing
    this.#refusal = null
  }

  #refuse(reason: keyof typeof REFUSALS): null {
    const message = `This cluster does not own ${this.#prefix}: ${REFUSALS[reason]}`
    this.#refusal = { message, advice: NOT_OWNER_ADVICE, command: 'store take-over' }
    this.#verified = null
    return null
  }

  #awaitBrokers(absent: readonly NodeId[]): null {
    const broker = `broker ${absent.slice(0, NAMED_BROKERS_MAX).join(' or ')}`
    this.#refusal = {
      message: `This cluster cannot confirm that it owns ${this.#prefix}: no running broker has the data directory or the address with which it was claimed, but ${broker} may have`,
      advice:
        `Start ${broker}, or wait until it is back. Until then the cluster only reads from the store. ` +
        'If it is lost for good, and this cluster is no copy, run `vltava store take-over`, which first shows what that means.',
    }
    this.#verified = null
    return null
  }

  get #prefix(): string {
    return `${this.#options.store.url}/${this.#options.image().clusterId}`
  }

  #isOwnKey(key: string): boolean {
    return key.startsWith(`${this.#options.image().clusterId}/`)
  }

  #error(problem: string): VltavaError {
    return unavailableError(this.#options.store.url, problem)
  }

  get #nowMs(): number {
    return this.#options.environment.clock.monotonicMs()
  }
}

/** The error can be ignored here, because the store probe reports a store that fails, or that refuses deletions. */
function ignoreStoreError(error: unknown): undefined {
  if (!(error instanceof VltavaError)) throw error
}
