// Writes the records that have failed their last attempt to the dead-letter topic.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { CompressionType } from '../../record/batch-format.ts'
import type { ConsumerRecord, ProducerHeader } from '../common/records.ts'
import { Producer } from '../producer/producer.ts'
import { resolveProducerOptions } from '../producer/producer-options.ts'
import type { ConsumerParts } from './consumer-parts.ts'
import { nameOf } from './held-partition.ts'

const HEADER_PREFIX = 'vltava-dead-letter-'

/**
 * Tried in this order until the record fits; the most widely readable come first. No single codec is enough: gzip finds no
 * repetition that is more than 32 KiB away, and not every process can write zstd.
 */
const COMPRESSIONS: readonly CompressionType[] = ['none', 'gzip', 'zstd', 'lz4', 'snappy']

export class DeadLetters {
  readonly topic: string
  readonly #parts: ConsumerParts
  readonly #producers = new Map<CompressionType, Producer>()

  constructor(parts: ConsumerParts, topic: string) {
    this.#parts = parts
    this.topic = topic
  }

  /** @throws VltavaError if the topic does not exist, or the client may not see it. */
  async checkTopic(): Promise<void> {
    const { context, options } = this.#parts
    const { topic } = this
    try {
      await context.calls.topic(topic, context.calls.deadlineMs(options.requestTimeoutMs))
    } catch (thrown) {
      const cause = toVltavaError(thrown)
      const { code, message } = cause
      // The consumer reports an unreachable cluster by itself, or waits for it.
      if (code !== 'UNKNOWN_TOPIC_OR_PARTITION' && code !== 'TOPIC_AUTHORIZATION_FAILED') return
      if (code === 'TOPIC_AUTHORIZATION_FAILED' || !options.waitForTopics)
        throw new VltavaError(code, `run: retry.deadLetterTopic cannot be used. ${message}`, { cause })
      context.environment.log.warn('dead-letter-topic-missing', {
        group: options.group,
        topic,
        error: message,
      })
    }
  }

  /** Resolves when the dead letter is acknowledged. @throws VltavaError as `Producer.send` does. */
  async send(
    record: ConsumerRecord,
    failure: { readonly attempt: number; readonly error: string },
  ): Promise<void> {
    const { context, options } = this.#parts
    const { topic } = this
    // It gets the present time, because retention could remove it at once with the old one.
    const letter = { topic, key: record.key, value: record.value, headers: this.#headersOf(record, failure) }
    let tooLarge: VltavaError | null = null
    for (const compression of COMPRESSIONS) {
      if (compression !== 'none' && context.environment.cpu.codec(compression).compress === null) continue
      try {
        await this.#producer(compression).send(letter)
        const source = { group: options.group, ...nameOf(record), offset: record.offset }
        context.environment.log.warn('dead-letter-sent', { ...source, ...failure, deadLetterTopic: topic })
        return
      } catch (thrown) {
        const error = toVltavaError(thrown)
        if (error.code !== 'RECORD_TOO_LARGE' && error.code !== 'MESSAGE_TOO_LARGE') throw error
        tooLarge ??= error
      }
    }
    const { code, message } = tooLarge!
    const untried =
      context.environment.cpu.codec('zstd').compress === null ? ' (this process cannot write zstd)' : ''
    throw new VltavaError(code, `${message} It does not fit compressed either${untried}.`, { definite: true })
  }

  async close(): Promise<void> {
    await Promise.all([...this.#producers.values()].map((producer) => producer.close({ timeoutMs: 0 })))
  }

  #producer(compression: CompressionType): Producer {
    const producer =
      this.#producers.get(compression) ??
      new Producer(this.#parts.context, {
        options: resolveProducerOptions({ compression }),
        onClosed: () => {},
      })
    this.#producers.set(compression, producer)
    return producer
  }

  /** A record that was a dead letter before loses its old headers of this kind, so that they do not pile up. */
  #headersOf(
    { topic, partition, offset, timestampMs: timestamp, headers }: ConsumerRecord,
    { attempt: attempts, error }: { readonly attempt: number; readonly error: string },
  ): readonly ProducerHeader[] {
    const group = this.#parts.options.group ?? ''
    const added = { topic, partition, offset, timestamp, group, attempts, error }
    return [
      ...headers.filter(({ key }) => !key.startsWith(HEADER_PREFIX)),
      ...Object.entries(added).map(([name, value]) => ({ key: HEADER_PREFIX + name, value: String(value) })),
    ]
  }
}
