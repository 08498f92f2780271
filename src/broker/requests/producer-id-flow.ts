// Allocates producer ids from blocks that the controller grants. A block's number is the metadata offset of its grant. A broker's
// registration grants its first block, so producers can start while no controller is active.
import { VltavaError } from '../../model/errors.ts'
import { PRODUCER_IDS_PER_BLOCK } from '../../model/limits.ts'
import type { ResponseOf } from '../../protocol/api.ts'
import { allocateProducerIds, type initProducerId } from '../../protocol/produce.ts'
import type { BrokerLifecycle } from '../cluster/broker-lifecycle.ts'
import type { ControllerChannel } from '../cluster/controller-channel.ts'
import type { BrokerSettings } from '../common/broker-environment.ts'

export interface ProducerIdAllocatorOptions {
  readonly lifecycle: Pick<BrokerLifecycle, 'brokerEpoch'>
  readonly controllerChannel: Pick<ControllerChannel, 'request'>
  readonly settings: Pick<BrokerSettings, 'controllerRequestTimeoutMs' | 'producerIdExpirationMs'>
}

export class ProducerIdAllocator {
  readonly #options: ProducerIdAllocatorOptions
  #block: number | null = null
  #usedIds = 0
  /** The request in flight for the next block of producer ids; concurrent callers share it. */
  #blockAllocation: Promise<void> | null = null

  constructor(options: ProducerIdAllocatorOptions) {
    this.#options = options
  }

  async handle(): Promise<ResponseOf<typeof initProducerId>> {
    const { lifecycle, settings } = this.#options
    this.#block ??= lifecycle.brokerEpoch
    if (this.#block === null) throw new VltavaError('BROKER_FENCED')
    while (this.#usedIds === PRODUCER_IDS_PER_BLOCK) {
      this.#blockAllocation ??= this.#allocate().finally(() => {
        this.#blockAllocation = null
      })
      await this.#blockAllocation
    }
    const producerId = this.#block * PRODUCER_IDS_PER_BLOCK + this.#usedIds++
    return { producerId, expirationMs: settings.producerIdExpirationMs }
  }

  async #allocate(): Promise<void> {
    const { controllerChannel, settings } = this.#options
    const { block } = await controllerChannel.request(
      allocateProducerIds,
      {},
      { timeoutMs: settings.controllerRequestTimeoutMs },
    )
    this.#block = block
    this.#usedIds = 0
  }
}
