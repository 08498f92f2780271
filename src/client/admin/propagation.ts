// The controller commits a metadata change before the brokers have applied it. Admin calls wait here, so that the caller's next request
// finds the change at whichever broker it reaches.
import { clusterMetadata } from '../../formats/protocol/cluster-metadata.ts'
import { ERRORS } from '../../model/error-codes.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import { type Call, fetchMetadata, toBroker } from '../cluster/call.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'

/** How long a call waits for its change to reach the brokers before it returns anyway. */
const PROPAGATION_WAIT_MS = 5_000

interface PropagationOptions {
  /** A topic whose partitions must also all have a leader. */
  readonly awaitLeadersOf?: string | undefined
  /** The id, as text, of the broker whose configs were changed; empty for the cluster-wide defaults. */
  readonly changedBroker?: string | undefined
}

/**
 * Waits up to 5 s until every reachable broker has applied the change. Errors, including ABORTED, only end the wait, since the
 * change is already committed. A standby is awaited only for a change of its own configs, because its link may stall.
 */
export async function awaitPropagation(
  call: Call,
  metadataOffset: MetadataOffset,
  { awaitLeadersOf, changedBroker }: PropagationOptions = {},
): Promise<void> {
  const wait = call.within(PROPAGATION_WAIT_MS)
  const topics = awaitLeadersOf === undefined ? [] : [awaitLeadersOf]
  const isVisibleAt = async (broker: BrokerView): Promise<boolean> => {
    const timeoutMs = Math.min(wait.remainingMs, call.context.settings.requestTimeoutMs)
    const response = await wait.send(clusterMetadata, { topics }, toBroker(broker, timeoutMs))
    if (response.metadataOffset < metadataOffset) return false
    if (awaitLeadersOf === undefined) return true
    const topic = response.topics.find(({ name }) => name === awaitLeadersOf)
    // Permission to create a topic does not imply permission to describe it.
    if (topic?.error?.code === ERRORS.TOPIC_AUTHORIZATION_FAILED.code) return true
    return topic?.error === null && topic.partitions.every(({ leader }) => leader !== null)
  }
  await wait.pollUntilTrue(async () => {
    const { brokers } = await fetchMetadata(wait, [])
    const alive = brokers.filter(
      ({ brokerId, fenced, isStandby }) => !fenced && (!isStandby || String(brokerId) === changedBroker),
    )
    await Promise.all(alive.map((broker) => wait.pollUntilTrue(() => isVisibleAt(broker))))
    return true
  })
}
