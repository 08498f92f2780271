// Keeps erased records in a retry topic from a worker's handler. It checks before each attempt, because the erasure may come between two.
import type { MaybeAsync } from '../../base/async/maybe-async.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { WorkerHandlerContext } from '../groups/run-options.ts'
import { fetchTopicIfVisible, findErasedCopies, type TopicLookup } from '../keys/erased-copies.ts'

/** After this time the records are postponed, which frees their slots. */
const CHECK_TIMEOUT_MS = 10_000

/** A worker keeps the metadata of its topics fresh. */
const lookUpTopic: TopicLookup = async (call, name) =>
  call.view.topic(name) ?? (await fetchTopicIfVisible(call, name))

/**
 * Returns the erased ones among records of a retry topic.
 * @param sourceTopic the topic whose records they are replays of
 * @throws VltavaError LEADER_NOT_AVAILABLE if that is unknown, which costs the records no attempt
 */
export function findErasedReplays(
  { context: client, sourceTopic }: { readonly context: ClientContext; readonly sourceTopic: string },
  replays: readonly ConsumerRecord[],
  attempt: WorkerHandlerContext,
): MaybeAsync<ReadonlySet<ConsumerRecord>> {
  const mayHaveMarkers = (name: string): boolean => {
    const topic = client.metadata.view.topic(name)
    return topic === null || hasKeyIndex(topic.allConfigs)
  }
  // A final call only reports an error.
  if (attempt.isFinal || !(mayHaveMarkers(sourceTopic) || mayHaveMarkers(replays[0]!.topic))) return new Set()
  return check(client, replays, attempt.signal)
}

async function check(
  client: ClientContext,
  replays: readonly ConsumerRecord[],
  signal: AbortSignal,
): Promise<ReadonlySet<ConsumerRecord>> {
  try {
    const erased = await findErasedCopies(new Call(client, CHECK_TIMEOUT_MS), replays, lookUpTopic)
    // The handler of a job that was cancelled or lost meanwhile must not start.
    signal.throwIfAborted()
    return erased
  } catch (thrown) {
    const cause = toVltavaError(thrown)
    throw new VltavaError('LEADER_NOT_AVAILABLE', `A replayed record waits. ${cause.message}`, { cause })
  }
}
