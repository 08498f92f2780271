import { VltavaError } from '../../model/errors.ts'
import { RECORD_HEADERS_MAX } from '../../model/limits.ts'

/** Call it before the headers of an outgoing record are copied or encoded. */
export function checkHeadersCount(count: number): void {
  if (count <= RECORD_HEADERS_MAX) return
  throw new VltavaError(
    'RECORD_TOO_LARGE',
    `The record has ${count} headers; at most ${RECORD_HEADERS_MAX} are allowed. Put such data into the value.`,
  )
}
