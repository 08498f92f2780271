// Decides whether this broker may rely on its object store. Three things must hold:
// 1. The broker can write, read, list and delete an object.
// 2. Every active broker sees an object that this one has just written. Equal URLs prove nothing: think of file:// on two machines.
// 3. The store has the marker that the metadata names. A changed URL or an unmounted directory lacks it, and a full copy has it.

import { AssertionError } from '../../../base/assert.ts'
import { settledWithin } from '../../../base/async/settled-within.ts'
import type { TaskRun } from '../../../base/async/task-monitor.ts'
import { NEVER, type TaskLoop } from '../../../base/async/task-scope.ts'
import type { Backoff } from '../../../base/backoff.ts'
import { equalBytes, toBase64Url } from '../../../base/bytes.ts'
import { messageWithCauses } from '../../../base/error-causes.ts'
import type { AuthorizingRouter } from '../../../guard/acl/native-authorization.ts'
import { type BrokerImage, type ClusterImage, isBrokerActive } from '../../../metadata/cluster-image.ts'
import { isStorePinned } from '../../../metadata/tiering/decide-bind-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { BrokerEpoch, NodeId } from '../../../model/ids.ts'
import { TIERING_METADATA_VERSION } from '../../../model/metadata-format-changes.ts'
import {
  bindObjectStore,
  PROBE_PROBLEM_MAX_CHARACTERS,
  probeObjectStore,
} from '../../../protocol/tiering/object-store.ts'
import type { ObjectStore } from '../../../remote/store/object-store.ts'
import { unavailableError } from '../../../remote/store/store-checks.ts'
import type { BrokerContext } from '../../feature/broker-feature.ts'
import type { ObjectStores } from '../reads/object-stores.ts'

/** While all is well, a check costs one request. */
const CHECK_INTERVAL_MS = 30_000
const BACKOFF: Backoff = { baseMs: 250, maxMs: 10_000 }
const REQUEST_TIMEOUT_MS = 20_000
/** Below the timeouts of clients, so that they get the reason. */
const READY_WAIT_MS = 5_000
const PROBE_BYTES = 16
const LIST_PAGES_MAX = 100

export interface StoreProbeOptions extends BrokerContext {
  readonly stores: Pick<ObjectStores, 'own'>
}

export class StoreProbe {
  readonly #options: StoreProbeOptions
  readonly #loop: TaskLoop
  #problem: string | null
  #hasPermissions = false
  #undeletedKey: string | null = null
  /** The brokers that saw this one's object. A restart can change a broker's store, and changes its epoch. */
  readonly #confirmedPeers = new Map<NodeId, BrokerEpoch>()
  /** Kept until the controller responds, so that retries do not leave a marker each. */
  #proposedStoreId: string | null = null
  #seen: Pick<ClusterImage, 'brokers' | 'objectStoreId'> | null = null
  #round: Promise<void> | null = null
  #hasFailed = false

  constructor(options: StoreProbeOptions) {
    this.#options = options
    this.#loop = options.tasks.whenWoken(
      { name: 'object-store-check', onError: { retry: Error, backoff: BACKOFF } },
      (run) => this.#runRound(run),
    )
    const { own } = options.stores
    this.#problem =
      own === null
        ? `Broker ${options.nodeId} has no object store. Set remote.storage.url on every broker.`
        : `Broker ${options.nodeId} has not finished checking the object store ${own.url}.`
  }

  /** Why nothing may be uploaded or deleted; null if the store is ready. */
  get problem(): string | null {
    return this.#problem
  }

  /** Whether a check has found the problem. False in a cluster that needs no store, and until the first check ends. */
  get hasFailed(): boolean {
    return this.#hasFailed
  }

  /** Checks again if there is a problem. @throws VltavaError INVALID_CONFIG without a store; REMOTE_STORAGE_UNAVAILABLE */
  async requireReady(): Promise<void> {
    const { stores, environment } = this.#options
    if (this.#problem === null) return
    if (this.#round === null) this.#loop.runNow()
    if (this.#round !== null && !this.#options.tasks.isStopped)
      await settledWithin(environment.clock, [this.#round], READY_WAIT_MS)
    if (this.#problem !== null)
      throw new VltavaError(
        stores.own === null ? 'INVALID_CONFIG' : 'REMOTE_STORAGE_UNAVAILABLE',
        this.#problem,
      )
  }

  /** The first check starts here, once the broker is active. So a store that is down never delays a start. */
  onImage(): void {
    if (this.#options.stores.own === null) {
      this.#checkMissingUrl()
      return
    }
    const { brokers, objectStoreId } = this.#options.image()
    if (brokers === this.#seen?.brokers && objectStoreId === this.#seen.objectStoreId) return
    this.#seen = { brokers, objectStoreId }
    this.#loop.runNow()
  }

  addHandlers(router: AuthorizingRouter): void {
    router.handle(probeObjectStore, async ({ body }) => {
      const problem = await this.#lookFor(body.key).catch(messageWithCauses)
      return { body: { problem: problem?.slice(0, PROBE_PROBLEM_MAX_CHARACTERS) ?? null } }
    })
  }

  /** If every broker has lost the setting, no other broker can report it. */
  #checkMissingUrl(): void {
    const lacksUrl = isStorePinned(this.#options.image())
    if (lacksUrl && !this.#hasFailed)
      this.#options.environment.log.warn('object-store-unusable', { reason: this.#problem })
    this.#hasFailed = lacksUrl
  }

  async #lookFor(key: string): Promise<string | null> {
    const { own } = this.#options.stores
    if (own === null) return 'It has no remote.storage.url. Set it on every broker.'
    if ((await own.head(key)) !== null) return null
    return `Its ${own.url} is a different store. Give every broker the same bucket and prefix, or a directory that all of them share.`
  }

  async #runRound(run: TaskRun): Promise<number> {
    const { stores, image, nodeId, brokerEpoch } = this.#options
    const self = image().brokers.get(nodeId)
    // Before that, the broker may still be replaying old metadata.
    const isActive = isBrokerActive(self) && self?.brokerEpoch === brokerEpoch()
    if (stores.own === null || !isActive) {
      run.skip()
      return NEVER
    }
    this.#round = this.#check(stores.own).then(
      () => this.#finishRound(null),
      (error: unknown) => {
        this.#finishRound(messageWithCauses(error))
        throw error
      },
    )
    await this.#round
    return CHECK_INTERVAL_MS
  }

  #finishRound(problem: string | null): void {
    this.#round = null
    if (this.#options.tasks.isStopped) return
    const { log } = this.#options.environment
    if (problem !== this.#problem) {
      if (problem === null) log.info('object-store-ready', { url: this.#options.stores.own?.url })
      else log.warn('object-store-unusable', { reason: problem })
    }
    this.#problem = problem
    this.#hasFailed = problem !== null
  }

  async #check(store: ObjectStore): Promise<void> {
    // The marker comes first, so that nothing is written to a wrong store.
    const isPinned = isStorePinned(this.#options.image())
    if (isPinned) await this.#requireMarker(store)
    await this.#checkAccess(store)
    if (isPinned) return
    const { objectStoreId } = this.#options.image()
    if (objectStoreId !== null) {
      if (await this.#hasMarker(store, objectStoreId)) return
      // The store may have changed since the other brokers confirmed it.
      await this.#checkAccess(store)
    }
    await this.#bind(store, objectStoreId)
    await this.#requireMarker(store)
  }

  /** Makes no request unless something is unconfirmed. */
  async #checkAccess(store: ObjectStore): Promise<void> {
    const { nodeId, image } = this.#options
    const { brokers, clusterId } = image()
    for (const [id, epoch] of this.#confirmedPeers)
      if (brokers.get(id)?.brokerEpoch !== epoch) this.#confirmedPeers.delete(id)
    const peers = [...brokers.values()].filter(
      (peer) => peer.brokerId !== nodeId && isBrokerActive(peer) && !this.#confirmedPeers.has(peer.brokerId),
    )
    if (this.#hasPermissions && peers.length === 0) return
    const directory = `${clusterId}/probes/broker-${nodeId}/`
    const bytes = this.#randomBytes()
    const key = directory + toBase64Url(bytes)
    try {
      // Clean up first, or each retry would add an object if the permission to delete is missing.
      if (this.#undeletedKey !== null) await store.delete(this.#undeletedKey)
      await store.put(key, bytes)
      this.#undeletedKey = key
      if (!this.#hasPermissions) await checkReads(store, { directory, key, bytes })
      const problems = await Promise.all(peers.map((peer) => this.#ask(peer, key)))
      await store.delete(key)
      this.#undeletedKey = null
      this.#hasPermissions = true
      const problem = problems.find((one) => one !== null)
      if (problem !== undefined) throw unavailableError(store.url, problem)
    } catch (error) {
      if (error instanceof AssertionError) throw error
      // Without the random name, a lasting problem keeps its text, and is logged once.
      const text = messageWithCauses(error).replaceAll(
        new RegExp(`${directory}[\\w-]+`, 'g'),
        'a test object',
      )
      throw new VltavaError('REMOTE_STORAGE_UNAVAILABLE', text)
    }
  }

  async #ask({ brokerId, brokerEpoch, metadataVersion }: BrokerImage, key: string): Promise<string | null> {
    if (metadataVersion < TIERING_METADATA_VERSION)
      return `broker ${brokerId} runs a release without object storage. Upgrade it.`
    try {
      const timeout = { timeoutMs: REQUEST_TIMEOUT_MS }
      const { body } = await this.#options.peers.toBroker(brokerId, probeObjectStore, { key }, timeout)
      if (body.problem !== null) return `broker ${brokerId} does not see it. ${body.problem}`
      this.#confirmedPeers.set(brokerId, brokerEpoch)
      return null
    } catch (error) {
      if (error instanceof AssertionError) throw error
      return `broker ${brokerId} has not confirmed that it sees this store. ${messageWithCauses(error)}`
    }
  }

  async #bind(store: ObjectStore, previousStoreId: string | null): Promise<void> {
    const { controllerChannel, whenApplied } = this.#options
    this.#proposedStoreId ??= toBase64Url(this.#randomBytes())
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
      await store.delete(this.#markerKey(storeId))
    if (!this.#options.tasks.isStopped) await whenApplied(bound.metadataOffset, REQUEST_TIMEOUT_MS)
  }

  async #hasMarker(store: ObjectStore, storeId: string): Promise<boolean> {
    if (storeId === this.#proposedStoreId) this.#proposedStoreId = null
    if ((await store.head(this.#markerKey(storeId))) !== null) return true
    this.#confirmedPeers.clear()
    return false
  }

  async #requireMarker(store: ObjectStore): Promise<void> {
    const { objectStoreId } = this.#options.image()
    if (objectStoreId === null) throw unavailableError(store.url, 'the metadata does not name it yet.')
    if (await this.#hasMarker(store, objectStoreId)) return
    throw unavailableError(
      store.url,
      `it is not the store of this cluster, because it lacks ${this.#markerKey(objectStoreId)}. Correct remote.storage.url, mount the directory, or copy all objects of the previous store to it.`,
    )
  }

  #markerKey(storeId: string): string {
    return `${this.#options.image().clusterId}/probes/store-${storeId}`
  }

  #randomBytes(): Uint8Array {
    const bytes = new Uint8Array(PROBE_BYTES)
    this.#options.environment.random.fill(bytes)
    return bytes
  }
}

/** Also deletes the test objects that earlier runs of this broker left behind. */
async function checkReads(
  store: ObjectStore,
  { directory, key, bytes }: { readonly directory: string; readonly key: string; readonly bytes: Uint8Array },
): Promise<void> {
  const read = await store.get(key, { position: 1, length: bytes.length - 2 })
  if (read === null || !equalBytes(read, bytes.subarray(1, -1)))
    throw unavailableError(
      store.url,
      'it does not return what was just written. Use a strongly consistent store.',
    )
  let isListed = false
  let token: string | null = null
  for (let pages = 0; pages < LIST_PAGES_MAX; pages++) {
    const page = await store.list(directory, { token })
    for (const object of page.objects) {
      if (object.key === key) isListed = true
      else await store.delete(object.key)
    }
    token = page.nextToken
    if (token === null) break
  }
  if (!isListed)
    throw unavailableError(
      store.url,
      'it does not list what was just written. Use a strongly consistent store.',
    )
}
