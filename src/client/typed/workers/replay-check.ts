// Keeps erased records from a worker's handler. An erasure hides a key's records in their own topic, but a worker can still meet copies of
// them: replayed dead letters, and records that wait in its memory for a retry. So the worker asks the brokers whether such a record has
// been erased. It asks before each attempt, because the erasure may come between two attempts.
import type { MaybeAsync } from '../../../base/async/promises.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import { parseCopySources } from '../../../model/queues/dead-letter-format.ts'
import { Call } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import type { ConsumerRecord } from '../../common/records.ts'
import type { WorkerHandlerContext } from '../../groups/run-options.ts'
import { findErasedCopies, isRemovedCopy, lookUpTopic, mayHaveErasures } from '../../keys/erasures.ts'

/** After this time the records are postponed, which frees their slots. */
const CHECK_TIMEOUT_MS = 10_000

/**
 * Whether the brokers must be asked about these records, which are all from one topic. Only a topic with a key index can have erasures.
 * @param sourceTopic the worker's topic. The records are from it, or are replays from its retry topic.
 */
export function mayBeErased(
  context: ClientContext,
  sourceTopic: string,
  records: readonly ConsumerRecord[],
): boolean {
  const mayHaveMarkers = (name: string): boolean => mayHaveErasures(context, name)
  // The worker may read a dead-letter topic, whose records are erased in another one.
  if (records.some((record) => parseCopySources(record).some(({ topic }) => mayHaveMarkers(topic))))
    return true
  const { topic } = records[0]!
  // These are replays. Even one without a key may be erased, because its original may have had a key that the copy omits.
  if (topic !== sourceTopic) return mayHaveMarkers(sourceTopic) || mayHaveMarkers(topic)
  return mayHaveMarkers(topic) && records.some(({ key }) => key !== null)
}

/**
 * Returns the erased ones among the records of an attempt that is about to start.
 * @throws VltavaError LEADER_NOT_AVAILABLE if that is unknown, which costs the records no attempt
 */
export function findErasedBeforeAttempt(
  context: ClientContext,
  sourceTopic: string,
  records: readonly ConsumerRecord[],
  attempt: WorkerHandlerContext,
): MaybeAsync<ReadonlySet<ConsumerRecord>> {
  // A call has `isFinal` if the handler has finished already, and a record that it sent in a transaction was refused afterwards. That call
  // only reports the error to `onError`, and never reaches the application's handler, so it needs no check.
  if (attempt.isFinal || !mayBeErased(context, sourceTopic, records)) return new Set()
  return findErased(context, records, attempt.signal)
}

/** @throws VltavaError if that is unknown */
export async function isErased(
  context: ClientContext,
  sourceTopic: string,
  record: ConsumerRecord,
): Promise<boolean> {
  if (!mayBeErased(context, sourceTopic, [record])) return false
  const erased = await findErased(context, [record], null)
  return erased.size > 0 || (await isRemovedCopy(context, record))
}

async function findErased(
  client: ClientContext,
  records: readonly ConsumerRecord[],
  signal: AbortSignal | null,
): Promise<ReadonlySet<ConsumerRecord>> {
  try {
    const erased = await findErasedCopies(new Call(client, CHECK_TIMEOUT_MS), records, lookUpTopic)
    // The handler of a job that was cancelled or lost meanwhile must not start.
    signal?.throwIfAborted()
    return erased
  } catch (thrown) {
    const cause = toVltavaError(thrown)
    const detail = `A record waits, because it may be erased. ${cause.message}`
    throw new VltavaError('LEADER_NOT_AVAILABLE', detail, { cause })
  }
}
