// Finds what is left of an erased key in the results topics on this broker. A queue worker with the option `resultsByKey` stores the result
// and the progress of each job under the job's own key, in a topic of the application. The LetterEraser removes those that name their job.
// But workers up to release 0.6.0 stored progress that does not, so the status of the erasure reports what remains as *copies*.
//
// The broker does not know which topics hold results. So it looks the key up in the topics with a key index, and recognizes results by
// their headers: JOB_HEADER is `result` or `progress`, and JOB_ID_HEADER names the job. ID_HEADER is the id under which a result was
// appended.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { checkErasedCopies } from '../../formats/protocol/keys/erasure-apis.ts'
import { type RecordView, readRecords } from '../../formats/record/batch-reader.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, TopicPartition } from '../../model/ids.ts'
import { ID_HEADER, JOB_HEADER, JOB_ID_HEADER } from '../../model/keys.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'

/** The most records of a key that are examined, since each costs a read. If the search ends at this limit, it reports a copy. */
const RECORDS_MAX = 2_000
/** A worker that was finishing an erased job may store its result this much later. It also covers the skew of clocks. */
const LATE_RESULT_MS = 60_000

type Erasure = RequestOf<typeof checkErasedCopies> & { readonly topic: string }
type Copy = ResponseOf<typeof checkErasedCopies>['copies'][number]

export interface ResultsByKey {
  /**
   * At most one for each topic. The reason `scheduled` means that the key was erased there too and the removal is pending, `other-file`
   * that the broker will not remove the copy, and `unreachable` that the search failed.
   */
  readonly copies: Copy[]
  /** The partitions in which the key was erased too. The caller checks that their removed segments have left the disk. */
  readonly holders: (TopicPartition & { readonly topic: string })[]
}

export async function findResultsByKey(
  { registry, environment }: FeatureContext,
  erasure: Erasure,
): Promise<ResultsByKey> {
  const found: ResultsByKey = { copies: [], holders: [] }
  for (const { topicId, log, keyIndex } of Array.from(registry.hostedPartitions)) {
    const { partition } = log
    const image = registry.appliedImage.topics.get(topicId)
    // Workers refuse a compacted results topic.
    if (keyIndex === null || image === undefined || topicId === erasure.topicId || log.compaction.isEnabled)
      continue
    if (partitionForKey(erasure.key, image.partitions.length) !== partition) continue
    const topic = image.name
    try {
      const whole = { startOffset: log.logStartOffset, endOffset: log.logEndOffset }
      const marker = await keyIndex.latestErasure(erasure.key, whole)
      // A marker is applied once the key's earlier records are gone from the segments. Only later records can then be copies.
      const isApplied = marker !== null && marker < log.compaction.erasedBelow
      if (isApplied) found.holders.push({ topicId, partition, topic })
      const startOffset = isApplied ? marker + 1 : whole.startOffset
      const offset = await findLastCopy(keyIndex, { ...erasure, startOffset }, environment.cpu)
      if (offset === null) continue
      // A copy before this topic's own marker will be removed when that marker is applied. Any other copy stays until the key is erased
      // here.
      if (offset < (marker ?? 0)) found.copies.push({ topic, reason: 'scheduled', path: null })
      else found.copies.push({ topic, reason: 'other-file', path: `topics/${topicId}/${partition}` })
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      found.copies.push({ topic, reason: 'unreachable', path: null })
    }
  }
  return found
}

/**
 * Resolves to the offset of the last result or progress record of an erased job; null if there is none. A search that finds none before it
 * reaches its limit resolves to the offset at which it ended.
 */
async function findLastCopy(
  index: KeyIndex,
  erasure: Erasure & { readonly startOffset: Offset },
  cpu: ChecksumsAndCodecs,
): Promise<Offset | null> {
  const { key, startOffset, erasedAtMs } = erasure
  const endOffset = index.log.logEndOffset
  if (startOffset >= endOffset) return null
  const page = await index.history({ keys: [key], startOffset, endOffset, limit: RECORDS_MAX })
  if (page === null || index.coveredBelow < endOffset) throw index.loadingError()
  let last: Offset | null = null
  for (const offset of page.offsets) {
    const record = await readRecord(index.log, offset, cpu)
    // A tombstone that no worker wrote has no data, so it is no copy.
    if (record === undefined || (record.value === null && headerOf(record, JOB_HEADER, cpu) === null))
      continue
    // End the search at a record that is neither a result nor progress, because the topic then uses this key for something else. End it too
    // at a record that was written so long after the erasure that it must belong to a later job.
    if (headerOf(record, JOB_ID_HEADER, cpu) === null || record.timestampMs > erasedAtMs + LATE_RESULT_MS)
      return last
    if (isOfErasedJob(record, erasure, cpu)) last = offset
  }
  return page.endOffset < endOffset ? (last ?? page.endOffset) : last
}

/**
 * Whether the record belongs to a job before the erasure marker. The id of a result is `queue/topic/partition@offset/topicId/timestamp` of
 * its job. A progress record has `topic/partition@offset` in a header, but only if the job has no id of its own; otherwise the record's
 * timestamp decides.
 */
function isOfErasedJob(record: RecordView, erasure: Erasure, cpu: ChecksumsAndCodecs): boolean {
  const job =
    headerOf(record, JOB_HEADER, cpu) === 'result'
      ? /\/([\w.-]+)\/(\d+)@(\d+)\/[\w-]+\/-?\d+$/.exec(headerOf(record, ID_HEADER, cpu) ?? '')
      : /^([\w.-]+)\/(\d+)@(\d+)$/.exec(headerOf(record, JOB_ID_HEADER, cpu)!)
  if (job === null) return record.timestampMs <= erasure.erasedAtMs
  return job[1] === erasure.topic && Number(job[2]) === erasure.partition && Number(job[3]) < erasure.offset
}

async function readRecord(
  log: PartitionLog,
  offset: Offset,
  cpu: ChecksumsAndCodecs,
): Promise<RecordView | undefined> {
  const parts = await log.read({ offset, endOffset: log.logEndOffset, maxBytes: 1, atLeastOneBatch: true })
  return parts.flatMap((part) => readRecords(part, { cpu })).find((record) => record.offset === offset)
}

function headerOf({ headers }: RecordView, name: string, cpu: ChecksumsAndCodecs): string | null {
  const value = headers.findLast(({ key }) => key === name)?.value ?? null
  return value === null ? null : cpu.decodeUtf8(value)
}
