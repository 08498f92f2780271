// An older node would ignore these features, so the first use of one locks such nodes out (ADR 25).
import { VltavaError } from '../../model/errors.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { metadataVersionNeeded } from '../readable-records.ts'
import { type Decision, type DecisionContext, decisionOf, type MetadataChangeResponse } from './decision.ts'

export type FeatureGate = 'job-controls-enabled' | 'key-index-enabled'

/**
 * The records that must precede a use of the feature.
 * @param feature the subject of the error message
 * @throws VltavaError UNSUPPORTED_VERSION
 */
export function featureGateRecords(
  { image, nodesBelowVersion }: DecisionContext,
  type: FeatureGate,
  feature: string,
): MetadataRecord[] {
  const version = metadataVersionNeeded({ type })
  if (image.metadataVersion >= version) return []
  const outdated = nodesBelowVersion(version)
  if (outdated.length === 0) return [{ type }]
  throw new VltavaError(
    'UNSUPPORTED_VERSION',
    `${feature} needs a newer release on every node. Upgrade these nodes first: ${outdated.join(', ')}.`,
  )
}

export function decideEnableFeature(
  context: DecisionContext,
  type: FeatureGate,
): Decision<MetadataChangeResponse> {
  const isEnabled = context.image.metadataVersion >= metadataVersionNeeded({ type })
  return decisionOf(context, isEnabled ? [] : [{ type }])
}
