// Wires up the requests that work by key, and reports key indexes that are stalled or far behind. `append` stores records under a condition
// or an id, `get-keys` reads the latest record of a key, and `erase-keys` erases all of its records. These requests share some components:
// - `lookup` finds records through the key index.
// - `leadership` proves that a leader had no successor when a request arrived, so that its response is not stale.
// - `timerErasure` ends the timers of a key before its erasure, and `erasedJobs` cancels its delivered jobs afterwards.
// - `requestDiskReserve` lets a partition's replicas write for a while into the disk space that is kept in reserve.
//
// The `KeyChecker` scans an existing topic before it gets a key index, to check that each key is in the partition that its hash selects.

import { concatBytes } from '../../base/bytes.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { WireError } from '../../formats/protocol/error-schema.ts'
import { confirmLeader } from '../../formats/protocol/keys/confirm-leader.ts'
import { eraseKeys, findErasures } from '../../formats/protocol/keys/erasure-apis.ts'
import { append, getKeys } from '../../formats/protocol/keys/key-apis.ts'
import type { KeyIndexes } from '../../io/storage/keys/key-indexes.ts'
import { partitionKey, type TopicId } from '../../model/ids.ts'
import type { NodeFinding } from '../../model/problems.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import {
  type AuthorizedEntries,
  type Policy,
  perPartition,
  perRequest,
  policy,
  requireKeys,
  splitAuthorized,
} from '../../security/acl/native-policy.ts'
import type { KeyAccess, Permissions } from '../../security/acl/permissions.ts'
import type { BrokerFeature, FeatureContext } from '../feature/broker-feature.ts'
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
import { TimerErasure } from './timer-erasure.ts'

/** An index is reported as behind from this lag on, because it then takes noticeable time to catch up. */
const LAG_REPORTED_MIN_RECORDS = 500_000

export type KeysFeature = BrokerFeature & Pick<KeyServices, 'indexes' | 'lookup' | 'leadership' | 'jobs'>

export function keysFeature(
  context: FeatureContext,
  parts: Pick<KeyServices, 'counters' | 'budget' | 'indexes' | 'leadership'> &
    Pick<KeyServices['jobs'], 'shares'> & {
      readonly timers: TimerCoordinator
      readonly erasedJobs: Pick<ErasedJobs, 'afterErase'>
      /** Notes erasures in the object store, for a restore to repeat them. */
      readonly journal: ErasedJobs['afterErase']
    },
): KeysFeature {
  const { environment, registry } = context
  const { indexes, leadership } = parts
  const lookup = new KeyLookup(environment)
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
      router.handle(append, appendPolicy, async ({ body, payload }, permissions) => ({
        body: withoutHiddenQueues(await handleAppend(services, body, payload), (groupId) =>
          permissions.may('describe', 'group', groupId),
        ),
      }))
      router.handle(eraseKeys, perPartition(ACTIONS.deleteRecords, { items: [] }), async ({ body }) => {
        const deadlineMs = environment.clock.monotonicMs() + body.timeoutMs
        // The jobs of an erased key are cancelled first, so that they do not wait for the object store.
        const erased = await parts.erasedJobs.afterErase(body, await handleErase(erasing, body))
        const journaled = await parts.journal(body, erased)
        const copied = await whenReadersHaveMarkers(context, body, journaled, deadlineMs)
        return { body: await whenPointsHaveMarkers(context, copied, deadlineMs) }
      })
      router.handle(
        findErasures,
        perRequest(ACTIONS.describeTopic, ({ topicId }) => ({ topicId })),
        async ({ body }) => ({ body: await handleFindErasures(services, body) }),
      )
      router.handle(getKeys, getKeysPolicy, ({ body, connection, response }) =>
        gets.handle(body, connection, response),
      )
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
function findProblems(indexes: KeyIndexes, registry: FeatureContext['registry']): Iterable<NodeFinding> {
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

type ItemResult = ResponseOf<typeof append>['partitions'][number]['items'][number]

const REFUSED_ITEM: Readonly<Omit<ItemResult, 'error'>> = {
  outcome: 'refused',
  baseOffset: 0,
  nextOffset: 0,
  leaderEpoch: -1,
  timestampMs: -1,
  isFinal: false,
}

const UNREAD_PARTITION = { verdicts: [], committed: { offset: 0, leaderEpoch: -1 }, keys: [] } as const

interface TopicEntry {
  readonly topicId: TopicId
}

/**
 * A login token's `topic-key` scope grants only some keys of a topic (KEY-17). So this policy and the next pass on only the allowed keys,
 * and merge an error for each denied key into the response.
 */
const appendPolicy: Policy<typeof append> = policy(
  ACTIONS.produce,
  async ({ body, payload, permissions, serve }) => {
    const accessOf = accessByTopic(permissions, 'write')
    const denials = body.partitions.map((entry) => entry.items.map(({ key }) => accessOf(entry).check(key)))
    const { allowed, merge } = allowedPartitions(body.partitions, accessOf, denials)
    if (allowed.length === denials.length && denials.flat().every((denial) => denial === null))
      return await serve()
    let end = 0
    const batches = body.partitions.flatMap(({ items }, i) =>
      items.flatMap(({ batchBytes }, j) => {
        end += batchBytes
        return denials[i]![j] === null ? [payload.subarray(end - batchBytes, end)] : []
      }),
    )
    const partitions = allowed.map((entry) => ({
      ...entry,
      items: entry.items.filter(({ key }) => accessOf(entry).check(key) === null),
    }))
    const served = await serve({ ...body, partitions }, concatBytes(batches))
    const results = merge(served.body.partitions, (error) => ({ error, items: [] })).map((result, i) =>
      result.error === null
        ? { ...result, items: withDenied(result.items, denials[i]!, REFUSED_ITEM) }
        : result,
    )
    return { body: { partitions: results } }
  },
)

const getKeysPolicy: Policy<typeof getKeys> = policy(
  ACTIONS.pointRead,
  async ({ body, permissions, serve }) => {
    const accessOf = accessByTopic(permissions, 'read')
    const denials = body.partitions.map((entry) => entry.keys.map((key) => accessOf(entry).check(key)))
    const { allowed, merge } = allowedPartitions(body.partitions, accessOf, denials)
    const partitions = allowed.map((entry) => ({
      ...entry,
      keys: entry.keys.filter((key) => accessOf(entry).check(key) === null),
    }))
    const served = await serve({ ...body, partitions })
    // Check again: an ACL may have been removed while the request was waiting.
    const currentAccessOf = accessByTopic(permissions, 'read')
    for (const entry of partitions) requireKeys(currentAccessOf(entry), entry.keys)
    const results = merge(served.body.partitions, (error) => ({ ...UNREAD_PARTITION, error })).map(
      (result, i) =>
        result.error === null && result.verdicts.every((verdict) => verdict === 'met')
          ? { ...result, keys: withDenied(result.keys, denials[i]!, { batchBytes: -1 }) }
          : result,
    )
    return { ...served, body: { ...served.body, partitions: results } }
  },
)

/** Checks (and audits) each topic once, however many keys the request has. */
function accessByTopic(
  permissions: Permissions,
  operation: 'read' | 'write',
): (entry: TopicEntry) => KeyAccess {
  const known = new Map<TopicId, KeyAccess>()
  return ({ topicId }) => {
    if (!known.has(topicId)) known.set(topicId, permissions.keyAccess(operation, topicId))
    return known.get(topicId)!
  }
}

/** A partition whose keys are all denied does not reach the handler. */
function allowedPartitions<Entry extends TopicEntry>(
  entries: readonly Entry[],
  accessOf: (entry: TopicEntry) => KeyAccess,
  keyDenials: readonly (readonly (WireError | null)[])[],
): AuthorizedEntries<Entry> {
  const denials = keyDenials.map((ofKeys, i) =>
    ofKeys.includes(null) ? null : (ofKeys[0] ?? accessOf(entries[i]!).topicDenial),
  )
  return splitAuthorized(entries, denials)
}

/** Merges the results of allowed keys with the errors of denied ones, in request order. */
function withDenied<Blank>(
  served: readonly (Blank & { readonly error: WireError | null })[],
  denials: readonly (WireError | null)[],
  blank: Blank,
): typeof served {
  let next = 0
  return denials.map((error) => (error === null ? served[next++]! : { ...blank, error }))
}
