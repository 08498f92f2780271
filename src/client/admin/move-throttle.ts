// The cluster-wide replication throttle of a reassignment or a balance.
import { THROTTLE_SETTINGS, throttleConfigs } from '../../model/reassignment-throttle.ts'
import type { AlterBrokerConfigsOptions, ConfigDescription } from './config-calls.ts'
import type { OngoingReassignment } from './reassign-calls.ts'

/** In bytes per second. Below the minimum, a reassignment would never finish. */
export const THROTTLE_RANGE = { min: 1_024, max: Number.MAX_SAFE_INTEGER - 1 } as const

export interface ThrottleAdmin {
  listReassignments(): Promise<readonly OngoingReassignment[]>
  readonly brokers: {
    describeConfigs(broker: null): Promise<readonly ConfigDescription[]>
    alterConfigs(change: AlterBrokerConfigsOptions): Promise<void>
  }
}

/** The replication throttle was not set (`none`), stays for ongoing reassignments (`kept`), or was just `removed`. */
export type ThrottleState = 'none' | 'kept' | 'removed'

/** Sets the cluster-wide leader and follower replication throttles, which apply to replicas being added. */
export async function setThrottle({ brokers }: ThrottleAdmin, bytesPerSecond: number): Promise<void> {
  await brokers.alterConfigs({ broker: null, set: throttleConfigs(bytesPerSecond) })
}

/** The throttle settings that are set among these configs. */
export function throttleNames(configs: readonly ConfigDescription[]): readonly string[] {
  return configs.flatMap(({ name, isDefault }) =>
    THROTTLE_SETTINGS.includes(name) && !isDefault ? name : [],
  )
}

/** Removes the cluster-wide throttle unless a reassignment is in progress. Per-broker throttles are kept. */
export async function removeThrottleIfUnused(
  admin: ThrottleAdmin,
): Promise<{ readonly throttle: ThrottleState; readonly ongoing: readonly OngoingReassignment[] }> {
  const ongoing = await admin.listReassignments()
  const names = throttleNames(await admin.brokers.describeConfigs(null))
  if (names.length === 0) return { throttle: 'none', ongoing }
  if (ongoing.length > 0) return { throttle: 'kept', ongoing }
  await admin.brokers.alterConfigs({ broker: null, delete: names })
  return { throttle: 'removed', ongoing }
}
