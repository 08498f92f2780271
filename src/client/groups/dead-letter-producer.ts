// Makes a dead letter of a record that has failed its last attempt: turns what the handler threw into headers, and produces the copy to the
// dead-letter topic.

import { causesOf, describeCause } from '../../base/errors.ts'
import { isError } from '../../base/type-checks.ts'
import type { CompressionType } from '../../formats/record/batch-format.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { RECORD_HEADERS_MAX } from '../../model/limits.ts'
import {
  destinationHeader,
  type FailureReason,
  failureHeaders,
  withoutDeadLetterHeaders,
} from '../../model/queues/dead-letter-format.ts'
import { Call, fetchTopic } from '../cluster/call.ts'
import { showValue } from '../common/options.ts'
import type { ConsumerRecord, ProducerHeader, ProducerRecord, Receipt } from '../common/records.ts'
import { codecsToFit } from '../producer/fitting-codec.ts'
import { Producer } from '../producer/producer.ts'
import { resolveProducerOptions } from '../producer/producer-options.ts'
import type { LetterWriter } from './exactly-once-committer.ts'
import type { GroupContext } from './group-context.ts'

/** The limit for the error and its cause together. At three bytes a character, all headers then fit into 4 KiB. */
const ERROR_TEXT_MAX_CHARACTERS = 1_000
/** The part of that limit that a long error message leaves to its cause. */
const CAUSE_RESERVED_CHARACTERS = 300
/** Leaves room for a letter's own headers. A letter that the producer refused would stop the worker at its record. */
const COPIED_HEADERS_MAX = RECORD_HEADERS_MAX - 100

export class DeadLetterProducer {
  readonly topic: string
  readonly #context: GroupContext
  /** Each codec has its own producer, so a letter that needs compression can be overtaken by one that is sent before it settles. */
  readonly #producers = new Map<CompressionType, Producer>()

  constructor(context: GroupContext, topic: string) {
    this.#context = context
    this.topic = topic
  }

  /** Throws if ACLs hide the dead-letter topic. It also throws if the topic is missing, unless the consumer has `waitForTopics`. */
  async checkTopic(): Promise<void> {
    const { client, options, log } = this.#context
    const { topic } = this
    try {
      await fetchTopic(new Call(client, options.requestTimeoutMs), topic)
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

  /**
   * Resolves when the dead letter is acknowledged. Throws as `Producer.send` does.
   * @param write with `exactlyOnce`, takes the letter instead, to write it in the transaction that commits the record's offset
   */
  async send(
    record: ConsumerRecord,
    attempt: number,
    thrown: unknown,
    write: LetterWriter | null,
  ): Promise<void> {
    const { options, log } = this.#context
    const { group } = options
    const { topic, partition, offset, key, value } = record
    const headers = [
      ...deadLetterHeaders(record, { group, attempts: attempt, thrown }),
      destinationHeader(this.topic),
    ]
    // The dead letter gets a new timestamp; with the original one, retention could delete it at once.
    const letter = { topic: this.topic, key, value, headers }
    await (write === null ? this.#produce(letter) : write(letter))
    const error = describeThrown(thrown)
    log.warn('dead-letter-sent', {
      group,
      topic,
      partition,
      offset,
      attempt,
      error,
      deadLetterTopic: this.topic,
    })
  }

  /** Fails the letters that are still unacknowledged. */
  async close(): Promise<void> {
    await Promise.all([...this.#producers.values()].map((producer) => producer.close({ timeoutMs: 0 })))
  }

  /** A record that was stored compressed may exceed the topic's limit unless it is compressed again. */
  async #produce(letter: ProducerRecord): Promise<Receipt> {
    const { client } = this.#context
    const { cpu } = client.environment
    let tooLarge: VltavaError | null = null
    for (const compression of codecsToFit('none', cpu)) {
      try {
        const producer =
          this.#producers.get(compression) ??
          new Producer({ ...client, options: resolveProducerOptions({ compression }) })
        this.#producers.set(compression, producer)
        return await producer.send(letter)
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
}

/** The headers of a record's dead letter. They replace those of an earlier failure. */
export function deadLetterHeaders(
  record: ConsumerRecord,
  failure: { readonly group: string | null; readonly attempts: number; readonly thrown: unknown },
): readonly ProducerHeader[] {
  const kept = withoutDeadLetterHeaders(record.headers)
  const omitted =
    kept.length > COPIED_HEADERS_MAX
      ? `The record has ${kept.length} headers, which is too many to copy.`
      : null
  const added = failureHeaders(record, { ...failure, ...failureReason(failure.thrown), omitted })
  return omitted === null ? [...kept, ...added] : added
}

export function failureReason(thrown: unknown): FailureReason {
  const text = describeThrown(thrown)
  const causes = causesOf(thrown).map(describeCause).join('; caused by ')
  if (causes === '') return { error: text, cause: null }
  const error = text.slice(0, ERROR_TEXT_MAX_CHARACTERS - Math.min(causes.length, CAUSE_RESERVED_CHARACTERS))
  return { error, cause: causes.slice(0, ERROR_TEXT_MAX_CHARACTERS - error.length) }
}

export function describeThrown(thrown: unknown): string {
  const text = isError(thrown) ? `${thrown.name}: ${thrown.message}` : showValue(thrown)
  return text.slice(0, ERROR_TEXT_MAX_CHARACTERS)
}
