// Decides where the copy of a dead letter goes, and what it holds.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import {
  type DeadLetterInfo,
  retryTopicName,
  withoutDeadLetterHeaders,
} from '../../model/queues/dead-letter-format.ts'
import { checkTopicName } from '../../model/topic-name.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import type { ProducerRecord } from '../common/records.ts'
import { type DeadLetter, type DeadLetterCall, findTopic } from './letter-scan.ts'

const TO_SOURCE_ADVICE =
  'Replay with --to-source (toSource: true) to write it to its source topic, for every group.'

export class LetterCopier {
  readonly #call: DeadLetterCall
  readonly #toSource: boolean
  /** At most one for each source that the scan has accepted. */
  readonly #destinations = new Map<string, TopicView>()

  constructor(call: DeadLetterCall, toSource: boolean) {
    this.#call = call
    this.#toSource = toSource
  }

  /**
   * The copy gets a new timestamp, or retention could delete it at once. It keeps `vltava-depends-on`: the record still depends on
   * the same records, which a causal consumer that lags may not have seen yet.
   * @throws VltavaError if the destination does not exist
   */
  async copyOf({ key, value, headers }: DeadLetter, source: DeadLetterInfo): Promise<ProducerRecord> {
    if (!this.#toSource) return { topic: await this.#retryTopic(source), key, value, headers }
    const { name: topic, partitions } = await this.#destination(source.topic)
    // Without a key, the partition is all that relates a record to others.
    const hasPartition = source.partition >= 0 && source.partition < partitions.length
    const partition = key === null && hasPartition ? source.partition : undefined
    return { topic, partition, key, value, headers: withoutDeadLetterHeaders(headers) }
  }

  async #retryTopic({ topic, group }: DeadLetterInfo): Promise<string> {
    if (group === null) {
      const detail = `It comes from a consumer without a group, which has no retry topic. ${TO_SOURCE_ADVICE}`
      throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', detail)
    }
    const name = retryTopicName(topic, group)
    try {
      return (await this.#destination(name)).name
    } catch (thrown) {
      const cause = toVltavaError(thrown)
      if (cause.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw cause
      const detail = `Its retry topic "${name}" does not exist: only workers of topic.consume() create and read one. ${TO_SOURCE_ADVICE}`
      throw new VltavaError(cause.code, detail, { cause })
    }
  }

  async #destination(name: string): Promise<TopicView> {
    const topic = this.#destinations.get(name) ?? (await findTopic(this.#call, checkTopicName(name)))
    this.#destinations.set(name, topic)
    return topic
  }
}
