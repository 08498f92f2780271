// Decides whether this broker may rely on its object store. Four things must hold:
// 1. The broker can write, read and list an object. A store that refuses to delete it is still usable.
// 2. Every active broker sees an object that this one has just written. Equal URLs prove nothing: think of file:// on two machines.
// 3. The store has the marker object that the metadata names. A changed URL or an unmounted directory lacks it; a full copy has it.
// 4. The cluster owns its prefix there, which it shows with objects called claims. A copy of its data directories does not own it.
//
// To bind a store is to write a marker there and commit its id. Once the cluster has backups or tiered topics, its store is pinned, and no
// other can be bound.
//
// Each claim has a higher *generation* than the last. If it is in doubt whether the cluster is a copy, its claim is *tentative*: deletions
// wait so that another cluster can object, and then a *firm* claim follows. In the metadata, `waitingSince` is set during that wait.

import { AssertionError } from '../../../base/assert.ts'
import { NEVER, type TaskLoop, type TaskRun } from '../../../base/async/task-scope.ts'
import { settledWithin } from '../../../base/async/waiting.ts'
import { equalBytes, toBase64Url } from '../../../base/bytes.ts'
import { messageWithCauses } from '../../../base/errors.ts'
import { type Backoff, backoffDelayMs } from '../../../base/pacing.ts'
import { type Random, randomBytes, randomId } from '../../../base/random.ts'
import {
  type BrokerImage,
  type ClusterImage,
  isBrokerActive,
  ordinaryBrokers,
} from '../../../core/metadata/cluster-image.ts'
import { isStorePinned } from '../../../core/metadata/object-storage/decide-store-ownership.ts'
import { storeMarkerKey } from '../../../core/object-storage/object-names.ts'
import { PROBE_PROBLEM_MAX_CHARACTERS } from '../../../formats/protocol/object-store.ts'
import {
  bindObjectStore,
  describeBrokerSite,
  probeObjectStore,
} from '../../../formats/protocol/peer/object-store.ts'
import {
  ignoreRefusal,
  isRefusal,
  listObjects,
  type ObjectStore,
  unavailableError,
} from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { BrokerEpoch, NodeId } from '../../../model/ids.ts'
import type { BrokerSite } from '../../../model/object-storage/store-ownership.ts'
import type { AuthorizingRouter } from '../../../security/acl/native-policy.ts'
import type { FeatureContext } from '../../feature/broker-feature.ts'
import type { ObjectStores } from '../reads/object-stores.ts'
import { type Inspection, PrefixOwnership, readBrokerSite } from './prefix-ownership.ts'

/** The time between two checks, or rounds. While all is well, a check costs two requests to the store. */
const CHECK_INTERVAL_MS = 30_000
const BACKOFF: Backoff = { baseMs: 250, maxMs: 10_000 }
const REQUEST_TIMEOUT_MS = 20_000
/** How long a request waits for a check. It is below the timeouts of clients, so that they get the reason. */
const READY_WAIT_MS = 5_000
/** Between attempts to delete the test objects that the store has refused to delete. */
const CLEANUP_BACKOFF: Backoff = { baseMs: CHECK_INTERVAL_MS, maxMs: 3_600_000 }

export class StoreProbe {
  /** Makes and checks this cluster's claims, which is condition 4. A rival is a newer claim of another cluster. null without a store. */
  readonly ownership: PrefixOwnership | null = null
  readonly #context: FeatureContext
  readonly #stores: ObjectStores
  readonly #loop: TaskLoop
  #problem: string | null
  #hasPermissions = false
  #testObjects: TestObjects | null = null
  #cleanup = { attempts: 0, dueAtMs: 0 }
  /** This broker's data directory and machine, which tell a restart of the cluster from a copy. */
  #site: BrokerSite | null = null
  /**
   * The brokers that saw this broker's test object, with their broker epochs. A restart can change a broker's store, and changes its epoch.
   */
  readonly #confirmedPeers = new Map<NodeId, BrokerEpoch>()
  /**
   * The id of the marker that this broker is binding. It is kept until the controller responds, so that each retry does not leave another
   * marker.
   */
  #proposedStoreId: string | null = null
  /** This and `#seenClaim` are the metadata for which `onImage` last started a check. */
  #seen: Pick<ClusterImage, 'brokers' | 'objectStoreId'> | null = null
  #seenClaim: string | null = null
  #round: Promise<unknown> | null = null
  #hasFailed = false

  constructor(context: FeatureContext, stores: ObjectStores) {
    this.#context = context
    this.#stores = stores
    this.#loop = context.tasks.whenWoken(
      { name: 'object-store-check', onError: { retry: Error, backoff: BACKOFF } },
      (run) => this.#runRound(run),
    )
    const { own, ungated } = stores
    if (ungated !== null) {
      this.ownership = new PrefixOwnership(
        context,
        ungated,
        () => this.#readSite(),
        () => this.#loop.wake(),
      )
      // From now on, `ownership` must admit every write and deletion in `own`, this broker's store. `ungated` is that store without the
      // check.
      stores.setGate(this.ownership)
    }
    this.#problem =
      own === null
        ? `Broker ${context.nodeId} has no object store. Set remote.storage.url on every broker.`
        : `Broker ${context.nodeId} has not finished checking the object store ${own.url}.`
  }

  /** Why nothing may be uploaded or deleted; null if the store is ready. */
  get problem(): string | null {
    return this.#problem
  }

  /** Whether a check has found the problem. False in a cluster that needs no store, and until the first check ends. */
  get hasFailed(): boolean {
    return this.#hasFailed
  }

  /** The store's response, if it refuses to delete a test object. */
  get deletionRefusal(): string | null {
    return this.#testObjects?.refusal ?? null
  }

  /** Checks again if there is a problem. @throws VltavaError INVALID_CONFIG without a store; REMOTE_STORAGE_UNAVAILABLE */
  async requireReady(): Promise<void> {
    if (this.#problem === null) return
    if (this.#round === null) this.#loop.runNow()
    if (this.#round !== null && !this.#context.tasks.isStopped)
      await settledWithin(this.#context.environment.clock, [this.#round], READY_WAIT_MS)
    if (this.#problem !== null)
      throw new VltavaError(
        this.#stores.own === null ? 'INVALID_CONFIG' : 'REMOTE_STORAGE_UNAVAILABLE',
        this.#problem,
      )
  }

  /** The first check starts here, once the broker is active. So a store that is down never delays a start. */
  onImage(): void {
    if (this.#stores.own === null) {
      this.#checkMissingUrl()
      return
    }
    const { brokers, objectStoreId, storeOwnership } = this.#context.image()
    // A new claim of another broker needs a check only if this broker is not the owner yet, or if deletions start or stop waiting.
    const claim = `${storeOwnership?.waitingSince} ${this.ownership?.isOwner || storeOwnership?.generation}`
    const isSame = brokers === this.#seen?.brokers && objectStoreId === this.#seen.objectStoreId
    if (isSame && claim === this.#seenClaim) return
    this.#seen = { brokers, objectStoreId }
    this.#seenClaim = claim
    this.#loop.runNow()
  }

  addHandlers(router: AuthorizingRouter): void {
    router.handle(probeObjectStore, async ({ body }) => {
      const problem = await this.#lookFor(body.key).catch(messageWithCauses)
      return { body: { problem: problem?.slice(0, PROBE_PROBLEM_MAX_CHARACTERS) ?? null } }
    })
    router.handle(describeBrokerSite, async () => ({ body: { site: await this.#readSite() } }))
  }

  /** @throws VltavaError REMOTE_STORAGE_UNAVAILABLE if the URL names another store than that of the metadata */
  async requireRightStore(store: ObjectStore): Promise<void> {
    if (isStorePinned(this.#context.image())) await this.#requireMarker(store)
  }

  async #readSite(): Promise<BrokerSite> {
    this.#site ??= await readBrokerSite(this.#context)
    return this.#site
  }

  /**
   * Reports a failure if this broker has no remote.storage.url although the store is pinned. If every broker has lost the setting, no other
   * broker can report it.
   */
  #checkMissingUrl(): void {
    const lacksUrl = isStorePinned(this.#context.image())
    if (lacksUrl && !this.#hasFailed)
      this.#context.environment.log.warn('object-store-unusable', { reason: this.#problem })
    this.#hasFailed = lacksUrl
  }

  async #lookFor(key: string): Promise<string | null> {
    const { own } = this.#stores
    if (own === null) return 'It has no remote.storage.url. Set it on every broker.'
    if ((await own.head(key)) !== null) return null
    return `Its ${own.url} is a different store. Give every broker the same bucket and prefix, or a directory that all of them share.`
  }

  /**
   * Runs one check, and then renews the claim. Resolves to the time until the next check. The check uses `ungated`, which is the store
   * without the guard that lets only the owner change it.
   */
  async #runRound(run: TaskRun): Promise<number> {
    const { image, nodeId, brokerEpoch } = this.#context
    const { ungated } = this.#stores
    const self = image().brokers.get(nodeId)
    // Until the image shows its current registration as active, the broker may still be replaying old metadata.
    const isActive = isBrokerActive(self) && self?.brokerEpoch === brokerEpoch()
    if (ungated === null || this.ownership === null || !isActive) {
      run.skip()
      return NEVER
    }
    const { ownership } = this
    const round = this.#check(ungated, ownership).then(
      (inspection) => {
        const { refusal } = ownership
        this.#finishRound(inspection === null ? `${refusal?.message}. ${refusal?.advice}` : null)
        return inspection
      },
      (error: unknown) => {
        // Another cluster cannot object while the store is down, so the wait of deletions begins again.
        ownership.restartWait()
        this.#finishRound(messageWithCauses(error))
        throw error
      },
    )
    this.#round = round
    const inspection = await round
    if (inspection === null || this.#context.tasks.isStopped) return CHECK_INTERVAL_MS
    await ownership.renew(inspection)
    await this.#retryCleanup()
    // After a tentative claim, deletions wait for `waitLeftMs` so that another cluster can object. If that wait ends before the next
    // regular check, check when it ends, because a firm claim is due then.
    return Math.ceil(Math.max(BACKOFF.baseMs, Math.min(CHECK_INTERVAL_MS, ownership.waitLeftMs ?? NEVER)))
  }

  /** While the store refuses to delete test objects, this warns once, and then tries again at growing intervals. */
  async #retryCleanup(): Promise<void> {
    const nowMs = this.#context.environment.clock.monotonicMs()
    if (this.deletionRefusal === null) this.#cleanup = { attempts: 0, dueAtMs: 0 }
    if (this.deletionRefusal === null || nowMs < this.#cleanup.dueAtMs) return
    const attempts = this.#cleanup.attempts + 1
    this.#cleanup = { attempts, dueAtMs: nowMs + backoffDelayMs(CLEANUP_BACKOFF, attempts) }
    if (attempts > 1) await this.#testObjects?.deleteAll()
    else this.#context.environment.log.warn('object-store-refuses-deletes', { reason: this.deletionRefusal })
  }

  #finishRound(problem: string | null): void {
    this.#round = null
    if (this.#context.tasks.isStopped) return
    const { log } = this.#context.environment
    if (problem !== this.#problem) {
      if (problem === null) log.info('object-store-ready', { url: this.#stores.own?.url })
      else
        log.warn(this.ownership?.refusal ? 'object-store-not-owned' : 'object-store-unusable', {
          reason: problem,
        })
    }
    this.#problem = problem
    this.#hasFailed = problem !== null
  }

  /**
   * Checks the four conditions, and throws if one of the first three fails. Resolves to what it found of the claims, or to null if another
   * cluster owns the prefix.
   */
  async #check(store: ObjectStore, ownership: PrefixOwnership): Promise<Inspection | null> {
    // The marker and the claims come first, so that nothing is written to a wrong store, or by a copy.
    const isPinned = isStorePinned(this.#context.image())
    if (isPinned) await this.#requireMarker(store)
    // `inspect` only reads the claims. `establish`, below, writes one if that is needed.
    const inspection = await ownership.inspect().catch(async (error: unknown) => {
      // A directory store does not exist before its first write.
      if (isPinned || ownership.isOwner || ownership.refusal !== null || error instanceof AssertionError)
        throw error
      await this.#checkAccess(store)
      return await ownership.inspect()
    })
    if (inspection === null) return null
    try {
      await this.#checkAccess(store)
      if (!isPinned) await this.#bindUnlessBound(store)
      return await ownership.establish(inspection)
    } catch (error) {
      // `inspect` has found no objection, so an earlier refusal must not hide this failure.
      ownership.forgetRefusal()
      throw error
    }
  }

  async #bindUnlessBound(store: ObjectStore): Promise<void> {
    const { objectStoreId } = this.#context.image()
    if (objectStoreId !== null) {
      if (await this.#hasMarker(store, objectStoreId)) return
      // The store may have changed since the other brokers confirmed it.
      await this.#checkAccess(store)
    }
    await this.#bind(store, objectStoreId)
    await this.#requireMarker(store)
  }

  /** Checks this broker's permissions, and that the other brokers see the same store. It makes no request once both are confirmed. */
  async #checkAccess(store: ObjectStore): Promise<void> {
    const { nodeId, image } = this.#context
    const { brokers, clusterId } = image()
    for (const [id, epoch] of this.#confirmedPeers)
      if (brokers.get(id)?.brokerEpoch !== epoch) this.#confirmedPeers.delete(id)
    // The ordinary brokers exclude standbys, the nodes that copy the whole cluster but lead nothing.
    const peers = ordinaryBrokers({ brokers }).filter(
      (peer) => peer.brokerId !== nodeId && isBrokerActive(peer) && !this.#confirmedPeers.has(peer.brokerId),
    )
    if (this.#hasPermissions && peers.length === 0) return
    const { random } = this.#context.environment
    this.#testObjects ??= new TestObjects(store, `${clusterId}/probes/broker-${nodeId}/`, random)
    const objects = this.#testObjects
    try {
      const key = await objects.write()
      const problems = await Promise.all(peers.map((peer) => this.#ask(peer, key)))
      await objects.deleteAll()
      this.#hasPermissions = true
      const problem = problems.find((one) => one !== null)
      if (problem !== undefined) throw unavailableError(store.url, problem)
    } catch (error) {
      if (error instanceof AssertionError) throw error
      throw new VltavaError('REMOTE_STORAGE_UNAVAILABLE', objects.withoutNames(messageWithCauses(error)))
    }
  }

  async #ask({ brokerId, brokerEpoch }: BrokerImage, key: string): Promise<string | null> {
    try {
      const timeout = { timeoutMs: REQUEST_TIMEOUT_MS }
      const { body } = await this.#context.peers.toBroker(brokerId, probeObjectStore, { key }, timeout)
      if (body.problem !== null) return `broker ${brokerId} does not see it. ${body.problem}`
      this.#confirmedPeers.set(brokerId, brokerEpoch)
      return null
    } catch (error) {
      if (error instanceof AssertionError) throw error
      return `broker ${brokerId} has not confirmed that it sees this store. ${messageWithCauses(error)}`
    }
  }

  async #bind(store: ObjectStore, previousStoreId: string | null): Promise<void> {
    const { controllerChannel, whenApplied } = this.#context
    this.#proposedStoreId ??= randomId(this.#context.environment.random)
    const storeId = this.#proposedStoreId
    await store.put(this.#markerKey(storeId), new Uint8Array(0))
    const bound = await controllerChannel.request(
      bindObjectStore,
      { storeId, previousStoreId },
      { timeoutMs: REQUEST_TIMEOUT_MS },
    )
    this.#proposedStoreId = null
    // Another id has replaced the previous one, so not even a delayed request can bind this marker.
    if (bound.storeId !== storeId && bound.storeId !== previousStoreId)
      await store.delete(this.#markerKey(storeId)).catch(ignoreRefusal)
    if (!this.#context.tasks.isStopped) await whenApplied(bound.metadataOffset, REQUEST_TIMEOUT_MS)
  }

  /** A missing marker also voids the confirmations of the other brokers, so that `#checkAccess` asks them again. */
  async #hasMarker(store: ObjectStore, storeId: string): Promise<boolean> {
    if (storeId === this.#proposedStoreId) this.#proposedStoreId = null
    if ((await store.head(this.#markerKey(storeId))) !== null) return true
    this.#confirmedPeers.clear()
    return false
  }

  async #requireMarker(store: ObjectStore): Promise<void> {
    const { objectStoreId } = this.#context.image()
    if (objectStoreId === null) throw unavailableError(store.url, 'the metadata does not name it yet.')
    if (await this.#hasMarker(store, objectStoreId)) return
    throw unavailableError(
      store.url,
      `it is not the store of this cluster, because it lacks ${this.#markerKey(objectStoreId)}. Correct remote.storage.url, mount the directory, or copy all objects of the previous store to it.`,
    )
  }

  #markerKey(storeId: string): string {
    return storeMarkerKey(this.#context.image().clusterId!, storeId)
  }
}

const TEST_OBJECT_BYTES = 16
/** If this number of test objects cannot be deleted, the broker reuses one instead of writing another. */
const LEFTOVERS_MAX = 2

/**
 * The objects with which a broker tests its store. A bucket may forbid deletions, as those for backups often do. That is no reason not to
 * use it, but its test objects must not pile up.
 */
class TestObjects {
  readonly #store: ObjectStore
  readonly #directory: string
  readonly #random: Random
  /** The keys that may exist. */
  readonly #keys = new Set<string>()
  #hasListed = false
  #hasCheckedReads = false
  #refusal: string | null = null

  constructor(store: ObjectStore, directory: string, random: Random) {
    this.#store = store
    this.#directory = directory
    this.#random = random
  }

  /** The store's response, if it refused the last deletion. */
  get refusal(): string | null {
    return this.#refusal
  }

  /**
   * Deletes the earlier test objects, writes a new one, and resolves to its key. If too many could not be deleted, it resolves to the key
   * of one of those instead.
   */
  async write(): Promise<string> {
    // Ignore a failed first listing: a store in a local directory does not exist before its first write. Any other failure comes again
    // below.
    if (!this.#hasListed) await this.#list().catch(() => {})
    await this.deleteAll()
    if (this.#keys.size >= LEFTOVERS_MAX) await this.#list()
    if (this.#keys.size >= LEFTOVERS_MAX) return await this.#reuse([...this.#keys][0]!)
    const bytes = randomBytes(this.#random, TEST_OBJECT_BYTES)
    const key = this.#directory + toBase64Url(bytes)
    await this.#store.put(key, bytes)
    this.#keys.add(key)
    if (!this.#hasCheckedReads) await this.#checkReads(key, bytes)
    return key
  }

  /** Rejects if the store fails, but not if it refuses. */
  async deleteAll(): Promise<void> {
    let refusal: string | null = null
    for (const key of [...this.#keys]) {
      try {
        await this.#store.delete(key)
        this.#keys.delete(key)
      } catch (error) {
        if (!isRefusal(error)) throw error
        refusal = this.withoutNames(error.message)
      }
    }
    this.#refusal = refusal
  }

  /** Removes the random names of test objects from a message, so that a lasting problem keeps its text and is logged once. */
  withoutNames(text: string): string {
    return text.replaceAll(new RegExp(`${this.#directory}[\\w-]+`, 'g'), 'a test object')
  }

  /** Also finds the objects that earlier runs of this broker left behind. */
  async #list(): Promise<void> {
    const keys: string[] = []
    for await (const { key } of listObjects(this.#store, this.#directory)) keys.push(key)
    this.#keys.clear()
    for (const key of keys) this.#keys.add(key)
    this.#hasListed = true
  }

  async #reuse(key: string): Promise<string> {
    if ((await this.#store.head(key)) !== null) return key
    throw this.#inconsistencyError('return what it lists')
  }

  async #checkReads(key: string, bytes: Uint8Array): Promise<void> {
    const read = await this.#store.get(key, { position: 1, length: bytes.length - 2 })
    if (read === null || !equalBytes(read, bytes.subarray(1, -1)))
      throw this.#inconsistencyError('return what was just written')
    await this.#list()
    if (!this.#keys.has(key)) {
      this.#keys.add(key)
      throw this.#inconsistencyError('list what was just written')
    }
    this.#hasCheckedReads = true
  }

  #inconsistencyError(failure: string): Error {
    return unavailableError(this.#store.url, `it does not ${failure}. Use a strongly consistent store.`)
  }
}
