import { VltavaError } from '../../model/errors.ts'
import type { BrokerContext } from './broker-feature.ts'

export async function requireApplied(context: BrokerContext, metadataOffset: number): Promise<void> {
  const isApplied = (): boolean => context.image().metadataOffset >= metadataOffset
  if (!isApplied()) await context.whenApplied(metadataOffset, context.settings.controllerRequestTimeoutMs)
  if (!isApplied())
    throw new VltavaError(
      'REQUEST_TIMED_OUT',
      `Broker ${context.nodeId} has not applied the latest metadata yet.`,
    )
}
