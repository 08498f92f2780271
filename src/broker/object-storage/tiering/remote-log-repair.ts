// Repairs the missing or corrupt objects of a remote log, at the partition's leader. The metadata lists the affected offsets in `damage`:
// `damaged` ranges await their repair, and `lost` ranges had no copy at the last search. The repair searches the replicas and the store for
// other copies of the records, and reports the offsets without a copy as lost. It takes the lowest offsets first, a few objects in each
// step, and keeps no durable state of its own.
//
// The manifests form a tree. A leaf is a data object, or a damaged manifest that hides the data objects below it. A data object with an
// intact index gets the same bytes under the same key, which also heals the backups that share it. Any other leaf is replaced by new
// objects under a new root manifest.
import { type Backoff, backoffDelayMs } from '../../../base/backoff.ts'
import { partitionOf } from '../../../core/metadata/cluster-image.ts'
import { ownershipOf } from '../../../core/metadata/object-storage/decide-store-ownership.ts'
import { putBackObject } from '../../../io/object-storage/log/object-writer.ts'
import {
  damageText,
  findObjectDamage,
  type Leaf,
  leavesOf,
} from '../../../io/object-storage/log/range-check.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { type OffsetRange, unionOf } from '../../../model/object-storage/offset-ranges.ts'
import { activeReplicas, type ElectedLeader, RecordCopies } from '../damage/record-copies.ts'
import { KeptObjects } from './kept-objects.ts'
import type { RemoteLogServices, RemoteLogWriter, Replacement } from './remote-log-writer.ts'

/** A step is kept small, because the partition's uploads wait for it. */
const STEP_OBJECTS_MAX = 64
const STEP_BYTES = 256 * 1024 * 1024
const BACKOFF: Backoff = { baseMs: 500, maxMs: 30_000 }
/** Lost offsets are searched for again and again, because an operator can put an object back without telling anyone. */
const RECHECK: Backoff = { baseMs: 5_000, maxMs: 3_600_000 }

export interface RepairServices extends RemoteLogServices {
  readonly uploadCounters: { repairedObjects: number }
}

/** A leaf that cannot be repaired. Its offsets from `resumeOffset` on still have a copy. */
interface Loss extends OffsetRange {
  readonly resumeOffset: Offset
  readonly problem: string
}

export class RemoteLogRepair {
  readonly #role: ElectedLeader
  readonly #writer: RemoteLogWriter
  readonly #services: RepairServices
  #failureCount = 0
  #retryAtMs = Number.NEGATIVE_INFINITY
  /**
   * The last search for copies, and the replicas that it could ask. `count` is how often the lost ranges were retried, and sets the pause.
   */
  #search: { readonly count: number; readonly atMs: number; readonly replicas: readonly number[] } | null =
    null

  constructor(role: ElectedLeader, writer: RemoteLogWriter, services: RepairServices) {
    this.#role = role
    this.#writer = writer
    this.#services = services
  }

  /**
   * Whether to run a step, which needs a usable store. Damaged ranges are repaired at once. Lost ranges are searched for again after a
   * pause, or when a replica is up that the last search could not ask.
   */
  get isDue(): boolean {
    const { damage } = this.#writer.current
    if (damage === undefined || this.#services.probe.problem !== null || this.#nowMs < this.#retryAtMs)
      return false
    const search = this.#search
    if (damage.damaged.length > 0 || search === null) return true
    // `hasUnaskedReplica`: a replica that may have a copy was down when the offsets were reported as lost. Search again once all are up.
    if (damage.hasUnaskedReplica && !this.#isReplicaDown) return true
    return (
      this.#nowMs >= search.atMs + backoffDelayMs(RECHECK, Math.max(1, search.count)) ||
      activeReplicas(this.#services.image(), this.#role).some((id) => !search.replicas.includes(id))
    )
  }

  /**
   * Repairs the start of the first damaged range. If only lost ranges are left, it reports `log-retry`, which makes them damaged again.
   * After an error, `isDue` waits out a backoff.
   */
  async step(): Promise<void> {
    const { topicId, partition } = this.#role
    const { damage: reporter, image } = this.#services
    const before = this.#writer.current.damage
    const [first] = before?.damaged ?? []
    const replicas = activeReplicas(image(), this.#role)
    try {
      if (first === undefined) await reporter.report({ type: 'log-retry', topicId, partition })
      else await this.#repair(first)
    } catch (error) {
      this.#retryAtMs = this.#nowMs + backoffDelayMs(BACKOFF, ++this.#failureCount)
      throw error
    }
    const after = this.#writer.current.damage
    const count = (this.#search?.count ?? 0) + (first === undefined ? 1 : 0)
    this.#search = after === undefined ? null : { count, atMs: this.#nowMs, replicas }
    this.#failureCount = 0
    // If the damage is unchanged, the partition has yet to apply the report, so pause before the next step.
    if (after === before) this.#retryAtMs = this.#nowMs + BACKOFF.baseMs
  }

  async #repair(within: OffsetRange): Promise<void> {
    const { damage: reporter, environment, uploadCounters } = this.#services
    const { topicId, partition } = this.#role
    const { version, range } = this.#writer.current
    const context = reporter.readContextOf(this.#role)
    const replacements: Replacement[] = []
    const losses: Loss[] = []
    let wasReplicaDown = this.#isReplicaDown
    let examined = within
    let objectCount = 0
    let sizeBytes = 0
    for await (const leaf of leavesOf(context, range, within)) {
      const { found } = leaf
      const error = found instanceof VltavaError ? found : await findObjectDamage(context, found)
      const outcome = error === null ? null : await this.#repairLeaf(leaf, error)
      if (outcome !== null && 'resumeOffset' in outcome) losses.push(outcome)
      else if (outcome !== null) replacements.push(outcome)
      wasReplicaDown ||= this.#isReplicaDown
      examined = { startOffset: Math.min(examined.startOffset, leaf.startOffset), endOffset: leaf.endOffset }
      // `found` is a data object's entry, or the error of a damaged manifest. The size below such a manifest is unknown, so it ends the
      // step.
      sizeBytes += found instanceof VltavaError ? STEP_BYTES : found.sizeBytes
      if (++objectCount === STEP_OBJECTS_MAX || sizeBytes >= STEP_BYTES) break
    }
    if (replacements.length > 0) {
      await this.#writer.replace(version, replacements)
      uploadCounters.repairedObjects += replacements.length
      for (const { name } of replacements)
        environment.log.warn('remote-object-repaired', { topicId, partition, name, isReplaced: true })
    }
    if (losses.length > 0) await reporter.requireOwnStore()
    await reporter.report({
      type: 'log-examined',
      topicId,
      partition,
      examined,
      lost: unionOf(losses),
      resumeOffset: losses.at(-1)?.resumeOffset ?? 0,
      hasUnaskedReplica: wasReplicaDown && losses.length > 0,
      problem: losses[0]?.problem ?? null,
    })
  }

  /**
   * Resolves to null if the object is back under its key, to a `Replacement` if new objects must be written, and to a `Loss` if its records
   * have no complete copy.
   */
  async #repairLeaf(leaf: Leaf, error: VltavaError): Promise<Replacement | Loss | null> {
    const { environment, uploader, uploadCounters, settings } = this.#services
    const { name, found, startOffset, endOffset } = leaf
    const { topicId, partition } = this.#role
    const { objects } = this.#writer
    const entry = found instanceof VltavaError ? null : found
    const throttle = (bytes: number): Promise<void> =>
      uploader.throttle(bytes / 3, settings.remote.access.timeoutMs / 4)
    const copies = new RecordCopies({
      ...this.#services,
      role: this.#role,
      objects,
      keptObjects: () => this.#loadKeptObjects(),
      throttle: async (bytes) => {
        await throttle(bytes)
        // Yield to the event loop. Copying from a source in memory would otherwise keep producers waiting.
        await new Promise<void>((resolve) => environment.clock.afterPendingIo(resolve))
      },
    })
    const { readableFrom, aborted } = await copies.survey(leaf)
    if (readableFrom > startOffset)
      return { startOffset, endOffset, resumeOffset: readableFrom, problem: damageText(error) }
    await this.#services.damage.requireOwnStore()
    const read = (offset: Offset): Promise<readonly Uint8Array[]> => copies.read(offset)
    if (entry === null || !(await putBackObject({ objects, environment }, entry, { read, throttle })))
      return { name, startOffset, endOffset, read, aborted, writtenAtMs: entry?.writtenAtMs ?? null }
    uploadCounters.repairedObjects++
    environment.log.warn('remote-object-repaired', { topicId, partition, name, isReplaced: false })
    return null
  }

  /**
   * The objects that the metadata did not name when this cluster took over the store or was recovered. They may be from another history of
   * the partition, so the search for copies uses this list to rule objects out.
   */
  async #loadKeptObjects(): Promise<KeptObjects | null> {
    const { image, stores, environment } = this.#services
    const { keepId } = ownershipOf(image())
    if (keepId === null || stores.own === null) return null
    return await KeptObjects.load({
      store: stores.own,
      cpu: environment.cpu,
      clusterId: image().clusterId!,
      keepId,
    })
  }

  get #isReplicaDown(): boolean {
    const image = this.#services.image()
    return activeReplicas(image, this.#role).length < (partitionOf(image, this.#role)?.replicas.length ?? 0)
  }

  get #nowMs(): number {
    return this.#services.environment.clock.monotonicMs()
  }
}
