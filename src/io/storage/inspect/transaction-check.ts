// For `log verify`: checks the commit and abort markers of one log, and compares the stored index of aborted transactions with them.
//
// The log's producer state file has a *snapshot* of that index. It lists the index files, and has the `recent` entries that are in no file
// yet. The caller reads the index, and then passes every batch in order, and the end of every segment.
import type {
  AbortedIndexFile,
  AbortedIndexSnapshot,
  AbortedTransaction,
} from '../../../core/log/aborted-transactions.ts'
import type { ReadonlyEpochHistory } from '../../../core/log/epoch-history.ts'
import { TransactionScan } from '../../../core/log/transaction-state.ts'
import { isControl } from '../../../formats/record/batch-format.ts'
import { readMarker } from '../../../formats/record/transaction-marker.ts'
import type { Offset } from '../../../model/ids.ts'
import { joinPath } from '../files/file-system.ts'
import {
  abortedIndexFile,
  decodeProducers,
  PRODUCER_STATE_FILE,
  readAbortedIndexFile,
} from '../state/producer-snapshot.ts'
import type { CrcCheckedBatch } from './batch-walk.ts'
import { RESTORE_REPLICA_ADVICE, type VerifyContext } from './segment-check.ts'
import { readStateFile } from './state-files.ts'

const WRONG_INDEX_ADVICE = `Stop the broker and remove ${PRODUCER_STATE_FILE} of this partition: the next start rebuilds the index from the log.`

interface EndedTransaction extends AbortedTransaction {
  readonly isAborted: boolean
}

export class TransactionCheck {
  readonly #context: VerifyContext & { readonly directory: string }
  #index: AbortedIndexSnapshot = { files: [], recent: [], startOffset: 0 }
  /** The stored index must be right for the markers below this offset. A start replays the later ones. */
  #indexEndOffset: Offset = 0
  /** The transactions that ended in the current segment. */
  readonly #ended: EndedTransaction[] = []
  readonly #scan = new TransactionScan(({ producerId, firstOffset, lastOffset }, isAborted) => {
    if (lastOffset >= this.#index.startOffset && lastOffset < this.#indexEndOffset)
      this.#ended.push({ producerId, firstOffset, lastOffset, isAborted })
  })
  #nextOffset: Offset | null = null

  constructor(context: VerifyContext, directory: string) {
    this.#context = { ...context, directory }
  }

  /**
   * Loads the stored index; call it first. It ignores a snapshot from before a truncation, which ends in another leader epoch than the log.
   */
  async readIndex(epochs: ReadonlyEpochHistory | null): Promise<void> {
    const { directory, findings } = this.#context
    const content = await readStateFile(this.#context, { directory, name: PRODUCER_STATE_FILE })
    const snapshot = content.status === 'ok' ? decodeProducers(content.data, 0) : null
    if (
      snapshot?.transactions === undefined ||
      epochs?.epochAt(snapshot.endOffset - 1) !== snapshot.leaderEpoch
    )
      return
    const { aborted, pendingRebuild } = snapshot.transactions
    this.#index = aborted
    this.#indexEndOffset = pendingRebuild?.validBelow ?? snapshot.endOffset
    if (pendingRebuild === null) return
    findings.add({
      severity: 'warning',
      path: joinPath(directory, PRODUCER_STATE_FILE),
      position: null,
      offset: pendingRebuild.fromOffset,
      what: `the transactions from offset ${pendingRebuild.fromOffset} on must be rebuilt; read_committed consumers wait there`,
      advice:
        'The broker does that once no later batch is damaged. If no replica can repair one, delete the records up to it.',
    })
  }

  addBatch({ bytes, at, position, baseOffset, nextOffset, isCrcRight }: CrcCheckedBatch, path: string): void {
    if (!isCrcRight) return
    // A gap in the offsets means damage, which is reported anyway. After it, no transaction is compared with the index.
    if (baseOffset !== (this.#nextOffset ?? baseOffset)) this.#indexEndOffset = 0
    this.#nextOffset = nextOffset
    this.#scan.apply(bytes, at, 0)
    if (!isControl(bytes, at) || readMarker(bytes, at) !== null) return
    const what = `the control batch at offset ${baseOffset} is neither a commit marker nor an abort marker`
    this.#context.findings.add({
      severity: 'damage',
      path,
      position,
      offset: baseOffset,
      what,
      advice: RESTORE_REPLICA_ADVICE,
    })
  }

  /** Compares the transactions that ended in a segment with the index. */
  async finishSegment(): Promise<void> {
    const ended = this.#ended.splice(0)
    if (ended.length === 0) return
    let next = 0
    for (const file of this.#index.files) {
      const first = next
      while (next < ended.length && ended[next]!.lastOffset < file.endOffset) next++
      const entries = next === first ? null : await readAbortedIndexFile(this.#context, file)
      if (entries !== null) this.#compare(ended.slice(first, next), entries)
    }
    this.#compare(ended.slice(next), this.#index.recent)
  }

  /**
   * Reports the index files that are missing or corrupt.
   * @param startOffset the snapshot may still list files below it, which were removed with their records.
   */
  async checkIndexFiles(startOffset: Offset): Promise<void> {
    for (const file of this.#index.files) {
      this.#context.signal.throwIfAborted()
      if (file.endOffset > startOffset && (await readAbortedIndexFile(this.#context, file)) === null)
        await this.#reportUnusable(file)
    }
  }

  async #reportUnusable({ baseOffset }: AbortedIndexFile): Promise<void> {
    const { path } = abortedIndexFile(this.#context, baseOffset)
    const exists = await this.#context.fileSystem.exists(path)
    this.#context.findings.add({
      severity: exists ? 'warning' : 'note',
      path,
      position: null,
      offset: baseOffset,
      what: exists ? 'its checksum is wrong' : 'is missing; it is made again if a read needs it',
      advice: exists ? 'Nothing to do: the first read that needs it rebuilds it from the log.' : null,
    })
  }

  #compare(ended: readonly EndedTransaction[], entries: readonly AbortedTransaction[]): void {
    const { findings, directory, isDirectoryInUse } = this.#context
    const entryByMarker = new Map(entries.map((entry) => [entry.lastOffset, entry]))
    for (const { producerId, firstOffset, lastOffset, isAborted } of ended) {
      const entry = entryByMarker.get(lastOffset)
      // An entry starts earlier if batches were removed since, and may omit those that count as deleted.
      const isListed = entry?.producerId === producerId && entry.firstOffset <= firstOffset
      if (isAborted ? isListed || firstOffset < this.#index.startOffset : entry === undefined) continue
      const outcome = isAborted
        ? 'aborted, but the index lacks it'
        : 'committed, but the index lists it as aborted'
      findings.add({
        // A running broker may have truncated or repaired the log since the snapshot was read.
        severity: isDirectoryInUse ? 'warning' : 'damage',
        path: joinPath(directory, PRODUCER_STATE_FILE),
        position: null,
        offset: firstOffset,
        what: `the transaction of producer ${producerId} at the offsets ${firstOffset} to ${lastOffset} was ${outcome}`,
        advice: WRONG_INDEX_ADVICE,
      })
    }
  }
}
