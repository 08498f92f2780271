// Keeps a feature from being used while some node runs a release that would ignore it (ADR 25). The first use of such a feature writes a
// gate: a record that raises the cluster's metadata version, so that older nodes cannot join afterwards.
import { VltavaError } from '../../../model/errors.ts'
import type { FeatureGate } from '../../../model/metadata-format-changes.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { finalizedVersion, metadataVersionNeeded, notFinalizedError } from '../readable-records.ts'
import { type Decision, type DecisionContext, decisionOf, type MetadataChangeResponse } from './decision.ts'

/**
 * Throws unless every node supports the metadata version, and it may be written. After an upgrade, the new versions may be written only
 * once `vltava cluster finalize` or the setting `auto.finalize` has finalized it, so that a downgrade stays possible until then.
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
