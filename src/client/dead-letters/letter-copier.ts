// Decides where the copy of a dead letter goes, and what it holds. A *replay* copies dead letters so that they are handled again. A
// letter's *source* is the topic and the group in which its record failed. The copy goes to that group's retry topic, which no other group
// reads, or with `toSource` to the source topic itself.

import { toVltavaError, VltavaError } from '../../model/errors.ts'
import {
  type DeadLetterInfo,
  headersForSource,
  onlyFailureHeaders,
  retryTopicName,
  withoutDeadLetterHeaders,
} from '../../model/queues/dead-letter-format.ts'
import { checkTopicName } from '../../model/topic-name.ts'
import { unlessCallEnded } from '../admin/admin-call.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import type { ProducerRecord } from '../common/records.ts'
import type { Selection } from './dead-letter-options.ts'
import { type DeadLetter, type DeadLetterCall, findTopic } from './letter-scan.ts'
import { SourceCheck } from './source-check.ts'

const TO_SOURCE_ADVICE =
  'Replay with --to-source (toSource: true) to write it to its source topic, for every group.'

export class LetterCopier {
  readonly #call: DeadLetterCall
  readonly #toSource: boolean
  readonly #sourceCheck: SourceCheck
  /** At most one for each source that the scan has accepted. */
  readonly #destinations = new Map<string, TopicView>()

  constructor(call: DeadLetterCall, selection: Selection, toSource: boolean) {
    this.#call = call
    this.#toSource = toSource
    this.#sourceCheck = new SourceCheck(call, selection, toSource)
  }

  /**
   * The copy gets a new timestamp, or retention could delete it at once. It keeps `vltava-depends-on`: the record still depends on
   * the same records, which a causal consumer that lags may not have seen yet.
   * @throws VltavaError if the destination does not exist or is not trusted, or the letter's record is lost
   */
  async copyOf(letter: DeadLetter, source: DeadLetterInfo): Promise<ProducerRecord> {
    const retryTopic = this.#toSource ? null : await this.#retryTopic(source)
    // Anyone who may write to the dead-letter topic can forge the headers that name the source, and so choose the destination.
    await this.#sourceCheck.requireTrusted(source)
    const { key, value, headers } =
      source.omitted === undefined ? letter : await this.#restore(letter, source)
    if (retryTopic !== null) return { topic: retryTopic, key, value, headers }
    const { name: topic, partitions } = await this.#destination(source.topic)
    // Without a key, the partition is all that relates a record to others.
    const hasPartition = source.partition >= 0 && source.partition < partitions.length
    const partition = key === null && hasPartition ? source.partition : undefined
    return { topic, partition, key, value, headers: headersForSource(headers) }
  }

  /**
   * Reads the original record from the source topic, for a letter that lacks its key, value or headers. `omitted` says why it lacks them.
   * Such a letter must not be copied as it is: its null value would be a tombstone, or an empty job.
   */
  async #restore(
    letter: DeadLetter,
    source: DeadLetterInfo,
  ): Promise<Pick<DeadLetter, 'key' | 'value' | 'headers'>> {
    const { abort, read } = this.#call
    const { topic, partition, offset, timestampMs, omitted } = source
    const missing = `It lacks its record (${omitted})`
    const [record] = await abort
      .step(() => read({ topic, partition, from: offset, limit: 1, isolation: 'read_uncommitted' }))
      .then(
        ({ records }) => records,
        (thrown: unknown) => {
          const cause = unlessCallEnded(thrown)
          if (cause.code === 'OFFSET_OUT_OF_RANGE') return []
          throw new VltavaError(cause.code, `${missing}, and "${topic}" cannot be read. ${cause.message}`, {
            cause,
          })
        },
      )
    // The timestamp tells the record from one of a later topic with the same name.
    if (record?.offset !== offset || record.timestampMs !== timestampMs) {
      const detail = `${missing}, and partition ${partition} of "${topic}" no longer has it at offset ${offset}.`
      throw new VltavaError('OFFSET_OUT_OF_RANGE', detail)
    }
    const headers = [...withoutDeadLetterHeaders(record.headers), ...onlyFailureHeaders(letter.headers)]
    return { key: record.key, value: record.value, headers }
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
      const detail = `Its retry topic "${name}" does not exist: only workers of topic.consume() and topic.work() create and read one, and Kafka's consumers do not. ${TO_SOURCE_ADVICE}`
      throw new VltavaError(cause.code, detail, { cause })
    }
  }

  async #destination(name: string): Promise<TopicView> {
    const topic = this.#destinations.get(name) ?? (await findTopic(this.#call, checkTopicName(name)))
    this.#destinations.set(name, topic)
    return topic
  }
}
