// Implements `log verify`: checks a data directory or the directory of one log, without changing anything.
//
// The *state files* are the small JSON files beside the segments, such as checkpoints. A finding is `damage`, a `warning` or a `note`. A
// *round* is one write of the journal. A controller's `formation` file shows that it has joined a cluster, and its `hard-state` file has
// its Raft term and vote.
import type { Process } from '../../../base/process.ts'
import { readLockOwnerPid } from '../directory/lock-owner.ts'
import { type FileDependencies, isObject } from '../files/atomic-file.ts'
import { joinPath } from '../files/file-system.ts'
import { readOnlyFileSystem } from '../files/file-system-views.ts'
import { JOURNAL_FILE } from '../journal/journal-file.ts'
import { type DirectoryLayout, detectLayout, type LogLocation, METADATA_LOG_KEY } from './directory-layout.ts'
import { type JournalContent, readJournalContent } from './journal-inspection.ts'
import { type VerifiedLog, verifyLog } from './log-verifier.ts'
import { checkpointOffsets, readStateFile, STATE_FILE_NAMES, type StateFile } from './state-files.ts'
import {
  type IssueCountsBySeverity,
  type VerificationIssue,
  VerificationIssueList,
  type VerifyContext,
} from './verification-issues.ts'

interface VerifyDirectoryOptions extends FileDependencies {
  readonly process: Pick<Process, 'isRunning'>
  readonly path: string
  /** Aborts the verification between two batches. */
  readonly signal: AbortSignal
  readonly progress?: VerifyProgress
}

export interface VerifyProgress {
  logs: number
  segments: number
  batches: number
  records: number
  bytes: number
}

export interface VerifyReport {
  readonly path: string
  /** The pid of the process that holds the directory lock, or null. */
  readonly inUseBy: number | null
  readonly checked: Readonly<VerifyProgress>
  readonly counts: IssueCountsBySeverity
  /** Only the first STORED_ISSUES_MAX findings. */
  readonly findings: readonly VerificationIssue[]
}

/** @throws VltavaError INVALID_ARGUMENT if the path is neither a data directory nor a log directory. */
export async function verifyDirectory(options: VerifyDirectoryOptions): Promise<VerifyReport> {
  const fileSystem = readOnlyFileSystem(options.fileSystem)
  const layout = await detectLayout(fileSystem, options.path)
  const ownerPid =
    layout.dataPath === null ? null : await readLockOwnerPid({ ...options, fileSystem }, layout.dataPath)
  return new DirectoryVerifier({ ...options, fileSystem }, layout, ownerPid).run()
}

class DirectoryVerifier {
  readonly #options: VerifyDirectoryOptions
  readonly #layout: DirectoryLayout
  readonly #lockOwnerPid: number | null
  readonly #context: VerifyContext
  readonly #progress: VerifyProgress
  readonly #findings = new VerificationIssueList()

  constructor(options: VerifyDirectoryOptions, layout: DirectoryLayout, lockOwnerPid: number | null) {
    this.#options = options
    this.#layout = layout
    this.#lockOwnerPid = lockOwnerPid
    this.#progress = options.progress ?? { logs: 0, segments: 0, batches: 0, records: 0, bytes: 0 }
    this.#context = {
      ...options,
      findings: this.#findings,
      isDirectoryInUse: lockOwnerPid !== null,
      onBatch: ({ sizeBytes, baseOffset, nextOffset }) => {
        this.#progress.batches++
        this.#progress.records += nextOffset - baseOffset
        this.#progress.bytes += sizeBytes
      },
    }
  }

  async run(): Promise<VerifyReport> {
    const { dataPath, isDataDirectory, logs, foreign } = this.#layout
    // Read the checkpoints before the logs: a live log grows beyond them, but never falls below them.
    const recoveryPoints = checkpointOffsets(await this.#readDataDirStateFile('recovery-points'))
    const highWatermarks = checkpointOffsets(await this.#readDataDirStateFile('high-watermarks'))
    if (isDataDirectory && dataPath !== null) await this.#checkDataDirStateFiles(dataPath, recoveryPoints)
    const journalPath = dataPath === null ? null : joinPath(dataPath, JOURNAL_FILE)
    const journal = journalPath === null ? null : await readJournalContent(this.#context, journalPath)
    if (isDataDirectory && journalPath !== null) await this.#checkJournal(journalPath, journal)
    for (const path of foreign) this.#findings.note(path, 'is no file of a data directory; it is left alone')
    for (const location of logs) {
      this.#options.signal.throwIfAborted()
      const verified = await verifyLog(this.#context, {
        directory: location.directory,
        recoveryPoint: recoveryPoints.get(location.key ?? '') ?? 0,
        highWatermark: highWatermarks.get(location.key ?? '') ?? null,
        journalEndOffset: journal?.endOffsets.get(location.key ?? '') ?? 0,
      })
      await this.#checkLogStateFiles(location, verified)
      this.#progress.logs++
      this.#progress.segments += verified.segmentCount
    }
    return {
      path: this.#options.path,
      inUseBy: this.#lockOwnerPid,
      checked: { ...this.#progress },
      counts: this.#findings.counts,
      findings: this.#findings.storedIssues,
    }
  }

  async #checkDataDirStateFiles(
    dataPath: string,
    recoveryPoints: ReadonlyMap<string, number>,
  ): Promise<void> {
    const files = await this.#checkStateFiles(dataPath)
    if (!files.has('meta.json')) {
      this.#findings.damage(
        joinPath(dataPath, 'meta.json'),
        'is missing, so it cannot be told whose data this is',
        CANNOT_START_ADVICE,
      )
    }
    const known = new Set(this.#layout.logs.map(({ key }) => key))
    for (const [key, offset] of recoveryPoints) {
      if (known.has(key)) continue
      this.#findings.warning(
        joinPath(dataPath, 'recovery-points'),
        `the log ${key} was flushed up to offset ${offset}, but it has no directory: it was lost, or its deletion was cut off`,
        'Nothing to do if its topic was deleted. Else the broker reports it and copies it from its leader.',
        { offset: 0 },
      )
    }
  }

  async #checkJournal(path: string, journal: JournalContent | null): Promise<void> {
    const meta = await this.#readDataDirStateFile('meta.json')
    if (meta.status !== 'ok' || !isObject(meta.data) || meta.data['hasJournal'] !== true) return
    if (journal === null || journal.overview.validHeaderCopies === 0) {
      const what = journal === null ? 'is missing' : 'has no valid header'
      const isCleanStop = (await this.#readDataDirStateFile('clean-shutdown')).status === 'ok'
      if (isCleanStop) this.#findings.warning(path, what, 'It was empty; the next start creates a new one.')
      else this.#findings.damage(path, what, JOURNAL_CORRUPT_ADVICE)
      return
    }
    const { overview, entries, endOffsets } = journal
    const { validHeaderCopies, corruptPositions, corruptTailPosition } = overview
    if (validHeaderCopies === 1)
      this.#findings.warning(
        path,
        'has one corrupt copy of its header',
        'The next checkpoint writes both again.',
      )
    for (const position of corruptPositions) {
      const what = 'is corrupt here, so any log may lack its last records'
      this.#findings.damage(path, what, JOURNAL_CORRUPT_ADVICE, { position })
    }
    if (corruptTailPosition !== null) {
      const what = 'ends in a corrupt round, which may have been acknowledged'
      const advice = 'The next start drops it, and the replicas fetch its records again.'
      this.#findings.warning(path, what, advice, { position: corruptTailPosition })
    }
    if (entries === 0) return
    const counts = `entries: ${entries}, logs: ${endOffsets.size}`
    this.#findings.note(
      path,
      `has records that the next start or checkpoint writes to their segments (${counts})`,
    )
  }

  async #checkLogStateFiles({ directory, key }: LogLocation, verified: VerifiedLog): Promise<void> {
    const files = await this.#checkStateFiles(directory)
    if (!files.has('leader-epochs') && verified.logEndOffset > verified.logStartOffset) {
      const path = joinPath(directory, 'leader-epochs')
      this.#findings.warning(
        path,
        'is missing',
        'The epochs are found again in the batches at the next start; nothing to do.',
      )
    }
    if (key !== METADATA_LOG_KEY) return
    const hardState = files.get('hard-state')
    if (files.get('formation')?.status === 'ok' && hardState === undefined) {
      this.#findings.damage(
        joinPath(directory, 'hard-state'),
        'is missing, but the node has joined a cluster',
        LOST_RAFT_VOTE_ADVICE,
      )
    }
    const term =
      hardState?.status === 'ok' && isObject(hardState.data) ? Number(hardState.data['term']) : null
    if (term !== null && verified.lastEpoch > term && this.#lockOwnerPid === null) {
      const what = `has term ${term}, but the log ends in term ${verified.lastEpoch}: a vote was lost`
      this.#findings.damage(joinPath(directory, 'hard-state'), what, LOST_RAFT_VOTE_ADVICE)
    }
  }

  /** Checks each state file that the directory has, and returns them by name. */
  async #checkStateFiles(directory: string): Promise<ReadonlyMap<string, StateFile>> {
    const files = new Map<string, StateFile>()
    for (const name of STATE_FILE_NAMES) {
      const file = await this.#checkStateFile(directory, name)
      if (file.status !== 'absent') files.set(name, file)
    }
    return files
  }

  async #checkStateFile(directory: string, name: string): Promise<StateFile> {
    const file = await readStateFile(this.#context, directory, name)
    const path = joinPath(directory, name)
    if (file.status === 'damaged') {
      const what = `is damaged: ${file.reason}`
      if (file.isVital) this.#findings.damage(path, what, file.whenDamaged)
      else this.#findings.warning(path, what, file.whenDamaged)
    }
    if (file.status === 'newer') {
      const what = `has format version ${file.version}, which a later release wrote`
      this.#findings.damage(
        path,
        what,
        'Check and start the directory with the release that wrote it or a later one.',
      )
    }
    return file
  }

  async #readDataDirStateFile(name: string): Promise<StateFile> {
    const { dataPath } = this.#layout
    if (dataPath === null) return { status: 'absent' }
    return readStateFile(this.#context, dataPath, name)
  }
}

const JOURNAL_CORRUPT_ADVICE =
  'After a crash, the next start takes all replicas of this directory out of the ISR until they have caught up. A running broker ' +
  'has the records in memory: stop it cleanly, and check the disk.'
const CANNOT_START_ADVICE =
  'The node does not start. Restore the file from a backup, or start on an empty directory.'
const LOST_RAFT_VOTE_ADVICE =
  'The node does not start, as it could vote twice. Restore the file, or start on an empty directory: the node then ' +
  'joins as a new voter.'
