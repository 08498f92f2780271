// Sends copies of consumed records. A record that was stored compressed may exceed the topic's limit unless it is compressed again.

import type { CompressionType } from '../../formats/record/batch-format.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { ProducerRecord, Receipt } from '../common/records.ts'
import { codecsToFit } from '../producer/fitting-codec.ts'
import { Producer } from '../producer/producer.ts'
import { resolveProducerOptions } from '../producer/producer-options.ts'

/** Each codec has its own producer, so a record that needs compression can be overtaken by one that is sent before it settles. */
export class FittingProducer {
  readonly #client: ClientContext
  readonly #producers = new Map<CompressionType, Producer>()

  constructor(client: ClientContext) {
    this.#client = client
  }

  /** Throws as `Producer.send` does. */
  async send(record: ProducerRecord): Promise<Receipt> {
    const { cpu } = this.#client.environment
    let tooLarge: VltavaError | null = null
    for (const compression of codecsToFit('none', cpu)) {
      try {
        return await this.#producerFor(compression).send(record)
      } catch (thrown) {
        const error = toVltavaError(thrown)
        if (error.code !== 'RECORD_TOO_LARGE' && error.code !== 'MESSAGE_TOO_LARGE') throw error
        tooLarge ??= error
      }
    }
    const { code, message } = tooLarge!
    const untried = cpu.codec('zstd').compress === null ? ' (this process cannot write zstd)' : ''
    throw new VltavaError(code, `${message} It does not fit compressed either${untried}.`, { definite: true })
  }

  /** Fails the records that are still unacknowledged. */
  async close(): Promise<void> {
    await Promise.all([...this.#producers.values()].map((producer) => producer.close({ timeoutMs: 0 })))
  }

  #producerFor(compression: CompressionType): Producer {
    const producer =
      this.#producers.get(compression) ??
      new Producer({ ...this.#client, options: resolveProducerOptions({ compression }) })
    this.#producers.set(compression, producer)
    return producer
  }
}
