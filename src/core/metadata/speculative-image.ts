// The committed image plus every batch proposed in this term, on which the active controller decides. With the committed image
// alone it could, for example, elect a replica that a pending ISR shrink removes. Discarded when the controller steps down.
import type { MetadataOffset } from '../../model/ids.ts'
import type { ClusterImage } from './cluster-image.ts'
import { applyBatch } from './image-apply.ts'
import type { MetadataRecord } from './metadata-records.ts'

export class SpeculativeImage {
  #image: ClusterImage

  /** The committed image must include the last entry of the Raft log. */
  constructor(committed: ClusterImage) {
    this.#image = committed
  }

  get image(): ClusterImage {
    return this.#image
  }

  get nextOffset(): MetadataOffset {
    return this.#image.metadataOffset + 1
  }

  /** Does not adopt the new image, since Raft may still reject the batch. Throws if the batch violates an invariant. */
  imageAfterRecords(records: readonly MetadataRecord[]): ClusterImage {
    return applyBatch(this.#image, records, this.nextOffset)
  }

  /** Adopts the result of `imageAfterRecords`, once the Raft log has accepted its batch at `nextOffset`. */
  accept(image: ClusterImage): void {
    this.#image = image
  }
}
