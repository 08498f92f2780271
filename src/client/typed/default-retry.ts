// The option `retry` of a `sendAll` call, which applies to the records that have none.
import { type JobRetryOptions, withRetryHeader } from '../queues/job-retry.ts'
import { type OutgoingRecord, RECORD_OPTION_NAMES } from './codecs/record-encoder.ts'

type Records = Iterable<OutgoingRecord<unknown, unknown>>

/** The fields of a record. They are copied by name, because a spread misses those that a class defines as getters. */
const FIELDS = ['value', 'id', 'unique', ...RECORD_OPTION_NAMES] as const

/** @throws VltavaError INVALID_ARGUMENT for an invalid `retry`, even if every record has its own */
export function withDefaultRetry(records: Records, retry: JobRetryOptions | undefined): Records {
  if (retry === undefined) return records
  withRetryHeader([], retry, 'sendAll')
  return addRetry(records, retry)
}

function* addRetry(records: Records, retry: JobRetryOptions): Records {
  for (const record of records) {
    if (typeof record !== 'object' || (record as unknown) === null || record.retry !== undefined) yield record
    else {
      const fields = FIELDS.filter((name) => name in record).map((name) => [name, Reflect.get(record, name)])
      yield { ...record, ...Object.fromEntries(fields), retry }
    }
  }
}
