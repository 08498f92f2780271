// Gives requests that inspect jobs a read-only view of a share partition at its leader. It uses the state in memory if the share partition
// is loaded, and otherwise the state at the coordinator. It loads nothing, because a load would write to the coordinator, and fix the start
// offset of a queue that has none yet.

import type { ReadableOffsets } from '../../core/queues/job-status.ts'
import type { SharePartitionState } from '../../core/queues/share-partition.ts'
import { decodeShareState, withinLog } from '../../core/queues/snapshot.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { readShareState } from '../../formats/protocol/queues/share-peer-apis.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId, OFFSETS_TOPIC } from '../../model/group-names.ts'
import { partitionKey } from '../../model/ids.ts'
import { shareStateAt } from '../../model/queues/share-state.ts'
import { GROUP_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { type ConsumerBound, consumerBound } from '../partition/replica-read.ts'
import type { ShareManager } from './share-manager.ts'
import type { ShareContext, SharePartitionHost } from './share-partition-host.ts'
import type { SharePartitionId } from './share-state-client.ts'
import { findStartOffset } from './start-offset.ts'

export interface JobsContext extends FeatureContext, Pick<ShareContext, 'listOffsets'> {
  readonly shares: Pick<ShareManager, 'findHost' | 'load'>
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
  const { cpu, clock } = environment
  const { logStartOffset, logEndOffset } = log
  let decoded: SharePartitionState | undefined
  const stored = (): SharePartitionState => {
    decoded ??= withinLog(
      decodeShareState(state, { cpu, nowMs: clock.monotonicMs(), wallMs: clock.wallMs() }),
      { logStartOffset, logEndOffset, epochs: log.epochs.entries },
    )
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

async function readStoredState(
  { peers, settings, image }: JobsContext,
  id: SharePartitionId,
): Promise<ResponseOf<typeof readShareState>> {
  const group = { topic: GROUP_COORDINATOR_TOPIC, key: checkGroupId(id.groupId) }
  if (!image().topicIds.has(OFFSETS_TOPIC)) throw new VltavaError('GROUP_ID_NOT_FOUND')
  const timeout = { timeoutMs: settings.groups.commitTimeoutMs, isAdaptive: true }
  return (await peers.toCoordinator(group, readShareState, id, timeout)).body
}
