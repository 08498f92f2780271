// Wires up the requests that work by key, and reports key indexes that are stalled or far behind. `append` stores records under a condition
// or an id, `get-keys` reads the latest record of a key, and `erase-keys` erases all of its records.
//
// The `KeyChecker` scans an existing topic before it gets a key index, to check that each key is in the partition that its hash selects.

import { concatBytes } from '../../base/bytes.ts'
import type { RequestOf, ResponseOf, WireError } from '../../formats/protocol/api.ts'
import { eraseKeys, findErasures } from '../../formats/protocol/erasure.ts'
import { append, getKeys } from '../../formats/protocol/keys.ts'
import { confirmLeader } from '../../formats/protocol/peer/keys.ts'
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
import type { LeadershipConfirmer } from '../feature/leadership-confirmer.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { acceptLossCommand } from '../upkeep/record-loss.ts'
import { handleAppend } from './append-flow.ts'
import type { ItemResult } from './append-item.ts'
import {
  handleErase,
  whenJobsAreCancelled,
  whenPointsHaveMarkers,
  whenReadersHaveMarkers,
} from './erase-flow.ts'
import { handleFindErasures } from './find-erasures.ts'
import { GetHandler } from './get-flow.ts'
import { withoutHiddenQueues } from './job-ids.ts'
import { KeyChecker } from './key-checker.ts'
import type { KeyContext } from './key-context.ts'
import { KeyLookup } from './key-lookup.ts'
import { TimerErasure } from './timer-erasure.ts'

/** An index is reported as behind from this lag on, because it then takes noticeable time to catch up. */
const LAG_REPORTED_MIN_RECORDS = 500_000

export interface KeysFeature extends BrokerFeature {
  readonly indexes: KeyIndexes
  readonly lookup: KeyLookup
  readonly leadership: LeadershipConfirmer
}

type EraseResponse = ResponseOf<typeof eraseKeys>

/** @param journal notes erasures in the object store, for a restore to repeat them */
export function keysFeature(
  feature: FeatureContext,
  others: Omit<KeyContext, keyof FeatureContext | 'lookup' | 'partitionJobs'>,
  journal: (request: RequestOf<typeof eraseKeys>, response: EraseResponse) => Promise<EraseResponse>,
): KeysFeature {
  const lookup = new KeyLookup(feature.environment)
  const context: KeyContext = { ...feature, ...others, lookup, partitionJobs: new WeakMap() }
  const { environment, registry, indexes, leadership } = context
  const timerErasure = new TimerErasure(context)
  const checker = new KeyChecker(context)
  const gets = new GetHandler(context)
  return {
    indexes,
    lookup,
    leadership,
    addHandlers(router) {
      router.handle(append, appendPolicy, async ({ body, payload }, permissions) => ({
        body: withoutHiddenQueues(await handleAppend(context, body, payload), (groupId) =>
          permissions.may('describe', 'group', groupId),
        ),
      }))
      router.handle(eraseKeys, perPartition(ACTIONS.deleteRecords, { items: [] }), async ({ body }) => {
        const deadlineMs = environment.clock.monotonicMs() + body.timeoutMs
        // erase-flow.ts describes the steps. The jobs are cancelled before `journal`, so that they do not wait for the object store.
        const erased = await whenJobsAreCancelled(
          context,
          body,
          await handleErase(context, timerErasure, body),
        )
        const journaled = await journal(body, erased)
        // `handleErase` has appended a *marker* for each key, a tombstone that erases its earlier records. The response now waits until the
        // markers have reached the asynchronous copies that serve reads, and then each standby's *point*, to which a recovery there goes
        // back.
        const replicated = await whenReadersHaveMarkers(context, body, journaled, deadlineMs)
        return { body: await whenPointsHaveMarkers(context, replicated, deadlineMs) }
      })
      router.handle(
        findErasures,
        perRequest(ACTIONS.describeTopic, ({ topicId }) => ({ topicId })),
        async ({ body }) => ({ body: await handleFindErasures(context, body) }),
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
function findProblems(indexes: KeyIndexes, registry: PartitionRegistry): Iterable<NodeFinding> {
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
    // `verdicts` says for each position of the client's consistency token whether the replica has it. Unless all are `met`, the result has
    // no keys into which to merge the denials.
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
