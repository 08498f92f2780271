import type { Client } from '../../client/client.ts'
import type { ConsumerRecord } from '../../client/common/records.ts'
import type { Consumer, ConsumerBatch } from '../../client/consumer/consumer.ts'
import type { ConsumerOptions } from '../../client/consumer/consumer-options.ts'
import { VltavaError } from '../../model/errors.ts'

export interface PollableConsumerOptions {
  readonly client: Client
  readonly consumer: ConsumerOptions
  /** Called when records are available or the consumer has failed. */
  readonly onReady: () => void
}

/** Adapts the async iterator of a single-topic consumer to non-blocking polling. */
export class PollableConsumer {
  readonly #consumer: Consumer
  readonly #batches: AsyncIterator<ConsumerBatch>
  readonly #onReady: () => void
  #records: readonly ConsumerRecord[] = []
  #nextRecordIndex = 0
  #isAwaitingBatch = false
  #failure: unknown = null

  constructor(options: PollableConsumerOptions) {
    this.#onReady = options.onReady
    this.#consumer = options.client.consumer(options.consumer)
    this.#batches = this.#consumer.batches()
  }

  get topic(): string {
    return this.#consumer.topic
  }

  get failure(): unknown {
    return this.#failure
  }

  /** Returns up to `recordsMax` buffered records, and requests the next batch once the buffer is empty. */
  take(recordsMax: number): readonly ConsumerRecord[] {
    const records = this.#records.slice(this.#nextRecordIndex, this.#nextRecordIndex + recordsMax)
    this.#nextRecordIndex += records.length
    if (this.#nextRecordIndex === this.#records.length) this.#requestBatch()
    return records
  }

  async close(): Promise<void> {
    await this.#consumer.close()
  }

  #requestBatch(): void {
    if (this.#isAwaitingBatch || this.#failure !== null) return
    this.#isAwaitingBatch = true
    this.#batches
      .next()
      .then(({ value, done }) => {
        if (done === true) throw new VltavaError('CLOSED', 'The consumer was closed.')
        this.#records = value.records
        this.#nextRecordIndex = 0
      })
      .catch((thrown: unknown) => {
        this.#failure = thrown
      })
      .then(
        () => {
          this.#isAwaitingBatch = false
          this.#onReady()
        },
        () => {},
      )
  }
}
