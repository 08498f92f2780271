// The cluster-wide replication throttle of `vltava partition reassign --throttle`.
import type { AlterBrokerConfigsOptions, ConfigDescription } from '../client/admin/config-calls.ts'
import type { OngoingReassignment } from '../client/admin/reassign-calls.ts'
import { THROTTLE_SETTINGS, throttleConfigs } from '../model/reassignment-throttle.ts'
import { parseQuantity } from './terminal/text-options.ts'

/** The minimum throttle in bytes per second; with less, a reassignment would never finish. */
const BYTES_PER_SECOND_MIN = 1_024

export interface ThrottleAdmin {
  listReassignments(): Promise<readonly OngoingReassignment[]>
  readonly brokers: {
    describeConfigs(broker: null): Promise<readonly ConfigDescription[]>
    alterConfigs(change: AlterBrokerConfigsOptions): Promise<void>
  }
}

/** The replication throttle was not set (`none`), stays for ongoing reassignments (`kept`), or was just `removed`. */
export type ThrottleState = 'none' | 'kept' | 'removed'

/** Parses --throttle into bytes per second. */
export function parseThrottle(text: string): number {
  return parseQuantity(text, {
    option: '--throttle',
    unit: 'bytes',
    min: BYTES_PER_SECOND_MIN,
    max: Number.MAX_SAFE_INTEGER - 1,
  })
}

/** Sets the cluster-wide leader and follower replication throttles, which apply to replicas being added. */
export async function setThrottle({ brokers }: ThrottleAdmin, bytesPerSecond: number): Promise<void> {
  await brokers.alterConfigs({ broker: null, set: throttleConfigs(bytesPerSecond) })
}

/** Removes the cluster-wide throttle unless a reassignment is in progress. Per-broker throttles are kept. */
export async function removeThrottleIfUnused(
  admin: ThrottleAdmin,
): Promise<{ readonly throttle: ThrottleState; readonly ongoing: readonly OngoingReassignment[] }> {
  const ongoing = await admin.listReassignments()
  const configs = await admin.brokers.describeConfigs(null)
  const names = configs.filter(({ name, isDefault }) => THROTTLE_SETTINGS.includes(name) && !isDefault)
  if (names.length === 0) return { throttle: 'none', ongoing }
  if (ongoing.length > 0) return { throttle: 'kept', ongoing }
  await admin.brokers.alterConfigs({ broker: null, delete: names.map(({ name }) => name) })
  return { throttle: 'removed', ongoing }
}
