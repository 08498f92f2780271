// The only code that deletes objects of logs. Retention, topic deletion and backup deletion merely change the metadata, so a crash
// or an outage of the store leaks nothing (OBJ-10). The order of the steps matters:
//
// 1. List the keys.
// 2. Get metadata that is newer than the listing, with no backup running. Every listed object then belongs to a topic that this
//    metadata has seen, and every backup that wrote or reused one has ended.
// 3. Find the garbage (tiering/garbage.ts).
// 4. Wait for readers that began with older metadata (OBJ-12), and delete.
import { forEachConcurrently } from '../../../base/async/for-each-concurrently.ts'
import type { TaskRun } from '../../../base/async/task-monitor.ts'
import type { ClusterImage } from '../../../metadata/cluster-image.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { ClusterId } from '../../../model/ids.ts'
import { COLLECTOR_BATCH_KEYS, COLLECTOR_CONCURRENCY } from '../../../model/tiering/object-limits.ts'
import type { ObjectPage, ObjectStore } from '../../../remote/store/object-store.ts'
import { logsDirectory } from '../../../tiering/object-names.ts'
import type { BrokerEnvironment, BrokerSettings } from '../../common/broker-environment.ts'
import type { BrokerContext } from '../../feature/broker-feature.ts'
import { isChoreBroker } from './chore-broker.ts'
import { findGarbage, type Garbage, mayBeRestored } from './garbage-search.ts'

/** How soon the collector notices a changed setting, a new role or the end of a backup. */
const POLL_MAX_MS = 30_000
/** Without a change of the metadata, only a PUT that landed late can add garbage. */
const IDLE_INTERVAL_FACTOR = 24
/** A pass survives a few objects that cannot be deleted, but gives up on a store that is down. */
const CONSECUTIVE_FAILURES_MAX = 100

export interface ObjectCollectorOptions
  extends Pick<BrokerContext, 'nodeId' | 'image' | 'freshImage' | 'tasks'> {
  readonly environment: Pick<BrokerEnvironment, 'clock' | 'cpu' | 'log'>
  readonly settings: {
    readonly remote: Pick<BrokerSettings['remote'], 'cleanupIntervalMs' | 'deleteDelayMs'>
  }
  readonly stores: { readonly own: ObjectStore | null }
  readonly probe: { readonly problem: string | null }
  /** Default: COLLECTOR_BATCH_KEYS. */
  readonly batchKeys?: number
}

interface Pass {
  readonly store: ObjectStore
  readonly clusterId: ClusterId
  deletedObjects: number
  /** The first error that left garbage behind. */
  error: VltavaError | null
}

export class ObjectCollector {
  readonly #options: ObjectCollectorOptions
  #lastPassAtMs = Number.NEGATIVE_INFINITY
  /** The metadata at the start of the last pass; null if that pass did not finish. */
  #collected: Pick<ClusterImage, 'topics' | 'backups'> | null = null
  #deletedObjects = 0
  #failedPasses = 0

  constructor(options: ObjectCollectorOptions) {
    this.#options = options
  }

  get deletedObjects(): number {
    return this.#deletedObjects
  }

  get failedPasses(): number {
    return this.#failedPasses
  }

  start(): void {
    const { own } = this.#options.stores
    if (own === null) return
    this.#options.tasks.every(
      { name: 'object-cleanup', onError: 'fatal' },
      () => this.#pollMs,
      (run) => this.#collectIfDue(own, run),
    )
  }

  get #mayCollect(): boolean {
    const { probe, image, nodeId } = this.#options
    return !this.#options.tasks.isStopped && probe.problem === null && isChoreBroker(image(), nodeId)
  }

  async #collectIfDue(store: ObjectStore, run: TaskRun): Promise<void> {
    const { environment, settings, image, nodeId } = this.#options
    if (!isChoreBroker(image(), nodeId)) return
    run.skip()
    const { clusterId, topics, backups } = image()
    const isIdle = this.#collected?.topics === topics && this.#collected.backups === backups
    const dueAtMs =
      this.#lastPassAtMs + settings.remote.cleanupIntervalMs * (isIdle ? IDLE_INTERVAL_FACTOR : 1)
    if (clusterId === null || !this.#mayCollect || environment.clock.monotonicMs() < dueAtMs) return
    const pass: Pass = { store, clusterId, deletedObjects: 0, error: null }
    const isComplete = await this.#collect(pass).catch((error: unknown) => noteFailure(pass, error))
    this.#collected = isComplete && pass.error === null ? { topics, backups } : null
    this.#lastPassAtMs = environment.clock.monotonicMs()
    if (!this.#options.tasks.isStopped) this.#report(pass)
    if (pass.error !== null) run.recordFailure(pass.error)
    else if (isComplete) run.recordSuccess()
  }

  /** Resolves to false if it was interrupted. */
  async #collect(pass: Pass): Promise<boolean> {
    const { store, clusterId } = pass
    const { environment, batchKeys = COLLECTOR_BATCH_KEYS } = this.#options
    const onUnreadable = (error: VltavaError): void => noteFailure(pass, error)
    let garbage: Garbage[] = []
    for await (const keys of listInBatches(store, logsDirectory(clusterId), batchKeys)) {
      const image = await this.#imageWithoutRunningBackup()
      if (image === null) return false
      garbage = garbage.concat(
        await findGarbage({ store, clusterId, image, cpu: environment.cpu, onUnreadable }, keys),
      )
      if (garbage.length >= batchKeys && !(await this.#deleteAfterDelay(pass, garbage.splice(0))))
        return false
    }
    return garbage.length === 0 || this.#deleteAfterDelay(pass, garbage)
  }

  /** Waits instead of giving up, or backups on the same schedule as the collector would starve it. */
  async #imageWithoutRunningBackup(): Promise<ClusterImage | null> {
    while (this.#mayCollect) {
      const image = await this.#options.freshImage()
      if (![...image.backups.values()].some(({ status }) => status === 'running')) return image
      await this.#options.tasks.sleep(this.#pollMs)
    }
    return null
  }

  async #deleteAfterDelay(pass: Pass, garbage: readonly Garbage[]): Promise<boolean> {
    const { settings, image } = this.#options
    await this.#options.tasks.sleep(settings.remote.deleteDelayMs)
    let isComplete = true
    let failures = 0
    await forEachConcurrently(garbage, COLLECTOR_CONCURRENCY, async (object) => {
      isComplete &&= this.#mayCollect && failures < CONSECUTIVE_FAILURES_MAX
      if (!isComplete || mayBeRestored(object, image())) return
      try {
        await pass.store.delete(object.key)
        pass.deletedObjects++
        this.#deletedObjects++
        failures = 0
      } catch (error) {
        noteFailure(pass, error)
        failures++
      }
    })
    return isComplete
  }

  get #pollMs(): number {
    return Math.min(this.#options.settings.remote.cleanupIntervalMs, POLL_MAX_MS)
  }

  #report({ deletedObjects, error }: Pass): void {
    const { log } = this.#options.environment
    if (deletedObjects > 0) log.info('remote-objects-deleted', { objects: deletedObjects })
    if (error === null) return
    this.#failedPasses++
    log.warn('remote-cleanup-failed', { error })
  }
}

function noteFailure(pass: Pass, error: unknown): undefined {
  if (!(error instanceof VltavaError)) throw error
  pass.error ??= error
}

async function* listInBatches(
  store: ObjectStore,
  prefix: string,
  batchKeys: number,
): AsyncGenerator<string[]> {
  const keys: string[] = []
  let token: string | null = null
  do {
    const page: ObjectPage = await store.list(prefix, { token })
    for (const { key } of page.objects) keys.push(key)
    token = page.nextToken
    if (keys.length >= batchKeys) yield keys.splice(0)
  } while (token !== null)
  if (keys.length > 0) yield keys
}
