// Produces records that failed their last attempt to the dead-letter topic.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { destinationHeader } from '../../model/queues/dead-letter-format.ts'
import { Call, fetchTopic } from '../cluster/call.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { deadLetterHeaders, describeThrown } from './failure-reason.ts'
import { FittingProducer } from './fitting-producer.ts'
import type { GroupContext } from './group-context.ts'
import type { LetterWriter } from './output-queue.ts'

export class DeadLetterProducer {
  readonly topic: string
  readonly #context: GroupContext
  readonly #producer: FittingProducer

  constructor(context: GroupContext, topic: string) {
    this.#context = context
    this.topic = topic
    this.#producer = new FittingProducer(context.client)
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

  /** Resolves when the dead letter is acknowledged, or `write` has made it the record's output. Throws as `Producer.send` does. */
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
    await (write === null ? this.#producer.send(letter) : write(letter))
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

  close(): Promise<void> {
    return this.#producer.close()
  }
}
