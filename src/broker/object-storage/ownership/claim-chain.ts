// A cluster and a copy of it have the same id, and so the same prefix in the object store. To decide which may write there, a cluster
// stores claims: objects whose names have a growing generation and a random token. Its metadata records them too, so a newer claim that the
// metadata does not know is that of a rival (ADR 70).
//
// This file reads and extends the chain of claims. A claim takes four steps, whose order matters:
//
// 1. Commit its token, so that the object is recognized after a crash or a late write.
// 2. Write its object.
// 3. List the claims. Of two clusters that get here at once, at least one sees the other.
// 4. Commit that there was no rival.
//
// A claim is firm or tentative. A tentative claim allows no deletions in the store, so that another cluster has time to object, and a firm
// claim follows it. In the metadata, `waitingSince` is set during that wait, and `pending` lists the claims between steps 1 and 4.
import { randomId } from '../../../base/random.ts'
import {
  type ClaimConfirmation,
  type ClaimProposal,
  ownershipOf,
} from '../../../core/metadata/object-storage/decide-store-ownership.ts'
import {
  type Claim,
  claimName,
  claimsDirectory,
  parseClaimName,
  rivalClaims,
} from '../../../core/object-storage/claims.ts'
import { claimObjectStore } from '../../../formats/protocol/object-storage/store-ownership.ts'
import { listObjects, type ObjectStore } from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { ClaimKind, StoreOwnership } from '../../../model/object-storage/store-ownership.ts'
import type { FeatureContext } from '../../feature/broker-feature.ts'

const REQUEST_TIMEOUT_MS = 20_000
const TOKEN_BYTES = 12
/** The content of a claim's object. It is not empty, because some stores take an empty object for a directory. */
const PLACEHOLDER = Uint8Array.of(0x0a)

export interface ClaimContext
  extends Pick<FeatureContext, 'nodeId' | 'image' | 'freshImage' | 'whenApplied' | 'controllerChannel'> {
  readonly environment: Pick<FeatureContext['environment'], 'clock' | 'cpu' | 'random' | 'log'>
}

export interface ClaimListing {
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

export interface ClaimRequest extends Pick<ClaimConfirmation, 'site' | 'unknownObjects'> {
  readonly kind: ClaimKind
}

export class ClaimChain {
  readonly #context: ClaimContext
  readonly #store: ObjectStore
  /**
   * The claim in progress. It is kept after a failure, so that a retry does not add another claim. It is never stored, because a copy of
   * this broker must not finish it too.
   */
  #unfinished: ClaimProposal | null = null

  constructor(context: ClaimContext, store: ObjectStore) {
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
