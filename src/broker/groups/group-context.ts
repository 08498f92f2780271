// What all parts of the group coordinator share, and the timing and settings that its consumer groups and its queues have in common.

import type { TopicCatalog } from '../../core/groups/context.ts'
import { withGroupConfigs } from '../../core/metadata/settings/group-configs.ts'
import type { GroupSettings } from '../common/broker-environment.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { TransactionVerification } from '../partition/verification-guards.ts'
import type { LagMeter } from '../requests/lag-meter.ts'
import type { GroupHistories } from './group-histories.ts'
import type { GroupMemory } from './group-memory.ts'

export interface GroupsContext extends FeatureContext {
  readonly verifier: TransactionVerification
  readonly lagMeter: LagMeter
  readonly counts: GroupCounts
  readonly memory: GroupMemory
  readonly histories: GroupHistories
  /** How many more offsets the waiting requests of all shards may hold. */
  readonly waitBudget: { freeOffsets: number }
  /** The topics of the current metadata image, as the groups see them. */
  readonly catalog: () => TopicCatalog
}

export interface GroupCounts {
  /** The number of committed offsets, not of commit requests. */
  commits: number
  rebalances: number
}

/** This broker's settings, overridden by the configs of the group. */
export function groupSettingsOf({ registry, settings }: GroupsContext, groupId: string): GroupSettings {
  return withGroupConfigs(settings.groups, registry.appliedImage.groupConfigs.get(groupId))
}

/** Caps the heartbeat interval, so that a member's session survives two lost heartbeats. */
const HEARTBEATS_PER_SESSION_MIN = 3
/**
 * Members' heartbeats are aligned to this many time slots per heartbeat interval, so that they arrive together. Waking the
 * process costs more than handling a heartbeat.
 */
const WAKEUPS_PER_HEARTBEAT_INTERVAL = 20

/**
 * The delay until a member's next heartbeat, for a response that is sent at `nowMs`. It is one interval, shortened so that it ends at the
 * start of a time slot. With an interval of 2,000 ms a slot has 100 ms, so a response at 1,030 gets a delay of 1,970.
 */
export function heartbeatDelayMs(
  heartbeatIntervalMs: number,
  sessionTimeoutMs: number,
  nowMs: number,
): number {
  const intervalMs = Math.min(heartbeatIntervalMs, sessionTimeoutMs / HEARTBEATS_PER_SESSION_MIN)
  return Math.ceil(intervalMs - (nowMs % (intervalMs / WAKEUPS_PER_HEARTBEAT_INTERVAL)))
}
