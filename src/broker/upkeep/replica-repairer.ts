// Repairs corrupt ranges of this broker's logs from other replicas, and serves their reads for such repairs. A batch with the same offset
// and leader epoch and a valid checksum is identical to the lost one, so any replica can supply it, even one outside the ISR. So can the
// object store.
import { AssertionError } from '../../base/assert.ts'
import { NEVER, type TaskLoop, type TaskRun } from '../../base/async/task-scope.ts'
import { totalBytes } from '../../base/bytes.ts'
import type { Backoff } from '../../base/pacing.ts'
import { hostsOf, isBrokerActive, partitionOf } from '../../core/metadata/cluster-image.ts'
import { fromWireError, type RequestOf, type ResponseOf } from '../../formats/protocol/api.ts'
import { replicaRead } from '../../formats/protocol/peer/replication.ts'
import { baseOffsetOf, batchSizeOf, nextOffsetOf, recordsCountOf } from '../../formats/record/batch-format.ts'
import type { OutgoingMessage } from '../../io/net/connection.ts'
import type { Call } from '../../io/net/router.ts'
import type { CorruptRange } from '../../io/storage/partition-log/log-corruption.ts'
import type { FetchRepairBatches, RepairBatches } from '../../io/storage/partition-log/log-repair.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { type NodeId, type Offset, partitionKey } from '../../model/ids.ts'
import { toPartitionError } from '../common/partition-error.ts'
import { type ResponseMemoryBudget, readWithinBudget } from '../fetch/response-memory-budget.ts'
import type { RemoteReads } from '../object-storage/reads/remote-reads.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext, PartitionRegistry } from '../partition/partition-registry.ts'

const REQUEST_TIMEOUT_MS = 5_000
const READ_MAX_BYTES = 1024 * 1024
const BACKOFF: Backoff = { baseMs: 400, maxMs: 30_000 }

export class ReplicaRepairer {
  readonly #context: HostingContext
  readonly #remoteReads: RemoteReads
  readonly #loop: TaskLoop
  #resetsBackoff = false
  #lastRepair: Promise<unknown> = Promise.resolve()

  constructor(context: HostingContext, remoteReads: RemoteReads) {
    this.#context = context
    this.#remoteReads = remoteReads
    this.#loop = context.tasks.whenWoken(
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
    for (const partition of [...this.#context.registry.hostedPartitions]) {
      for (const range of partition.log.health.corruptRanges) {
        if (this.#context.tasks.isStopped) return NEVER
        if (await this.betweenRepairs(() => this.#repair(partition, range))) continue
        const detail = `No replica has supplied offset ${range.offset} of partition ${partition.key}.`
        run.recordFailure(new VltavaError('CORRUPT_MESSAGE', detail))
      }
    }
    return BACKOFF.maxMs
  }

  /** Tries one source after the other, and resolves to whether one has repaired the range. */
  async #repair(partition: Partition, range: CorruptRange): Promise<boolean> {
    const { environment } = this.#context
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
    if (!isDownloaded && endOffset <= (partition.log.remoteRange?.endOffset ?? -1))
      sources.set('object-store', (offset) =>
        readFromStore(this.#remoteReads, partition, { offset, endOffset }),
      )
    for (const [from, source] of sources) {
      const fields = { topicId, partition: index, offset, endOffset, from }
      try {
        const isRepaired = await partition.log.repair.repair(range, async (fromOffset) => {
          const batches = await source(fromOffset)
          // A standby is a node that copies every partition, and its *point* is the offsets to which a recovery there takes the logs back.
          // The source may have compacted its batches beyond that point, so a standby may have to give it up for the repair. It does so
          // only now that a source has responded, because a point with a corrupt range is better than none.
          await this.#context.pointGuard.beforeRepair(partition.key, offset)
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
    const { nodeId, registry } = this.#context
    const { brokers } = registry.appliedImage
    const partitionImage = partitionOf(registry.appliedImage, partition)
    if (partitionImage === null) return []
    const order = new Set([
      partitionImage.leader,
      ...partitionImage.isr,
      ...hostsOf(registry.appliedImage, partitionImage),
    ])
    return [...order].flatMap((id) => {
      const broker = id === null || id === nodeId ? undefined : brokers.get(id)
      return broker !== undefined && isBrokerActive(broker) ? [broker.brokerId] : []
    })
  }

  async #readFromReplica(brokerId: NodeId, request: RequestOf<typeof replicaRead>): Promise<RepairBatches> {
    const { body, payload } = await this.#context.peers.toBroker(brokerId, replicaRead, request, {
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

type RepairReadResponse = Required<OutgoingMessage<ResponseOf<typeof replicaRead>>>

/** Serves `replica-read`, with which another replica copies a range of this log to repair corrupt records. */
export function handleRepairRead(
  { body, connection, response }: Call<typeof replicaRead>,
  registry: PartitionRegistry,
  budget: ResponseMemoryBudget,
): Promise<RepairReadResponse> {
  const options = { budget, connection, response, maxBytes: body.maxBytes, priority: 'follower' } as const
  return readWithinBudget(options, () => readRange(registry, body))
}

async function readRange(
  registry: PartitionRegistry,
  request: RequestOf<typeof replicaRead>,
): Promise<RepairReadResponse> {
  const { topicId, partition, offset, endOffset, maxBytes } = request
  try {
    const replica = registry.require(partitionKey(topicId, partition))
    const { log } = replica
    if (offset >= log.logEndOffset) {
      throw new VltavaError('OFFSET_OUT_OF_RANGE', `The log of this replica ends at ${log.logEndOffset}.`)
    }
    const cleanedBefore = log.compaction.level.cleanedBelow
    const read = { offset, isolation: 'logEndOffset', atLeastOneBatch: true } as const
    const inRange = await replica.read({ ...read, endOffset, maxBytes })
    // If no batch fits in the requested range, read one batch past its end: compaction may have replaced several batches with one
    // empty batch that extends beyond the corrupt range.
    const { batches } = inRange.batches.length > 0 ? inRange : await replica.read({ ...read, maxBytes: 1 })
    // The response also says how far this log is compacted, so that the other replica can tell whether these batches fit into its log.
    // Records may be missing below `compactedBelow`, and tombstones below `removedBelow`. Below `cleanedBelow`, compaction is complete. A
    // compaction or a repair may have finished during the read, so `cleanedBelow` is the lower of its values before and after.
    const { compactedBelow, removedBelow, level } = log.compaction
    const offsets = {
      compactedBelow,
      removedBelow,
      cleanedBelow: Math.min(cleanedBefore, level.cleanedBelow),
    }
    return { body: { error: null, batchesBytes: totalBytes(batches), ...offsets }, payload: batches }
  } catch (thrown) {
    const offsets = { compactedBelow: 0, removedBelow: 0, cleanedBelow: 0 }
    return { body: { error: toPartitionError(thrown), batchesBytes: 0, ...offsets }, payload: [] }
  }
}
