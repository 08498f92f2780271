import type { ClusterImage } from '../../core/metadata/cluster-image.ts'

/** The metadata used to authenticate and authorize clients: the broker's, or on a controller-only node the controller's. */
export class MetadataCache {
  /** The metadata to use until the first update, if there is any. The listeners are not told of it. */
  fallback: () => ClusterImage | null = () => null
  readonly #listeners: ((image: ClusterImage) => void)[] = []
  #image: ClusterImage | null = null

  /** null until loaded. Until then, requests that need users or ACLs fail with a retriable error (SEC-38). */
  get image(): ClusterImage | null {
    return this.#image ?? this.fallback()
  }

  onImage(listener: (image: ClusterImage) => void): void {
    this.#listeners.push(listener)
  }

  update(image: ClusterImage): void {
    this.#image = image
    for (const listener of this.#listeners) listener(image)
  }
}
