// The option `retry` of a `sendAll` call, which applies to the records that have none.
import { toVltavaError } from '../../model/errors.ts'
import type { TopicWarnings } from '../common/topic-warnings.ts'
import { type JobRetryOptions, withRetryHeader } from '../queues/job-retry.ts'
import type { OutgoingRecord } from './codecs/record-encoder.ts'

type Records = Iterable<OutgoingRecord<unknown, unknown>>

/** The fields of a record. They are copied by name, because a spread misses those that a class defines as getters. */
const FIELDS = [
  'value',
  'key',
  'headers',
  'partition',
  'timestamp',
  'dependsOn',
  'delay',
  'at',
  'timerId',
  'id',
  'unique',
] as const

/**
 * Returns the call's `retry` if it is valid. An invalid one only causes a warning: programs written for earlier releases may pass any
 * object that has a `signal` as the options, and its `retry` may mean something else.
 */
export function usableRetry(
  options: unknown,
  warnings: TopicWarnings,
  topic: string,
): JobRetryOptions | undefined {
  const retry: JobRetryOptions | undefined = Object(options).retry
  try {
    if (retry !== undefined) withRetryHeader([], retry, 'sendAll')
    return retry
  } catch (thrown) {
    warnings.warn(
      'retry-ignored',
      topic,
      `${toVltavaError(thrown).message} The jobs get the retries of their queue.`,
    )
    return undefined
  }
}

export function withDefaultRetry(records: Records, retry: JobRetryOptions | undefined): Records {
  return retry === undefined ? records : addRetry(records, retry)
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
