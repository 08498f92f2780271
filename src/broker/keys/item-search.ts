// Searches the key index for what decides one item of an append (one batch with an id, at most one key and at most one condition). A
// condition on the key's version needs the latest record of the key. Deduplication needs the original, which is an earlier record with the
// same id.
//
// `advance` does most of the search, which needs files. `finish` covers the records that arrived meanwhile, from the index's tail in
// memory. It is synchronous, so that nothing comes between it and the append (KEY-02).
import { ANY_ERASURE, type KeyEntry, type KeyHash, sliceOf } from '../../core/keys/key-entry.ts'
import { isErasureMarker } from '../../formats/record/erasure-marker.ts'
import type { Offset } from '../../model/ids.ts'
import type { OffsetRange } from '../../model/object-storage/offset-ranges.ts'
import { type ItemRequest, namesVersion } from './append-item.ts'
import {
  type IndexedReplica,
  isTombstone,
  isTransactional,
  type KeyLookup,
  type LatestEntry,
  rangeOf,
} from './key-lookup.ts'

interface SearchedItem {
  readonly request: ItemRequest
  readonly batch: Uint8Array
  readonly id: Uint8Array
  readonly sendId: Uint8Array | null
}

export class ItemSearch {
  /** The latest record of the key, which may be a tombstone. It is searched only for a condition on the version. */
  latest: LatestEntry | null = null
  /** The latest record with the id. An erasure and a write are never repeats of each other, so each finds only its own kind. */
  original: KeyEntry | null = null
  /** The record that an earlier attempt of this very send has stored. It has the same id and the same random send id. */
  own: KeyEntry | null = null
  /** A hash of the key, or of the id if there is no key. Items that can affect each other have the same scope. */
  readonly scope: number
  readonly #source: IndexedReplica
  readonly #request: ItemRequest
  readonly #keyHash: KeyHash | null
  /** null unless the item is an erasure marker. */
  readonly #erasedKeyHash: KeyHash | null
  readonly #idHash: KeyHash
  readonly #sendId: Uint8Array | null
  #searchedBelow: Offset = 0
  #revision: number

  constructor(source: IndexedReplica, { request, batch, id, sendId }: SearchedItem) {
    const { hasher, revision } = source.index
    const keyHash = request.key && hasher.ofKey(sliceOf(request.key))
    this.#source = source
    this.#request = request
    this.#sendId = sendId
    this.#keyHash = namesVersion(request) ? keyHash : null
    this.#erasedKeyHash = isErasureMarker(batch, 0) ? keyHash : null
    this.#idHash = hasher.ofId(keyHash, sliceOf(id))
    this.#revision = revision
    this.scope = (keyHash ?? this.#idHash).high
  }

  get searchedBelow(): Offset {
    return this.#searchedBelow
  }

  /** Searches up to the end of the index. A repeated call searches only what is new, so a busy partition cannot starve it. */
  async advance(lookup: KeyLookup): Promise<void> {
    const source = this.#source
    const { index } = source
    if (this.#revision !== index.revision) {
      this.#revision = index.revision
      this.#searchedBelow = 0
      this.latest = null
      this.original = null
      this.own = null
    }
    const range = { startOffset: this.#searchedBelow, endOffset: index.tail.endOffset }
    if (this.#keyHash !== null)
      this.latest = (await lookup.latestEntry(source, this.#keyHash, range)) ?? this.latest
    if (this.#mayHaveOriginal()) this.original = (await this.#findOriginal(lookup, range)) ?? this.original
    const sendHash = this.#sendHash()
    if (sendHash !== null) this.own ??= await lookup.latestEntry(source, sendHash, range)
    this.#searchedBelow = range.endOffset
  }

  /**
   * Completes the search from the tail. Returns false if the caller must `advance` first: the index is behind the log or has withdrawn
   * entries (a new `revision`), or the tail does not reach back to where the search ended.
   */
  finish(): boolean {
    const { tail, log, revision, isCurrent } = this.#source.index
    if (!isCurrent || revision !== this.#revision || tail.startOffset > this.#searchedBelow) return false
    const range = { startOffset: this.#searchedBelow, endOffset: tail.endOffset }
    const withId = tail.latest(this.#idHash, range)
    if (withId !== null) {
      const isMarker = isTombstone(withId) && tail.latest(ANY_ERASURE, rangeOf(withId)) !== null
      // The newest record with the id is an erasure marker and the item is a write, or the reverse. The original may lie before it.
      if (isMarker !== (this.#erasedKeyHash !== null)) return false
      this.original = withId
    }
    const newer = this.#keyHash && tail.latest(this.#keyHash, range)
    if (newer !== null) this.latest = { ...newer, isUnstable: isTransactional(newer) }
    const sendHash = this.#sendHash()
    if (sendHash !== null) this.own ??= tail.latest(sendHash, range)
    this.#searchedBelow = range.endOffset
    if (this.latest !== null && this.latest.offset < log.logStartOffset) this.latest = null
    if (this.original !== null && this.original.offset < log.logStartOffset) this.original = null
    return true
  }

  #findOriginal(lookup: KeyLookup, range: OffsetRange): Promise<KeyEntry | null> {
    const keyHash = this.#erasedKeyHash
    return keyHash === null
      ? lookup.latestWrite(this.#source, this.#idHash, range)
      : lookup.latestErasure(this.#source, { keyHash, idHash: this.#idHash }, range)
  }

  /** The hash under which the index lists an earlier attempt of this send; null without an original or without a send id. */
  #sendHash(): KeyHash | null {
    return (
      this.original && this.#sendId && this.#source.index.hasher.ofId(this.#idHash, sliceOf(this.#sendId))
    )
  }

  /**
   * Whether the search for an original is needed. If the item has a condition on its key's version, `latest` can rule an original out:
   * - An original has the item's key, so there is none if the key has no record.
   * - With a generated id, the original can only be an earlier attempt of this append, which would have changed the key's version. So there
   *   is none if the key still has the expected version, whose `expectedOffset` is the offset after its record.
   */
  #mayHaveOriginal(): boolean {
    const { condition, expectedOffset, isIdGenerated } = this.#request
    if (this.#keyHash === null) return true
    if (this.latest === null) return false
    return !(isIdGenerated && condition === 'version' && this.latest.offset + 1 === expectedOffset)
  }
}
