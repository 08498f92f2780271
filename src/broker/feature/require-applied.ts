// A request can depend on metadata that its sender has seen and this broker has not. This check waits until the broker has
// applied that metadata offset, and fails the request if that takes too long.
import { VltavaError } from '../../model/errors.ts'
import type { FeatureContext } from './broker-feature.ts'

export async function requireApplied(context: FeatureContext, metadataOffset: number): Promise<void> {
  const isApplied = (): boolean => context.image().metadataOffset >= metadataOffset
  if (!isApplied()) await context.whenApplied(metadataOffset, context.settings.controllerRequestTimeoutMs)
  if (!isApplied())
    throw new VltavaError(
      'REQUEST_TIMED_OUT',
      `Broker ${context.nodeId} has not applied the latest metadata yet.`,
    )
}
