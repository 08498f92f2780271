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
  const results = [...(await send(request)).partitions]
  if (results.length !== request.partitions.length) {
    const detail = `The answer is about ${results.length} partitions, not ${request.partitions.length}.`
    throw new VltavaError('PROTOCOL_VIOLATION', detail)
  }
  if (request.isolation === 'read_uncommitted') return results
  const unfinished = results.flatMap(({ error, offset, highWatermark, logEndOffset }, i) =>
    error === null && offset === null && highWatermark < logEndOffset ? i : [],
  )
  if (unfinished.length === 0) return results
  const partitions = unfinished.map((i) => request.partitions[i]!)
  const uncommitted = await lookUpOffsets({ partitions, isolation: 'read_uncommitted' }, send)
  for (const [n, i] of unfinished.entries()) results[i] = combine(results[i]!, uncommitted[n]!)
  return results
}

function combine(committed: Result, uncommitted: Result): Result {
  const { error, offset, highWatermark, lastStableOffset = highWatermark } = uncommitted
  if (error !== null || (offset === null && lastStableOffset === highWatermark)) return uncommitted
  // A match below the end of the first search is an aborted record.
  if (offset !== null && offset < committed.highWatermark) return committed
  return { ...committed, offset: offset ?? highWatermark }
}
