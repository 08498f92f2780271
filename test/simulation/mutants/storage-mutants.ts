// Bugs in a log, its directory and the journal.
import type { Mutant, TestKiller } from './mutant.ts'

/** Records are gone, or a replica knows that some are: then it leaves the ISR, also as its last member. */
const LOST = /INV-(1|4|5|7|11|13|22)\b|CHK-|JEP-4|LIVENESS/

export const STORAGE_MUTANTS: readonly Mutant[] = [
  {
    id: 'M27',
    name: 'recovery truncates where a checksum is wrong, whatever follows',
    item: 'STO-05, JEP-18',
    edit: {
      file: 'src/io/storage/segment/segment-recovery.ts',
      text: 'if (later === null) return {',
      replacement: 'if (later === null || later.baseOffset >= 0) return {',
    },
    killer: {
      kind: 'tests',
      files: ['test/io/storage/segment/recovery.test.ts'],
      expected: /damage, not a torn tail/,
      reason: 'whole clusters find it (INV-5, dead-flip), but rarely',
    },
  },
  {
    id: 'M28',
    name: 'directories that are not known are deleted',
    item: 'STO-24',
    edit: {
      file: 'src/io/storage/directory/topic-directories.ts',
      text: "log.warn('unknown-file-left-alone', { path: topicPath })",
      replacement: 'await removeTree(fileSystem, topicPath)',
    },
    killer: { kind: 'simulation', expected: /STO-24\b/ },
  },
  {
    id: 'M29',
    name: 'an fsync that failed is tried again',
    item: 'STO-12',
    edit: {
      file: 'src/io/storage/files/fsync-guarded-file-system.ts',
      text: `        if (!isOutOfDescriptors(error)) failure.markFailed(error)
        throw error
`,
      replacement: `        if (isOutOfDescriptors(error)) throw error
        await sync()
`,
    },
    killer: {
      kind: 'tests',
      files: ['test/io/storage/append/group-commit.test.ts'],
      expected: /STO-12: the n-th fsync/,
      reason: 'whole clusters find it, but rarely',
    },
  },
  {
    id: 'M30',
    name: 'a file that was replaced is not synced in its directory',
    item: 'STO-14',
    edit: {
      file: 'src/io/storage/files/atomic-file.ts',
      text: `      await fileSystem.syncDirectory(directoryOf(this.path))
    } finally {
`,
      replacement: '    } finally {\n',
    },
    killer: {
      kind: 'tests',
      files: ['test/io/storage/directory-sweep.slow.test.ts', 'test/io/storage/files/atomic-file.test.ts'],
      expected: /STO-1[45]/,
      reason: 'whole clusters find it, but rarely',
    },
  },
  {
    id: 'M31',
    name: 'an fsync counts for what was written while it ran',
    item: 'STO-31',
    edit: {
      file: 'src/io/storage/partition-log/flusher.ts',
      text: `          coveredOffset = this.#writtenOffset
        })
`,
      replacement: `          coveredOffset = this.#writtenOffset
        })
        coveredOffset = this.#writtenOffset
`,
    },
    killer: { kind: 'simulation', expected: LOST },
  },
  {
    id: 'M32',
    name: 'the mark of a clean stop is written before the logs are flushed',
    item: 'STO-20',
    edit: {
      file: 'src/io/storage/log-directory.ts',
      text: 'const flush = !failure.hasFailed\n',
      replacement: `const flush = !failure.hasFailed
      if (options.cleanBrokerEpoch !== null) await this.#files.writeCleanShutdown(options.cleanBrokerEpoch)
`,
    },
    killer: {
      kind: 'tests',
      files: ['test/io/storage/log-directory.test.ts'],
      expected: /STO-20/,
      reason:
        'with flush.messages=1 all that counts is fsynced long before the stop, and simulated topics with more meet no crash',
    },
  },
  {
    id: 'M33',
    name: 'a buffer is used again before its write has returned',
    item: 'STO-19',
    edit: {
      file: 'src/broker/requests/produce-handler.ts',
      text: 'const appended = role.appendValidated(batches, this.acks, target.pipelined, transaction?.version)',
      replacement: `const appended = role.appendValidated(batches, this.acks, target.pipelined, transaction?.version)
      queueMicrotask(() => batches.fill(0))`,
    },
    killer: { kind: 'simulation', expected: /INV-|CHK-|LIVENESS|JEP-4/ },
  },
  {
    id: 'C1',
    name: 'a broker believes its clock although the controllers show another time',
    item: 'STO-25',
    edit: {
      file: 'src/core/log/wall-clock-validator.ts',
      text: 'if (problem !== null) return problem',
      replacement: 'if (now.monotonicMs < 0) return problem',
    },
    killer: { kind: 'simulation', expected: /REP-33\b|CHK-|LIVENESS: not everything/ },
  },
]

function journalTest(expected: RegExp, reason = 'whole clusters find it, but rarely'): TestKiller {
  return { kind: 'tests', files: ['test/io/storage/journal/journal-recovery.test.ts'], expected, reason }
}

const HIDDEN_BY_REPLICATION = 'a follower truncates the revived records again'

export const JOURNAL_MUTANTS: readonly Mutant[] = [
  {
    id: 'J1',
    name: 'replay skips the first entry',
    item: 'ADR 40',
    edit: {
      file: 'src/io/storage/journal/journal-replay.ts',
      text: "if (entry.kind === 'fence' || isVoid || directory === undefined) continue",
      replacement:
        "if (entry.kind === 'fence' || isVoid || directory === undefined || entries++ === 0) continue",
    },
    killer: { kind: 'simulation', expected: LOST },
  },
  {
    id: 'J2',
    name: 'a journal write counts as a flush',
    item: 'ADR 40',
    edit: {
      file: 'src/io/storage/journal/journal.ts',
      text: 'await this.#file.writeSectors(sectors, sequence, isWriteThrough)',
      replacement: 'await this.#file.writeSectors(sectors, sequence, false)',
    },
    killer: journalTest(/counts as flushed/),
  },
  {
    id: 'J3',
    name: 'a truncation does not fence the entries of its log',
    item: 'ADR 40',
    edit: {
      file: 'src/io/storage/partition-log/log-truncation.ts',
      text: 'await this.#writer.syncAndFence()',
      replacement: 'await this.#writer.syncSegment()',
    },
    killer: journalTest(/truncated records do not come back/, HIDDEN_BY_REPLICATION),
  },
  {
    id: 'J4',
    name: 'a deleted partition does not fence its entries',
    item: 'ADR 40',
    edit: {
      file: 'src/io/storage/partition-log/partition-log.ts',
      text: 'await this.#writer.fence().catch(() => {})',
      replacement: '',
    },
    killer: journalTest(/recreated partition/, HIDDEN_BY_REPLICATION),
  },
  {
    id: 'J5',
    name: 'a fence is written only once',
    item: 'ADR 40',
    edit: {
      file: 'src/io/storage/journal/journal.ts',
      text: 'copy < FENCE_SECTORS &&',
      replacement: 'copy < 1 &&',
    },
    killer: journalTest(/any corrupt sector/, 'the simulation flips no bits in the journal'),
  },
  {
    id: 'J6',
    name: 'replay takes sectors of an earlier generation',
    item: 'ADR 40',
    edit: {
      file: 'src/io/storage/journal/journal-file.ts',
      text: "if (getSequence(view, CRC_BYTES) !== sequence) return { state: 'stale' }",
      replacement: '',
    },
    killer: journalTest(/reused space/),
  },
  {
    id: 'J7',
    name: 'a checkpoint frees entries without an fsync of their segments',
    item: 'ADR 40',
    edit: {
      file: 'src/io/storage/journal/journal.ts',
      text: '(log) => log.syncSegment()',
      replacement: '(log) => log.writeBack()',
    },
    killer: { kind: 'simulation', expected: LOST },
  },
  {
    id: 'J8',
    name: 'corruption in the journal leaves the replicas electable',
    item: 'ADR 40',
    edit: {
      file: 'src/io/storage/directory/journal-manager.ts',
      text: 'await this.#flagLogs([...logDirectories.values()], { endLost: true })',
      replacement: '',
    },
    killer: journalTest(/any corrupt sector/, 'the simulation flips no bits in the journal'),
  },
  {
    id: 'J9',
    name: 'a journaled record counts as flushed before the large batch ahead of it',
    item: 'ADR 40',
    edit: {
      file: 'src/io/storage/partition-log/flusher.ts',
      text: 'Math.min(this.#journalSyncedOffset, this.#bypassedStartOffset)',
      replacement: 'this.#journalSyncedOffset',
    },
    killer: journalTest(/after a large batch/),
  },
  {
    id: 'J10',
    name: 'replay writes after a large batch that was lost',
    item: 'ADR 40',
    edit: {
      file: 'src/io/storage/journal/journal-replay.ts',
      text: 'this.isTorn = witness === 0',
      replacement: '',
    },
    killer: journalTest(/after a large batch/),
  },
  {
    id: 'J11',
    name: 'replay writes into sealed segments',
    item: 'ADR 40',
    edit: {
      file: 'src/io/storage/journal/journal-replay.ts',
      text: 'first.segmentBaseOffset === lastBaseOffset)',
      replacement: 'first.segmentBaseOffset <= lastBaseOffset)',
    },
    killer: { kind: 'simulation', expected: LOST },
  },
]
