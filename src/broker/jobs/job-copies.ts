// Serves `find-job-copies`: finds the copies of one job in a partition, which are its dead letters or their replays. A leader's first
// search reads the log, and keeps a hash of each copy in memory. Later searches read only what is new, and the parts of the log that have
// the job's hash (ADR 107).
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { crc32c } from '../../base/crc32c.ts'
import { CopyIndex } from '../../core/queues/job-status.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { findJobCopies } from '../../formats/protocol/queue-jobs.ts'
import { nextOffsetOf } from '../../formats/record/batch-format.ts'
import { readRecords } from '../../formats/record/batch-reader.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey } from '../../model/ids.ts'
import { JOB_PAGE_MAX } from '../../model/limits.ts'
import { parseDeadLetter } from '../../model/queues/dead-letter-format.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import { HIDDEN_READ_MAX_BYTES } from '../partition/hidden-offsets.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { batchesOf, type JobInspector } from '../queues/job-inspector.ts'

/** Limits the indexes of all partitions of a broker, to about two million records. Every search reads the records that do not fit. */
const INDEXES_MAX_BYTES = 8 * 1024 * 1024
/** Keeps a request short, as on the first search of a large log. The client continues at `nextOffset`. */
const READS_PER_REQUEST_MAX = 256

type Request = RequestOf<typeof findJobCopies>
type Response = ResponseOf<typeof findJobCopies>
type Copy = Response['copies'][number]

interface CopyRange {
  readonly endOffset: Offset
  /** `name` identifies the job that was copied. */
  readonly copies: readonly (Copy & { readonly name: string })[]
}

export class JobCopies {
  readonly #context: FeatureContext
  readonly #inspector: JobInspector
  /** The indexes by partition and leader epoch, within which committed records never change. The least recently used comes first. */
  readonly #indexes = new Map<string, CopyIndex>()

  constructor(context: FeatureContext, inspector: JobInspector) {
    this.#context = context
    this.#inspector = inspector
  }

  find(request: Request): Promise<Response> {
    return this.#inspector.admit(() => this.#find(request))
  }

  async #find({ topicId, partition, groupId, job, fromOffset, endOffset }: Request): Promise<Response> {
    const { registry, environment } = this.#context
    const role = registry.require(partitionKey(topicId, partition)).requireLeader()
    if (endOffset > role.bounds.lastStableOffset)
      throw new VltavaError('OFFSET_NOT_AVAILABLE', `Offset ${endOffset - 1} is not readable yet; try again.`)
    const index = this.#indexOf(role)
    const wanted = copyName({ ...job, group: groupId })
    const hashOf = (name: string): number => crc32c(environment.cpu.encodeUtf8(name)) >>> 0
    const copies: Copy[] = []
    let nextOffset = fromOffset
    // A step reads the next range that may have a copy, and indexes it if it is new. The inspector runs steps in its queue of reads, and a
    // step consults the index only in its turn, so that concurrent searches do not each read what is new.
    const step = async (waitsForStore: boolean): Promise<void> => {
      const range = index.nextRange(hashOf(wanted), Math.max(nextOffset, role.log.logStartOffset))
      nextOffset = range.firstOffset
      if (nextOffset >= endOffset) return
      const read = await readCopies(role, environment.cpu, { ...range, waitsForStore })
      if (!range.isIndexed && this.#makeRoom(index, CopyIndex.chunkBytes(read.copies.length)))
        index.add(
          range.firstOffset,
          read.endOffset,
          read.copies.map(({ name }) => hashOf(name)),
        )
      for (const { name, ...copy } of read.copies)
        if (name === wanted && copy.offset < endOffset) copies.push(copy)
      nextOffset = read.endOffset
    }
    for (let reads = 0; reads < READS_PER_REQUEST_MAX && nextOffset < endOffset; reads++) {
      await this.#inspector.read(role, step)
      if (copies.length > JOB_PAGE_MAX)
        return { copies: copies.slice(0, JOB_PAGE_MAX), nextOffset: copies[JOB_PAGE_MAX]!.offset }
    }
    return { copies, nextOffset: Math.min(nextOffset, endOffset) }
  }

  #indexOf({ topicId, partition, leaderEpoch, log }: LeaderRole): CopyIndex {
    const key = `${topicId}/${partition}/${leaderEpoch}`
    const index = this.#indexes.get(key) ?? new CopyIndex()
    this.#indexes.delete(key)
    this.#indexes.set(key, index)
    index.trim(log.logStartOffset)
    this.#makeRoom(index, 0)
    return index
  }

  /** Drops indexes that were used less recently than `own`, until `addedBytes` fit into the limit. Returns whether they fit. */
  #makeRoom(own: CopyIndex, addedBytes: number): boolean {
    const indexes = [...this.#indexes]
    // An index that was dropped during its search must not grow, because nothing would count it.
    if (!indexes.some(([, index]) => index === own)) return false
    let totalBytes = indexes.reduce((sum, [, index]) => sum + index.sizeBytes, addedBytes)
    for (const [key, index] of indexes) {
      if (totalBytes <= INDEXES_MAX_BYTES || index === own) break
      totalBytes -= index.sizeBytes
      this.#indexes.delete(key)
    }
    return totalBytes <= INDEXES_MAX_BYTES
  }
}

function copyName(job: Request['job'] & { readonly group: string | null }): string {
  return JSON.stringify([job.group, job.topic, job.partition, job.offset, job.timestampMs])
}

/** Reads at least the first batch of the range. Its first offset must be below the last stable offset. */
async function readCopies(
  role: LeaderRole,
  cpu: ChecksumsAndCodecs,
  range: { readonly firstOffset: Offset; readonly endOffset: Offset; readonly waitsForStore: boolean },
): Promise<CopyRange> {
  const { firstOffset, waitsForStore } = range
  if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
  const limits = { maxBytes: HIDDEN_READ_MAX_BYTES, atLeastOneBatch: true }
  const read = await role.read({
    offset: firstOffset,
    isolation: 'lastStableOffset',
    waitsForStore,
    ...limits,
  })
  const copies: CopyRange['copies'][number][] = []
  let endOffset = firstOffset
  for (const { batch, isHidden } of batchesOf(read)) {
    if (endOffset === range.endOffset) break
    endOffset = Math.max(endOffset, Math.min(nextOffsetOf(batch, 0), range.endOffset))
    for (const record of isHidden ? [] : readRecords(batch, { cpu })) {
      const { offset, timestampMs } = record
      const source = offset >= firstOffset && offset < endOffset ? parseDeadLetter(record) : null
      if (source !== null) copies.push({ offset, timestampMs, name: copyName(source) })
    }
  }
  if (endOffset > firstOffset) return { endOffset, copies }
  throw new VltavaError('OFFSET_NOT_AVAILABLE', `Offset ${firstOffset} is not readable yet; try again.`)
}
