// Constructs, starts and stops a broker's components that use object stores. A broker without a store has them too, because it
// can restore from one; they then set no timers and send nothing.
import type { PartitionKey } from '../model/ids.ts'
import type { MemoryUse } from '../model/memory-budgets.ts'
import type { Router } from '../net/router.ts'
import { RemoteLogReader } from '../remote/log/remote-log-reader.ts'
import type { ReadBuffers } from '../storage/segment/read-buffers.ts'
import { Backups, type BackupsOptions } from './backup/backups.ts'
import { ObjectStores } from './remote/object-stores.ts'
import { partitionObjectsOf } from './remote/partition-objects-of.ts'
import { RemoteHistory } from './remote/remote-history.ts'
import { RemoteReads } from './remote/remote-reads.ts'
import { RestoreManager } from './restore/restore-manager.ts'
import { LogUploader } from './tiering/log-uploader.ts'
import { ObjectCollector } from './tiering/object-collector.ts'
import type { RemoteContext } from './tiering/remote-context.ts'
import { StoreProbe } from './tiering/store-probe.ts'
import { TieringManager } from './tiering/tiering-manager.ts'

/** The components that partitions read through, which must therefore exist before them. */
export interface RemoteReaders {
  readonly stores: ObjectStores
  readonly reader: RemoteLogReader
  readonly remoteReads: RemoteReads
  readonly history: RemoteHistory
}

export function createRemoteReaders(
  { environment, settings, newestImage }: Pick<RemoteContext, 'environment' | 'settings' | 'newestImage'>,
  buffers: ReadBuffers,
  onLoaded: (key: PartitionKey) => void,
): RemoteReaders {
  const stores = new ObjectStores({ environment, settings })
  const reader = new RemoteLogReader({ environment, cacheBytes: settings.remote.cacheBytes, buffers })
  const remoteReads = new RemoteReads({
    environment,
    reader,
    objectsOf: ({ topicId, partition }) => partitionObjectsOf(stores, newestImage(), topicId, partition),
    onLoaded,
  })
  return { stores, reader, remoteReads, history: new RemoteHistory({ environment, stores, reader }) }
}

export interface RemoteStorageOptions
  extends RemoteContext,
    RemoteReaders,
    Pick<BackupsOptions, 'transactions'> {}

export class RemoteStorage {
  readonly readers: RemoteReaders
  readonly probe: StoreProbe
  readonly collector: ObjectCollector
  readonly tiering: TieringManager
  readonly restores: RestoreManager
  readonly #uploader: LogUploader
  readonly #backups: Backups
  readonly #cacheLimitBytes: number

  constructor(options: RemoteStorageOptions) {
    this.readers = options
    this.#cacheLimitBytes = options.settings.remote.cacheBytes
    this.probe = new StoreProbe(options)
    this.#uploader = new LogUploader(options, options.reader.buffers)
    const context = { ...options, probe: this.probe, uploader: this.#uploader }
    this.tiering = new TieringManager(context)
    this.#backups = new Backups(context)
    this.restores = new RestoreManager(context)
    this.collector = new ObjectCollector(context)
  }

  get cacheMemory(): MemoryUse {
    return { usedBytes: this.readers.reader.stats.cachedBytes, limitBytes: this.#cacheLimitBytes }
  }

  start(): void {
    this.collector.start()
  }

  onImage(): void {
    this.probe.onImage()
    this.tiering.onImage()
    this.#backups.onImage()
    this.restores.onImage()
  }

  addHandlers(router: Pick<Router, 'handle'>): void {
    this.probe.addHandlers(router)
    this.#backups.addHandlers(router)
    this.restores.addHandlers(router)
  }

  async stop(): Promise<void> {
    const tieringStopped = this.tiering.stop()
    this.#backups.stop()
    this.restores.stop()
    this.#uploader.stop()
    this.probe.stop()
    this.collector.stop()
    this.readers.remoteReads.stop()
    // Rejects the requests in flight, so that a slow store cannot delay the shutdown.
    this.readers.stores.close()
    await tieringStopped
  }
}
