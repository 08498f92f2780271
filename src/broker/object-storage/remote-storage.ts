// Constructs, starts and stops a broker's components that use object stores. A broker without a store has them too, because it
// can restore from one; they then set no timers and send nothing.

import { RemoteLogReader } from '../../io/object-storage/log/remote-log-reader.ts'
import { isTemporaryStore } from '../../io/object-storage/store/store-url.ts'
import type { PartitionKey } from '../../model/ids.ts'
import type { NodeFinding } from '../../model/problems.ts'
import type { AuthorizingRouter } from '../../security/acl/native-policy.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import type { BrokerFeature, FeatureContext, FeatureMemory } from '../feature/broker-feature.ts'
import { BackupChores } from './backup/backup-chores.ts'
import { addBackupHandlers } from './backup/backup-handlers.ts'
import { DamageReporter, LocalCopyGuard } from './common/damage-reporter.ts'
import { LogUploader } from './common/log-uploader.ts'
import type { StoreContext } from './common/store-context.ts'
import { StoreProbe } from './common/store-probe.ts'
import { ObjectStores, type RemoteReadContext } from './reads/object-stores.ts'
import { RemoteHistory } from './reads/remote-history.ts'
import { RemoteReads } from './reads/remote-reads.ts'
import { RemovalChecks } from './removal-checks.ts'
import { RestoreManager } from './restore/restore-manager.ts'
import { StoreChecker } from './store-checker.ts'
import { backupProblems, historyProblems, storeProblems, temporaryStoreProblem } from './store-problems.ts'
import { addTakeoverHandlers } from './store-takeover.ts'
import { ObjectCollector } from './tiering/object-collector.ts'
import { TieringManager } from './tiering/tiering-manager.ts'

/** The components that partitions read through, which must therefore exist before them. */
export interface RemoteReaders {
  readonly stores: ObjectStores
  readonly reader: RemoteLogReader
  /** Serves reads of the records that are only in the store. */
  readonly remoteReads: RemoteReads
  /** Loads what a replica needs to start or rebuild its log: leader epochs, the state of producers, and the batches of a restore. */
  readonly history: RemoteHistory
}

/**
 * @param onLoaded wakes the partition's parked fetches
 * @param storage a function, because the storage is constructed after the partitions. It exists before the first read.
 */
export function createRemoteReaders(
  broker: BrokerContext,
  onLoaded: (key: PartitionKey) => void,
  storage: () => RemoteStorage,
): RemoteReaders {
  const { environment, settings, directory } = broker
  const stores = new ObjectStores(broker)
  const reader = new RemoteLogReader(
    environment.cpu,
    environment.clock,
    settings.remote.cacheBytes,
    directory.readBuffers,
  )
  const context: RemoteReadContext = {
    ...broker,
    stores,
    reader,
    onDamage: (target, offset) => storage().damage.suspect(target, offset),
  }
  const remoteReads = new RemoteReads(context, onLoaded)
  const history = new RemoteHistory(context, (log) => storage().copyGuard.beforeDiscard(log))
  return { stores, reader, remoteReads, history }
}

export class RemoteStorage implements BrokerFeature {
  readonly readers: RemoteReaders
  /** Checks that this broker may rely on its store. Until it passes, nothing is uploaded or deleted. */
  readonly probe: StoreProbe
  /** Deletes the objects to which no remote log and no backup refers. */
  readonly collector: ObjectCollector
  /** Runs the uploads and the retention of tiered partitions. */
  readonly tiering: TieringManager
  readonly restores: RestoreManager
  /** Records missing or corrupt objects in the metadata, which makes the leader upload their records again. */
  readonly damage: DamageReporter
  /** Confirms that the store has intact records before a replica deletes its own copy of them. */
  readonly copyGuard: LocalCopyGuard
  /** Looks for missing or corrupt objects in the background. */
  readonly checker: StoreChecker
  readonly #backups: BackupChores
  readonly #context: StoreContext
  /** The store's URL if the system may erase the store but keep the data directory, which deserves a warning; otherwise null. */
  readonly #temporaryUrl: string | null

  constructor(
    feature: FeatureContext,
    readers: RemoteReaders,
    others: Pick<StoreContext, 'groups' | 'timers' | 'queueRetention'>,
  ) {
    const { environment, directory, tasks } = feature
    const { stores, reader } = readers
    this.readers = readers
    this.probe = new StoreProbe(feature, stores)
    const uploader = new LogUploader(feature)
    this.damage = new DamageReporter({ ...feature, tasks: tasks.child() }, stores)
    this.copyGuard = new LocalCopyGuard(environment, this.damage)
    const { probe, damage, copyGuard } = this
    const context: StoreContext = {
      ...feature,
      ...others,
      stores,
      reader,
      probe,
      uploader,
      damage,
      copyGuard,
    }
    this.#context = context
    const url = stores.own?.url
    // The disks of a test cluster are in memory, and outlast no store.
    const hasRealDisk = environment.fileSystem?.identify !== undefined
    const isTemporary = url !== undefined && hasRealDisk && isTemporaryStore(url, directory.path)
    this.#temporaryUrl = isTemporary ? url : null
    this.checker = new StoreChecker({ ...context, tasks: tasks.child() })
    this.tiering = new TieringManager(context)
    this.#backups = new BackupChores(context)
    this.restores = new RestoreManager(context)
    // The collector waits for reads in flight before it deletes. It gets its own task scope, so that no other component can end that wait
    // early.
    this.collector = new ObjectCollector({ ...context, tasks: tasks.child() })
  }

  memory(): FeatureMemory {
    return {
      remote_reads: {
        usedBytes: this.readers.reader.stats.cachedBytes,
        limitBytes: this.#context.settings.remote.cacheBytes,
      },
    }
  }

  *problems(): Iterable<NodeFinding> {
    yield* storeProblems(this.probe, this.collector, this.#temporaryUrl)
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
    addBackupHandlers(router, this.#context)
    new RemovalChecks(this.#context).addHandlers(router)
    this.checker.addHandlers(router)
    this.restores.addHandlers(router)
  }

  stop(): void {
    // Rejects the requests in flight, so that a slow store cannot delay the shutdown.
    this.readers.stores.close()
  }
}
