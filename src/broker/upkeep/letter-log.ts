// Finds the erased letters in one replica. A letter is a dead letter, its replay or a job's result: a copy of a record from another
// partition, its source. When that record's key is erased, the letter must go too (ADR 117).
//
// This file scans the log, asks the sources about each letter, and remembers the erased ones until the LetterEraser has removed them. It
// scans again when a source has a new erasure marker, the record that erases the earlier ones of its key. All of this is in memory, and a
// restart checks the letters again.
import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { equalBytes, toByteString } from '../../base/bytes.ts'
import { type ClusterImage, partitionOf, type TopicImage } from '../../core/metadata/cluster-image.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import {
  type CopyGroup,
  type ErasureQuery,
  findErasures,
  groupBySource,
  mayBeErased,
  type RecordCopy,
  searchErased,
  sourceName,
} from '../../formats/protocol/erasure.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import type { RecordRemoval, RewriteOptions } from '../../io/storage/partition-log/log-compaction.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset, PartitionIndex, TopicId, TopicPartition } from '../../model/ids.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import { DEAD_LETTER_SOURCES_MAX } from '../../model/limits.ts'
import type { CopySource } from '../../model/queues/dead-letter-format.ts'
import type { Peers } from '../cluster/peers.ts'
import {
  firstLocalOffset,
  type LetterTopic,
  readLetters,
  type StoredLetter,
  sourcesOfLetter,
} from './stored-letters.ts'

/** A scan stops when this number of erased letters await their removal, and goes on afterwards. Each takes about 200 bytes of memory. */
const ERASED_LETTERS_MAX = 20_000
/** The number of erasures for which the progress of `findCopies` is remembered. The search for an older one starts over. */
const SEARCHES_MAX = 256
const REQUESTS_IN_FLIGHT_MAX = 8

export interface Erasure extends Source {
  readonly key: Uint8Array
  /** The offset of the erasure marker in the source. */
  readonly offset: Offset
}

/** How far a scan has come. It starts over if the part of the log that it has read may have changed. */
class ScanPosition {
  readonly #log: PartitionLog
  readonly #revision: number
  readonly #startOffset: Offset
  #offset: Offset
  #lastEpoch = -1

  constructor(log: PartitionLog) {
    this.#log = log
    this.#revision = log.compaction.revision
    this.#startOffset = firstLocalOffset(log)
    this.#offset = this.#startOffset
  }

  get offset(): Offset {
    return Math.max(this.#offset, firstLocalOffset(this.#log))
  }

  get isValid(): boolean {
    const log = this.#log
    // The revision rises when removed records may have come back, because the log was emptied or repaired.
    if (log.compaction.revision !== this.#revision || firstLocalOffset(log) < this.#startOffset) return false
    if (this.#offset <= firstLocalOffset(log)) return true
    return this.#offset <= log.logEndOffset && log.epochs.epochAt(this.#offset - 1) === this.#lastEpoch
  }

  /** Reads the next letters. The position moves past them only when the caller calls `pass`. */
  async read(
    topic: LetterTopic,
  ): Promise<{ letters: readonly StoredLetter[]; sizeBytes: number; pass: () => void }> {
    const { letters, nextOffset, sizeBytes } = await readLetters(this.#log, topic, this.offset)
    const lastEpoch = this.#log.epochs.epochAt(nextOffset - 1)
    const pass = (): void => {
      if (nextOffset <= this.#offset) return
      this.#offset = nextOffset
      this.#lastEpoch = lastEpoch
    }
    return { letters, sizeBytes, pass }
  }
}

interface CheckedSource extends Source {
  /** The source's latest marker before the scanned letters were checked; null if some of them were not checked. */
  latestMarker: string | null
  /** The partition count of the source's topic at the time of the check. With another count, a key's marker lies in another partition. */
  readonly partitionsCount: number
}

interface CopySearch {
  readonly position: ScanPosition
  /** The offset of the last copy that it has found. Earlier ones are not removed later than that one. */
  lastCopy: Offset | null
}

export class LetterLog {
  readonly #log: PartitionLog
  readonly #topic: () => LetterTopic
  #position: ScanPosition
  /** The sources of the letters below the position. */
  readonly #sources = new Map<string, CheckedSource>()
  /** Set if `#sources` is full and lacks a source. New markers there would go unnoticed, so each check scans again. */
  #hasUnlistedSources = false
  /** Whether the last scan stopped before it reached its end offset. */
  #isCutShort = false
  #isChecking = false
  /**
   * The erased letters, by offset. `origin` names the source record, which protects another record that gets the same offset after a
   * truncation.
   */
  readonly #erased = new Map<
    Offset,
    { readonly topic: string; readonly origin: string; readonly batchEndOffset: Offset }
  >()
  readonly #searches = new Map<string, CopySearch>()

  constructor(log: PartitionLog, topic: () => LetterTopic) {
    this.#log = log
    this.#topic = topic
    this.#position = new ScanPosition(log)
  }

  /** Whether scans wait for a removal. */
  get isFull(): boolean {
    return this.#erased.size >= ERASED_LETTERS_MAX
  }

  /**
   * Checks the new letters below the offset, or all if a source has a new marker. Does nothing during another check. Throws as a read does.
   */
  async check(sources: LetterSources, endOffset: Offset, run: RewriteOptions): Promise<void> {
    if (this.#isChecking) return
    this.#isChecking = true
    try {
      await this.#scan(sources, endOffset, run)
    } finally {
      this.#isChecking = false
    }
  }

  /** Call after `check`. Whether every letter from the topic has been compared with the markers that `sources` reports. */
  async isCheckedFor(topic: string, sources: LetterSources): Promise<boolean> {
    if (this.#isChecking || this.#isCutShort) return false
    for (const source of [...this.#sources.values()].filter((each) => each.topic === topic)) {
      const checkedMarker = source.latestMarker
      const latestMarker = await sources.latestMarker(source)
      if (latestMarker !== null && latestMarker !== checkedMarker) return false
    }
    return true
  }

  /** Whether erased letters from the topic await their removal. */
  hasErasedFrom(topic: string): boolean {
    const { firstReadableOffset, logEndOffset } = this.#log
    return [...this.#erased].some(
      ([offset, letter]) => letter.topic === topic && offset >= firstReadableOffset && offset < logEndOffset,
    )
  }

  /** Goes on from the position, or starts over if the log or a source's markers have changed. It notes the erased letters. */
  async #scan(sources: LetterSources, endOffset: Offset, run: RewriteOptions): Promise<void> {
    // A scan that was cut short goes on first, or frequent erasures would keep it from reaching the end.
    if (!this.#position.isValid || (!this.#isCutShort && (await this.#hasNewMarker(sources)))) {
      this.#position = new ScanPosition(this.#log)
      this.#sources.clear()
      this.#hasUnlistedSources = false
    }
    while (this.#position.offset < endOffset) {
      this.#isCutShort = true
      if (run.isStopped() || this.isFull || !this.#position.isValid) return
      const { letters, sizeBytes, pass } = await this.#position.read(this.#topic())
      // This leaves out the letters that cannot be erased, and groups the others by the partition that would have their marker.
      const groups = groupBySource(letters, (topic, key) => sources.partitionOfKey(topic, key))
      await forEachConcurrently(groups, REQUESTS_IN_FLIGHT_MAX, (group) => this.#checkGroup(sources, group))
      pass()
      // The pause yields to other work, and in the cleaner also throttles the reads.
      await run.pause(sizeBytes)
    }
    this.#isCutShort = false
  }

  /**
   * Looks for copies of the erasure's records, and notes them as erased: the marker itself may have expired.
   * @returns `unknown` if it was stopped, or a letter could not be checked. The next call goes on from there.
   */
  async findCopies(
    erasure: Erasure,
    sources: LetterSources,
    run: RewriteOptions,
  ): Promise<'found' | 'none' | 'unknown'> {
    const search = this.#searchFor(erasure)
    const { position } = search
    const hasCopy = (): boolean => search.lastCopy !== null && this.#erased.has(search.lastCopy)
    const endOffset = this.#log.logEndOffset
    while (position.offset < endOffset && position.isValid && !run.isStopped() && !this.isFull) {
      const { letters, sizeBytes, pass } = await position.read(this.#topic())
      const copies = await copiesAmong(letters, erasure, sources)
      if (copies === null) break
      this.#noteErased(copies)
      for (const { offset } of copies) search.lastCopy = Math.max(search.lastCopy ?? 0, offset)
      pass()
      await run.pause(sizeBytes)
    }
    if (hasCopy()) return 'found'
    const isComplete = position.isValid && position.offset >= endOffset
    return isComplete && this.#log.health.corruptRanges.length === 0 ? 'none' : 'unknown'
  }

  /** The erased letters in the batches below the offset; null if there are none. Call `done` once they have left the segments. */
  planRemoval(endOffset: Offset): (RecordRemoval & { done(): void }) | null {
    // Records below the log start can still be on disk. Only those below `purgedBelow` have left the segments.
    const { purgedBelow } = this.#log.compaction
    for (const offset of this.#erased.keys())
      if (offset < purgedBelow || offset >= this.#log.logEndOffset) this.#erased.delete(offset)
    const due = new Map([...this.#erased].filter(([, { batchEndOffset }]) => batchEndOffset <= endOffset))
    if (due.size === 0) return null
    return {
      offsets: [...due.keys()],
      endOffset: [...due.values()].reduce((max, { batchEndOffset }) => Math.max(max, batchEndOffset), 0),
      removes: (record) => {
        const origin = due.get(record.offset)?.origin
        return (
          origin !== undefined &&
          // The topic may have got its key index since the letter was found.
          [false, true]
            .flatMap((hasKeyIndex) => sourcesOfLetter(this.#log, { ...this.#topic(), hasKeyIndex }, record))
            .some(({ source }) => originOf(source) === origin)
        )
      },
      done: () => {
        for (const [offset, letter] of due)
          if (this.#erased.get(offset) === letter) this.#erased.delete(offset)
      },
    }
  }

  async #hasNewMarker(sources: LetterSources): Promise<boolean> {
    let hasNew = this.#hasUnlistedSources
    await forEachConcurrently([...this.#sources.values()], REQUESTS_IN_FLIGHT_MAX, async (source) => {
      // After a change of the partition count, the letters must be checked again. A count of 0 is no such change: it means that the topic
      // is gone, or has no key index.
      const count = sources.partitionsCountOf(source.topic)
      hasNew ||= count !== 0 && count !== source.partitionsCount
      const latest = hasNew ? null : await sources.latestMarker(source)
      if (latest !== null && latest !== source.latestMarker) hasNew = true
    })
    return hasNew
  }

  async #checkGroup(sources: LetterSources, group: CopyGroup<StoredLetter>): Promise<void> {
    const { topic, partition } = group
    const name = sourceName({ topic, partition })
    const latestMarker = await sources.latestMarker({ topic, partition })
    const partitionsCount = sources.partitionsCountOf(topic)
    const checked = this.#sources.get(name) ?? { topic, partition, latestMarker, partitionsCount }
    if (this.#sources.size < DEAD_LETTER_SOURCES_MAX) this.#sources.set(name, checked)
    else this.#hasUnlistedSources ||= !this.#sources.has(name)
    const erased = latestMarker === null ? null : await sources.findErased(group)
    if (erased === null) checked.latestMarker = null
    else this.#noteErased(erased)
  }

  #noteErased(letters: readonly StoredLetter[]): void {
    for (const { offset, batchEndOffset, source } of letters) {
      const origin = originOf(source)
      const { topic } = source
      if (this.#erased.get(offset)?.origin !== origin)
        this.#erased.set(offset, { topic, origin, batchEndOffset })
    }
  }

  #searchFor(erasure: Erasure): CopySearch {
    const name = `${sourceName(erasure)}/${erasure.offset}/${toByteString(erasure.key)}`
    const known = this.#searches.get(name)
    const search = known?.position.isValid ? known : { position: new ScanPosition(this.#log), lastCopy: null }
    this.#searches.delete(name)
    this.#searches.set(name, search)
    if (this.#searches.size > SEARCHES_MAX) this.#searches.delete(this.#searches.keys().next().value!)
    return search
  }
}

function originOf(source: CopySource): string {
  return `${sourceName(source)}/${source.offset}/${source.timestampMs}`
}

/**
 * Selects the letters that are copies of the erased records; null if the source did not respond. A letter with the erased key is a copy if
 * its original lies before the marker, or in another partition of the topic. The source must be asked about two other kinds:
 * - A letter that has omitted its key, and whose original lies before the marker.
 * - A letter with the erased key that names an offset from the marker on. It may be from an earlier topic of the same name.
 */
async function copiesAmong(
  letters: readonly StoredLetter[],
  { topic, partition, key, offset }: Erasure,
  sources: LetterSources,
): Promise<StoredLetter[] | null> {
  const copies: StoredLetter[] = []
  const undecided: StoredLetter[] = []
  for (const letter of letters) {
    const { source } = letter
    if (source.topic !== topic) continue
    if (letter.key === null) {
      if (source.partition === partition && source.offset < offset && mayBeErased(letter))
        undecided.push(letter)
    } else if (equalBytes(letter.key, key)) {
      if (source.partition !== partition || source.offset < offset) copies.push(letter)
      else undecided.push(letter)
    }
  }
  const erased =
    undecided.length === 0 ? [] : await sources.findErased({ topic, partition, copies: undecided })
  return erased && [...erased, ...copies]
}

type Source = Pick<RecordCopy['source'], 'topic' | 'partition'>

/**
 * Asks the leaders of the sources whether the records that letters have copied are erased. An instance serves one round of the cleaner, or
 * one status check: it asks for each partition's latest erasure marker once, and gives up on a broker after one request without a response.
 */
export class LetterSources {
  readonly #peers: Peers
  readonly #image: ClusterImage
  readonly #timeoutMs: number
  readonly #latestMarkers = new Map<string, Promise<string | null>>()
  readonly #silentBrokers = new Set<NodeId>()
  readonly #failedTopics = new Set<TopicId>()

  constructor(peers: Peers, image: ClusterImage, timeoutMs: number) {
    this.#peers = peers
    this.#image = image
    this.#timeoutMs = timeoutMs
  }

  /** A text that changes with every erasure in the source; null if it has no key index or no marker, or its leader did not respond. */
  latestMarker(source: Source): Promise<string | null> {
    const target = this.#indexedPartition(source)
    if (target === null) return Promise.resolve(null)
    const name = sourceName(source)
    const latest =
      this.#latestMarkers.get(name) ??
      this.#request(target, { keys: [], records: [] }).then((response) =>
        // An unclean election can give the offset of a lost marker to another one.
        response === null || response.latestMarker === null
          ? null
          : `${target.topicId}/${partitionOf(this.#image, target)!.leaderEpoch}/${response.latestMarker}`,
      )
    this.#latestMarkers.set(name, latest)
    return latest
  }

  /** Resolves to the copies whose source records are erased, or to null if the source has no leader that responds. */
  async findErased<Copy extends RecordCopy>(group: CopyGroup<Copy>): Promise<Copy[] | null> {
    const target = this.#indexedPartition(group)
    if (target === null) return []
    // The search is a generator without I/O. It yields each request for the source's leader, and is resumed with the response.
    const copies = group.copies.filter(({ source }) => (source.topicId ?? target.topicId) === target.topicId)
    const search = searchErased({ ...group, copies })
    let step = search.next()
    while (!step.done) {
      const response = await this.#request(target, step.value)
      if (response === null) return null
      step = search.next(response)
    }
    return step.value
  }

  /** Whether a partition of the topic has left a request without a result, also for lack of a leader. */
  hasFailed(topicId: TopicId): boolean {
    return this.#failedTopics.has(topicId)
  }

  /** null for a topic without a key index. */
  partitionOfKey(name: string, key: Uint8Array): PartitionIndex | null {
    const count = this.partitionsCountOf(name)
    return count === 0 ? null : partitionForKey(key, count)
  }

  /** 0 for a topic without a key index. */
  partitionsCountOf(name: string): number {
    return this.#indexedTopic(name)?.partitions.length ?? 0
  }

  #indexedTopic(name: string): TopicImage | null {
    const { topics, topicIds } = this.#image
    const topic = topics.get(topicIds.get(name) ?? '')
    return topic !== undefined && hasKeyIndex(topic.configs) ? topic : null
  }

  #indexedPartition({ topic: name, partition }: Source): TopicPartition | null {
    const topic = this.#indexedTopic(name)
    return topic !== null && partition < topic.partitions.length
      ? { topicId: topic.topicId, partition }
      : null
  }

  async #request(
    target: TopicPartition,
    query: ErasureQuery,
  ): Promise<ResponseOf<typeof findErasures> | null> {
    const { leader } = partitionOf(this.#image, target)!
    if (leader === null || this.#silentBrokers.has(leader)) {
      this.#failedTopics.add(target.topicId)
      return null
    }
    try {
      // The epoch -1 skips the leader's check of the epoch.
      const request = { ...target, currentLeaderEpoch: -1, ...query }
      return (await this.#peers.toBroker(leader, findErasures, request, { timeoutMs: this.#timeoutMs })).body
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      this.#failedTopics.add(target.topicId)
      if (thrown.code === 'REQUEST_TIMED_OUT' || thrown.code === 'CONNECTION_FAILED')
        this.#silentBrokers.add(leader)
      return null
    }
  }
}
