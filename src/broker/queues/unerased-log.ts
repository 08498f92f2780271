// A leader's log as its queues see it: without the erased records that the cleaner has yet to remove (ADR 117). After each read, it asks
// the key index for later erasure markers of the keys that were read, and drops the records that those cover. A marker is *pending* until
// the cleaner has removed its records, and *applied* from then on.
import { erasableKeys, withoutErasedRecords } from '../../core/queues/erased-records.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey } from '../../model/ids.ts'
import type { BrokerContext } from '../feature/broker-feature.ts'
import { ErasureLookup } from '../key-filter/erasure-lookup.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { Partition } from '../partition/partition.ts'
import type { ReadRequest, ReadResult, Replica } from '../partition/replica-read.ts'

export interface UnerasedRead extends ReadResult {
  /** The read respects every erasure marker below this offset. */
  readonly checkedBelow: Offset
}

export class UnerasedLog implements Pick<Replica, 'log' | 'hasEnded' | 'read'> {
  readonly #context: Pick<BrokerContext, 'environment'>
  readonly #role: LeaderRole
  readonly #hosted: Pick<Partition, 'keyIndex'> | null
  readonly #lookup = new ErasureLookup()

  constructor(context: Pick<BrokerContext, 'environment' | 'registry'>, role: LeaderRole) {
    this.#context = context
    this.#role = role
    this.#hosted = context.registry.find(partitionKey(role.topicId, role.partition))
  }

  get log(): Replica['log'] {
    return this.#role.log
  }

  get hasEnded(): boolean {
    return this.#role.hasEnded
  }

  /** Like `Replica.read`. It also throws OFFSET_NOT_AVAILABLE while it cannot be known which of the records are erased. */
  read(request: ReadRequest): UnerasedRead | Promise<UnerasedRead> {
    const { erasedBelow } = this.log.compaction
    const read = this.#role.read(request)
    const filter = (result: ReadResult): UnerasedRead | Promise<UnerasedRead> => {
      const index = this.#hosted?.keyIndex
      // No record from `unerasedFrom` on is erased, so such a read needs no filter.
      return !index || request.offset >= index.unerasedFrom
        ? { ...result, checkedBelow: this.log.logEndOffset }
        : this.#filter(result, index, { fromOffset: request.offset, erasedBelow })
    }
    return read instanceof Promise ? read.then(filter) : filter(read)
  }

  /**
   * Whether an erasure may have been acknowledged since the read. Its marker would lie at or after `checkedBelow`. It would also be
   * committed, and so lie below the high watermark, and it cannot lie after the index's `unerasedFrom`, from which on no record is erased.
   */
  isOutdated({ checkedBelow }: Pick<UnerasedRead, 'checkedBelow'>): boolean {
    const index = this.#hosted?.keyIndex
    return Boolean(index && checkedBelow <= index.unerasedFrom && checkedBelow < this.#role.highWatermark)
  }

  async #filter(
    result: ReadResult,
    index: KeyIndex,
    { fromOffset, erasedBelow }: { readonly fromOffset: Offset; readonly erasedBelow: Offset },
  ): Promise<UnerasedRead> {
    const { cpu } = this.#context.environment
    let keys: readonly Uint8Array[] | undefined
    // Most logs have no pending marker, and their batches are then not opened.
    const filter = {
      get keys() {
        keys ??= erasableKeys(result.batches, cpu)
        return keys
      },
    }
    const markerOffsets = new Map<string, Offset>()
    let checkedBelow = fromOffset + 1
    // A new marker may be committed during a lookup, so repeat it until the result is current. Each further round looks only at the markers
    // that have come since the last one. Starting over could starve the queue while keys are erased all the time.
    do {
      const lastChecked = checkedBelow - 1
      checkedBelow = this.log.logEndOffset
      for (const [key, offset] of await this.#lookup.find(
        { replica: this.#role, filter },
        index,
        lastChecked,
      ))
        markerOffsets.set(key, offset)
    } while (this.isOutdated({ checkedBelow }))
    // The lookup passes over applied markers, but the batches may have been read before those were applied.
    if (erasedBelow !== this.log.compaction.erasedBelow)
      throw new VltavaError('OFFSET_NOT_AVAILABLE', 'Records were erased during the read; try again.')
    const batches =
      markerOffsets.size === 0 ? result.batches : withoutErasedRecords(result.batches, markerOffsets, cpu)
    return { ...result, batches, checkedBelow }
  }
}
