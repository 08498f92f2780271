// Turns the receipt of a delayed job into a query for that job. Such a job is not in the log yet, so its receipt has no offset. The
// receipt's field `delayed` has the job's id and key instead, with which the key index finds it, and what identifies this send of the id.
import { fromByteString } from '../../../base/byte-string.ts'
import { SEND_ID_MAX_BYTES } from '../../../model/queues/jobs.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { isNonNegativeInteger } from '../../common/options.ts'
import type { AppendReceipt } from '../../keys/append-api.ts'
import { toIdBytes } from '../../keys/append-item.ts'
import { ID_OPTION } from '../keys/key-options.ts'
import type { JobId } from './job-status.ts'

type DelayedPart = Partial<NonNullable<AppendReceipt['delayed']>> & { readonly id: string }

export function isDelayedPart(delayed: unknown): delayed is DelayedPart {
  const { id, dueMs = 0, sendId = '' } = Object(delayed)
  const isSendId = typeof sendId === 'string' && sendId.length <= SEND_ID_MAX_BYTES
  return ID_OPTION.check(id) && isNonNegativeInteger(dueMs) && isSendId
}

/** Without `dueMs`, the result names the latest job with the id. */
export function toJobId(
  { environment }: ClientContext,
  topic: string,
  { id, key = null, dueMs, sendId }: DelayedPart,
  method: string,
): JobId {
  return {
    topic,
    id: toIdBytes(id, environment, method),
    key: key === null ? null : fromByteString(key),
    send: dueMs === undefined ? undefined : { dueMs, sendId: sendId ? fromByteString(sendId) : null },
  }
}
