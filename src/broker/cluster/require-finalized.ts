import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import { notFinalizedError } from '../../core/metadata/readable-records.ts'

interface Images {
  readonly image: () => ClusterImage
  readonly freshImage: () => Promise<ClusterImage>
}

/** Refuses only by fresh metadata, because the upgrade may have been finalized a moment ago. */
export async function requireFinalized(
  { image, freshImage }: Images,
  version: number,
  feature: string,
): Promise<void> {
  if (image().metadataVersion < version && (await freshImage()).metadataVersion < version)
    throw notFinalizedError(feature)
}
