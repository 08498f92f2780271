// Wires up the requests that work by key, and reports key indexes that are stalled or far behind. `append` stores records under a condition
// or an id, `get-keys` reads the latest record of a key, and `erase-keys` erases all of its records. These requests share some components:
// - `lookup` finds records through the key index.
// - `leadership` proves that a leader had no successor when a request arrived, so that its response is not stale.
// - `timerErasure` ends the timers of a key before its erasure, and `erasedJobs` cancels its delivered jobs afterwards.
// - `requestDiskReserve` lets a partition's replicas write for a while into the disk space that is kept in reserve.
//
// The `KeyChecker` scans an existing topic before it gets a key index, to check that each key is in the partition that its hash selects.
import { confirmLeader } from '../../formats/protocol/keys/confirm-leader.ts'
import { eraseTimers } from '../../formats/protocol/keys/erase-timers.ts'
import { eraseKeys, findErasures } from '../../formats/protocol/keys/erasure-apis.ts'
import { append, getKeys } from '../../formats/protocol/keys/key-apis.ts'
import type { KeyIndexes } from '../../io/storage/keys/key-indexes.ts'
import { partitionKey } from '../../model/ids.ts'
import type { NodeFinding } from '../../model/problems.ts'
import type { BrokerContext, BrokerFeature } from '../feature/broker-feature.ts'
import { announceJobOutcomes } from '../queues/dead-letter-space.ts'
import type { ErasedJobs } from '../queues/erased-jobs.ts'
import type { TimerCoordinator } from '../timers/timer-coordinator.ts'
import { acceptLossCommand } from '../upkeep/record-loss.ts'
import { handleAppend } from './append-flow.ts'
import { handleErase } from './erase-flow.ts'
import { whenReadersHaveMarkers } from './erasure-readers.ts'
import { whenPointsHaveMarkers } from './erasure-standbys.ts'
import { handleFindErasures } from './find-erasures.ts'
import { GetHandler } from './get-flow.ts'
import { withoutHiddenQueues } from './job-ids.ts'
import { KeyChecker } from './key-checker.ts'
import { KeyLookup } from './key-lookup.ts'
import type { KeyServices } from './key-requests.ts'
import { LeadershipConfirmer } from './leadership-confirmer.ts'
import { TimerErasure } from './timer-erasure.ts'

/** An index is reported as behind from this lag on, because it then takes noticeable time to catch up. */
const LAG_REPORTED_MIN_RECORDS = 500_000

export type KeysFeature = BrokerFeature & Pick<KeyServices, 'indexes' | 'lookup' | 'leadership' | 'jobs'>

export function keysFeature(
  context: BrokerContext,
  parts: Pick<KeyServices, 'counters' | 'budget' | 'indexes'> &
    Pick<KeyServices['jobs'], 'shares'> & {
      readonly timers: TimerCoordinator
      readonly erasedJobs: Pick<ErasedJobs, 'afterErase'>
      /** Notes erasures in the object store, for a restore to repeat them. */
      readonly journal: ErasedJobs['afterErase']
    },
): KeysFeature {
  const { environment, registry } = context
  const { indexes } = parts
  const lookup = new KeyLookup(environment)
  const leadership = new LeadershipConfirmer(context)
  const requestDiskReserve: KeyServices['requestDiskReserve'] = ({ topicId, partition }) =>
    announceJobOutcomes(context, { topicId, partition })
  const jobs = { ...context, ...parts, leadership, partitions: new WeakMap() }
  const services = { ...parts, jobs, environment, registry, lookup, leadership, requestDiskReserve }
  const erasing = { ...services, timerErasure: new TimerErasure(context, services) }
  const checker = new KeyChecker(context)
  const gets = new GetHandler(services)
  return {
    indexes,
    lookup,
    leadership,
    jobs,
    addHandlers(router) {
      router.handle(append, async ({ body, payload }, permissions) => ({
        body: withoutHiddenQueues(await handleAppend(services, body, payload), (groupId) =>
          permissions.may('describe', 'group', groupId),
        ),
      }))
      router.handle(eraseKeys, async ({ body }) => {
        const deadlineMs = environment.clock.monotonicMs() + body.timeoutMs
        // The jobs of an erased key are cancelled first, so that they do not wait for the object store.
        const erased = await parts.erasedJobs.afterErase(body, await handleErase(erasing, body))
        const journaled = await parts.journal(body, erased)
        const copied = await whenReadersHaveMarkers(context, body, journaled, deadlineMs)
        return { body: await whenPointsHaveMarkers(context, copied, deadlineMs) }
      })
      router.handle(eraseTimers, async ({ body }) => ({
        body: await parts.timers.eraseTimers({
          ...body,
          confirmLeadership: (role) => leadership.confirm(role),
        }),
      }))
      router.handle(findErasures, async ({ body }) => ({ body: await handleFindErasures(services, body) }))
      router.handle(getKeys, ({ body, connection, response }) => gets.handle(body, connection, response))
      router.handle(confirmLeader, ({ body }) => ({ body: leadership.handle(body) }))
    },
    memory: () => ({ key_indexes: indexes.budget }),
    onImage: () => checker.onImage(),
    problems: () => [...findProblems(indexes, registry), ...checker.problems()],
  }
}

/**
 * A finding is a problem for the health check; a topic gets at most one of each kind. An index is stalled if it cannot be updated. On a
 * leader, that makes the partition refuse appends and gets once the index is no longer current.
 */
function findProblems(indexes: KeyIndexes, registry: BrokerContext['registry']): Iterable<NodeFinding> {
  const findings = new Map<string, NodeFinding>()
  for (const index of indexes.all) {
    const { topicId, partition } = index.log
    const topic = registry.appliedImage.topics.get(topicId)?.name
    if (topic === undefined) continue
    const subject = `The key index of partition ${partition} of topic ${topic}`
    const stall = indexes.stallOf(index)
    const isRefusing = !index.isCurrent && Boolean(registry.find(partitionKey(topicId, partition))?.leader)
    const isCorrupt = index.log.health.corruptRanges.length > 0
    if (stall !== null)
      findings.set(`stalled ${isRefusing} ${topic}`, {
        code: 'key-index-stalled',
        message: `${subject} cannot be updated. ${stall}`,
        advice: 'Free disk space, or let the corrupt log be repaired. The index then continues by itself.',
        ...(isRefusing && { severity: 'unavailable' }),
        ...(isRefusing &&
          isCorrupt && {
            advice:
              'The partition serves no append or get. Start the brokers that are down, so that the log is repaired. If no replica has the corrupt records, list them and accept their loss.',
            command: acceptLossCommand(topic, partition),
          }),
        topics: [topic],
      })
    else if (index.isOpen && index.lag >= LAG_REPORTED_MIN_RECORDS)
      findings.set(`behind ${topic}`, {
        code: 'key-index-behind',
        message: `${subject} has ${index.lag} records left to read.`,
        advice: 'Wait for it. Until then this replica serves no append or get, so let another one lead.',
        topics: [topic],
      })
  }
  return findings.values()
}
