// Finds what a call of `waitForGroup` waits for: the topic's id, and the offset that the group must commit in each partition.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { Call, fetchTopic } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type TopicView, UNKNOWN_TOPIC_WAIT_MS } from '../cluster/cluster-view.ts'
import { queryOffsets } from '../cluster/partition-offsets.ts'
import { SharedLookups } from './shared-lookups.ts'
import { invalidArgument, type PartitionPosition, type WaitArguments } from './wait-arguments.ts'

const LOOKUP_RETRY_MS = 200

export interface WaitTargets {
  readonly topicId: TopicId
  readonly targets: readonly PartitionPosition[]
}

export class TargetFinder {
  readonly #context: ClientContext
  readonly #topics = new SharedLookups(
    async (name) => (await fetchTopic(new Call(this.#context), name)).topic,
  )
  readonly #ends = new SharedLookups((name) => this.#fetchEnds(name))
  /** Waits that retry together also share their next lookup. */
  readonly #pauses = new SharedLookups(() => new Call(this.#context).pause(LOOKUP_RETRY_MS))

  constructor(context: ClientContext) {
    this.#context = context
  }

  /** Retries until `mayRetry` returns false, and then throws the last error. */
  async find(args: WaitArguments, mayRetry: (error: VltavaError) => boolean): Promise<WaitTargets> {
    for (;;) {
      try {
        const { topic, targets } = args
        return targets === null
          ? await this.#ends.get(topic)
          : { topicId: await this.#findTopicId(args), targets }
      } catch (thrown) {
        const error = toVltavaError(thrown)
        if (!isTemporary(error) || !mayRetry(error)) throw error
        await this.#pauses.get(args.topic)
      }
    }
  }

  async #findTopicId(args: WaitArguments): Promise<TopicId> {
    const { metadata, environment } = this.#context
    const cached = metadata.view.topic(args.topic)
    // Only a topic id in the receipt proves that the cached topic is not a deleted predecessor.
    if (cached !== null && args.topicIds.size > 0 && mismatchError(args, cached) === null)
      return cached.topicId
    // A receipt from another process may be newer than the metadata of the broker that responds.
    const deadlineMs = environment.clock.monotonicMs() + UNKNOWN_TOPIC_WAIT_MS
    for (;;) {
      const topic = await this.#topics.get(args.topic)
      const error = mismatchError(args, topic)
      if (error === null) return topic.topicId
      if (environment.clock.monotonicMs() >= deadlineMs) throw error
      await this.#pauses.get(args.topic)
    }
  }

  /**
   * The ends are the log end offsets. The high watermark can be below a record that was acknowledged with acks 1, and the last stable
   * offset below any record.
   */
  async #fetchEnds(name: string): Promise<WaitTargets> {
    const call = new Call(this.#context)
    const snapshot = await fetchTopic(call, name)
    const { topicId, partitions } = snapshot.topic
    const queries = new Map(partitions.map(({ partition }) => [partition, { type: 'latest' } as const]))
    const targets: PartitionPosition[] = []
    for (const [partition, result] of await queryOffsets(call, snapshot, queries)) {
      if (result instanceof VltavaError) throw result
      if (result.logEndOffset > result.logStartOffset)
        targets.push({ partition, offset: result.logEndOffset, leaderEpoch: -1 })
    }
    return { topicId, targets: targets.toSorted((a, b) => a.partition - b.partition) }
  }
}

/** `fetchTopic` has already retried these two errors for as long as any other call would. */
function isTemporary({ retriable, code }: VltavaError): boolean {
  return retriable && code !== 'UNKNOWN_TOPIC_OR_PARTITION' && code !== 'BOOTSTRAP_UNREACHABLE'
}

function mismatchError({ topicIds, targets }: WaitArguments, topic: TopicView): VltavaError | null {
  const { name, topicId, partitions } = topic
  if ([...topicIds].some((id) => id !== topicId)) return deletedTopicError(name)
  const missing = targets?.find(({ partition }) => partition >= partitions.length)
  if (missing === undefined) return null
  return invalidArgument(
    `the receipt names partition ${missing.partition} of topic "${name}", which has ${partitions.length}.`,
  )
}

export function deletedTopicError(name: string): VltavaError {
  const detail = `waitForGroup: the records belong to a topic "${name}" that has been deleted, or is in another cluster, so the group will never read them.`
  return new VltavaError('UNKNOWN_TOPIC_ID', detail, { retriable: false })
}
