// Hides the dead letters whose key was erased. Erasing a key appends a marker to its topic, but the brokers remove the copies in
// dead-letter topics only later. With this filter, a scan already sees the topic as it will be then.
import { hasKeyIndex, isErasure } from '../../model/keys.ts'
import { parseDeadLetter } from '../../model/queues/dead-letter-format.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import type { CallAbort } from '../common/abort.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { cachingTopicLookup, findErasedCopies, type TopicLookup } from '../keys/erasures.ts'

interface ScanCall {
  readonly context: ClientContext
  readonly abort: CallAbort
}

export class ErasedLetters {
  /** Whether the dead-letter topic, or the source topic of a letter so far, has a key index. If so, unread letters may be erased too. */
  hasIndexedTopic = false
  readonly #call: ScanCall
  readonly #lookUp: TopicLookup

  constructor(call: ScanCall, deadLetterTopic: TopicView) {
    this.#call = call
    const lookUp = cachingTopicLookup(deadLetterTopic)
    this.#lookUp = async (...query) => {
      const topic = await lookUp(...query)
      this.hasIndexedTopic ||= topic !== null && hasKeyIndex(topic.allConfigs)
      return topic
    }
  }

  /**
   * Returns the records that are erased.
   * @throws VltavaError if a source topic with a key index is unavailable
   */
  among(records: readonly ConsumerRecord[]): Promise<ReadonlySet<ConsumerRecord>> {
    const { context, abort } = this.#call
    return findErasedCopies(new Call(context, undefined, abort), records, this.#lookUp)
  }

  /**
   * Returns the records without the erased ones, and without the dead-letter topic's own erasure markers. If a handler has failed on a
   * marker, the dead letter of that marker is kept.
   * @param isChecked selects the records to look up. The others are returned even if they are erased.
   */
  async without(
    records: readonly ConsumerRecord[],
    isChecked: (record: ConsumerRecord) => boolean,
  ): Promise<readonly ConsumerRecord[]> {
    const erased = await this.among(records.filter(isChecked))
    return records.filter((one) => !erased.has(one) && !(isErasure(one) && parseDeadLetter(one) === null))
  }
}
