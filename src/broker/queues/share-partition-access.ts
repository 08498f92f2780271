// Gives requests about jobs access to a share partition at its leader, whether or not a worker runs: a view to inspect it, or its loaded
// *host*, the object that serves it in memory, to change it. A job is a record of a queue (share group).

import type { ReadableOffsets } from '../../core/queues/job-status.ts'
import type { SharePartitionState } from '../../core/queues/share-partition.ts'
import { decodeShareState, withinLog } from '../../core/queues/snapshot.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { readShareState } from '../../formats/protocol/peer/queues.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId, OFFSETS_TOPIC } from '../../model/group-names.ts'
import { partitionKey } from '../../model/ids.ts'
import { shareStateAt } from '../../model/queues/share-state.ts'
import { GROUP_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { type ConsumerBound, consumerBound } from '../partition/replica-read.ts'
import type { ListOffsetsHandler } from '../requests/list-offsets.ts'
import type { ShareManager } from './share-manager.ts'
import type { SharePartitionHost } from './share-partition-host.ts'
import { findStartOffset, type SharePartitionId } from './share-state-client.ts'
import { snapshotContextOf } from './share-state-writer.ts'

export interface JobsContext extends FeatureContext {
  readonly listOffsets: ListOffsetsHandler
  readonly shares: ShareManager
}

export interface SharePartitionView extends ReadableOffsets {
  readonly role: LeaderRole
  readonly isolation: ConsumerBound
  /** The state that the coordinator has stored. It is decoded at the first call. */
  readonly stored: () => SharePartitionState
  /** The state in memory, which has the locks and runs ahead of the stored state. If there is none, this is the stored state. */
  readonly current: SharePartitionState
  /** The share partition that this leader runs in memory; null if there is none, or it is out of date. */
  readonly loaded: SharePartitionHost['loaded']
}

/**
 * Returns a read-only view. It uses the state in memory if the share partition is loaded, and otherwise the state at the coordinator. It
 * loads nothing, because a load would write to the coordinator, and fix the start offset of a queue that has none yet.
 */
export async function viewSharePartition(
  context: JobsContext,
  id: SharePartitionId,
): Promise<SharePartitionView> {
  const { registry, listOffsets, shares, environment } = context
  const role = registry.require(partitionKey(id.topicId, id.partition)).requireLeader()
  const { log, leaderEpoch } = role
  const response = await readStoredState(context, id)
  const { policy, stateEpoch } = response
  const state =
    response.state ?? shareStateAt(await findStartOffset(listOffsets, { id, role }, response, policy))
  // This fails until a new leader knows its high watermark. Before that, committed jobs would be missing.
  await listOffsets.findOffset({ ...id, currentLeaderEpoch: leaderEpoch }, { type: 'latest' })
  if (role.hasEnded || response.leaderEpoch > leaderEpoch) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
  const { logStartOffset, logEndOffset } = log
  let decoded: SharePartitionState | undefined
  const stored = (): SharePartitionState => {
    decoded ??= withinLog(decodeShareState(state, snapshotContextOf(environment)), {
      logStartOffset,
      logEndOffset,
      epochs: log.epochs.entries,
    })
    return decoded
  }
  const inMemory = shares.findHost(id)?.loaded ?? null
  // Ignore the state in memory if its state epoch, which each load or reset raises, is older than the coordinator's. The leader learns of a
  // reset or a deletion of the queue only with its next write.
  const loaded =
    inMemory !== null && stateEpoch !== null && inMemory.stateEpoch >= stateEpoch ? inMemory : null
  const { endOffset, ranges } = loaded?.core.state ?? stored()
  const current = { endOffset, ranges: [...ranges], history: loaded?.core.history.state ?? stored().history }
  const isolation = consumerBound(policy.isolation)
  return {
    role,
    isolation,
    stored,
    current,
    loaded,
    logStartOffset,
    readableEndOffset: role.bounds[isolation],
  }
}

/** Like `viewSharePartition`, but resolves to null if the queue does not exist. */
export function viewIfExists(context: JobsContext, id: SharePartitionId): Promise<SharePartitionView | null> {
  return viewSharePartition(context, id).catch((thrown: unknown) => {
    if (thrown instanceof VltavaError && thrown.code === 'GROUP_ID_NOT_FOUND') return null
    throw thrown
  })
}

async function readStoredState(
  { peers, settings, image }: JobsContext,
  id: SharePartitionId,
): Promise<ResponseOf<typeof readShareState>> {
  const group = { topic: GROUP_COORDINATOR_TOPIC, key: checkGroupId(id.groupId) }
  if (!image().topicIds.has(OFFSETS_TOPIC)) throw new VltavaError('GROUP_ID_NOT_FOUND')
  const timeout = { timeoutMs: settings.groups.commitTimeoutMs, isAdaptive: true }
  return (await peers.toCoordinator(group, readShareState, id, timeout)).body
}

const LOAD_POLL_MS = 20
const LOAD_WAIT_MAX_MS = 60_000

/** Loads a share partition for a change that a client requests. A host may be unloaded while no worker's session uses it. */
export async function withLoadedHost<Result>(
  { shares, tasks, environment }: JobsContext,
  request: SharePartitionId & { readonly timeoutMs: number },
  change: (host: SharePartitionHost, loaded: NonNullable<SharePartitionHost['loaded']>) => Promise<Result>,
): Promise<Result> {
  const deadlineMs = environment.clock.monotonicMs() + Math.min(request.timeoutMs, LOAD_WAIT_MAX_MS)
  shares.load(request)
  const host = shares.findHost(request)
  if (host === undefined) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
  // Count as a session, so that the host is not unloaded during a slow load. This session has no member and holds no jobs.
  host.attachSession()
  try {
    while (host.loaded === null) {
      if (host.endError !== null) throw host.endError
      if (tasks.isStopped || environment.clock.monotonicMs() >= deadlineMs)
        throw new VltavaError(
          'COORDINATOR_NOT_AVAILABLE',
          `The state of the queue is not loaded yet. ${host.stateError?.message ?? 'Check the brokers that hold __consumer_offsets.'}`,
        )
      await tasks.sleep(LOAD_POLL_MS)
    }
    return await change(host, host.loaded)
  } finally {
    host.detachSession('', null)
  }
}
