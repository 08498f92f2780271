// The contract between the broker and a feature, such as groups or queues. Every feature gets a `FeatureContext`, and implements
// those calls of `BrokerFeature` that it needs. So the broker can start, notify and stop its features without knowing them.

import type { MemoryBudgetName, MemoryUse } from '../../model/memory-budgets.ts'
import type { NodeFinding } from '../../model/problems.ts'
import type { AuthorizingRouter } from '../../security/acl/native-policy.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import type { ClockCheck } from '../upkeep/clock-check.ts'

/** `tasks` is the feature's own scope. The broker stops it, and waits for its tasks. */
export interface FeatureContext extends HostingContext {
  readonly clockCheck: Pick<ClockCheck, 'now'>
}

export type FeatureMemory = Readonly<Partial<Record<MemoryBudgetName, MemoryUse>>>

export interface BrokerFeature {
  addHandlers?(router: AuthorizingRouter): void
  start?(): void
  /**
   * Called after the settings and the local partitions have followed a new image. Also called when a partition's role changes
   * between two images.
   */
  onImage?(): void
  /** Awaited before a controlled shutdown moves the leaderships away, so it needs a short time limit. */
  beforeShutdown?(): Promise<void>
  /** Called right after the feature's scope was stopped. Must close whatever else its tasks may be waiting for. */
  stop?(): void
  memory(): FeatureMemory
  /** Must do no I/O, because every health check calls it. */
  problems?(): Iterable<NodeFinding>
}
