// Sends a list-offsets request, and completes the lookups by time that a broker of an earlier release ends at the last stable offset.
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { listOffsets } from '../../formats/protocol/list-offsets.ts'
import { VltavaError } from '../../model/errors.ts'

type Request = RequestOf<typeof listOffsets>
type Response = ResponseOf<typeof listOffsets>
type Result = Response['partitions'][number]

/** Returns the results in the order of the request's partitions. */
export async function lookUpOffsets(
  request: Request,
  send: (request: Request) => Promise<Response>,
): Promise<readonly Result[]> {
  const { partitions } = await send(request)
  if (partitions.length !== request.partitions.length) throw new VltavaError('PROTOCOL_VIOLATION')
  if (request.isolation === 'read_uncommitted' || !partitions.some(isUnfinished)) return partitions
  const uncommitted = await lookUpOffsets({ ...request, isolation: 'read_uncommitted' }, send)
  return partitions.map((committed, i) => {
    if (!isUnfinished(committed)) return committed
    const result = uncommitted[i]!
    // This includes an error. Without a match or an open transaction, the high watermark is the start.
    if ((result.offset ?? result.lastStableOffset) === undefined) return result
    // A match below the end of the first search is an aborted record.
    const offset = result.offset ?? result.highWatermark
    return offset < committed.highWatermark ? committed : { ...committed, offset }
  })
}

function isUnfinished(result: Result): boolean {
  return result.offset === null && result.highWatermark < result.logEndOffset
}
