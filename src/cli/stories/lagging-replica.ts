// Shared setup for the demos of stale reads: broker 3 is an observer that stops receiving records from the leader, broker 1.
import { mayBeUnawaited } from '../../base/async/maybe-async.ts'
import type { DemoScenarioCluster } from './stage.ts'
import type { TopicInspector } from './topic-watch.ts'

/** How long broker 3 stays disconnected from the leader while a read waits there. */
export const REPLICA_DISCONNECTED_MS = 500
/** A read timeout long enough to outlast any stall on a busy machine. */
export const READ_TIMEOUT_MS = 60_000

/** Waits until all brokers serve the existing records, then disconnects broker 3 from the leader, broker 1. */
export async function disconnectReplicaFromLeader(
  stage: DemoScenarioCluster,
  topic: TopicInspector,
): Promise<void> {
  await stage.whenInSync()
  await stage.waitUntil(
    'the followers serve readers',
    () => topic.servesWholeLog(2) && topic.servesWholeLog(3),
  )
  stage.cluster.partition([1], [3])
}

/** Reconnects the lagging broker 3 only after `read` has reached it, so a broker that did not wait would return stale data. */
export async function readFromLaggingReplica<T>(
  stage: DemoScenarioCluster,
  topic: TopicInspector,
  read: () => Promise<T>,
): Promise<T> {
  const before = topic.counters(3).fetchRequests
  const reading = mayBeUnawaited(read())
  await Promise.race([
    reading,
    stage.waitUntil('the read reaches broker 3', () => topic.counters(3).fetchRequests > before),
  ])
  await stage.sleep(REPLICA_DISCONNECTED_MS)
  stage.cluster.heal()
  return reading
}
