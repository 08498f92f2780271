// Lists and describes the jobs of a share partition that this broker leads, whether or not a worker runs. The state of a job comes from a
// *view* of the share partition, as *spans*: ranges of offsets whose jobs are in the same state. Its timestamp and a preview of its content
// come from a scan of the log.

import { equalBytes } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { idHeaderOf } from '../../core/keys/index-batches.ts'
import { AbortedBatches } from '../../core/log/aborted-transactions.ts'
import { type JobSpan, jobAt, jobSpans, outlivesRecord } from '../../core/queues/job-status.ts'
import type { OffsetRange } from '../../core/queues/record-ranges.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { describeQueueJob, listQueueJobs } from '../../formats/protocol/queue-jobs.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { batchSizeOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { ID_MAX_BYTES } from '../../model/keys.ts'
import { JOB_KEY_PREVIEW_BYTES, JOB_VALUE_PREVIEW_BYTES } from '../../model/limits.ts'
import { toConsumerError } from '../object-storage/reads/remote-reads.ts'
import { HIDDEN_READ_MAX_BYTES, ScanQueue } from '../partition/hidden-offsets.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { ConsumerBound, ReadResult, Replica } from '../partition/replica-read.ts'
import { queueLog } from './share-log-reader.ts'
import { type JobsContext, viewSharePartition } from './share-partition-access.ts'

/** Each request holds a decoded state of up to a few megabytes. Further ones get SERVER_BUSY, which clients retry. */
const REQUESTS_IN_FLIGHT_MAX = 32

type Job = ResponseOf<typeof describeQueueJob>
type JobPage = ResponseOf<typeof listQueueJobs>

const NO_DETAILS = { attempt: null, dueMs: null, memberId: null, timestampMs: null, preview: null } as const

export class JobInspector {
  readonly #context: JobsContext
  readonly #scans = new ScanQueue()
  #requestCount = 0

  constructor(context: JobsContext) {
    this.#context = context
  }

  list(request: RequestOf<typeof listQueueJobs>, showsContent: boolean): Promise<JobPage> {
    return this.admit(() => this.#list(request, showsContent))
  }

  describe(request: RequestOf<typeof describeQueueJob>, showsContent: boolean): Promise<Job> {
    return this.admit(() => this.#describe(request, showsContent))
  }

  /** Runs a request within `REQUESTS_IN_FLIGHT_MAX`, and reports failures of the object store under the codes that consumers know. */
  async admit<Result>(serve: () => Promise<Result>): Promise<Result> {
    if (this.#requestCount >= REQUESTS_IN_FLIGHT_MAX)
      throw new VltavaError(
        'SERVER_BUSY',
        'This broker is looking up too many jobs at once. Try again later.',
      )
    this.#requestCount++
    try {
      return await serve()
    } catch (thrown) {
      throw toConsumerError(thrown)
    } finally {
      this.#requestCount--
    }
  }

  async #list(request: RequestOf<typeof listQueueJobs>, showsContent: boolean): Promise<JobPage> {
    const { state, fromOffset, limit } = request
    const view = await viewSharePartition(this.#context, request)
    const { role, readableEndOffset } = view
    // With read_committed, an open transaction can keep the queue from reading up to the high watermark. The page then reports the first
    // offset that the queue cannot read yet.
    const heldBackOffset = role.bounds[view.isolation] < role.highWatermark ? readableEndOffset : null
    const ranges = [...jobSpans(view.current, view, fromOffset)].filter((span) => span.state === state)
    // Jobs that are running or await their dead letter *outlive* their record: they are listed even if the log has lost it.
    const isolation = outlivesRecord(state) ? 'highWatermark' : view.isolation
    const { records, nextOffset } = await this.scan(role, { ranges, limit, isolation, showsContent })
    const jobs: Job[] = []
    let index = 0
    for (const offset of outlivesRecord(state) ? offsetsOf(ranges) : records.keys()) {
      if (jobs.length === limit || offset >= nextOffset) return { jobs, nextOffset: offset, heldBackOffset }
      while (ranges[index]!.lastOffset < offset) index++
      jobs.push(this.#toJob(offset, ranges[index]!, records.get(offset)))
    }
    return { jobs, nextOffset: Number.isFinite(nextOffset) ? nextOffset : null, heldBackOffset }
  }

  async #describe(request: RequestOf<typeof describeQueueJob>, showsContent: boolean): Promise<Job> {
    const { offset, partition } = request
    const view = await viewSharePartition(this.#context, request)
    const { role, loaded } = view
    if (offset >= role.log.logEndOffset)
      throw new VltavaError(
        'OFFSET_OUT_OF_RANGE',
        `Partition ${partition} has no offset ${offset}: its next offset is ${role.log.logEndOffset}. Check the partition, and whether the topic was recreated.`,
      )
    const found = jobAt(view.current, view, offset)
    if (found === 'deleted' || found === 'uncommitted') return { ...NO_DETAILS, offset, state: found }
    // `view.current` is the state in memory, which runs ahead of the one that the coordinator has stored. Report the job as finished only
    // once that is stored, because until then a failover would deliver the job again.
    if (found === 'finished' && jobAt(view.stored(), view, offset) !== 'finished') {
      const error = await loaded?.stateWriter.confirm()
      if (error) throw new VltavaError('COORDINATOR_NOT_AVAILABLE', error.message)
    }
    const isDelivered = found !== 'finished' && outlivesRecord(found.state)
    const isolation = isDelivered ? 'highWatermark' : view.isolation
    const ranges = [{ firstOffset: offset, lastOffset: offset }]
    const record = (await this.scan(role, { ranges, limit: 1, isolation, showsContent })).records.get(offset)
    if (record === undefined && !isDelivered)
      return { ...NO_DETAILS, offset, state: offset < role.log.logStartOffset ? 'deleted' : 'no-record' }
    return found === 'finished'
      ? { ...NO_DETAILS, ...record, offset, state: found }
      : this.#toJob(offset, found, record)
  }

  #toJob(offset: Offset, { state, attempt, memberId, dueMs }: JobSpan, record: JobRecord | undefined): Job {
    const { clock } = this.#context.environment
    const dueWallMs = dueMs === null ? null : Math.round(clock.wallMs() + dueMs - clock.monotonicMs())
    return { ...NO_DETAILS, ...record, offset, state, attempt, memberId, dueMs: dueWallMs }
  }

  scan(role: LeaderRole, scan: JobScan): Promise<ScannedJobs> {
    const { cpu } = this.#context.environment
    const log = queueLog(this.#context, role)
    return this.read(role, (waitsForStore) => scanJobRecords(log, cpu, { ...scan, waitsForStore }))
  }

  /**
   * Runs the tasks one at a time, at first with `waitsForStore` false. If a task would have to wait for the object store, it throws
   * `wouldWait`. It is then repeated with `waitsForStore` true outside that queue, so that a slow store does not hold up the other tasks.
   */
  read<Result>(role: LeaderRole, task: (waitsForStore: boolean) => Promise<Result>): Promise<Result> {
    const { clock } = this.#context.environment
    const { remoteReads } = role
    return this.#scans
      .run(async () => {
        // A scan of cached batches never yields, so several in a row would stall the event loop.
        await new Promise<void>((resolve) => clock.afterPendingIo(resolve))
        return await task(false)
      })
      .catch((thrown: unknown) => {
        if (remoteReads === undefined || thrown !== remoteReads.wouldWait) throw thrown
        return remoteReads.withMemory(HIDDEN_READ_MAX_BYTES, () => task(true))
      })
      .catch((thrown: unknown) => {
        if (!(thrown instanceof VltavaError) || thrown.code !== 'OFFSET_OUT_OF_RANGE') throw thrown
        throw new VltavaError('OFFSET_NOT_AVAILABLE', 'Records were deleted during the read; try again.')
      })
  }
}

function* offsetsOf(spans: readonly JobSpan[]): Iterable<Offset> {
  for (const { firstOffset, lastOffset } of spans)
    for (let offset = firstOffset; offset <= lastOffset; offset++) yield offset
}

/** What one request reads and decompresses before it responds with what it has. The last batch may exceed it. */
const SCAN_MAX_BYTES = 4 * 1024 * 1024

/** If no other wanted job follows within this number of offsets, only the job's own batch is read. */
const NEARBY_OFFSETS = 100

type JobRecord = Pick<ResponseOf<typeof describeQueueJob>, 'timestampMs' | 'preview'> & {
  readonly id?: Uint8Array
}

interface JobScan {
  /** Ascending. */
  readonly ranges: readonly OffsetRange[]
  readonly limit: number
  readonly isolation: ConsumerBound
  readonly showsContent: boolean
  /** Leaves out the records with another key. */
  readonly key?: Uint8Array | null
  /** Whether a read waits for records that are only in the object store. Default false. */
  readonly waitsForStore?: boolean
}

interface ScannedJobs {
  /** Ascending. Transaction markers, aborted records and deleted ones are missing. */
  readonly records: ReadonlyMap<Offset, JobRecord>
  /** The first offset of the ranges that was not examined; infinite if all were. */
  readonly nextOffset: Offset
}

/**
 * Reads the records of some ranges of offsets, to show them as jobs. It bypasses the cache of `ShareLogReader`, so that an operator who
 * looks at a queue evicts nothing that its workers need.
 * Returns the timestamp, and with `showsContent` a preview, of each record in the ranges. It stops after `limit` records or
 * `SCAN_MAX_BYTES`.
 * @throws VltavaError as `Replica.read` does
 */
export async function scanJobRecords(
  replica: Pick<Replica, 'log' | 'hasEnded' | 'read'>,
  cpu: ChecksumsAndCodecs,
  { ranges, limit, isolation, showsContent, key = null, waitsForStore }: JobScan,
): Promise<ScannedJobs> {
  const records = new Map<Offset, JobRecord>()
  let index = 0
  /** Moves `index` past the ranges that end below `from`, and returns the first wanted offset from there on; infinite if none is left. */
  const advanceTo = (from: Offset): Offset => {
    while (index < ranges.length && ranges[index]!.lastOffset < from) index++
    return Math.max(from, ranges[index]?.firstOffset ?? Number.POSITIVE_INFINITY)
  }
  let offset = advanceTo(replica.log.logStartOffset)
  let spentBytes = 0
  // Each round reads from `offset`, the next wanted one. It walks the batches of that read and their records, and keeps the wanted records.
  // `advanceTo` skips the gaps between the ranges.
  while (index < ranges.length && spentBytes < SCAN_MAX_BYTES) {
    if (replica.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    const isAlone =
      ranges[index]!.lastOffset === offset &&
      (ranges[index + 1]?.firstOffset ?? Infinity) > offset + NEARBY_OFFSETS
    const limits = { maxBytes: isAlone ? 1 : HIDDEN_READ_MAX_BYTES, atLeastOneBatch: true }
    const read = await replica.read({ offset, isolation, waitsForStore, ...limits })
    if (read.batches.length === 0)
      throw new VltavaError('OFFSET_NOT_AVAILABLE', `Offset ${offset} is not readable yet; try again.`)
    for (const { batch, isHidden } of batchesOf(read)) {
      if (spentBytes >= SCAN_MAX_BYTES) break
      spentBytes += batch.length
      const endOffset = nextOffsetOf(batch, 0)
      if (endOffset <= offset) continue
      if (!isHidden) {
        const decompressed = decompressRecords(batch, cpu)
        spentBytes += decompressed?.length ?? 0
        const cursor = new RecordCursor(batch, decompressed)
        while (offset < endOffset && cursor.next()) {
          offset = advanceTo(Math.max(offset, cursor.offset))
          if (offset !== cursor.offset) continue
          if (key !== null && (cursor.keyBytes < 0 || !equalBytes(cursor.key()!, key))) continue
          records.set(offset, toJobRecord(cursor, showsContent))
          if (records.size === limit) return { records, nextOffset: advanceTo(offset + 1) }
        }
      }
      offset = advanceTo(Math.max(offset, endOffset))
    }
  }
  return { records, nextOffset: offset }
}

/** Splits a read into its batches. A batch is hidden if it is a transaction marker, or belongs to an aborted transaction. */
export function* batchesOf(
  read: ReadResult,
): Iterable<{ readonly batch: Uint8Array; readonly isHidden: boolean }> {
  const aborted = new AbortedBatches(read.aborted)
  for (const part of read.batches)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at))
      yield { batch: part.subarray(at, at + batchSizeOf(part, at)), isHidden: aborted.isHidden(part, at) }
}

function toJobRecord(cursor: RecordCursor, showsContent: boolean): JobRecord {
  const { timestampMs } = cursor
  if (!showsContent) return { timestampMs, preview: null }
  // A view would keep the whole batch in memory.
  const copy = (bytes: Uint8Array | null, maxBytes: number): Uint8Array | null =>
    bytes && new Uint8Array(bytes.subarray(0, maxBytes))
  const preview = {
    key: copy(cursor.key(), JOB_KEY_PREVIEW_BYTES),
    keyBytes: Math.max(0, cursor.keyBytes),
    value: copy(cursor.value(), JOB_VALUE_PREVIEW_BYTES),
    valueBytes: Math.max(0, cursor.valueBytes),
  }
  const id = copy(idHeaderOf(cursor), ID_MAX_BYTES)
  return { timestampMs, preview, ...(id && { id }) }
}
