// Makes a scan see a dead-letter topic as it will be once the brokers have removed its erased letters.
import { hasKeyIndex, isErasure } from '../../model/keys.ts'
import { parseDeadLetter } from '../../model/queues/dead-letter-format.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import type { CallAbort } from '../common/abort.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { cachingTopicLookup, findErasedCopies, type TopicLookup } from '../keys/erased-copies.ts'

interface ScanCall {
  readonly context: ClientContext
  readonly abort: CallAbort
}

export class ErasedLetters {
  /** Whether the topic or a source of the letters so far has a key index, so that later letters may be missing too. */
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

  /** @throws VltavaError if a source with a key index is unavailable */
  among(records: readonly ConsumerRecord[]): Promise<ReadonlySet<ConsumerRecord>> {
    const { context, abort } = this.#call
    return findErasedCopies(new Call(context, undefined, abort), records, this.#lookUp)
  }

  /** Also leaves out the topic's own markers. The letter of a marker, which a handler has failed on, is no marker. */
  async without(
    records: readonly ConsumerRecord[],
    isChecked: (record: ConsumerRecord) => boolean,
  ): Promise<readonly ConsumerRecord[]> {
    const erased = await this.among(records.filter(isChecked))
    return records.filter((one) => !erased.has(one) && !(isErasure(one) && parseDeadLetter(one) === null))
  }
}
