// The decisions about the cluster as a whole: forming it, finalizing an upgrade, and allocating producer ids.

import { VERSION } from '../../../base/version.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { ClusterId, MetadataOffset, NodeId } from '../../../model/ids.ts'
import { METADATA_VERSION } from '../../../model/metadata-format-changes.ts'
import type { VoterImage } from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { type Decision, type DecisionContext, decisionOf, type MetadataChangeResponse } from './decision.ts'

export interface InitialClusterConfig {
  readonly clusterId: ClusterId
  readonly voters: readonly Pick<VoterImage, 'nodeId' | 'directoryId'>[]
}

/**
 * The first decision of a new cluster's controller, which records the cluster's id and its initial voters. It changes nothing if the
 * cluster is already formed.
 * @param autoFinalize the setting `auto.finalize`. Unless it is `never`, the cluster starts at this release's metadata version, provided
 * that every voter can read it.
 */
export function decideFormCluster(
  context: DecisionContext,
  formation: InitialClusterConfig,
  autoFinalize = 'never',
): Decision<null> {
  if (context.image.clusterId !== null) return { records: [], response: null }
  const { clusterId } = formation
  const voters = formation.voters.map(({ nodeId, directoryId }) => ({ nodeId, directoryId, url: null }))
  return {
    records: [{ type: 'cluster-formed', clusterId, voters }, ...autoFinalizeRecords(context, autoFinalize)],
    response: null,
  }
}

const FINALIZATION: MetadataRecord = { type: 'upgrade-finalized', metadataVersion: METADATA_VERSION }

/**
 * Finalizing an upgrade allows every format of this release, which ends the possibility of a rollback (ADR 99).
 * @throws VltavaError UNSUPPORTED_VERSION while a node cannot read the formats of this release
 */
export function decideFinalize(
  context: DecisionContext,
): Decision<MetadataChangeResponse & { readonly metadataVersion: number }> {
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

/** Allocates a block of producer ids. The block number is the record's metadata offset, so the image needs no counter. */
export function decideProducerIds(
  context: DecisionContext,
  brokerId: NodeId,
): Decision<{ readonly block: MetadataOffset }> {
  return { records: [{ type: 'producer-ids-allocated', brokerId }], response: { block: context.nextOffset } }
}
