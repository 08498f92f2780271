// The committed image plus every batch proposed in this term, on which the active controller decides. With the committed image
// alone it could, for example, elect a replica that a pending ISR shrink removes. Discarded when the controller steps down.
import type { MetadataOffset } from '../model/ids.ts'
import type { ClusterImage } from './cluster-image.ts'
import { applyBatch } from './image-apply.ts'
import type { MetadataRecord } from './metadata-records.ts'

export class SpeculativeImage {
  #image: ClusterImage

  /** @param committed the committed image, which must include the last entry of the Raft log */
  constructor(committed: ClusterImage) {
    this.#image = committed
  }

  get image(): ClusterImage {
    return this.#image
  }

  get nextOffset(): MetadataOffset {
    return this.#image.metadataOffset + 1
  }

  /**
   * Returns the image with this batch applied, without making it current, since Raft may still reject the batch.
   * @throws AssertionError if the batch violates an invariant and must not be proposed
   */
  imageAfterRecords(records: readonly MetadataRecord[]): ClusterImage {
    return applyBatch(this.#image, records, this.nextOffset)
  }

  /** Adopts the image that `preview` returned, once the Raft log has accepted its batch at `nextOffset`. */
  accept(preview: ClusterImage): void {
    this.#image = preview
  }
}
