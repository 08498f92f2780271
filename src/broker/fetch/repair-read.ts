import { VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey } from '../../model/ids.ts'
import type { Call } from '../../net/router.ts'
import type { RequestOf, ResponseOf } from '../../protocol/api.ts'
import type { replicaRead } from '../../protocol/replica-read.ts'
import type { ReadRange } from '../../storage/segment/hot-tail.ts'
import { partitionErrorOf } from '../common/partition-error.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { bytesOf } from './answer-fetch.ts'
import { readWithLease } from './leased-read.ts'
import type { ResponseBudget } from './response-budget.ts'

interface Answer {
  readonly body: ResponseOf<typeof replicaRead>
  readonly payload: readonly Uint8Array[]
}

/** Serves record batches to replicas that repair a damaged log. */
export class RepairRead {
  readonly #registry: PartitionRegistry
  readonly #budget: ResponseBudget

  constructor(registry: PartitionRegistry, budget: ResponseBudget) {
    this.#registry = registry
    this.#budget = budget
  }

  handle({ body, connection, response }: Call<typeof replicaRead>): Promise<Answer> {
    const leased = { budget: this.#budget, connection, response, maxBytes: body.maxBytes }
    return readWithLease({ ...leased, priority: 'follower' }, () => this.#read(body))
  }

  async #read(request: RequestOf<typeof replicaRead>): Promise<Answer> {
    const { topicId, partition, offset, maxBytes } = request
    try {
      const { log } = this.#registry.require(partitionKey(topicId, partition))
      if (offset >= log.logEndOffset) {
        throw new VltavaError('OFFSET_OUT_OF_RANGE', `The log of this replica ends at ${log.logEndOffset}.`)
      }
      const endOffset = Math.min(request.endOffset, log.logEndOffset)
      const within = await log.read({ offset, endOffset, maxBytes, atLeastOneBatch: true })
      // Compaction may have replaced several batches by an empty one that reaches beyond the end of the damage.
      const batches =
        within.length > 0 ? within : await log.read(firstBatch({ offset, endOffset: log.logEndOffset }))
      // Read after the batches, because a compaction may have ended meanwhile.
      const { compactedBelow } = log.compaction
      return { body: { error: null, batchesBytes: bytesOf(batches), compactedBelow }, payload: batches }
    } catch (thrown) {
      return { body: { error: partitionErrorOf(thrown), batchesBytes: 0, compactedBelow: 0 }, payload: [] }
    }
  }
}

function firstBatch(range: { readonly offset: Offset; readonly endOffset: Offset }): ReadRange {
  return { ...range, maxBytes: 1, atLeastOneBatch: true }
}
