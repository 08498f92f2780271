// Implements `client.admin.groups`. Each method starts a `Call`, which sends the method's requests within one timeout. A *position* is a
// committed offset of a group. `staleness` is a flag in a result that says that it may rest on outdated metadata.
import { fromWireError } from '../../formats/protocol/api.ts'
import { deleteGroup, describeGroup, listGroups, measureLag } from '../../formats/protocol/group-admin.ts'
import { commitPositions } from '../../formats/protocol/groups.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { type GroupOffset, groupOffsets, topicsOfGroup } from '../../model/group-lag.ts'
import type { GroupKind, GroupState } from '../../model/group-names.ts'
import { PARTITIONS_PER_REQUEST_MAX, TOPICS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { Coordinator } from '../cluster/coordinator.ts'
import { requireObject } from '../common/options.ts'
import { findTransactionalIds } from '../reads/open-transactions.ts'
import { queryGroupCoordinators, startCall, type TimeoutOptions } from './admin-call.ts'
import {
  type AlterGroupConfigsOptions,
  alterConfigsOf,
  type ConfigDescription,
  fetchConfigs,
  fetchGroupConfigs,
  requireGroupId,
} from './config-calls.ts'
import {
  buildGroupDescription,
  type DescribeGroupResponse,
  type GroupDescription,
  type PartitionLags,
} from './group-description.ts'
import {
  hiddenTopicsError,
  type PlannedOffsetReset,
  type PositionReset,
  planReset,
  type ResetGroupOptions,
  resolveReset,
  withCountedShifts,
  withoutRetryTopics,
} from './group-reset.ts'
import { freshestMetadata, type MaybeStale, staleFlag } from './metadata-freshness.ts'

/** A consumer group, as `groups.list` returns it. */
export interface GroupListing extends MaybeStale {
  /** The name of the group. */
  readonly group: string
  /** Which group protocol the members use. */
  readonly kind: GroupKind
  /** The state of the group. In `reconciling`, a partition is moving to another member. */
  readonly state: GroupState
  /** The number of members. */
  readonly members: number
}

/**
 * Manages consumer groups: `client.admin.groups`.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const { verdict, lag } = await client.admin.groups.describe('billing')
 * console.log(`billing is ${verdict}, ${lag} records behind`)
 *
 * // With its consumers stopped, make the group process everything again.
 * await client.admin.groups.reset({ group: 'billing', to: 'beginning' })
 * ```
 */
export class GroupAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /** Lists the groups that ACLs do not hide, sorted by name. It throws if a coordinator fails until `timeoutMs`. */
  async list(options: TimeoutOptions = {}): Promise<readonly GroupListing[]> {
    return await fetchGroups(startCall(this.#context, options, 'groups.list'))
  }

  /** Describes a group's members, committed offsets, lag and health. Throws GROUP_ID_NOT_FOUND or INVALID_GROUP_ID. */
  async describe(group: string, options: TimeoutOptions = {}): Promise<GroupDescription> {
    const call = startCall(this.#context, options, 'groups.describe')
    const coordinator = coordinatorOf(this.#context, group, 'groups.describe')
    const response = await call.send(describeGroup, { groupId: group }, coordinator)
    const { groupOffsets, ...staleness } = await resolveGroupOffsets(call, response)
    const lags: PartitionLags[] = []
    for (let start = 0; start < groupOffsets.length; start += PARTITIONS_PER_REQUEST_MAX) {
      const positions = groupOffsets.slice(start, start + PARTITIONS_PER_REQUEST_MAX)
      // With `relay`, the coordinator asks the leaders of the partitions that it does not lead. The ages are the lag in time.
      const request = { relay: true, positions, skipsAges: false }
      lags.push((await call.send(measureLag, request, coordinator)).lags)
    }
    const input = { group, coordinator: coordinator.brokerId!, response, groupOffsets, lags: lags.flat() }
    const blocked = input.lags.flatMap((lag, index) =>
      lag?.openTransaction ? [{ ...groupOffsets[index]!, ...lag.openTransaction, index }] : [],
    )
    const ids = await findTransactionalIds(call, blocked)
    const transactionalIds = new Map(blocked.map(({ index }, i) => [index, ids[i] ?? null]))
    return { ...staleness, ...buildGroupDescription({ ...input, transactionalIds }) }
  }

  /**
   * Resets the committed offsets of a group without members. If only some partitions of a topic have a committed offset, the
   * others are consumed from the beginning.
   * @throws VltavaError NON_EMPTY_GROUP, GROUP_ID_NOT_FOUND, OFFSET_OUT_OF_RANGE and UNKNOWN_TOPIC_OR_PARTITION, all also in a
   * dry run; INVALID_GROUP_ID, INVALID_ARGUMENT
   */
  async reset(options: ResetGroupOptions): Promise<readonly PositionReset[]> {
    const { group, to, topics, dryRun, ...rest } = resolveReset(options)
    return await startCall(this.#context, rest, 'groups.reset').run(async (call) => {
      const {
        members,
        positions: committedOffsets,
        hidesTopics,
      } = await call
        .send(describeGroup, { groupId: group }, coordinatorOf(this.#context, group, 'groups.reset'))
        .catch((error: unknown) => {
          if (topics === null || toVltavaError(error).code !== 'GROUP_ID_NOT_FOUND') throw error
          return { members: [], positions: [], hidesTopics: false }
        })
      if (members.length > 0) {
        const detail = `Group "${group}" has active members (${members.length}), which would overwrite the new positions. Stop them first.`
        throw new VltavaError('NON_EMPTY_GROUP', detail)
      }
      // Without named topics, all topics with positions are reset, except the retry topics, which bring replayed dead letters back to the
      // group. Rewinding those would deliver the letters again, and skipping them would lose the letters.
      const selectors =
        topics ??
        withoutRetryTopics(
          group,
          committedOffsets.map(({ topic }) => topic),
        )
      if (selectors.length === 0 && hidesTopics) throw hiddenTopicsError(`group "${group}"`)
      if (selectors.length === 0)
        throw new VltavaError(
          'INVALID_ARGUMENT',
          `Group "${group}" has no positions. Name the topics to reset.`,
        )
      // A shift is the number of records that the group skips or reads again. `planReset` only subtracts offsets, and `withCountedShifts`
      // has the leaders count the records.
      const plan = await withCountedShifts(call, await planReset(call, { to, selectors, committedOffsets }))
      if (!dryRun) await commitOffsets(call, group, plan)
      return plan.map(({ topicId: _topicId, ...reset }) => reset)
    })
  }

  /** Deletes an empty group and its offsets. Throws NON_EMPTY_GROUP, GROUP_ID_NOT_FOUND or INVALID_GROUP_ID. */
  async delete(group: string, options: TimeoutOptions = {}): Promise<void> {
    await startCall(this.#context, options, 'groups.delete').run(async (call) => {
      const coordinator = coordinatorOf(this.#context, group, 'groups.delete')
      // Check that the group exists first, so that GROUP_ID_NOT_FOUND below means that an earlier attempt deleted it.
      await call.send(describeGroup, { groupId: group }, coordinator)
      await call.send(deleteGroup, { groupId: group }, coordinator).catch((error: unknown) => {
        if (toVltavaError(error).code !== 'GROUP_ID_NOT_FOUND') throw error
      })
    })
  }

  /**
   * Lists the configs of a group, including defaults, sorted by name. The group need not exist.
   * @throws VltavaError INVALID_GROUP_ID
   */
  async describeConfigs(group: string, options: TimeoutOptions = {}): Promise<readonly ConfigDescription[]> {
    const name = requireGroupId(group, 'groups.describeConfigs')
    const call = startCall(this.#context, options, 'groups.describeConfigs')
    return fetchConfigs(call, { resource: 'group', name })
  }

  /**
   * Lists the configs that are set for any group or queue, by group name and without defaults.
   * @throws VltavaError CLUSTER_AUTHORIZATION_FAILED without `describe` and `describe-configs` on the cluster
   */
  async listConfigs(options: TimeoutOptions = {}): Promise<ReadonlyMap<string, ReadonlyMap<string, string>>> {
    return await fetchGroupConfigs(startCall(this.#context, options, 'groups.listConfigs'))
  }

  /**
   * Changes the configs of a group atomically, such as `consumer.session.timeout.ms`. Members follow at their next heartbeat. The
   * group need not exist, and deleting it keeps its configs.
   * @throws VltavaError INVALID_CONFIG, INVALID_GROUP_ID, INVALID_ARGUMENT; POLICY_VIOLATION if too many groups have configs
   */
  async alterConfigs(options: AlterGroupConfigsOptions): Promise<void> {
    const method = 'groups.alterConfigs'
    const { group, ...change } = requireObject(options, method)
    await alterConfigsOf(this.#context, method, 'group', requireGroupId(group, method), change)
  }
}

export async function fetchGroups(call: Call): Promise<readonly GroupListing[]> {
  const { responses, ...staleness } = await queryGroupCoordinators(call, ({ send }, partition) =>
    send(listGroups, { partition }),
  )
  return responses
    .flatMap(({ groups }) =>
      groups.map(({ groupId, kind, state, members }) => ({
        ...staleness,
        group: groupId,
        kind,
        state,
        members,
      })),
    )
    .toSorted((a, b) => (a.group < b.group ? -1 : 1))
}

function coordinatorOf(context: ClientContext, group: string, call: string): Coordinator {
  return new Coordinator(context, requireGroupId(group, call), { create: false })
}

async function resolveGroupOffsets(
  call: Call,
  response: DescribeGroupResponse,
): Promise<MaybeStale & { readonly groupOffsets: readonly GroupOffset[] }> {
  const names = [...topicsOfGroup(response).values()]
  const metadata = await freshestMetadata(call, names.length > TOPICS_PER_REQUEST_MAX ? null : names)
  const counts = new Map(metadata.topics.map(({ topicId, partitions }) => [topicId, partitions.length]))
  // Count partitions that only the coordinator knows, too: the broker that supplied the metadata may lag behind it.
  for (const { topicId, partition } of response.positions)
    counts.set(topicId, Math.max(counts.get(topicId) ?? 0, partition + 1))
  const offsets = groupOffsets(response, (topicId) => counts.get(topicId) ?? 0)
  return { ...staleFlag(metadata), groupOffsets: offsets }
}

/** The planned offsets are absolute, so the commit is safe to retry. */
async function commitOffsets(
  call: Call,
  groupId: string,
  plan: readonly PlannedOffsetReset[],
): Promise<void> {
  // `rewind` lets an offset decrease. Without it, the coordinator would ignore a lower offset as a stale commit.
  const positions = plan.map(({ topicId, partition, position }) => ({
    topicId,
    partition,
    offset: position,
    leaderEpoch: -1,
    rewind: true,
  }))
  // A commit without a member creates the group if needed, and fails with NON_EMPTY_GROUP while the group has members.
  const request = { groupId, member: null, initial: false, positions, transaction: null }
  await call.exchange(new Coordinator(call.context, groupId, { create: true }), async ({ send }) => {
    const response = await send(commitPositions, request)
    const errors = response.positions.flatMap(({ error }) => error ?? []).map(fromWireError)
    if (errors[0] === undefined) return
    const { code, message } = errors[0]
    const detail = `${errors.length} of ${plan.length} positions were not reset. ${message}`
    const definite = errors.length === plan.length && errors.every((error) => error.definite)
    throw new VltavaError(code, detail, { definite })
  })
}
