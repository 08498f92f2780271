// An older node would ignore the job controls, so the first use of one locks such nodes out (ADR 25).
import { VltavaError } from '../../model/errors.ts'
import { JOB_CONTROLS_METADATA_VERSION } from '../../model/metadata-format-changes.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { type Decision, type DecisionContext, decisionOf, type MetadataChangeResponse } from './decision.ts'

/**
 * The records that must precede a use of the feature.
 * @param feature the subject of the error message
 * @throws VltavaError UNSUPPORTED_VERSION
 */
export function jobControlRecords(
  { image, nodesBelowVersion }: DecisionContext,
  feature: string,
): MetadataRecord[] {
  if (image.metadataVersion >= JOB_CONTROLS_METADATA_VERSION) return []
  const outdated = nodesBelowVersion(JOB_CONTROLS_METADATA_VERSION)
  if (outdated.length === 0) return [{ type: 'job-controls-enabled' }]
  throw new VltavaError(
    'UNSUPPORTED_VERSION',
    `${feature} needs a newer release on every node. Upgrade these nodes first: ${outdated.join(', ')}.`,
  )
}

export function decideEnableJobControls(context: DecisionContext): Decision<MetadataChangeResponse> {
  const isEnabled = context.image.metadataVersion >= JOB_CONTROLS_METADATA_VERSION
  return decisionOf(context, isEnabled ? [] : [{ type: 'job-controls-enabled' }])
}
