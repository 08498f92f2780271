// The durable Raft log, stored as a partition log to reuse its recovery and checksums. Entry i is the only record of the batch at
// offset i - 1: the leader epoch is the term, the value is the entry's data (null for a no-op), and the key holds the voters of a
// membership change. One batch per entry is required because a log truncates only at batch boundaries. Segments are deleted once
// two snapshots cover them.

import { assert } from '../base/assert.ts'
import { concatBytes } from '../base/bytes.ts'
import { list } from '../base/schema.ts'
import { type Entry, VOTERS_ABSOLUTE_MAX, voterKeySchema } from '../core/raft/messages.ts'
import type { HardState } from '../core/raft/raft.ts'
import type { Snapshot } from '../core/raft/raft-log.ts'
import { decodeWire, encodeWire } from '../formats/protocol/wire/codec.ts'
import { BatchBuilder } from '../formats/record/batch-builder.ts'
import { leaderEpochOf } from '../formats/record/batch-format.ts'
import { forEachBatch, readRecords } from '../formats/record/batch-reader.ts'
import { validateBatch } from '../formats/record/batch-validation.ts'
import { AtomicFile, isNonNegativeInteger, isObject } from '../io/storage/files/atomic-file.ts'
import { joinPath } from '../io/storage/files/file-system.ts'
import type { LogDirectory } from '../io/storage/log-directory.ts'
import { LOG_SETTINGS_DEFAULT, type LogSettings } from '../io/storage/partition-log/log-context.ts'
import type { PartitionLog } from '../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../model/limits.ts'
import { type ControllerEnvironment, metadataPathOf } from './controller-context.ts'
import { corruptMetadataLogMessage } from './corrupt-metadata-log.ts'
import { decodeSnapshot, type LoadedSnapshot, SnapshotFiles } from './metadata-snapshots.ts'
import type { PersistedState, RaftStore } from './raft-driver.ts'

const SEGMENT_BYTES_DEFAULT = 64 * 1024 * 1024
/** Retention is disabled: only a snapshot may replace entries of the metadata log. */
const METADATA_LOG_SETTINGS: LogSettings = {
  ...LOG_SETTINGS_DEFAULT,
  cleanupDeletes: false,
  retentionMs: null,
  segmentMs: Number.MAX_SAFE_INTEGER,
  fileDeleteDelayMs: 0,
}
const SEGMENT_BYTES_MIN = 1024
const LOG_READ_MAX_BYTES = 1024 * 1024
const ESTIMATED_BATCH_HEADER_BYTES = 128
const ESTIMATED_BYTES_PER_VOTER = 32

const voterKeysSchema = list(voterKeySchema, VOTERS_ABSOLUTE_MAX)

export interface StoredLog {
  readonly hardState: HardState
  readonly loadedSnapshot: LoadedSnapshot | null
  /** The log entries after the loaded snapshot. */
  readonly entries: readonly Entry[]
}

export class RaftLogStore implements RaftStore {
  readonly snapshots: SnapshotFiles
  readonly #environment: ControllerEnvironment
  readonly #directory: LogDirectory
  readonly #hardStateFile: HardStateFile
  readonly #segmentBytes: number
  #log: PartitionLog | null = null

  constructor(
    environment: ControllerEnvironment,
    directory: LogDirectory,
    hardStateFile: HardStateFile,
    segmentBytes = SEGMENT_BYTES_DEFAULT,
  ) {
    this.snapshots = new SnapshotFiles(environment, metadataPathOf(directory))
    this.#environment = environment
    this.#directory = directory
    this.#hardStateFile = hardStateFile
    this.#segmentBytes = segmentBytes
  }

  /**
   * Recovers the log, and returns the latest snapshot and the entries after it, all durable. Throws if possibly acknowledged
   * entries are corrupt.
   */
  async open(): Promise<StoredLog> {
    const hardState = await this.#hardStateFile.read()
    const loadedSnapshot = await this.snapshots.loadNewest()
    const settings = { ...METADATA_LOG_SETTINGS, segmentBytes: this.#segmentBytes }
    const log = await this.#directory.openMetadataLog({ settings })
    this.#log = log
    const baseIndex = loadedSnapshot?.snapshot.index ?? 0
    if (log.logStartOffset > baseIndex) throw this.#gapAfterSnapshotError(log.logStartOffset, baseIndex)
    // Delete a log that does not continue the snapshot. The node has then crashed after storing the leader's snapshot, but before deleting
    // the old log.
    if (loadedSnapshot !== null && !logContinuesFromSnapshot(log, loadedSnapshot.snapshot))
      await log.truncateFullyAndStartAt(baseIndex)
    return { hardState, loadedSnapshot, entries: await this.#readEntries(log, baseIndex) }
  }

  /**
   * Resolves once everything is durable. The order is: write the hard state, write the leader's snapshot, delete the log that it
   * replaces, truncate conflicting entries, append the new entries.
   */
  async persist({ hardState, snapshot, entries }: PersistedState): Promise<void> {
    if (hardState !== null) await this.#hardStateFile.write(hardState)
    if (snapshot !== null) {
      // Validate the snapshot while the old log still exists. If it is corrupt, the node fails and refetches it after a restart.
      decodeSnapshot(snapshot, this.#environment.cpu)
      await this.snapshots.write(snapshot, [snapshot.data])
      await this.#requireLog().truncateFullyAndStartAt(snapshot.index)
    }
    if (entries.length === 0) return
    const log = this.#requireLog()
    const startOffset = entries[0]!.index - 1
    if (startOffset < log.logEndOffset) await log.truncateTo(startOffset)
    assert(log.logEndOffset === startOffset, `entry ${startOffset + 1} leaves a gap in the metadata log`)
    const { written } = log.appendAsFollower(concatBytes(entries.map((entry) => this.#encodeEntry(entry))))
    await written
    await log.flush()
  }

  /** Deletes all but the two latest snapshots, and the segments that neither needs. Must not run concurrently with `persist`. */
  async compact(): Promise<void> {
    const index = await this.snapshots.removeOld()
    await this.#requireLog().deleteSegmentsBefore(index)
  }

  #gapAfterSnapshotError(logStart: number, snapshotIndex: number): VltavaError {
    const detail =
      `The metadata log begins after offset ${logStart}, but ` +
      (snapshotIndex === 0
        ? 'there is no intact snapshot'
        : `the newest intact snapshot ends at ${snapshotIndex}`) +
      '. This node cannot tell the state of the cluster from that, so it does not start. Restore the directory, or ' +
      'start with an empty one: the node then joins as a new voter.'
    return new VltavaError('STORAGE_ERROR', detail, { definite: true, retriable: false })
  }

  #requireLog(): PartitionLog {
    assert(this.#log !== null, 'the metadata log is not open')
    return this.#log
  }

  #encodeEntry({ index, term, data, voters }: Entry): Uint8Array {
    const { cpu, clock } = this.#environment
    const builder = new BatchBuilder({
      cpu,
      maxBytes: BATCH_ABSOLUTE_MAX_BYTES,
      expectedBytes:
        (data?.length ?? 0) +
        (voters?.length ?? 0) * ESTIMATED_BYTES_PER_VOTER +
        ESTIMATED_BATCH_HEADER_BYTES,
    })
    const key = voters === undefined ? null : encodeWire(voterKeysSchema, voters)
    builder.tryAppend({ key, value: data, timestampMs: Math.max(0, clock.wallMs()) })
    return builder.build({ baseOffset: index - 1, leaderEpoch: term })
  }

  async #readEntries(log: PartitionLog, baseIndex: number): Promise<readonly Entry[]> {
    const entries: Entry[] = []
    while (baseIndex + entries.length < log.logEndOffset) {
      const offset = baseIndex + entries.length
      const range = { offset, endOffset: log.logEndOffset, maxBytes: LOG_READ_MAX_BYTES }
      let parts: readonly Uint8Array[]
      try {
        parts = await log.read({ ...range, atLeastOneBatch: true })
      } catch (cause) {
        const corruption = log.health.corruptRanges.find(({ endOffset }) => endOffset > offset)
        if (corruption === undefined || !(cause instanceof VltavaError) || cause.code !== 'CORRUPT_MESSAGE')
          throw cause
        throw new VltavaError(cause.code, corruptMetadataLogMessage(corruption), { cause })
      }
      for (const bytes of parts) {
        forEachBatch(bytes, (position) => entries.push(this.#decodeEntry(bytes, position)))
      }
    }
    return entries
  }

  #decodeEntry(bytes: Uint8Array, position: number): Entry {
    const { cpu } = this.#environment
    const sizeBytes = validateBatch(bytes, position, {
      cpu,
      maxBytes: BATCH_ABSOLUTE_MAX_BYTES,
      origin: 'log',
    })
    const batch = bytes.subarray(position, position + sizeBytes)
    const records = readRecords(batch, { cpu })
    const { offset, key, value } = records[0]!
    if (records.length !== 1) {
      throw new VltavaError('CORRUPT_MESSAGE', `The metadata log has ${records.length} records in one batch.`)
    }
    const entry = { index: offset + 1, term: leaderEpochOf(batch, 0), data: value }
    return key === null ? entry : { ...entry, voters: decodeWire(voterKeysSchema, key) }
  }
}

/** Aims for four segments between snapshots, since only whole segments can be deleted. At most 64 MiB. */
export function segmentBytesFor(bytesBetweenSnapshots: number): number {
  return Math.max(SEGMENT_BYTES_MIN, Math.min(SEGMENT_BYTES_DEFAULT, Math.floor(bytesBetweenSnapshots / 4)))
}

/** Whether the log contains the snapshot's last entry or starts right after it. */
function logContinuesFromSnapshot(log: PartitionLog, { index, term }: Snapshot): boolean {
  if (log.logStartOffset === index) return true
  return index <= log.logEndOffset && log.epochs.epochAt(index - 1) === term
}

/**
 * The metadata/hard-state file: Raft term and vote. A node that forgot its vote could vote twice in one term, so a missing or corrupt file
 * is fatal (RAFT-02).
 */
export class HardStateFile {
  readonly #file: AtomicFile

  constructor(environment: ControllerEnvironment, metadataPath: string) {
    this.#file = new AtomicFile(environment, joinPath(metadataPath, 'hard-state'), 'hard-state', 1)
  }

  /** Writes the initial hard state (term 0, no vote) if the file is missing. Call it before the node joins the quorum. */
  async createIfAbsent(): Promise<void> {
    const content = await this.#file.read()
    if (content.status === 'absent') await this.write({ term: 0, votedFor: null })
  }

  async read(): Promise<HardState> {
    const content = await this.#file.read()
    switch (content.status) {
      case 'ok':
        return this.#parse(content.data)
      case 'absent':
        throw this.#storageError('is missing')
      case 'newer':
        throw this.#storageError(`has version ${content.version}, which a later release wrote`)
      case 'damaged':
        throw this.#storageError(`is damaged: ${content.reason}`)
    }
  }

  /** Resolves once the hard state is durable. */
  async write({ term, votedFor }: HardState): Promise<void> {
    await this.#file.write({ term, votedFor })
  }

  #parse(data: unknown): HardState {
    if (isObject(data)) {
      const { term, votedFor } = data as { readonly term?: unknown; readonly votedFor?: unknown }
      if (isNonNegativeInteger(term) && (votedFor === null || isNonNegativeInteger(votedFor)))
        return { term, votedFor }
    }
    throw this.#storageError('does not hold a term and a vote')
  }

  #storageError(problem: string): VltavaError {
    const detail =
      `${this.#file.path} ${problem}. Without it this node could vote twice in one term, so it does not start. ` +
      'Restore the file, or start with an empty data directory: the node then joins as a new voter.'
    return new VltavaError('STORAGE_ERROR', detail, { definite: true, retriable: false })
  }
}
