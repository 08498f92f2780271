// Turns what a handler threw into the text and the headers of a dead letter.
import { causesOf, describeCause } from '../../base/error-causes.ts'
import { isError } from '../../base/type-checks.ts'
import { RECORD_HEADERS_MAX } from '../../model/limits.ts'
import {
  type FailureReason,
  failureHeaders,
  withoutDeadLetterHeaders,
} from '../../model/queues/dead-letter-format.ts'
import { showValue } from '../common/options.ts'
import type { ConsumerRecord, ProducerHeader } from '../common/records.ts'

/** The limit for the error and its cause together. At three bytes a character, all headers then fit into 4 KiB. */
const ERROR_TEXT_MAX_CHARACTERS = 1_000
/** The part of that limit that a long error message leaves to its cause. */
const CAUSE_RESERVED_CHARACTERS = 300
/** Leaves room for a letter's own headers. A letter that the producer refused would stop the worker at its record. */
const COPIED_HEADERS_MAX = RECORD_HEADERS_MAX - 100

export function describeThrown(thrown: unknown): string {
  const text = isError(thrown) ? `${thrown.name}: ${thrown.message}` : showValue(thrown)
  return text.slice(0, ERROR_TEXT_MAX_CHARACTERS)
}

/** The headers of a record's dead letter. They replace those of an earlier failure. */
export function deadLetterHeaders(
  record: ConsumerRecord,
  failure: { readonly group: string | null; readonly attempts: number; readonly thrown: unknown },
): readonly ProducerHeader[] {
  const kept = withoutDeadLetterHeaders(record.headers)
  const omitted =
    kept.length > COPIED_HEADERS_MAX
      ? `The record has ${kept.length} headers, which is too many to copy.`
      : null
  const added = failureHeaders(record, { ...failure, ...failureReason(failure.thrown), omitted })
  return omitted === null ? [...kept, ...added] : added
}

export function failureReason(thrown: unknown): FailureReason {
  const text = describeThrown(thrown)
  const causes = causesOf(thrown).map(describeCause).join('; caused by ')
  if (causes === '') return { error: text, cause: null }
  const error = text.slice(0, ERROR_TEXT_MAX_CHARACTERS - Math.min(causes.length, CAUSE_RESERVED_CHARACTERS))
  return { error, cause: causes.slice(0, ERROR_TEXT_MAX_CHARACTERS - error.length) }
}
