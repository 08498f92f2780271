// Finalizing an upgrade allows every format of this release, which ends the possibility of a rollback (ADR 99).
import { VERSION } from '../../../base/version.ts'
import { VltavaError } from '../../../model/errors.ts'
import { METADATA_VERSION } from '../../../model/metadata-format-changes.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { type Decision, type DecisionContext, decisionOf, type MetadataChangeResponse } from './decision.ts'

const FINALIZATION: MetadataRecord = { type: 'upgrade-finalized', metadataVersion: METADATA_VERSION }

export interface Finalized extends MetadataChangeResponse {
  readonly metadataVersion: number
}

/** @throws VltavaError UNSUPPORTED_VERSION while a node cannot read the formats of this release */
export function decideFinalize(context: DecisionContext): Decision<Finalized> {
  const outdated = context.nodesBelowVersion(METADATA_VERSION)
  if (outdated.length > 0) {
    throw new VltavaError(
      'UNSUPPORTED_VERSION',
      `The upgrade cannot be finalized. First start these nodes with release ${VERSION}: ${outdated.join(', ')}. ` +
        'Remove a node that is gone for good with "vltava broker unregister" and "vltava quorum remove-voter", or "vltava standby remove".',
    )
  }
  const isFinalized = context.image.metadataVersion >= METADATA_VERSION
  const { records, response } = decisionOf(context, isFinalized ? [] : [FINALIZATION])
  return { records, response: { ...response, metadataVersion: METADATA_VERSION } }
}

/**
 * The record that finalizes the upgrade without an operator, if the setting allows that and every node is upgraded.
 * @param autoFinalize the value of the setting auto.finalize
 */
export function autoFinalizeRecords(
  { image, nodesBelowVersion }: DecisionContext,
  autoFinalize: string,
): MetadataRecord[] {
  if (image.metadataVersion >= METADATA_VERSION || autoFinalize === 'never') return []
  // A cluster that is being formed has no id yet, and is finalized with any value but `never`. An existing one needs `always`, or the
  // number of this release.
  const isWanted = image.clusterId === null || autoFinalize === 'always' || autoFinalize === VERSION
  return isWanted && nodesBelowVersion(METADATA_VERSION).length === 0 ? [FINALIZATION] : []
}
