// Closes the transactions at the end of a partition's backup. The tail of a backup is the part between the cut's last stable offset and its
// high watermark, where transactions may still be open. Each one that was open at the cut gets an abort marker after the tail, whatever
// became of it in the log. So a restored partition has no open transaction.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { writeBaseOffsetAndEpoch } from '../../formats/record/batch-format.ts'
import { buildMarker } from '../../formats/record/transaction-marker.ts'
import type { PartitionCut } from '../../model/object-storage/backup-partition.ts'
import type { AbortedTransaction } from '../log/aborted-transactions.ts'
import { TransactionScan } from '../log/transaction-state.ts'

export interface ClosedTail {
  /** One batch for each offset from the high watermark on. */
  readonly markers: readonly Uint8Array[]
  /** In the order of their markers, including the added ones. */
  readonly aborted: readonly AbortedTransaction[]
}

export class BackupTail {
  readonly #aborted: AbortedTransaction[] = []
  readonly #scan = new TransactionScan(({ producerId, firstOffset, lastOffset }, isAborted) => {
    if (isAborted) this.#aborted.push({ producerId, firstOffset, lastOffset })
  })

  /** Takes all batches up to the high watermark, in order. */
  add(batches: Uint8Array): void {
    this.#scan.applyAll(batches, 0)
  }

  close(
    cut: Pick<PartitionCut, 'highWatermark' | 'lastEpoch'>,
    wallMs: number,
    cpu: ChecksumsAndCodecs,
  ): ClosedTail {
    const markers = [...this.#scan.open.values()].map(({ producerId, producerEpoch }, i) => {
      const marker = buildMarker(
        { producerId, producerEpoch, commit: false, coordinatorEpoch: 0 },
        wallMs,
        cpu,
      )
      writeBaseOffsetAndEpoch(marker, 0, { baseOffset: cut.highWatermark + i, leaderEpoch: cut.lastEpoch })
      return marker
    })
    for (const marker of markers) this.add(marker)
    return { markers, aborted: this.#aborted }
  }
}
