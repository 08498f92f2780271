// The object stores of one broker, and where in them the objects of a partition are.

import { assert } from '../../../base/assert.ts'
import { type Bytes, equalBytes } from '../../../base/bytes.ts'
import { type ClusterImage, partitionOf } from '../../../core/metadata/cluster-image.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import type { RemoteLogReader } from '../../../io/object-storage/log/remote-log-reader.ts'
import {
  bodyBytes,
  closedError,
  isRefusal,
  type ObjectStore,
  type StoreOperation,
  type StreamedBody,
  zeroPerOperation,
} from '../../../io/object-storage/store/object-store.ts'
import { parseStoreUrl } from '../../../io/object-storage/store/store-url.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset, PartitionIndex, TopicId, TopicPartition } from '../../../model/ids.ts'
import type { BrokerContext } from '../../cluster/broker-context.ts'

/** Requests can name any URL, and each open store keeps idle sockets. Beyond this number, unused stores are closed. */
const OPEN_STORES_MAX = 16

/** What the components share that read partitions from the object store. */
export interface RemoteReadContext extends BrokerContext {
  readonly stores: ObjectStores
  readonly reader: RemoteLogReader
  /** A read has met a damaged object. A search by timestamp does not know the offset. */
  readonly onDamage: (target: TopicPartition, offset: Offset | null) => void
}

/** Totals since the broker started. A call counts once, even if the adapter retries it. */
interface StoreCounters {
  readonly requests: Record<StoreOperation, number>
  readonly errors: Record<StoreOperation, number>
  uploadedBytes: number
  downloadedBytes: number
}

/** Decides whether the cluster may change an object. */
export interface StoreGate {
  /** Whether another cluster is known to own the store. */
  readonly isCopy: boolean
  /** @throws VltavaError REMOTE_STORAGE_UNAVAILABLE if it may not */
  admit(operation: 'put' | 'delete', key: string): Promise<void>
  onChanged(key: string): void
}

interface OpenStore {
  /** The client of the store, which may be closed while it is unused. */
  readonly adapter: ObjectStore
  /** What callers get. It passes the gate, counts the calls, and opens the adapter again if needed. */
  readonly handle: ObjectStore
  callsInFlight: number
}

/**
 * The object stores of one broker: its own, and the sources of restores. It opens them on demand and counts their requests. All their
 * writes and deletions pass one `StoreGate`, which keeps a cluster from changing objects that another cluster owns.
 */
export class ObjectStores {
  /** The store of `remote.storage.url`; null without that setting. */
  readonly own: ObjectStore | null
  /**
   * The same store without the gate. The gate's decision rests on objects that test the store, and on *claims*, the objects that say which
   * cluster owns it. So their writes must bypass the gate.
   */
  readonly ungated: ObjectStore | null
  readonly counters: StoreCounters = {
    requests: zeroPerOperation(),
    errors: zeroPerOperation(),
    uploadedBytes: 0,
    downloadedBytes: 0,
  }
  readonly #context: BrokerContext
  readonly #stores = new Map<string, OpenStore>()
  #gate: StoreGate | null = null
  #isClosed = false

  constructor(context: BrokerContext) {
    this.#context = context
    const { url } = context.settings.remote
    this.own = url === null ? null : this.open(url)
    this.ungated = url === null ? null : this.#createHandle(parseStoreUrl(url).url)
  }

  get isCopy(): boolean {
    return this.#gate?.isCopy === true
  }

  /** Call before the first write. A broker without a store of its own owns nothing, and needs no gate. */
  setGate(gate: StoreGate): void {
    this.#gate = gate
  }

  /**
   * Does no I/O. The store is shared and stays usable until the broker stops, so its own `close` does nothing.
   * @throws VltavaError INVALID_CONFIG if the URL is not supported.
   */
  open(url: string): ObjectStore {
    return (this.#stores.get(url) ?? this.#openStore(parseStoreUrl(url).url)).handle
  }

  /** Rejects the calls in flight and all later ones. */
  close(): void {
    this.#isClosed = true
    for (const { adapter } of this.#stores.values()) adapter.close()
  }

  #openStore(url: string): OpenStore {
    const known = this.#stores.get(url)
    if (known !== undefined) return known
    const { environment, settings } = this.#context
    const adapter = environment.openObjectStore?.(url, settings.remote.access)
    if (adapter === undefined)
      throw new VltavaError('INVALID_CONFIG', `To use ${url}, the node's environment needs openObjectStore.`)
    for (const [otherUrl, other] of this.#stores) {
      if (this.#stores.size < OPEN_STORES_MAX) break
      if (other.callsInFlight > 0 || other.handle === this.own) continue
      other.adapter.close()
      this.#stores.delete(otherUrl)
    }
    const store = { adapter, handle: this.#behindGate(this.#createHandle(url)), callsInFlight: 0 }
    this.#stores.set(url, store)
    return store
  }

  #behindGate(store: ObjectStore): ObjectStore {
    return {
      ...store,
      put: async (key, body): Promise<void> => {
        await this.#gate?.admit('put', key)
        await store.put(key, body)
        this.#gate?.onChanged(key)
      },
      delete: async (key): Promise<void> => {
        await this.#gate?.admit('delete', key)
        await store.delete(key)
        this.#gate?.onChanged(key)
      },
    }
  }

  #createHandle(url: string): ObjectStore {
    return {
      url,
      put: async (key, body): Promise<void> => {
        await this.#call(url, 'put', (store) => putOnce(store, key, body))
        this.counters.uploadedBytes += bodyBytes(body)
      },
      startChecksum: () => this.#stores.get(url)?.adapter.startChecksum?.() ?? null,
      get: async (key, range): Promise<Bytes | null> => {
        const bytes = await this.#call(url, 'get', (store) => store.get(key, range))
        this.counters.downloadedBytes += bytes?.length ?? 0
        return bytes
      },
      head: (key) => this.#call(url, 'head', (store) => store.head(key)),
      delete: (key) => this.#call(url, 'delete', (store) => store.delete(key)),
      list: (prefix, context) => this.#call(url, 'list', (store) => store.list(prefix, context)),
      close: () => {},
    }
  }

  async #call<Result>(
    url: string,
    operation: StoreOperation,
    call: (store: ObjectStore) => Promise<Result>,
  ): Promise<Result> {
    if (this.#isClosed) throw closedError(url)
    const store = this.#openStore(url)
    this.counters.requests[operation]++
    store.callsInFlight++
    try {
      return await call(store.adapter)
    } catch (error) {
      // Count only the store's own errors. The streamed body of an upload also throws, when the partition's leader resigns.
      if (error instanceof VltavaError && error.code.startsWith('REMOTE_')) this.counters.errors[operation]++
      throw error
    } finally {
      store.callsInFlight--
    }
  }
}

/**
 * Treats a refused write as done if the object already has these bytes. A bucket that forbids overwrites refuses the retry of a write whose
 * response was lost.
 */
async function putOnce(store: ObjectStore, key: string, body: Uint8Array | StreamedBody): Promise<void> {
  try {
    await store.put(key, body)
  } catch (error) {
    if (!isRefusal(error) || 'pieces' in body) throw error
    const stored = await store.get(key).catch(() => null)
    if (stored === null || !equalBytes(stored, body)) throw error
  }
}

/**
 * Where a partition's objects are according to this image. They are normally in the cluster's `own` store. While a restore from a backup is
 * copying the partition, its remote log also has a `source`: the backup's directory, in the store that the restore names, where the older
 * objects still are.
 */
export function partitionObjectsOf(
  stores: ObjectStores,
  image: ClusterImage,
  topicId: TopicId,
  partition: PartitionIndex,
): PartitionObjects {
  assert(image.clusterId !== null, 'a cluster with partitions has an id')
  const own = { store: stores.own, directory: partitionDirectory(image.clusterId, topicId, partition) }
  const source = partitionOf(image, { topicId, partition })?.remoteLog?.source
  if (!source) return new PartitionObjects(own)
  const restore = image.restores.get(source.restoreId)
  if (restore === undefined)
    throw new VltavaError(
      'REMOTE_STORAGE_UNAVAILABLE',
      `The restore ${source.restoreId} ended before it had copied this partition. Delete the topic and restore it again.`,
    )
  return new PartitionObjects({ ...own, source: { ...source, store: stores.open(restore.url) } })
}
