// Constructs, starts and stops a broker's components that use object stores. A broker without a store has them too, because it
// can restore from one; they then set no timers and send nothing.

import { RemoteLogReader } from '../../io/object-storage/log/remote-log-reader.ts'
import { isTemporaryStore } from '../../io/object-storage/store/store-url.ts'
import type { ReadBuffers } from '../../io/storage/segment/read-buffers.ts'
import type { Offset, PartitionKey, TopicPartition } from '../../model/ids.ts'
import type { NodeFinding } from '../../model/problems.ts'
import type { AuthorizingRouter } from '../../security/acl/native-policy.ts'
import type { BrokerFeature, FeatureContext, FeatureMemory } from '../feature/broker-feature.ts'
import { Backups } from './backup/backups.ts'
import { backupProblems, historyProblems } from './check/damage-problems.ts'
import { StoreChecker } from './check/store-checker.ts'
import { DamageReporter } from './damage/damage-reporter.ts'
import { LocalCopyGuard } from './damage/local-copy-guard.ts'
import { RemovalChecks } from './damage/removal-checks.ts'
import { ObjectStores } from './reads/object-stores.ts'
import { partitionObjectsOf } from './reads/partition-objects-of.ts'
import { RemoteHistory } from './reads/remote-history.ts'
import { RemoteReads } from './reads/remote-reads.ts'
import type { RestoreContext } from './restore/restore-context.ts'
import { RestoreManager } from './restore/restore-manager.ts'
import { storeProblems, temporaryStoreProblem } from './store-problems.ts'
import { addTakeoverHandlers, type TakeoverContext } from './takeover/takeover-handlers.ts'
import { LogUploader } from './tiering/log-uploader.ts'
import { ObjectCollector } from './tiering/object-collector.ts'
import { StoreProbe, type StoreProbeOptions } from './tiering/store-probe.ts'
import { TieringManager, type TieringManagerOptions } from './tiering/tiering-manager.ts'

/** The components that partitions read through, which must therefore exist before them. */
export interface RemoteReaders {
  readonly stores: ObjectStores
  readonly reader: RemoteLogReader
  /** Serves reads of the records that are only in the store. */
  readonly remoteReads: RemoteReads
  /** Loads what a replica needs to start or rebuild its log: leader epochs, the state of producers, and the batches of a restore. */
  readonly history: RemoteHistory
}

export interface ReaderHooks {
  readonly onLoaded: (key: PartitionKey) => void
  /** A function, because the storage is constructed after the partitions. It exists before the first read. */
  readonly storage: () => Pick<RemoteStorage, 'damage' | 'copyGuard'>
}

export function createRemoteReaders(
  {
    environment,
    tasks,
    settings,
    newestImage,
  }: Pick<FeatureContext, 'environment' | 'tasks' | 'settings' | 'newestImage'>,
  buffers: ReadBuffers,
  { onLoaded, storage }: ReaderHooks,
): RemoteReaders {
  const onDamage = (target: TopicPartition, offset: Offset | null): void =>
    storage().damage.suspect(target, offset)
  const stores = new ObjectStores({ environment, settings })
  const reader = new RemoteLogReader({ environment, cacheBytes: settings.remote.cacheBytes, buffers })
  const remoteReads = new RemoteReads({
    environment,
    reader,
    tasks,
    objectsOf: ({ topicId, partition }) => partitionObjectsOf(stores, newestImage(), topicId, partition),
    onLoaded,
    onDamage,
  })
  const history = new RemoteHistory({
    environment,
    stores,
    reader,
    onDamage,
    beforeDiscard: (log) => storage().copyGuard.beforeDiscard(log),
  })
  return { stores, reader, remoteReads, history }
}

export interface RemoteStorageOptions
  extends FeatureContext,
    RemoteReaders,
    Pick<StoreProbeOptions, 'location'>,
    Pick<TieringManagerOptions, 'queueRetention'>,
    Pick<RestoreContext, 'groups' | 'timers' | 'spareBytes' | 'isSidelined'> {}

export class RemoteStorage implements BrokerFeature {
  readonly readers: RemoteReaders
  /** Decides whether this broker may rely on its store. */
  readonly probe: StoreProbe
  /** Deletes the objects to which no remote log and no backup refers. */
  readonly collector: ObjectCollector
  readonly tiering: TieringManager
  readonly restores: RestoreManager
  /** Records missing or corrupt objects in the metadata, which starts their repair. */
  readonly damage: DamageReporter
  /** Confirms that the store has records before a replica deletes its own copy of them. */
  readonly copyGuard: LocalCopyGuard
  /** Looks for missing or corrupt objects in the background. */
  readonly checker: StoreChecker
  readonly #backups: Backups
  /** Tells the controller whether a replica that is to be removed has the last intact copy of a record. */
  readonly #removalChecks: RemovalChecks
  readonly #cacheLimitBytes: number
  readonly #context: TakeoverContext
  /** The store's URL if the system may erase the store but keep the data directory, which deserves a warning; otherwise null. */
  readonly #temporaryUrl: string | null

  constructor(options: RemoteStorageOptions) {
    this.readers = options
    this.#cacheLimitBytes = options.settings.remote.cacheBytes
    this.probe = new StoreProbe(options)
    const uploader = new LogUploader(options, options.reader.buffers)
    this.damage = new DamageReporter({ ...options, tasks: options.tasks.child() })
    this.copyGuard = new LocalCopyGuard(options.environment, this.damage)
    const context = {
      ...options,
      probe: this.probe,
      uploader,
      damage: this.damage,
      copyGuard: this.copyGuard,
    }
    this.#context = context
    const url = options.stores.own?.url
    // The disks of a test cluster are in memory, and outlast no store.
    const hasRealDisk = options.environment.fileSystem?.identify !== undefined
    const isTemporary = url !== undefined && hasRealDisk && isTemporaryStore(url, options.location.dataPath)
    this.#temporaryUrl = isTemporary ? url : null
    this.checker = new StoreChecker({ ...context, tasks: options.tasks.child() })
    this.tiering = new TieringManager(context)
    this.#removalChecks = new RemovalChecks(options, this.copyGuard)
    this.#backups = new Backups(context)
    this.restores = new RestoreManager(context)
    // The collector waits for reads in flight before it deletes. It gets its own task scope, so that no other component can end that wait
    // early.
    this.collector = new ObjectCollector({ ...context, tasks: options.tasks.child() })
  }

  memory(): FeatureMemory {
    return {
      remote_reads: { usedBytes: this.readers.reader.stats.cachedBytes, limitBytes: this.#cacheLimitBytes },
    }
  }

  *problems(): Iterable<NodeFinding> {
    yield* storeProblems({ probe: this.probe, collector: this.collector, temporaryUrl: this.#temporaryUrl })
    yield* this.tiering.problems()
    yield* historyProblems(this.#context.image(), { canRepair: !this.probe.hasFailed })
    yield* backupProblems(this.#context.image())
    yield* this.#backups.problems()
    yield* this.restores.problems()
  }

  start(): void {
    this.collector.start()
    if (this.#temporaryUrl === null) return
    const { code, message, advice } = temporaryStoreProblem(this.#temporaryUrl)
    this.#context.environment.log.warn(code, { reason: `${message}. ${advice}` })
  }

  onImage(): void {
    this.probe.onImage()
    this.tiering.onImage()
    this.#backups.onImage()
    this.checker.onImage()
    this.restores.onImage()
  }

  addHandlers(router: AuthorizingRouter): void {
    this.probe.addHandlers(router)
    addTakeoverHandlers(router, this.#context)
    this.#backups.addHandlers(router)
    this.#removalChecks.addHandlers(router)
    this.checker.addHandlers(router)
    this.restores.addHandlers(router)
  }

  stop(): void {
    // Rejects the requests in flight, so that a slow store cannot delay the shutdown.
    this.readers.stores.close()
  }
}
