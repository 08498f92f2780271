// A job is a record of a queue. A delayed job with an id waits as a *timer*: a record in the timer topic that is published to the job's
// topic when it is due. The timer's id is derived from the job's key and id. A broker uses this file to look up, add or cancel such timers
// at the leaders of the timer topic.
import { concatBytes, toByteString } from '../../base/bytes.ts'
import { groupBy } from '../../base/collections.ts'
import { fromWireError, type RequestOf, type ResponseOf } from '../../formats/protocol/api.ts'
import { updateJobTimers } from '../../formats/protocol/peer/keys.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex, TopicId } from '../../model/ids.ts'
import { TIMER_ID_MAX_BYTES } from '../../model/limits.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import { findCoordinatorTopic, TIMER_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'

type Operation = RequestOf<typeof updateJobTimers>['operations'][number]
export type JobTimer = NonNullable<ResponseOf<typeof updateJobTimers>['results'][number]['timer']>

export interface JobTimerRequest extends Partial<Omit<Operation, 'timerId'>> {
  readonly key: Uint8Array | null
  readonly id: Uint8Array
  /** The job's record batch. Required with `add`. */
  readonly batch?: Uint8Array
}

/**
 * A request with `add` or `cancel` changes the job's timer, and one with neither looks it up. Resolves to each job's timer after its
 * request, null if it has none, or an error. Only an error that is `definite` proves that nothing has changed.
 * @param emptyPartitions for lookups: the partitions of the timer topic known to have no timer of the topic. The responses add to it.
 */
export async function requestJobTimers(
  { environment, peers, newestImage }: FeatureContext,
  requests: readonly JobTimerRequest[],
  topicId: TopicId,
  timeoutMs: number,
  emptyPartitions?: Set<PartitionIndex>,
): Promise<readonly (JobTimer | VltavaError | null)[]> {
  const results: (JobTimer | VltavaError | null)[] = requests.map(() => null)
  const topic = findCoordinatorTopic(newestImage(), TIMER_COORDINATOR_TOPIC)
  if (!topic || emptyPartitions?.size === topic.partitions.length) return results
  const all = await Promise.all(
    requests.map(async (request, index) => ({
      ...request,
      index,
      timerId: await jobTimerId(environment, request),
    })),
  )
  const byPartition = groupBy(all, ({ timerId }) =>
    partitionForKey(environment.cpu.encodeUtf8(timerId), topic.partitions.length),
  )
  const send = async ([partition, group]: [PartitionIndex, typeof all]): Promise<void> => {
    if (emptyPartitions?.has(partition)) return
    const operations = group.map(({ timerId, add = null, cancel = null }) => ({ timerId, add, cancel }))
    const payload = [concatBytes(group.flatMap(({ batch }) => (batch ? [batch] : [])))]
    try {
      const request = { partition, topicId, operations }
      const { body } = await peers.toLeader({ topicId: topic.topicId, partition }, updateJobTimers, request, {
        timeoutMs,
        payload,
      })
      for (const [i, { error, timer }] of body.results.entries())
        results[group[i]!.index] = error === null ? timer : fromWireError(error)
      if (!body.hasTimers) emptyPartitions?.add(partition)
    } catch (cause) {
      if (!(cause instanceof VltavaError)) throw cause
      const detail = `Partition ${partition} of ${TIMERS_TOPIC} holds the delayed jobs, and is not available. ${cause.message}`
      const error = new VltavaError('REQUEST_TIMED_OUT', detail, { cause })
      for (const { index } of group) results[index] = error
    }
  }
  await Promise.all(Array.from(byPartition, send))
  return results
}

/** The id of a job's timer. It is readable, for the list of timers, unless it would be too long and must be hashed. */
async function jobTimerId(
  { cpu, hashing }: BrokerEnvironment,
  { key, id }: JobTimerRequest,
): Promise<string> {
  const hex = (byte: number): string => byte.toString(16).padStart(2, '0')
  const parts = (key === null ? [id] : [key, id]).map((part) =>
    toByteString(part).replace(/[^\w.:@-]/g, (character) => `%${hex(character.charCodeAt(0))}`),
  )
  const timerId = `vltava-job/${parts.join('/')}`
  if (timerId.length <= TIMER_ID_MAX_BYTES) return timerId
  return `vltava-job#${Array.from(await hashing.digest('SHA-256', cpu.encodeUtf8(timerId)), hex).join('')}`
}
