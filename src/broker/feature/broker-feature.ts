// The contract between the broker and a feature, such as groups or queues. Every feature gets a `FeatureContext`, and implements
// those calls of `BrokerFeature` that it needs. So the broker can start, notify and stop its features without knowing them.

import { notFinalizedError } from '../../core/metadata/readable-records.ts'
import { VltavaError } from '../../model/errors.ts'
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

/**
 * A request can depend on metadata that its sender has seen and this broker has not. This check waits until the broker has applied that
 * metadata offset, and fails the request if that takes too long.
 */
export async function requireApplied(context: FeatureContext, metadataOffset: number): Promise<void> {
  const isApplied = (): boolean => context.image().metadataOffset >= metadataOffset
  if (!isApplied()) await context.whenApplied(metadataOffset, context.settings.controllerRequestTimeoutMs)
  if (!isApplied())
    throw new VltavaError(
      'REQUEST_TIMED_OUT',
      `Broker ${context.nodeId} has not applied the latest metadata yet.`,
    )
}

/**
 * Refuses a request for a new feature until the cluster's upgrade is finalized, which means that its metadata version has been raised to
 * the one that the feature needs.
 *
 * Asks the controller for fresh metadata before it refuses, because the upgrade may have been finalized a moment ago.
 */
export async function requireFinalized(
  { image, freshImage }: Pick<FeatureContext, 'image' | 'freshImage'>,
  version: number,
  feature: string,
): Promise<void> {
  if (image().metadataVersion < version && (await freshImage()).metadataVersion < version)
    throw notFinalizedError(feature)
}
