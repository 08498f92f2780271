// Allocates producer ids from blocks that the controller grants. A block's number is the metadata offset of its grant. A broker's
// registration grants its first block, so producers can start while no controller is active.

import type { ResponseOf } from '../../formats/protocol/api.ts'
import { allocateProducerIds } from '../../formats/protocol/peer/metadata-changes.ts'
import type { initProducerId } from '../../formats/protocol/produce.ts'
import { VltavaError } from '../../model/errors.ts'
import { PRODUCER_IDS_PER_BLOCK } from '../../model/limits.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'

export class ProducerIdAllocator {
  readonly #context: BrokerContext
  #currentBlockNumber: number | null = null
  #usedIdCountInBlock = 0
  /** The request in flight for the next block of producer ids; concurrent callers share it. */
  #blockAllocation: Promise<void> | null = null

  constructor(context: BrokerContext) {
    this.#context = context
  }

  async handle(): Promise<ResponseOf<typeof initProducerId>> {
    const { brokerEpoch, settings, newestImage } = this.#context
    this.#currentBlockNumber ??= brokerEpoch()
    if (this.#currentBlockNumber === null) throw new VltavaError('BROKER_FENCED')
    while (this.#usedIdCountInBlock === PRODUCER_IDS_PER_BLOCK) {
      this.#blockAllocation ??= this.#requestNextBlock().finally(() => {
        this.#blockAllocation = null
      })
      await this.#blockAllocation
    }
    // A restore raises `producerIdBase` above every block of this cluster and of the original, so that no id repeats.
    const block = newestImage().producerIdBase + this.#currentBlockNumber
    const producerId = block * PRODUCER_IDS_PER_BLOCK + this.#usedIdCountInBlock++
    return { producerId, expirationMs: settings.producerIdExpirationMs }
  }

  async #requestNextBlock(): Promise<void> {
    const { controllerChannel, settings } = this.#context
    const { block: currentBlockNumber } = await controllerChannel.request(
      allocateProducerIds,
      {},
      { timeoutMs: settings.controllerRequestTimeoutMs, isAdaptive: true },
    )
    this.#currentBlockNumber = currentBlockNumber
    this.#usedIdCountInBlock = 0
  }
}
