// Implements `client.read()`: a single read of one partition, without a consumer.

import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import type { LeaderEpoch, NodeId, Offset } from '../../model/ids.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { CallAbort } from '../common/abort.ts'
import { requireOwnRequest } from '../common/environment.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { BatchCursor } from '../consumer/batch-cursor.ts'
import { RefCountedResponseBuffer, readFetchedBatches } from '../consumer/fetched-batches.ts'
import { ON_HELD_BACK } from '../reads/stable-page.ts'
import { TokenPositions } from '../reads/token-positions.ts'
import { ReadCall, type ReadResponse } from './read-call.ts'
import { type ReadOptions, type ResolvedReadOptions, resolveReadOptions } from './read-options.ts'
import { ReadRoutingCache } from './read-routing-cache.ts'

/** The result of `client.read()`. */
export interface ReadResult {
  /** The records, in offset order. */
  readonly records: readonly ConsumerRecord[]
  /** Pass it as `from` to read the next page. */
  readonly nextOffset: Offset
  /**
   * The leader epoch before `nextOffset`; absent if it is unknown. With `from: { offset: nextOffset, leaderEpoch }`, the next read
   * fails with LOG_TRUNCATED if the log has lost what this one returned.
   */
  readonly leaderEpoch?: LeaderEpoch | undefined
  /**
   * A consistency token: pass it as `after` so that a later read returns nothing older. It also covers this read's `after` token,
   * as far as the token size limit allows.
   */
  readonly token: string
  /** The replica's high watermark, or with read_committed its last stable offset. Read on while `nextOffset` is below it. */
  readonly highWatermark: Offset
  /** The broker that served the read. */
  readonly brokerId: NodeId
}

export class OneShotReader {
  readonly #context: ClientContext
  readonly #routing: ReadRoutingCache

  constructor(context: ClientContext) {
    this.#context = context
    this.#routing = new ReadRoutingCache(context)
  }

  /** `session` holds the log positions that a session has seen. The read waits until the replica has them, then moves them. */
  async read(given: ReadOptions, session: TokenPositions | null): Promise<ReadResult> {
    const options = resolveReadOptions(given)
    const context = this.#context
    const abort = new CallAbort(context.abortListeners, options.signal, 'read')
    abort.throwIfAborted()
    requireOwnRequest(context)
    // `own` becomes the result's token. It has only this call's `after` and what this read has seen, without the rest of the session.
    const own = new TokenPositions().addToken(options.after)
    const tokenPositions = session?.addToken(options.after) ?? own
    context.metadata.retain(options.topic)
    try {
      const response = await new ReadCall({
        context,
        abort,
        routing: this.#routing,
        options,
        tokenPositions,
      }).run()
      const { reachedTokenPositions, committed, brokerId } = response
      const page = decodePage(response, options, context.environment.cpu)
      if (page.nextOffset >= committed.offset && (response.highWatermark ?? Infinity) > committed.offset)
        (given as { readonly [ON_HELD_BACK]?: () => void })[ON_HELD_BACK]?.()
      session?.replaceVerifiedPositions(reachedTokenPositions, committed)
      own.replaceVerifiedPositions(own.forPartition(committed.topic.topicId, committed.partition), committed)
      return { ...page, token: own.token(true), highWatermark: committed.offset, brokerId }
    } finally {
      context.metadata.release(options.topic)
    }
  }

  close(): void {
    this.#routing.close()
  }
}

function decodePage(
  response: ReadResponse,
  { topic, limit, maxBytes }: ResolvedReadOptions,
  cpu: ChecksumsAndCodecs,
): Pick<ReadResult, 'records' | 'nextOffset' | 'leaderEpoch'> {
  const { batches, firstOffset, leaderEpoch, committed } = response
  const { partition, offset: highWatermark } = committed
  const frame = new RefCountedResponseBuffer(batches.length)
  const records: ConsumerRecord[] = []
  let nextOffset = firstOffset
  // Without a batch, the epoch before `nextOffset` is known only at the high watermark, for which the response has it.
  let lastEpoch = nextOffset === highWatermark && nextOffset > 0 ? committed.leaderEpoch : -1
  let bytes = 0
  for (const batch of readFetchedBatches(batches, { fetchOffset: firstOffset, leaderEpoch, frame, cpu })) {
    if (!batch.isControlOrEmpty) {
      const decompressed = decompressRecords(batch.bytes, cpu)
      bytes += (decompressed ?? batch.bytes).length
      if (bytes > maxBytes && records.length > 0) break
      const cursor = new BatchCursor({ ...batch, topic, partition, decompressed, highWatermark }, cpu)
      while (cursor.next()) {
        if (records.push(cursor.record()) === limit)
          return { records, nextOffset: cursor.offset + 1, leaderEpoch: batch.leaderEpoch }
      }
    }
    nextOffset = batch.nextOffset
    lastEpoch = batch.leaderEpoch
  }
  return { records, nextOffset, ...(lastEpoch >= 0 && { leaderEpoch: lastEpoch }) }
}
