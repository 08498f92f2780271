// A data directory with a small journal, on an in-memory disk.

import type { Timer } from '../../../../src/base/clock.ts'
import type { FileSystem } from '../../../../src/io/storage/files/file-system.ts'
import type { JournalSettings } from '../../../../src/io/storage/journal/journal.ts'
import { LOG_DIRECTORY_SETTINGS_DEFAULT } from '../../../../src/io/storage/log-directory.ts'
import {
  LOG_SETTINGS_DEFAULT,
  type LogSettings,
} from '../../../../src/io/storage/partition-log/log-context.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import type { TopicPartition } from '../../../../src/model/ids.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { RecordingLog } from '../../../../src/testing/process/recording-log.ts'
import { nextTurn } from '../../../support/promises.ts'
import { openDirectory, PATH } from '../directory-fixtures.ts'
import { batchOf, seededRandom, segmentPath } from '../fixtures.ts'

export const JOURNAL_PATH = `${PATH}/journal`
export const RESERVE_PATH = `${PATH}/journal-reserve`
/** Padding that makes a batch bypass the journal. */
export const LARGE = 1_500

const JOURNAL: JournalSettings = {
  fileBytes: 32 * 1024,
  bufferBytes: 32 * 1024,
  appendMaxBytes: 1_000,
  checkpointIntervalMs: 60_000,
}

/** Starts each round as soon as the appends of one synchronous loop are in. Timers stay manual. */
class EagerIoClock extends ManualClock {
  override afterPendingIo(callback: () => void): Timer {
    queueMicrotask(callback)
    return { cancel() {} }
  }
}

export interface JournalTestOptions {
  readonly journal?: Partial<JournalSettings>
  readonly log?: Partial<LogSettings>
  /** Default true. */
  readonly isEnabled?: boolean
}

let runs = 0

export async function openJournaled(fileSystem: FileSystem, options: JournalTestOptions = {}) {
  const clock = new EagerIoClock()
  const events = new RecordingLog()
  const journal = { ...JOURNAL, ...options.journal }
  const { directory, failures } = await openDirectory(fileSystem, {
    clock,
    // Each run needs a lock id of its own.
    random: seededRandom(++runs),
    log: events,
    settings: { ...LOG_DIRECTORY_SETTINGS_DEFAULT, tailCacheBytes: 0, journal },
  })
  if (options.isEnabled ?? true) await directory.enableJournal()
  const settings = { ...LOG_SETTINGS_DEFAULT, fileDeleteDelayMs: 0, indexIntervalBytes: 200, ...options.log }
  const open = (partition: TopicPartition, observer = {}): Promise<PartitionLog> =>
    directory.openPartition(partition, { create: true, settings, observer })
  return { directory, failures, clock, events, open }
}

/** Appends as a leader does for acks=all. */
export function append(log: PartitionLog, text: string, paddingBytes = 0): Promise<void> {
  return log.appendAsLeader(batchOf({ text, paddingBytes }), 1, { mode: 'replicate-first' }).written
}

/** Appends each text in a round of its own, and lets its flush finish. */
export async function appendEach(
  log: PartitionLog,
  texts: readonly string[],
  paddingBytes = 0,
): Promise<void> {
  for (const text of texts) {
    await append(log, text, paddingBytes)
    await nextTurn()
  }
}

export function firstSegmentOf({ topicId, partition }: TopicPartition): string {
  return segmentPath(0, 'log', `${PATH}/topics/${topicId}/${partition}`)
}

export function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i}`)
}
