// An older node would ignore these features, so the first use of one locks such nodes out (ADR 25).
import { VltavaError } from '../../../model/errors.ts'
import type { FeatureGate } from '../../../model/metadata-format-changes.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { finalizedVersion, metadataVersionNeeded, notFinalizedError } from '../readable-records.ts'
import { type Decision, type DecisionContext, decisionOf, type MetadataChangeResponse } from './decision.ts'

/**
 * @param feature the subject of the error message
 * @param alternative what the user can do instead
 * @throws VltavaError UNSUPPORTED_VERSION
 */
export function requireMetadataVersion(
  { image, nodesBelowVersion }: DecisionContext,
  version: number,
  feature: string,
  alternative = '',
): void {
  const outdated = nodesBelowVersion(version)
  if (outdated.length > 0)
    throw new VltavaError(
      'UNSUPPORTED_VERSION',
      `${feature} needs a newer release on every node. ` +
        `Upgrade these nodes first: ${outdated.join(', ')}. ${alternative}`.trimEnd(),
    )
  if (version > finalizedVersion(image)) throw notFinalizedError(feature)
}

/**
 * The records that must precede a use of the feature.
 * @param feature the subject of the error message
 * @throws VltavaError UNSUPPORTED_VERSION
 */
export function featureGateRecords(
  context: DecisionContext,
  type: FeatureGate,
  feature: string,
): MetadataRecord[] {
  const version = metadataVersionNeeded({ type })
  if (context.image.metadataVersion >= version) return []
  requireMetadataVersion(context, version, feature)
  return [{ type }]
}

export function decideEnableFeature(
  context: DecisionContext,
  type: FeatureGate,
): Decision<MetadataChangeResponse> {
  const isEnabled = context.image.metadataVersion >= metadataVersionNeeded({ type })
  return decisionOf(context, isEnabled ? [] : [{ type }])
}
