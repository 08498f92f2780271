// Refuses a request for a new feature until the cluster's upgrade is finalized, which means that its metadata version has been
// raised to the one that the feature needs.
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import { notFinalizedError } from '../../core/metadata/readable-records.ts'

interface Images {
  readonly image: () => ClusterImage
  readonly freshImage: () => Promise<ClusterImage>
}

/** Asks the controller for fresh metadata before it refuses, because the upgrade may have been finalized a moment ago. */
export async function requireFinalized(
  { image, freshImage }: Images,
  version: number,
  feature: string,
): Promise<void> {
  if (image().metadataVersion < version && (await freshImage()).metadataVersion < version)
    throw notFinalizedError(feature)
}
