import type { PendingResponse } from '../../io/net/pending-response.ts'
import type { ReadBuffers } from '../../io/storage/segment/read-buffers.ts'

/** Returns the buffers of file reads to their pool once the response is sent. The batches must have been read for this response alone. */
export function recycleWhenSent(
  buffers: ReadBuffers | undefined,
  batches: readonly Uint8Array[],
  response: PendingResponse,
): void {
  // Only a socket copies the bytes and reports when it is done; other channels may pass the views on.
  if (
    response.output.sendQueue &&
    buffers !== undefined &&
    batches.some((view) => buffers.isRecyclable(view))
  )
    response.whenSent(() => buffers.recycle(batches))
}
