import type { BrokerFeature, FeatureContext } from '../feature/broker-feature.ts'
import { GroupCoordinator, type GroupCoordinatorOptions } from './group-coordinator.ts'
import { LagTrends } from './lag-trends.ts'
import { addGroupHandlers } from './native-groups.ts'

export function groupsFeature(
  context: FeatureContext,
  parts: Pick<GroupCoordinatorOptions, 'verifier' | 'lagMeter' | 'authorizer'>,
): BrokerFeature & { readonly groups: GroupCoordinator; readonly lagTrends: LagTrends } {
  const options = { ...context, ...parts, settings: context.settings.groups }
  const groups = new GroupCoordinator(options)
  const lagTrends = new LagTrends({ ...options, groups })
  return {
    groups,
    lagTrends,
    addHandlers: (router) => addGroupHandlers(router, groups, { ...options, lagTrends }),
    start: () => lagTrends.start(),
    onImage: () => groups.onMetadataImageApplied(),
    memory: () => ({
      groups: groups.memory.groupsMemoryUse,
      group_members: groups.memory.membersMemoryUse,
      group_history: groups.histories.memory,
    }),
  }
}
