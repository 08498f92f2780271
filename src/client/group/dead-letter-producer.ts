// Produces records that failed their last attempt to the dead-letter topic.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { CompressionType } from '../../record/batch-format.ts'
import type { ConsumerRecord, ProducerHeader } from '../common/records.ts'
import { Producer } from '../producer/producer.ts'
import { resolveProducerOptions } from '../producer/producer-options.ts'
import type { GroupContext } from './group-context.ts'

const HEADER_PREFIX = 'vltava-dead-letter-'

/** Codecs to try until a dead letter fits, most portable first. gzip's window is only 32 KiB, and zstd may be unavailable. */
const COMPRESSIONS_TO_TRY: readonly CompressionType[] = ['none', 'gzip', 'zstd', 'lz4', 'snappy']

export class DeadLetterProducer {
  readonly topic: string
  readonly #context: GroupContext
  readonly #producers = new Map<CompressionType, Producer>()

  constructor(context: GroupContext, topic: string) {
    this.#context = context
    this.topic = topic
  }

  async checkTopic(): Promise<void> {
    const { client, options, log } = this.#context
    const { topic } = this
    try {
      await client.calls.topic(topic, client.calls.deadlineMs(options.requestTimeoutMs))
    } catch (thrown) {
      const cause = toVltavaError(thrown)
      const { code, message } = cause
      // Ignore other errors: the consumer itself reports or waits out an unreachable cluster.
      if (code !== 'UNKNOWN_TOPIC_OR_PARTITION' && code !== 'TOPIC_AUTHORIZATION_FAILED') return
      if (code === 'TOPIC_AUTHORIZATION_FAILED' || !options.waitForTopics)
        throw new VltavaError(code, `run: retry.deadLetterTopic cannot be used. ${message}`, { cause })
      log.warn('dead-letter-topic-missing', { group: options.group, topic, error: message })
    }
  }

  /** Resolves when the dead letter is acknowledged. Throws as `Producer.send` does. */
  async send(
    record: ConsumerRecord,
    failure: { readonly attempt: number; readonly error: string },
  ): Promise<void> {
    const { options, log, cpu } = this.#context
    const { topic } = this
    // The dead letter gets a new timestamp; with the original one, retention could delete it at once.
    const letter = {
      topic,
      key: record.key,
      value: record.value,
      headers: this.#buildHeaders(record, failure),
    }
    let tooLarge: VltavaError | null = null
    for (const compression of COMPRESSIONS_TO_TRY) {
      if (compression !== 'none' && cpu.codec(compression).compress === null) continue
      try {
        await this.#producerFor(compression).send(letter)
        const source = {
          group: options.group,
          topic: record.topic,
          partition: record.partition,
          offset: record.offset,
        }
        log.warn('dead-letter-sent', { ...source, ...failure, deadLetterTopic: topic })
        return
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

  async close(): Promise<void> {
    await Promise.all([...this.#producers.values()].map((producer) => producer.close({ timeoutMs: 0 })))
  }

  #producerFor(compression: CompressionType): Producer {
    const producer =
      this.#producers.get(compression) ??
      new Producer(this.#context.client, {
        options: resolveProducerOptions({ compression }),
        onClosed: () => {},
      })
    this.#producers.set(compression, producer)
    return producer
  }

  /** Replaces existing dead-letter headers, so that they do not accumulate on a record that fails again. */
  #buildHeaders(
    { topic, partition, offset, timestampMs: timestamp, headers }: ConsumerRecord,
    { attempt: attempts, error }: { readonly attempt: number; readonly error: string },
  ): readonly ProducerHeader[] {
    const group = this.#context.options.group ?? ''
    const added = { topic, partition, offset, timestamp, group, attempts, error }
    return [
      ...headers.filter(({ key }) => !key.startsWith(HEADER_PREFIX)),
      ...Object.entries(added).map(([name, value]) => ({ key: HEADER_PREFIX + name, value: String(value) })),
    ]
  }
}
