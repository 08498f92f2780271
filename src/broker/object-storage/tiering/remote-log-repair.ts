// Repairs the missing or corrupt objects of a remote log, at the partition's leader. The metadata lists the affected offsets in `damage`:
// `damaged` ranges await their repair, and `lost` ranges had no copy at the last search. The repair searches the replicas and the store for
// other copies of the records, and reports the offsets without a copy as lost. It takes the lowest offsets first, a few objects in each
// step, and keeps no durable state of its own.
//
// The manifests form a tree. A leaf is a data object, or a damaged manifest that hides the data objects below it. A data object with an
// intact index gets the same bytes under the same key, which also heals the backups that share it. Any other leaf is replaced by new
// objects under a new root manifest.

import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { type Backoff, backoffDelayMs } from '../../../base/pacing.ts'
import type { AbortedTransaction } from '../../../core/log/aborted-transactions.ts'
import { EpochHistory } from '../../../core/log/epoch-history.ts'
import { sharedEpochs } from '../../../core/log/remote-part.ts'
import { TransactionScan } from '../../../core/log/transaction-state.ts'
import { type ClusterImage, isBrokerActive, partitionOf } from '../../../core/metadata/cluster-image.ts'
import { ownershipOf } from '../../../core/metadata/object-storage/decide-store-ownership.ts'
import { mayBelongTo } from '../../../core/object-storage/listed-objects.ts'
import { fromWireError } from '../../../formats/protocol/api.ts'
import { replicaRead } from '../../../formats/protocol/peer/replication.ts'
import {
  ATTRIBUTES_POSITION,
  baseOffsetOf,
  batchSizeOf,
  crcOf,
  HEADER_BYTES,
  leaderEpochOf,
  MAGIC,
  magicOf,
  nextOffsetOf,
} from '../../../formats/record/batch-format.ts'
import { putBackObject } from '../../../io/object-storage/log/object-writer.ts'
import type { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import {
  asDamage,
  damageText,
  findObjectDamage,
  type Leaf,
  leavesOf,
} from '../../../io/object-storage/log/range-check.ts'
import { listDataObjects, UnindexedObjects } from '../../../io/object-storage/log/unindexed-objects.ts'
import { offsetAfter } from '../../../io/storage/segment/tail-cache.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, TopicPartition } from '../../../model/ids.ts'
import { UPLOAD_READ_BYTES } from '../../../model/object-storage/object-limits.ts'
import { type OffsetRange, unionOf } from '../../../model/object-storage/offset-ranges.ts'
import { KeptObjects } from './garbage-search.ts'
import type { ElectedLeader, RemoteLogWriter, Replacement, TieringContext } from './remote-log-writer.ts'

/** A step is kept small, because the partition's uploads wait for it. */
const STEP_OBJECTS_MAX = 64
const STEP_BYTES = 256 * 1024 * 1024
const BACKOFF: Backoff = { baseMs: 500, maxMs: 30_000 }
/** Lost offsets are searched for again and again, because an operator can put an object back without telling anyone. */
const RECHECK: Backoff = { baseMs: 5_000, maxMs: 3_600_000 }

/** A leaf that cannot be repaired. Its offsets from `resumeOffset` on still have a copy. */
interface Loss extends OffsetRange {
  readonly resumeOffset: Offset
  readonly problem: string
}

export class RemoteLogRepair {
  /** Its `kind` is `leader` once it serves, and `loading` while its log is still behind the objects or diverges from them. */
  readonly #role: ElectedLeader
  readonly #writer: RemoteLogWriter
  readonly #context: TieringContext
  #failureCount = 0
  #retryAtMs = Number.NEGATIVE_INFINITY
  /**
   * The last search for copies, and the replicas that it could ask. `count` is how often the lost ranges were retried, and sets the pause.
   */
  #search: { readonly count: number; readonly atMs: number; readonly replicas: readonly number[] } | null =
    null

  constructor(context: TieringContext, role: ElectedLeader, writer: RemoteLogWriter) {
    this.#role = role
    this.#writer = writer
    this.#context = context
  }

  /**
   * Whether to run a step, which needs a usable store. Damaged ranges are repaired at once. Lost ranges are searched for again after a
   * pause, or when a replica is up that the last search could not ask.
   */
  get isDue(): boolean {
    const { damage } = this.#writer.current
    if (damage === undefined || this.#context.probe.problem !== null || this.#nowMs < this.#retryAtMs)
      return false
    const search = this.#search
    if (damage.damaged.length > 0 || search === null) return true
    // `hasUnaskedReplica`: a replica that may have a copy was down when the offsets were reported as lost. Search again once all are up.
    if (damage.hasUnaskedReplica && !this.#isReplicaDown) return true
    return (
      this.#nowMs >= search.atMs + backoffDelayMs(RECHECK, Math.max(1, search.count)) ||
      activeReplicas(this.#context.image(), this.#role).some((id) => !search.replicas.includes(id))
    )
  }

  /**
   * Repairs the start of the first damaged range. If only lost ranges are left, it reports `log-retry`, which makes them damaged again.
   * After an error, `isDue` waits out a backoff.
   */
  async step(): Promise<void> {
    const { topicId, partition } = this.#role
    const { damage: reporter, image } = this.#context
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
    const { damage: reporter, environment, uploadCounters } = this.#context
    const { topicId, partition } = this.#role
    const { version, range } = this.#writer.current
    const source = reporter.readContextOf(this.#role)
    const replacements: Replacement[] = []
    const losses: Loss[] = []
    let wasReplicaDown = this.#isReplicaDown
    let examined = within
    let objectCount = 0
    let sizeBytes = 0
    for await (const leaf of leavesOf(source, range, within)) {
      const { found } = leaf
      const error = found instanceof VltavaError ? found : await findObjectDamage(source, found)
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
    // This throws unless the store has the object that marks it as this cluster's. A wrong or unmounted store would lack every object.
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
    const { environment, uploadCounters } = this.#context
    const { name, found, startOffset, endOffset } = leaf
    const { topicId, partition } = this.#role
    const { objects } = this.#writer
    const entry = found instanceof VltavaError ? null : found
    const throttle = (bytes: number): Promise<void> => throttleRepair(this.#context, bytes)
    const copies = new RecordCopies(this.#context, this.#role, objects)
    const { readableFrom, aborted } = await copies.survey(leaf)
    if (readableFrom > startOffset)
      return { startOffset, endOffset, resumeOffset: readableFrom, problem: damageText(error) }
    await this.#context.damage.requireOwnStore()
    const read = (offset: Offset): Promise<readonly Uint8Array[]> => copies.read(offset)
    if (entry === null || !(await putBackObject({ objects, environment }, entry, { read, throttle })))
      return { name, startOffset, endOffset, read, aborted, writtenAtMs: entry?.writtenAtMs ?? null }
    uploadCounters.repairedObjects++
    environment.log.warn('remote-object-repaired', { topicId, partition, name, isReplaced: false })
    return null
  }

  get #isReplicaDown(): boolean {
    const image = this.#context.image()
    return activeReplicas(image, this.#role).length < (partitionOf(image, this.#role)?.replicas.length ?? 0)
  }

  get #nowMs(): number {
    return this.#context.environment.clock.monotonicMs()
  }
}

/** Charges a third of the bytes against the rate limit of uploads, as an upload does in each of its passes: scan, checksum and send. */
function throttleRepair({ uploader, settings }: TieringContext, bytes: number): Promise<void> {
  return uploader.throttle(bytes / 3, settings.remote.access.timeoutMs / 4)
}

const REQUEST_TIMEOUT = { timeoutMs: 5_000 } as const
const PIECE = { maxBytes: UPLOAD_READ_BYTES, atLeastOneBatch: true } as const
/** These errors mean that a source lacks the offset. Any other error leaves that open, so the repair is tried again. */
const LACKS_OFFSET: ReadonlySet<string> = new Set([
  'OFFSET_OUT_OF_RANGE',
  'CORRUPT_MESSAGE',
  'REMOTE_OBJECT_DAMAGED',
])

type Batches = readonly Uint8Array[]

type BatchTest = (offset: Offset, nextOffset: Offset, epoch: LeaderEpoch) => boolean
/** The leader epoch of an offset; -1 if it is not known. */
type EpochAt = (offset: Offset) => LeaderEpoch

/** Which part of a damaged range can be rebuilt from copies. */
interface Survey {
  /** Every offset from here to the end of the range has a copy. */
  readonly readableFrom: Offset
  /** The aborted transactions in the readable part. A transaction that began earlier starts with its first batch in that part. */
  readonly aborted: readonly AbortedTransaction[]
}

/**
 * Finds the batches of a damaged object wherever they still are: on the leader's disk, on that of another replica, in the intact blocks of
 * the object, or in objects that have lost their index or manifest. Offset and leader epoch identify a batch, so the sources can be mixed,
 * and a replica need not be in sync.
 * A data object has the batches, and its index says where they are.
 */
class RecordCopies {
  readonly #context: TieringContext
  readonly #role: ElectedLeader
  readonly #objects: PartitionObjects
  /** Caches the last data object that was read without its index, or the objects that the last lost manifest may have listed. */
  #unindexed: (OffsetRange & { readonly source: UnindexedObjects }) | null = null
  #epochAt: EpochAt | null = null

  constructor(context: TieringContext, role: ElectedLeader, objects: PartitionObjects) {
    this.#context = context
    this.#role = role
    this.#objects = objects
  }

  /** Whole batches, from the one that contains the offset. Empty if no source has it. */
  async read(offset: Offset): Promise<Batches> {
    const role = this.#role
    const { nodeId, image } = this.#context
    if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    const others = activeReplicas(image(), role).filter((brokerId) => brokerId !== nodeId)
    const sources = [
      (): Promise<Batches> => this.#readLocal(offset),
      ...others.map((brokerId) => (): Promise<Batches> => this.#readReplica(brokerId, offset)),
      (): Promise<Batches> => this.#readIndexed(offset),
      (): Promise<Batches> => this.#readUnindexed(offset),
    ]
    let failure: VltavaError | null = null
    for (const source of sources) {
      try {
        const batches = await source()
        if (batches.length > 0) return batches
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        if (!LACKS_OFFSET.has(error.code)) failure ??= error
      }
    }
    if (failure !== null) throw failure
    return []
  }

  /**
   * Finds out how much of the range has copies. A log cannot have a hole, so only the part after the last missing offset counts, and the
   * scan starts again after each hole. It reads beyond the range until each of its transactions has ended, because the indexes that list
   * the aborted ones may be lost too.
   */
  async survey({ startOffset, endOffset }: OffsetRange): Promise<Survey> {
    // Each round of the outer loop is one attempt from `readableFrom`. The inner loop reads on until it is done or meets a hole.
    for (let readableFrom = startOffset; readableFrom < endOffset; ) {
      const aborted: AbortedTransaction[] = []
      const scan = new TransactionScan(({ producerId, firstOffset, lastOffset }, isAborted) => {
        if (isAborted && firstOffset < endOffset) aborted.push({ producerId, firstOffset, lastOffset })
      })
      const isUndecided = (): boolean =>
        (scan.open.values().next().value?.firstOffset ?? endOffset) < endOffset
      let offset = readableFrom
      while (offset < endOffset || isUndecided()) {
        if (offset >= this.#role.highWatermark) {
          const unmarked = await this.#abortedAfter(offset)
          if (unmarked === null) return { readableFrom: endOffset, aborted: [] }
          return { readableFrom, aborted: [...aborted, ...unmarked] }
        }
        const batches = await this.read(offset)
        if (batches.length === 0) break
        for (const bytes of batches) scan.applyAll(bytes, 0)
        offset = offsetAfter(batches)
        await this.#pause(batches.reduce((sum, { length }) => sum + length, 0))
      }
      if (offset >= endOffset && !isUndecided()) return { readableFrom, aborted }
      readableFrom = await this.#afterHole(offset, endOffset)
    }
    return { readableFrom: endOffset, aborted: [] }
  }

  /**
   * The aborted transactions that end at or after the offset, from the last object's index; null if that is lost too. A `loading` leader,
   * which is elected but whose log does not continue the objects yet, needs this, because it has no transaction markers beyond them.
   */
  async #abortedAfter(offset: Offset): Promise<readonly AbortedTransaction[] | null> {
    const role = this.#role
    const { environment } = this.#context
    if (role.kind === 'leader')
      throw new VltavaError('OFFSET_NOT_AVAILABLE', 'The leader has yet to commit the end of a transaction.')
    const source = await this.#unindexedAt(role.highWatermark - 1)
    const aborted = await source?.abortedAtEnd(role.highWatermark, environment.cpu)
    return aborted?.filter(({ lastOffset }) => lastOffset >= offset) ?? null
  }

  /** Binary search for a readable offset that follows an unreadable one. */
  async #afterHole(hole: Offset, endOffset: Offset): Promise<Offset> {
    let low = hole
    let high = endOffset
    for (let probe = high - 1; probe > low; probe = Math.floor((low + high) / 2)) {
      if ((await this.read(probe)).length > 0) high = probe
      else low = probe
    }
    return high
  }

  async #readLocal(offset: Offset): Promise<Batches> {
    const role = this.#role
    if (offset < role.log.firstReadableOffset || offset >= role.log.logEndOffset) return []
    const { batches } = await role.read({
      ...PIECE,
      offset,
      endOffset: role.highWatermark,
      isolation: 'logEndOffset',
    })
    return role.kind === 'leader' || batches.length === 0
      ? batches
      : await this.#verified(batches[0]!, offset, 'replica')
  }

  async #readReplica(brokerId: NodeId, offset: Offset): Promise<Batches> {
    const { topicId, partition, highWatermark } = this.#role
    const request = { topicId, partition, offset, endOffset: highWatermark, maxBytes: PIECE.maxBytes }
    const { body, payload } = await this.#context.peers.toBroker(
      brokerId,
      replicaRead,
      request,
      REQUEST_TIMEOUT,
    )
    if (body.error !== null) throw fromWireError(body.error)
    return await this.#verified(payload, offset, 'replica')
  }

  async #readIndexed(offset: Offset): Promise<Batches> {
    const role = this.#role
    const objects = this.#objects
    const { reader } = this.#context
    const range = role.log.remoteRange
    if (range === null || offset < range.startOffset || offset >= range.endOffset) return []
    return (await reader.read(objects, range, { ...PIECE, offset })).batches
  }

  async #readUnindexed(offset: Offset): Promise<Batches> {
    for await (const bytes of (await this.#unindexedAt(offset))?.copiesOf(offset) ?? []) {
      const batches = await this.#verified(bytes, offset, 'object')
      if (batches.length > 0) return batches
    }
    return []
  }

  /**
   * The data objects that may contain the offset, to be read without their indexes. If the manifest that lists them is lost, they are found
   * by listing the store.
   */
  async #unindexedAt(offset: Offset): Promise<UnindexedObjects | null> {
    const role = this.#role
    const objects = this.#objects
    const { environment, image } = this.#context
    const known = this.#unindexed
    if (known !== null && known.startOffset <= offset && offset < known.endOffset) return known.source
    const remoteLog = partitionOf(image(), role)?.remoteLog
    if (remoteLog === undefined) return null
    const within = { startOffset: offset, endOffset: offset + 1 }
    const { done, value: leaf } = await leavesOf(
      { objects, cpu: environment.cpu },
      remoteLog.range,
      within,
    ).next()
    if (done) return null
    const { name, found, startOffset, endOffset } = leaf
    const kept = found instanceof VltavaError ? await this.#loadKeptObjects() : null
    const candidates =
      found instanceof VltavaError
        ? await listDataObjects(objects, (each) => mayBelongTo({ name, remoteLog, kept }, each))
        : [found]
    this.#unindexed = { startOffset, endOffset, source: new UnindexedObjects(objects, candidates) }
    return this.#unindexed.source
  }

  /**
   * The objects that the metadata did not name when this cluster took over the store or was recovered; null if there is no such list. They
   * may hold other records at the same offsets, so the search for the objects of a lost manifest must be able to rule them out.
   */
  async #loadKeptObjects(): Promise<KeptObjects | null> {
    const { image, stores, environment } = this.#context
    const { keepId } = ownershipOf(image())
    if (keepId === null || stores.own === null) return null
    return await KeptObjects.load({
      store: stores.own,
      cpu: environment.cpu,
      clusterId: image().clusterId!,
      keepId,
    })
  }

  async #pause(readBytes: number): Promise<void> {
    await throttleRepair(this.#context, readBytes)
    // Yield to the event loop. Copying from a source in memory would otherwise keep producers waiting.
    await new Promise<void>((resolve) => this.#context.environment.clock.afterPendingIo(resolve))
  }

  /** The leading batches of `bytes` that are intact, and have the leader epochs that this partition has at their offsets. */
  async #verified(bytes: Uint8Array, offset: Offset, source: 'replica' | 'object'): Promise<Batches> {
    const role = this.#role
    const { environment } = this.#context
    const epochAt = this.#epochAt ?? (await this.#loadEpochs())
    this.#epochAt = epochAt
    const { lastEpoch = -1, endOffset = 0 } = role.log.remoteRange ?? {}
    // If the root manifest is lost, the leader epoch of an offset may be unknown. A batch from an object is then trusted because of the
    // object's name: it may have any epoch up to the remote log's last one, and the final batch must have exactly that one. A replica may
    // have diverged, so its batch is trusted only in that last epoch.
    const isOwn: BatchTest = (first, next, epoch) => {
      if (epochAt(first) >= 0) return epoch === epochAt(first)
      return source === 'object' && next < endOffset ? epoch >= 0 && epoch <= lastEpoch : epoch === lastEpoch
    }
    const sizeBytes = verifiedBytes(bytes, offset, { isOwn, cpu: environment.cpu })
    return sizeBytes === 0 ? [] : [bytes.subarray(0, sizeBytes)]
  }

  async #loadEpochs(): Promise<EpochAt> {
    const role = this.#role
    const objects = this.#objects
    const { reader } = this.#context
    const { log } = role
    const range = log.remoteRange
    if (role.kind === 'leader' || range === null) return (offset) => log.epochs.epochAt(offset)
    const stored = await reader.epochs(objects, range).catch(asDamage)
    const epochs = new EpochHistory(
      stored instanceof VltavaError ? sharedEpochs(log, range.lastEpoch) : stored,
    )
    return (offset) => epochs.epochAt(offset)
  }
}

function activeReplicas(image: ClusterImage, target: TopicPartition): NodeId[] {
  return (partitionOf(image, target)?.replicas ?? []).filter((id) => isBrokerActive(image.brokers.get(id)))
}

/** The size of the leading batches that are intact, continue from the offset, and belong to the leader's history. */
function verifiedBytes(
  bytes: Uint8Array,
  fromOffset: Offset,
  { isOwn, cpu }: { readonly isOwn: BatchTest; readonly cpu: ChecksumsAndCodecs },
): number {
  let at = 0
  for (let offset = fromOffset; at + HEADER_BYTES <= bytes.length; ) {
    const end = at + batchSizeOf(bytes, at)
    const baseOffset = baseOffsetOf(bytes, at)
    const isValid =
      end >= at + HEADER_BYTES &&
      end <= bytes.length &&
      (at === 0 ? baseOffset <= offset : baseOffset === offset) &&
      nextOffsetOf(bytes, at) > offset &&
      magicOf(bytes, at) === MAGIC &&
      isOwn(offset, nextOffsetOf(bytes, at), leaderEpochOf(bytes, at)) &&
      cpu.crc32c(bytes.subarray(at + ATTRIBUTES_POSITION, end)) === crcOf(bytes, at)
    if (!isValid) break
    offset = nextOffsetOf(bytes, at)
    at = end
  }
  return at
}
