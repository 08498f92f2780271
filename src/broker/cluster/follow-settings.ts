import type { Log } from '../../base/log.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { CurrentSettings } from '../../metadata/settings/current-settings.ts'

/** Applies this node's dynamic settings from the metadata, and logs the changes. @returns whether any changed */
export function followSettings(
  current: CurrentSettings,
  { image, log }: { readonly image: ClusterImage; readonly log: Log },
): boolean {
  const { changed, ignored } = current.follow(image)
  for (const setting of changed) log.info('setting-changed', { ...setting })
  // A newer release may allow a value that this one does not.
  for (const setting of ignored) log.warn('setting-ignored', { ...setting })
  return changed.length > 0
}
