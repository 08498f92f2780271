// Raises the metadata of a cluster that a release before 0.6.0 stored, or that 0.6.0 never finalized, to the version of 0.6.0. Those
// releases raised the version step by step, as features were first used. Every step only allowed a new format and changed no stored
// one, so a single record takes them all.
//
// The migration does not ask which release a broker last ran, because a broker that is down would hold it back for ever. The handshake
// keeps a node out that cannot read the result (io/net/handshake-checks.ts).
import type { ClusterImage } from '../core/metadata/cluster-image.ts'
import type { MetadataRecord } from '../core/metadata/metadata-records.ts'
import { LAST_AUTOMATIC_METADATA_VERSION } from '../model/metadata-format-changes.ts'

type Stored = Pick<ClusterImage, 'clusterId' | 'metadataVersion'>

/**
 * A broker must not serve such a cluster. It uses the formats of 0.6.0 without asking, while the metadata would still admit a release that
 * misreads them. That happens only under an active controller of 0.6.0, which waits for `vltava cluster finalize`.
 */
export function awaitsMigration({ clusterId, metadataVersion }: Stored): boolean {
  return clusterId !== null && metadataVersion < LAST_AUTOMATIC_METADATA_VERSION
}

/** What the active controller must write before any other change. It allows no format of a later release, so a rollback stays possible. */
export function migrationRecords(image: Stored): readonly MetadataRecord[] {
  return awaitsMigration(image)
    ? [{ type: 'upgrade-finalized', metadataVersion: LAST_AUTOMATIC_METADATA_VERSION }]
    : []
}
