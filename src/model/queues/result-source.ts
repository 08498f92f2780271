// Links a stored result or progress record to its job, so that erasing the job's key erases the record too (ADR 117). A queue's worker
// appends such records for a job. Their *result key* names the queue and the job's record.
import { fromByteString, toByteString } from '../../base/bytes.ts'
import { ID_HEADER, JOB_HEADER, JOB_ID_HEADER, LOOKUP_KEY_MAX_BYTES } from '../keys.ts'
import { type CopySource, parseCopySources } from './dead-letter-format.ts'

/**
 * The key of the job as JSON: a string with one character for each byte, or null if no erasure can reach the job. With it, an erasure finds
 * the result even after the job's record has expired.
 */
const JOB_KEY_HEADER = 'vltava-job-key'

/** In a record that is stored under its job's own key: the job's result key. A result without the header has that key as its id. */
export const RESULT_KEY_HEADER = 'vltava-job-result-key'

/** The end of a result key, which is `queue/topic/partition@offset/topicId/timestamp`. */
const RESULT_KEY_END = /\/([\w.-]{1,249})\/(\d{1,9})@(\d{1,15})\/([\w-]{1,64})\/(-?\d{1,15})$/

interface StoredRecord {
  readonly key: Uint8Array | null
  readonly headers: readonly { readonly key: string; readonly value: Uint8Array | null }[]
}

interface ResultSource {
  /** The key of the job; null if the record does not say, so that only the job's record can tell. */
  readonly key: Uint8Array | null
  readonly source: CopySource
}

export function jobKeyHeader(key: Uint8Array | null): Readonly<Record<string, string>> {
  const isErasable = key !== null && key.length <= LOOKUP_KEY_MAX_BYTES
  return { [JOB_KEY_HEADER]: JSON.stringify(isErasable ? toByteString(key) : null) }
}

/** Returns null unless the record is the result or the progress of a job that an erasure can reach. */
export function parseResultSource({ key, headers }: StoredRecord): ResultSource | null {
  const decode = (bytes: Uint8Array | null | undefined): string | null =>
    bytes ? new TextDecoder().decode(bytes) : null
  const header = (name: string): string | null => decode(headers.findLast((one) => one.key === name)?.value)
  if (header(JOB_HEADER) === null) return null
  // With the worker option `resultsByKey`, which sets JOB_ID_HEADER, the record's key may be the job's own, so a header has the result key.
  const resultKey =
    header(JOB_ID_HEADER) === null ? decode(key) : (header(RESULT_KEY_HEADER) ?? header(ID_HEADER))
  const match = RESULT_KEY_END.exec(resultKey ?? '')
  if (match === null) return null
  const source = {
    topic: match[1]!,
    partition: Number(match[2]),
    offset: Number(match[3]),
    timestampMs: Number(match[5]),
  }
  const jobKey = header(JOB_KEY_HEADER)
  if (jobKey === null)
    return {
      key: null,
      source: { ...source, topicId: match[4]!, omitted: 'The result lacks the key of its job.' },
    }
  const text = parseJsonString(jobKey)
  return text === null ? null : { key: fromByteString(text), source }
}

/** The records whose erasure also erases this one, which may be a dead letter, its replay, or the result or progress of a job. */
export function parseCopies(
  record: StoredRecord & { readonly topic: string },
  hasKeyIndex: boolean,
): ResultSource[] {
  const letters = parseCopySources(record, !hasKeyIndex).map((source) => ({ key: record.key, source }))
  // Workers store results only in a topic with a key index.
  const job = hasKeyIndex ? parseResultSource(record) : null
  return job === null ? letters : [...letters, job]
}

/** Any producer can write the header, so it may be invalid. */
function parseJsonString(json: string): string | null {
  try {
    const value: unknown = JSON.parse(json)
    return typeof value === 'string' ? value : null
  } catch {
    return null
  }
}
