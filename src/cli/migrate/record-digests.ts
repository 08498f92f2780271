// Reduces records to SHA-256 digests, by which `vltava migrate verify` compares the two clusters. A digest leaves out the offset, which
// differs between a record and its copy.
import { createHash } from 'node:crypto'
import type { RecordView } from '../../formats/record/batch-reader.ts'
import type { FetchedBatch } from '../kafka-client/partition-logs.ts'
import type { RecordDigest } from './comparison.ts'

export interface DigestOptions {
  readonly isCompacted: boolean
  /** False if the target replaces the timestamps by design. */
  readonly includesTimestamp: boolean
}

export function digestBatch({ records, sizeBytes }: FetchedBatch, options: DigestOptions): RecordDigest[] {
  return records.map((record) => {
    const { offset, timestampMs, key, value } = record
    const digest = digestRecord(record, options.includesTimestamp)
    return {
      offset,
      timestampMs,
      digest,
      // Records without a key can predate the topic's compaction. Each counts as a key of its own.
      keyDigest:
        options.isCompacted && key !== null ? createHash('sha256').update(key).digest('hex') : digest,
      isTombstone: key !== null && value === null,
      sizeBytes: sizeBytes / records.length,
    }
  })
}

/** The lengths come first, so that no byte can move from one field to another, and null differs from empty. */
function digestRecord({ timestampMs, key, value, headers }: RecordView, includesTimestamp: boolean): string {
  let layout = `${includesTimestamp ? timestampMs : ''} ${key?.length} ${value?.length}`
  for (const header of headers) layout += ` ${JSON.stringify(header.key)} ${header.value?.length}`
  const hash = createHash('sha256').update(`${layout}\n`)
  if (key !== null) hash.update(key)
  if (value !== null) hash.update(value)
  for (const header of headers) if (header.value !== null) hash.update(header.value)
  return hash.digest('hex')
}
