// A cluster and a copy of it have the same id, and so the same prefix in the object store. Only one may write and delete there. This file
// knows whether this broker's cluster is that owner, and is the gate that admits every write and deletion (ADR 70).
//
// A cluster shows its ownership with claims, which are objects with a growing generation. A rival is a newer claim that this cluster did
// not make. A claim also records the broker's site (its data directory and address), which tells a restart from a copy. Where that leaves
// doubt, the claim is tentative: deletions wait, so that another cluster has time to object, and then a firm claim follows.
//
// The store probe drives it: `inspect` before it writes anything, `establish` before it reports the store as ready, and then `renew`.
// A broker starts undecided. `#accept` makes it the owner (`#verified` is set), and `#refuse` or `#awaitBrokers` refuses it (`#refusal` is
// set). A later check can change that either way.

import { randomId } from '../../../base/random.ts'
import { hasKnownBackup, isBrokerActive, ordinaryBrokers } from '../../../core/metadata/cluster-image.ts'
import {
  type ClaimConfirmation,
  type ClaimProposal,
  isStorePinned,
  ownershipOf,
} from '../../../core/metadata/object-storage/decide-store-ownership.ts'
import {
  type Claim,
  type ClaimPlan,
  claimName,
  claimsDirectory,
  matchSites,
  parseClaimName,
  planClaim,
  rivalClaims,
  type SiteMatch,
} from '../../../core/object-storage/claims.ts'
import { claimObjectStore, describeBrokerSite } from '../../../formats/protocol/peer/object-store.ts'
import {
  BackupCatalog,
  DELETION_MARK_NAME,
  isPublished,
} from '../../../io/object-storage/backups/backup-catalog.ts'
import {
  listObjects,
  type ObjectStore,
  unavailableError,
} from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import {
  type BrokerSite,
  type ClaimKind,
  highestGeneration,
  type StoreOwnership,
} from '../../../model/object-storage/store-ownership.ts'
import type { NodeFinding } from '../../../model/problems.ts'
import type { FeatureContext } from '../../feature/broker-feature.ts'
import type { StoreGate } from '../reads/object-stores.ts'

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
type Refusal = Pick<NodeFinding, 'message' | 'advice' | 'command'>

type AllowedPlan = Extract<ClaimPlan, { readonly refusal: null }>

export interface Inspection {
  readonly listing: ClaimListing
  readonly plan: AllowedPlan
}

export class PrefixOwnership implements StoreGate {
  readonly #context: FeatureContext
  readonly #store: ObjectStore
  readonly #site: () => Promise<BrokerSite>
  readonly #onRival: () => void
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

  /**
   * @param store the store without the gate, since this class is the gate
   * @param onRival called when the gate has seen a rival
   */
  constructor(
    context: FeatureContext,
    store: ObjectStore,
    site: () => Promise<BrokerSite>,
    onRival: () => void,
  ) {
    this.#context = context
    this.#store = store
    this.#site = site
    this.#onRival = onRival
    this.#chain = new ClaimChain(context, store)
  }

  /** null if the cluster is the owner, and also while that is undecided. */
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
    const { image, settings } = this.#context
    const { waitingSince } = ownershipOf(image())
    if (waitingSince === null) return null
    const waitedMs = this.#wait?.since === waitingSince ? this.#nowMs - this.#wait.startedAtMs : 0
    return Math.max(0, settings.remote.claimWaitMs - waitedMs)
  }

  /** Lists the claims and plans this cluster's next one, without writing. If it may not claim, this sets `refusal` and gives null. */
  async inspect(): Promise<Inspection | null> {
    const listing = await this.#chain.list()
    const { ownership, rivals } = listing
    // A tentative claim may become firm once this broker has been the owner throughout the current wait of deletions.
    const hasWaited = this.isOwner && this.#wait?.since === ownership.waitingSince && this.waitLeftMs === 0
    const absent = this.#absentClaimants(listing)
    // The cluster gives way to a firm rival whatever the sites are, so it does not ask the other brokers for theirs.
    const match = rivals.some(({ isFirm }) => isFirm) ? 'copy' : await this.#match(listing)
    // A cluster is *settled* if it was restarted in place and no deletions wait. Rivals refuse it (`outbid`), unless they are all tentative
    // and it is settled and has claimed before. The match `copy` refuses it too. Otherwise its claim is firm if it is settled or
    // `hasWaited`, and else tentative. With the match `replaced`, the plan also keeps the objects that the metadata does not name.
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
      !sites.some(({ brokerId }) => brokerId === this.#context.nodeId) ||
      (waitingSince !== null && plan.kind === 'firm') ||
      (generation <= this.#changedAtGeneration && this.#nowMs >= this.#claimedAtMs + pauseMs)
    const after = isDue ? await this.#claim(inspection) : listing
    if (after.rivals.length > 0) this.#onRival()
    else if (after.atMs <= this.#claimedAtMs) await this.#chain.deleteOldClaims(after).catch(ignoreStoreError)
  }

  /**
   * Claims the prefix on an operator's order, whoever owns it. `unknownObjects` is what becomes of objects that the metadata does not name.
   * @throws VltavaError REMOTE_STORAGE_UNAVAILABLE if another cluster claims at the same moment
   */
  async takeOver(unknownObjects: 'keep' | 'delete'): Promise<void> {
    const { image, environment } = this.#context
    const request: ClaimRequest = { kind: 'takeover', site: await this.#site(), unknownObjects }
    // A chain of its own, because the probe may be making a claim too.
    const chain = new ClaimChain(this.#context, this.#store)
    const after = await chain.claim(await chain.list(), request)
    // `keepId` is set in the metadata while unknown objects are spared. If it contradicts the request, this claim has not taken effect.
    const keepsUnknown = ownershipOf(image()).keepId !== null
    if (after.rivals.length > 0 || keepsUnknown !== (unknownObjects === 'keep'))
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
    if (this.#isOwnKey(key)) this.#changedAtGeneration = highestGeneration(ownershipOf(this.#context.image()))
  }

  /**
   * Whether local records may be deleted because the store has them. That needs ownership, because another owner could delete their
   * objects.
   */
  async mayDelete(): Promise<boolean> {
    if (this.waitLeftMs !== null) return false
    const admitted = this.admit('delete', `${this.#context.image().clusterId}/`).then(() => true)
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
    this.#onRival()
    throw this.#error("this cluster's claim is no longer the latest. Another cluster may have taken over.")
  }

  /**
   * Compares the brokers' sites with those in the claims. `restarted`: the same directory, location and boot. `moved`: the same directory
   * elsewhere or after a reboot. `replaced`: another directory at the same location. `copy`: neither is the same. The best match counts.
   */
  async #match({ ownership, claims }: ClaimListing): Promise<SiteMatch> {
    const { nodeId, image } = this.#context
    // The store is *pinned* while the cluster has a backup, a tiered topic, or a partition with objects there.
    const isUnused = claims.length === 0 && !isStorePinned(image())
    if (this.isOwner || ownership.generation === 0 || isUnused) return 'restarted'
    const own = new Map([[nodeId, await this.#site()]])
    if (matchSites(ownership, own) === 'restarted') return 'restarted'
    const { sites, silent } = await readPeerSites(this.#context)
    const match = matchSites(ownership, new Map([...sites, ...own]))
    // Both of these results have lasting effects, so they need the response of every active broker.
    if ((match === 'copy' || match === 'replaced') && silent.length > 0)
      throw this.#error(`broker ${silent[0]} has not yet confirmed that this cluster owns it.`)
    return match
  }

  /** The brokers that are down, and whose sites could show that this cluster is no copy. */
  #absentClaimants({ ownership }: ClaimListing): NodeId[] {
    const { brokers } = this.#context.image()
    return ownership.sites
      .map(({ brokerId }) => brokerId)
      .filter((brokerId) => brokers.has(brokerId) && !isBrokerActive(brokers.get(brokerId)))
      .sort((a, b) => a - b)
  }

  async #hasUnknownBackup(): Promise<boolean> {
    const { environment, image, freshImage } = this.#context
    if (image().objectStoreId === null) return false
    const files = await new BackupCatalog(this.#store, environment.cpu).files(image().clusterId!)
    const published = [...files].filter(([, names]) => isPublished(names))
    if (published.every(([backupId]) => hasKnownBackup(image(), backupId))) return false
    const fresh = await freshImage()
    return published.some(([backupId]) => !hasKnownBackup(fresh, backupId))
  }

  /** True after a rival or a lost claim. Otherwise only a process that is not the owner yet claims, within RESTART_CLAIMS_MAX. */
  async #needsClaim({ claims, rivals, ownership, isClaimMissing }: ClaimListing): Promise<boolean> {
    const { nodeId } = this.#context
    if (rivals.length > 0 || isClaimMissing) return true
    if (this.isOwner) return false
    const isInPlace = matchSites(ownership, new Map([[nodeId, await this.#site()]])) === 'restarted'
    return !isInPlace || claims.length <= RESTART_CLAIMS_MAX
  }

  async #claim({ listing, plan }: Inspection): Promise<ClaimListing> {
    const site = await this.#site()
    const unknownObjects = plan.keepsUnknown ? 'keep' : 'unchanged'
    const after = await this.#chain.claim(listing, { kind: plan.kind, site, unknownObjects })
    this.#claimedAtMs = this.#nowMs
    return after
  }

  #accept(listing: ClaimListing): void {
    const { environment, settings } = this.#context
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
    return `${this.#store.url}/${this.#context.image().clusterId}`
  }

  #isOwnKey(key: string): boolean {
    return key.startsWith(`${this.#context.image().clusterId}/`)
  }

  #error(problem: string): VltavaError {
    return unavailableError(this.#store.url, problem)
  }

  get #nowMs(): number {
    return this.#context.environment.clock.monotonicMs()
  }
}

/** The error can be ignored here, because the store probe reports a store that fails, or that refuses deletions. */
function ignoreStoreError(error: unknown): undefined {
  if (!(error instanceof VltavaError)) throw error
}

const REQUEST_TIMEOUT_MS = 20_000
const TOKEN_BYTES = 12
/** The content of a claim's object. It is not empty, because some stores take an empty object for a directory. */
const PLACEHOLDER = Uint8Array.of(0x0a)

interface ClaimListing {
  /** Oldest first. */
  readonly claims: readonly Claim[]
  readonly rivals: readonly Claim[]
  /** The metadata by which the rivals were found. */
  readonly ownership: StoreOwnership
  /** Whether the store lacks the cluster's last claim, and has no later one. */
  readonly isClaimMissing: boolean
  /** The monotonic time before the request. */
  readonly atMs: number
}

interface ClaimRequest extends Pick<ClaimConfirmation, 'site' | 'unknownObjects'> {
  readonly kind: ClaimKind
}

/**
 * Reads and extends the chain of claims. The name of a claim has its generation and a random token, which the metadata records too. A claim
 * takes four steps, whose order matters:
 *
 * 1. Commit its token, so that the object is recognized after a crash or a late write.
 * 2. Write its object.
 * 3. List the claims. Of two clusters that get here at once, at least one sees the other.
 * 4. Commit that there was no rival.
 *
 * A claim is firm or tentative. A tentative claim allows no deletions in the store, so that another cluster has time to object, and a firm
 * claim follows it. In the metadata, `waitingSince` is set during that wait, and `pending` lists the claims between steps 1 and 4.
 */
class ClaimChain {
  readonly #context: FeatureContext
  readonly #store: ObjectStore
  /**
   * The claim in progress. It is kept after a failure, so that a retry does not add another claim. It is never stored, because a copy of
   * this broker must not finish it too.
   */
  #unfinished: ClaimProposal | null = null

  constructor(context: FeatureContext, store: ObjectStore) {
    this.#context = context
    this.#store = store
  }

  /**
   * Lists the claims in the store, and finds the rivals among them. Needs the controller only if a claim is unknown to this broker's
   * metadata.
   */
  async list(): Promise<ClaimListing> {
    const { image, freshImage, environment } = this.#context
    const atMs = environment.clock.monotonicMs()
    const { generation } = ownershipOf(image())
    const directory = this.#directory
    const claims: Claim[] = []
    for await (const { key } of listObjects(this.#store, directory)) {
      const claim = parseClaimName(key.slice(directory.length))
      if (claim !== null) claims.push(claim)
    }
    claims.sort((a, b) => a.generation - b.generation)
    let ownership = ownershipOf(image())
    if (rivalClaims(claims, ownership).length > 0) ownership = ownershipOf(await freshImage())
    const isClaimMissing = (claims.at(-1)?.generation ?? 0) < generation
    return { claims, rivals: rivalClaims(claims, ownership), ownership, isClaimMissing, atMs }
  }

  /**
   * Writes a claim whose generation is higher than `above`, the highest generation in the store when the claim was proposed. Resolves to
   * the listing after the write, which has rivals only if the claim has failed. A rival up to `above` is outbid, and does not count.
   * @throws VltavaError if the store or the controller fails
   */
  async claim(before: ClaimListing, { kind, ...request }: ClaimRequest): Promise<ClaimListing> {
    const proposal = this.#proposalFor(before, kind)
    const { token, above } = proposal
    const proposed = (await this.#commit(proposal)).pending.find((each) => each.token === token)
    if (proposed === undefined) throw overtakenError()
    const { generation } = proposed
    const name = claimName({ generation, token, isFirm: proposed.kind !== 'tentative' })
    if (!before.claims.some((each) => claimName(each) === name))
      await this.#store.put(this.#directory + name, PLACEHOLDER)
    const after = await this.list()
    const rivals = after.rivals.filter((rival) => rival.generation > above)
    if (rivals.length > 0) return { ...after, rivals }
    const { nodeId: brokerId } = this.#context
    const ownership = await this.#commit({ type: 'confirm', token, generation, brokerId, ...request })
    this.#unfinished = null
    if (ownership.generation < generation) throw overtakenError()
    return { ...after, rivals, ownership, isClaimMissing: false }
  }

  /**
   * Deletes the claims before the last firm one, unless deletions wait. It deletes the oldest first, because a bucket's retention period
   * ends in that order.
   */
  async deleteOldClaims({ claims }: ClaimListing): Promise<void> {
    const { generation, waitingSince } = ownershipOf(this.#context.image())
    if (waitingSince !== null) return
    for (const claim of claims)
      if (claim.generation < generation) await this.#store.delete(this.#directory + claimName(claim))
  }

  /** Resumes the unfinished claim if it has the same kind, is still pending, and no rival is above it. Otherwise begins a new one. */
  #proposalFor({ claims, rivals, ownership }: ClaimListing, kind: ClaimKind): ClaimProposal {
    const unfinished = this.#unfinished
    const { waitingSince, pending } = ownership
    if (
      unfinished?.kind === kind &&
      pending.some(({ token }) => token === unfinished.token) &&
      rivals.every(({ generation }) => generation <= unfinished.above)
    )
      return unfinished
    const above = claims.at(-1)?.generation ?? 0
    this.#unfinished = {
      type: 'propose',
      token: randomId(this.#context.environment.random, TOKEN_BYTES),
      kind,
      above,
      waitingSince,
    }
    return this.#unfinished
  }

  async #commit(change: ClaimProposal | ClaimConfirmation): Promise<StoreOwnership> {
    const { controllerChannel, whenApplied, image, nodeId } = this.#context
    const timeoutMs = REQUEST_TIMEOUT_MS
    const { metadataOffset } = await controllerChannel.request(claimObjectStore, { change }, { timeoutMs })
    if (image().metadataOffset < metadataOffset) await whenApplied(metadataOffset, timeoutMs)
    if (image().metadataOffset >= metadataOffset) return ownershipOf(image())
    throw new VltavaError('REQUEST_TIMED_OUT', `Broker ${nodeId} has not applied the latest metadata yet.`)
  }

  get #directory(): string {
    return claimsDirectory(this.#context.image().clusterId!)
  }
}

function overtakenError(): VltavaError {
  return new VltavaError('REQUEST_TIMED_OUT', 'Another broker claimed the object store at the same time.')
}

const PEER_TIMEOUT = { timeoutMs: 5_000 } as const

/**
 * A broker's site identifies the data directory, the host and address, and the boot of the machine. It helps to tell a cluster from one
 * that was started from copies of its disks.
 */
export async function readBrokerSite({
  environment,
  directory: { path },
  identity,
}: FeatureContext): Promise<BrokerSite> {
  const { fileSystem, process, cpu } = environment
  const directory = (await fileSystem?.identify?.(path)) ?? { inode: '', createdAt: '' }
  const location = cpu.crc32c(
    new TextEncoder().encode(JSON.stringify([process.hostName, path, identity.url])),
  )
  return { ...directory, location: location.toString(16), bootId: process.identity.bootId }
}

/** The sites of the other active brokers. Those that do not respond are left out. */
export async function readPeerSites({
  nodeId,
  image,
  peers,
}: FeatureContext): Promise<{ sites: ReadonlyMap<NodeId, BrokerSite>; silent: readonly NodeId[] }> {
  const others = ordinaryBrokers(image()).filter((peer) => peer.brokerId !== nodeId && isBrokerActive(peer))
  const sites = new Map<NodeId, BrokerSite>()
  const requests = others.map(async ({ brokerId }) => {
    try {
      sites.set(brokerId, (await peers.toBroker(brokerId, describeBrokerSite, {}, PEER_TIMEOUT)).body.site)
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
    }
  })
  await Promise.all(requests)
  return { sites, silent: others.map(({ brokerId }) => brokerId).filter((id) => !sites.has(id)) }
}
