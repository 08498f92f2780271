// The garbage collector, which is the only code that deletes objects of logs from the store. Retention, topic deletion and backup deletion
// merely change the metadata, so a crash or an outage of the store leaks nothing (OBJ-10). One broker runs it periodically. The order of
// the steps in a pass matters:
//
// 1. List the keys.
// 2. Get metadata that is newer than the listing, with no backup running. Every listed object then belongs to a topic that this metadata
//    has seen, and every backup that wrote or reused one has ended.
// 3. Find the garbage (garbage-search.ts). Spare the objects that were unknown when this cluster took over the store or was
//    recovered, because they may be the only copy of what the former cluster uploaded (`KeptObjects`).
// 4. Wait for readers that began with older metadata (OBJ-12), and delete.
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import type { TaskRun } from '../../../base/async/task-scope.ts'
import { type ClusterImage, isChoreBroker } from '../../../core/metadata/cluster-image.ts'
import { ownershipOf } from '../../../core/metadata/object-storage/decide-store-ownership.ts'
import { logsDirectory } from '../../../core/object-storage/object-names.ts'
import { isRefusal, listInBatches, type ObjectStore } from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { ClusterId } from '../../../model/ids.ts'
import { COLLECTOR_BATCH_KEYS, COLLECTOR_CONCURRENCY } from '../../../model/object-storage/object-limits.ts'
import type { StoreContext } from '../common/store-context.ts'
import {
  findGarbage,
  findUnknownObjects,
  type Garbage,
  KeptObjects,
  mayBeRestored,
} from './garbage-search.ts'

/** How soon the collector notices a changed setting, a new role or the end of a backup. */
const POLL_MAX_MS = 30_000
/** While the metadata is unchanged, passes are this many times rarer, because only a PUT that landed late can add garbage. */
const IDLE_INTERVAL_FACTOR = 24
/** A pass survives a few objects that cannot be deleted, but gives up on a store that is down. */
const CONSECUTIVE_FAILURES_MAX = 100

interface Pass {
  readonly store: ObjectStore
  readonly clusterId: ClusterId
  /** Names the stored list of the objects to spare (step 3); null if there are none to spare. */
  readonly keepId: string | null
  deletedObjects: number
  refusedObjects: number
  /** The store's response to the first deletion that it refused. */
  refusal: string | null
  /** The first error that left garbage behind. */
  error: VltavaError | null
}

export class ObjectCollector {
  readonly #context: StoreContext
  readonly #batchKeys: number
  #lastPassAtMs = Number.NEGATIVE_INFINITY
  /** The metadata at the start of the last pass; null if that pass did not finish. */
  #collected: Pick<ClusterImage, 'topics' | 'backups'> | null = null
  #deletedObjects = 0
  #failedPasses = 0
  #lastPass: Pass | null = null
  /** The consecutive passes in which the store refused a deletion. */
  #refusedPasses = 0
  #keptObjects = 0

  constructor(context: StoreContext, batchKeys = COLLECTOR_BATCH_KEYS) {
    this.#context = context
    this.#batchKeys = batchKeys
  }

  get deletedObjects(): number {
    return this.#deletedObjects
  }

  get failedPasses(): number {
    return this.#failedPasses
  }

  /** The deletions that the store refused in the last pass; null if there were none. */
  get refused(): { readonly objects: number; readonly reason: string } | null {
    const pass = this.#lastPass
    return pass?.refusal && this.#mayCollect ? { objects: pass.refusedObjects, reason: pass.refusal } : null
  }

  /** How many unknown data objects the last pass spared; 0 on a broker that does not collect. */
  get keptObjects(): number {
    return this.#mayCollect ? this.#keptObjects : 0
  }

  start(): void {
    const { own } = this.#context.stores
    if (own === null) return
    this.#context.tasks.every(
      { name: 'object-cleanup', onError: 'fatal' },
      () => this.#pollMs,
      (run) => this.#collectIfDue(own, run),
    )
  }

  /**
   * The *chore broker* is the one broker that collects. It deletes nothing while `waitingSince` is set. The cluster is then not sure that
   * it owns the store, as after a forced recovery, so the objects may belong to another copy of the cluster.
   */
  get #mayCollect(): boolean {
    const { probe, image, nodeId } = this.#context
    if (ownershipOf(image()).waitingSince !== null) return false
    // `probe.problem` is set while the store has not passed this broker's checks, for example that all brokers see the same store.
    return !this.#context.tasks.isStopped && probe.problem === null && isChoreBroker(image(), nodeId)
  }

  async #collectIfDue(store: ObjectStore, run: TaskRun): Promise<void> {
    const { environment, settings, image, nodeId } = this.#context
    if (!isChoreBroker(image(), nodeId)) return
    // Most polls start no pass, and so must not clear the task's last failure. A pass records its own outcome at the end.
    run.skip()
    const { clusterId, topics, backups } = image()
    const isIdle = this.#collected?.topics === topics && this.#collected.backups === backups
    const { keepId } = ownershipOf(image())
    // The time between passes is the cleanup interval times `factor`. The first pass, and one with a new list of objects to spare, is due
    // at once. Otherwise unchanged metadata makes passes rare, and repeated passes with a refused deletion double the time, up to a limit.
    const refusalFactor = Math.min(IDLE_INTERVAL_FACTOR, 2 ** Math.max(0, this.#refusedPasses - 1))
    const factor = keepId !== this.#lastPass?.keepId ? 0 : isIdle ? IDLE_INTERVAL_FACTOR : refusalFactor
    const dueAtMs = this.#lastPassAtMs + settings.remote.cleanupIntervalMs * factor
    if (clusterId === null || !this.#mayCollect || environment.clock.monotonicMs() < dueAtMs) return
    const pass: Pass = {
      store,
      clusterId,
      keepId,
      deletedObjects: 0,
      refusedObjects: 0,
      refusal: null,
      error: null,
    }
    const isComplete = await this.#collect(pass).catch((error: unknown) => noteFailure(pass, error))
    this.#collected = isComplete && pass.error === null && pass.refusal === null ? { topics, backups } : null
    this.#refusedPasses = pass.refusal === null ? 0 : this.#refusedPasses + 1
    this.#lastPass = pass
    this.#lastPassAtMs = environment.clock.monotonicMs()
    if (!this.#context.tasks.isStopped) this.#report(pass)
    if (pass.error !== null) run.recordFailure(pass.error)
    else if (isComplete) run.recordSuccess()
  }

  /** Resolves to false if it was interrupted. */
  async #collect(pass: Pass): Promise<boolean> {
    const { store, clusterId } = pass
    const { environment } = this.#context
    const onUnreadable = (error: VltavaError): void => noteFailure(pass, error)
    let garbage: Garbage[] = []
    const kept = await this.#keptFor(pass)
    if (kept === null) return false
    this.#keptObjects = kept.dataObjectCount
    for await (const objects of listInBatches(store, logsDirectory(clusterId), this.#batchKeys)) {
      const keys = objects.map(({ key }) => key).filter((key) => !kept.has(key))
      const image = await this.#imageWithoutRunningBackup()
      if (image === null) return false
      garbage = garbage.concat(
        await findGarbage({ store, clusterId, image, cpu: environment.cpu, onUnreadable }, keys),
      )
      if (garbage.length >= this.#batchKeys && !(await this.#deleteAfterDelay(pass, garbage.splice(0))))
        return false
    }
    return garbage.length === 0 || this.#deleteAfterDelay(pass, garbage)
  }

  /** Loads the list of objects to spare, or makes it if the store has none. Resolves to null if that was interrupted. */
  async #keptFor({ store, clusterId, keepId }: Pass): Promise<KeptObjects | null> {
    const { environment } = this.#context
    if (keepId === null) return new KeptObjects()
    const list = { store, clusterId, keepId, cpu: environment.cpu }
    const stored = await KeptObjects.load(list)
    if (stored !== null) return stored
    const kept = new KeptObjects()
    // List a damaged manifest too. A repair then knows that the manifest's objects are this cluster's own, although they are in the list.
    const onLostManifest = (name: string): void => kept.add(name)
    for await (const objects of listInBatches(store, logsDirectory(clusterId), this.#batchKeys)) {
      const image = await this.#imageWithoutRunningBackup()
      if (image === null) return null
      const keys = objects.map(({ key }) => key)
      for (const { key } of await findUnknownObjects({ ...list, image, onLostManifest }, keys)) kept.add(key)
    }
    await kept.save(list)
    environment.log.info('remote-objects-kept', { objects: kept.dataObjectCount })
    return kept
  }

  /**
   * Waits until no backup runs, and returns fresh metadata; null once this broker may not collect. If it gave up instead of waiting,
   * backups on the same schedule as the collector would starve it.
   */
  async #imageWithoutRunningBackup(): Promise<ClusterImage | null> {
    while (this.#mayCollect) {
      const image = await this.#context.freshImage()
      if (![...image.backups.values()].some(({ status }) => status === 'running')) return image
      await this.#context.tasks.sleep(this.#pollMs)
    }
    return null
  }

  async #deleteAfterDelay(pass: Pass, garbage: readonly Garbage[]): Promise<boolean> {
    const { settings, image } = this.#context
    await this.#context.tasks.sleep(settings.remote.deleteDelayMs)
    let isComplete = true
    let failures = 0
    await forEachConcurrently(garbage, COLLECTOR_CONCURRENCY, async (object) => {
      // Once any of these conditions has failed, the remaining objects are skipped.
      isComplete &&= this.#mayCollect && failures < CONSECUTIVE_FAILURES_MAX
      isComplete &&= ownershipOf(image()).keepId === pass.keepId
      // Also skip an object whose partition a restore may have brought back since the search, because it may be needed again.
      if (!isComplete || mayBeRestored(object, image())) return
      try {
        await pass.store.delete(object.key)
        pass.deletedObjects++
        this.#deletedObjects++
        failures = 0
      } catch (error) {
        // Under a retention period the store refuses the young objects, which must not keep the pass from the old ones.
        if (isRefusal(error)) {
          pass.refusedObjects++
          pass.refusal ??= error.message
          return
        }
        noteFailure(pass, error)
        failures++
      }
    })
    return isComplete
  }

  get #pollMs(): number {
    return Math.min(this.#context.settings.remote.cleanupIntervalMs, POLL_MAX_MS)
  }

  #report({ deletedObjects, refusedObjects, refusal, error }: Pass): void {
    const { log } = this.#context.environment
    if (deletedObjects > 0) log.info('remote-objects-deleted', { objects: deletedObjects })
    if (refusal !== null) log.warn('remote-cleanup-failed', { refusedObjects, error: refusal })
    if (error === null) return
    this.#failedPasses++
    log.warn('remote-cleanup-failed', { error })
  }
}

function noteFailure(pass: Pass, error: unknown): undefined {
  if (!(error instanceof VltavaError)) throw error
  pass.error ??= error
}
