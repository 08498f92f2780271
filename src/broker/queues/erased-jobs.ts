// When a key is erased, this file cancels those of its jobs that a queue has delivered already: they run, wait for a retry or wait for
// their dead letter (ADR 117). Undelivered jobs need nothing, because queues read the log through `UnerasedLog`, which hides them.
//
// Each queue that reads the partition has a *host* at its leader, whose `core` has the states of the jobs. `jobErrors` removes the stored
// error texts of erased jobs, which may quote their records.
import type { RecordState } from '../../core/queues/record-ranges.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { eraseKeys } from '../../formats/protocol/keys/erasure-apis.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey, type TopicPartition } from '../../model/ids.ts'
import { toPartitionError } from '../common/partition-error.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { JobErrorEraser } from './job-error-eraser.ts'
import type { ShareManager } from './share-manager.ts'
import type { SharePartitionHost } from './share-partition-host.ts'

const DELIVERED_STATES: readonly RecordState[] = ['acquired', 'backoff', 'archiving']
const PAGE_OFFSETS = 1_024

type Response = ResponseOf<typeof eraseKeys>

interface CommittedErasure {
  readonly key: Uint8Array
  /** The offset of its marker. */
  readonly offset: Offset
}

export class ErasedJobs {
  readonly #registry: PartitionRegistry
  readonly #shares: Pick<ShareManager, 'hostsOf'>
  readonly #jobErrors: Pick<JobErrorEraser, 'wake'>

  constructor(
    registry: PartitionRegistry,
    shares: Pick<ShareManager, 'hostsOf'>,
    jobErrors: Pick<JobErrorEraser, 'wake'>,
  ) {
    this.#registry = registry
    this.#shares = shares
    this.#jobErrors = jobErrors
  }

  /**
   * Cancels the jobs of the erasures that `response` reports as committed, and returns the response to send. If that fails, their outcome
   * becomes `unknown`, so the client repeats them. The cancellations need not be stored first, since a later leader skips these jobs
   * anyway.
   */
  async afterErase(request: RequestOf<typeof eraseKeys>, response: Response): Promise<Response> {
    const partitions = response.partitions.map(async (result, p) => {
      const target = request.partitions[p]!
      const erasures = result.items.flatMap((item, i) =>
        isCommitted(item) ? [{ key: target.items[i]!.key, offset: item.baseOffset }] : [],
      )
      try {
        if (erasures.length > 0) await this.#cancelJobs(target, erasures)
        return result
      } catch (thrown) {
        const unconfirmed = { outcome: 'unknown', error: toPartitionError(thrown) } as const
        return {
          ...result,
          items: result.items.map((item) => (isCommitted(item) ? { ...item, ...unconfirmed } : item)),
        }
      }
    })
    return { partitions: await Promise.all(partitions) }
  }

  /** @throws VltavaError KEY_INDEX_LOADING, STORAGE_ERROR */
  async #cancelJobs(partition: TopicPartition, erasures: readonly CommittedErasure[]): Promise<void> {
    const index = this.#registry.find(partitionKey(partition.topicId, partition.partition))?.keyIndex
    if (!index) return
    for (const host of this.#shares.hostsOf(partition)) await cancelErasedJobs(host, index, erasures)
    this.#jobErrors.wake()
  }
}

function isCommitted({ outcome }: Response['partitions'][number]['items'][number]): boolean {
  return outcome === 'stored' || outcome === 'duplicate'
}

async function cancelErasedJobs(
  host: SharePartitionHost,
  index: KeyIndex,
  erasures: readonly CommittedErasure[],
): Promise<void> {
  const delivered =
    host.loaded?.core.state.ranges.filter(({ state }) => DELIVERED_STATES.includes(state)) ?? []
  if (delivered.length === 0) return
  for (const { key, offset } of erasures) {
    const endOffset = Math.min(offset, delivered.at(-1)!.lastOffset + 1)
    let startOffset = Math.max(delivered[0]!.firstOffset, index.log.logStartOffset)
    while (startOffset < endOffset) {
      const page = await index.history({ keys: [key], startOffset, endOffset, limit: PAGE_OFFSETS })
      if (page === null) throw index.loadingError()
      for (const each of page.offsets) cancelIfDelivered(host, each)
      startOffset = page.endOffset
    }
  }
}

function cancelIfDelivered(host: SharePartitionHost, offset: Offset): void {
  try {
    if (!host.loaded?.core.cancel(offset, offset, DELIVERED_STATES)) return
  } catch (error) {
    // A share partition stores its jobs' states as ranges of offsets, and the cancellation would exceed their limit. That refusal happens
    // only for a job that is not running. It is harmless, because the erased job is skipped when it is due.
    if (error instanceof VltavaError) return
    throw error
  }
  host.onChange()
  host.notifyOfCancellations({ firstOffset: offset, lastOffset: offset })
}
