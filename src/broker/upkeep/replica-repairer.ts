// Repairs corrupt ranges of this broker's logs from other replicas. A batch with the same offset and leader epoch and a valid
// checksum is identical to the lost one, so any replica can supply it, even one outside the ISR. So can the object store.
import { AssertionError } from '../../base/assert.ts'
import type { TaskRun } from '../../base/async/task-monitor.ts'
import { NEVER, type TaskLoop, type TaskScope } from '../../base/async/task-scope.ts'
import type { Backoff } from '../../base/backoff.ts'
import { hostsOf, isBrokerActive, partitionOf } from '../../core/metadata/cluster-image.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import { fromWireError } from '../../formats/protocol/error-schema.ts'
import { replicaRead } from '../../formats/protocol/replica-read.ts'
import { baseOffsetOf, batchSizeOf, nextOffsetOf, recordsCountOf } from '../../formats/record/batch-format.ts'
import type { CorruptRange } from '../../io/storage/partition-log/log-corruption.ts'
import type { FetchRepairBatches, RepairBatches } from '../../io/storage/partition-log/log-repair.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset } from '../../model/ids.ts'
import type { Peers } from '../cluster/peers.ts'
import type { BrokerEnvironment, BrokerIdentity } from '../common/broker-environment.ts'
import type { PointGuard } from '../common/point-guard.ts'
import type { RemoteReads } from '../object-storage/reads/remote-reads.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

const REQUEST_TIMEOUT_MS = 5_000
const READ_MAX_BYTES = 1024 * 1024
const BACKOFF: Backoff = { baseMs: 400, maxMs: 30_000 }

export interface ReplicaRepairerOptions {
  readonly environment: BrokerEnvironment
  readonly identity: BrokerIdentity
  readonly peers: Peers
  readonly tasks: TaskScope
  readonly registry: PartitionRegistry
  readonly pointGuard: Pick<PointGuard, 'beforeRepair'>
  readonly remoteReads?: RemoteReads | undefined
}

export class ReplicaRepairer {
  readonly #options: ReplicaRepairerOptions
  readonly #loop: TaskLoop
  #resetsBackoff = false
  #lastRepair: Promise<unknown> = Promise.resolve()

  constructor(options: ReplicaRepairerOptions) {
    this.#options = options
    this.#loop = options.tasks.whenWoken(
      { name: 'log-repair', onError: { retry: VltavaError, backoff: BACKOFF } },
      (run) => this.#repairAll(run),
    )
  }

  wake(): void {
    this.#resetsBackoff = true
    this.#loop.runNow()
  }

  /** Runs the work while no other repair runs, because two repairs of a segment would write to the same file. */
  betweenRepairs<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#lastRepair.then(work)
    this.#lastRepair = result.catch(() => {})
    return result
  }

  async #repairAll(run: TaskRun): Promise<number> {
    if (this.#resetsBackoff) run.failureCount = 0
    this.#resetsBackoff = false
    for (const partition of [...this.#options.registry.hostedPartitions]) {
      for (const range of partition.log.health.corruptRanges) {
        if (this.#options.tasks.isStopped) return NEVER
        if (await this.betweenRepairs(() => this.#repair(partition, range))) continue
        const detail = `No replica has supplied offset ${range.offset} of partition ${partition.key}.`
        run.recordFailure(new VltavaError('CORRUPT_MESSAGE', detail))
      }
    }
    return BACKOFF.maxMs
  }

  /** Tries one source after the other, and resolves to whether one has repaired the range. */
  async #repair(partition: Partition, range: CorruptRange): Promise<boolean> {
    const { environment, remoteReads } = this.#options
    const { topicId, partition: index } = partition
    const { offset, endOffset } = range
    const request = { topicId, partition: index, endOffset, maxBytes: READ_MAX_BYTES }
    const sources = new Map<NodeId | 'object-store', FetchRepairBatches>()
    for (const brokerId of this.#repairSources(partition))
      sources.set(brokerId, (offset) => this.#readFromReplica(brokerId, { ...request, offset }))
    // Do not use the store for records that a restore has downloaded. The download removed their aborted batches and producer ids, and the
    // objects would bring those back. Until its download ends, a partition has `inPlace` set. Downloaded records count as compacted.
    const isDownloaded =
      partition.remote?.remoteLog.inPlace !== undefined && offset < partition.log.compaction.compactedBelow
    if (
      remoteReads !== undefined &&
      !isDownloaded &&
      endOffset <= (partition.log.remoteRange?.endOffset ?? -1)
    )
      sources.set('object-store', (offset) => readFromStore(remoteReads, partition, { offset, endOffset }))
    for (const [from, source] of sources) {
      const fields = { topicId, partition: index, offset, endOffset, from }
      try {
        const isRepaired = await partition.log.repair.repair(range, async (fromOffset) => {
          const batches = await source(fromOffset)
          // The source may have compacted its batches beyond a standby's point, so a standby may have to give up its point for the repair.
          // It does so only now that a source has responded, because a point with a corrupt range is better than none.
          await this.#options.pointGuard.beforeRepair(partition.key, offset)
          return batches
        })
        if (!isRepaired) continue
        environment.log.warn('damage-repaired', fields)
        return true
      } catch (thrown) {
        if (thrown instanceof AssertionError) throw thrown
        const { code, message } = toVltavaError(thrown)
        environment.log.warn('repair-failed', { ...fields, code, reason: message })
      }
    }
    return false
  }

  /** The other replicas on active brokers: first the leader, then the ISR, then the rest, and last the standbys. */
  #repairSources(partition: Partition): readonly NodeId[] {
    const { identity, registry } = this.#options
    const { brokers } = registry.appliedImage
    const partitionImage = partitionOf(registry.appliedImage, partition)
    if (partitionImage === null) return []
    const order = new Set([
      partitionImage.leader,
      ...partitionImage.isr,
      ...hostsOf(registry.appliedImage, partitionImage),
    ])
    return [...order].flatMap((id) => {
      const broker = id === null || id === identity.nodeId ? undefined : brokers.get(id)
      return broker !== undefined && isBrokerActive(broker) ? [broker.brokerId] : []
    })
  }

  async #readFromReplica(brokerId: NodeId, request: RequestOf<typeof replicaRead>): Promise<RepairBatches> {
    const { body, payload } = await this.#options.peers.toBroker(brokerId, replicaRead, request, {
      timeoutMs: REQUEST_TIMEOUT_MS,
    })
    if (body.error !== null) throw fromWireError(body.error)
    const { compactedBelow, cleanedBelow, removedBelow } = body
    return { bytes: payload, compactedBelow, cleanedBelow, removedBelow }
  }
}

/** Objects do not record how far their log was compacted, so only batches that still have all their records are safe to mix in. */
async function readFromStore(
  remoteReads: RemoteReads,
  { log }: Partition,
  { offset, endOffset }: { readonly offset: Offset; readonly endOffset: Offset },
): Promise<RepairBatches> {
  const range = log.remoteRange
  if (range === null || offset < range.startOffset || offset >= range.endOffset)
    throw new VltavaError('OFFSET_OUT_OF_RANGE', `The object store does not have offset ${offset}.`)
  const request = { offset, endOffset, maxBytes: READ_MAX_BYTES, atLeastOneBatch: true }
  const [bytes = new Uint8Array(0)] = (await remoteReads.read(log, request)).batches
  for (let at = 0; at < bytes.length; at += batchSizeOf(bytes, at))
    if (recordsCountOf(bytes, at) !== nextOffsetOf(bytes, at) - baseOffsetOf(bytes, at))
      throw new VltavaError(
        'CORRUPT_MESSAGE',
        `The object store has offset ${baseOffsetOf(bytes, at)} only in compacted form.`,
      )
  return { bytes, compactedBelow: 0 }
}
