// Bugs in the journal: its fsyncs, checkpoints, fences and replay.
import type { Mutant, TestKiller } from './mutant.ts'

const LOST = /INV-(1|4|5|7|11|13|22)\b|CHK-|JEP-4|LIVENESS/

function journalTest(expected: RegExp, reason = 'whole clusters find it, but rarely'): TestKiller {
  return { kind: 'tests', files: ['test/storage/journal/journal-recovery.test.ts'], expected, reason }
}

const HIDDEN_BY_REPLICATION = 'a follower truncates the revived records again'

export const JOURNAL_MUTANTS: readonly Mutant[] = [
  {
    id: 'J1',
    name: 'replay skips the first entry',
    item: 'ADR 40',
    edit: {
      file: 'src/storage/directory/journal-replay.ts',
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
      file: 'src/storage/journal/journal-writer.ts',
      text: 'await file.writeSectors(sectors, sequence, isWriteThrough)',
      replacement: 'await file.writeSectors(sectors, sequence, false)',
    },
    killer: journalTest(/counts as flushed/),
  },
  {
    id: 'J3',
    name: 'a truncation does not fence the entries of its log',
    item: 'ADR 40',
    edit: {
      file: 'src/storage/partition-log/log-truncation.ts',
      text: 'await writer.journalAppender.syncAndFence()',
      replacement: 'await writer.journalAppender.syncSegment()',
    },
    killer: journalTest(/truncated records do not come back/, HIDDEN_BY_REPLICATION),
  },
  {
    id: 'J4',
    name: 'a deleted partition does not fence its entries',
    item: 'ADR 40',
    edit: {
      file: 'src/storage/partition-log/partition-log.ts',
      text: 'await this.#writer.journalAppender.fence().catch(() => {})',
      replacement: '',
    },
    killer: journalTest(/recreated partition/, HIDDEN_BY_REPLICATION),
  },
  {
    id: 'J5',
    name: 'a fence is written only once',
    item: 'ADR 40',
    edit: {
      file: 'src/storage/journal/journal.ts',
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
      file: 'src/storage/journal/journal-format.ts',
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
      file: 'src/storage/journal/journal.ts',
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
      file: 'src/storage/directory/journal-manager.ts',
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
      file: 'src/storage/append/flusher.ts',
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
      file: 'src/storage/directory/journal-replay.ts',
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
      file: 'src/storage/directory/journal-replay.ts',
      text: 'first.segmentBaseOffset === lastBaseOffset)',
      replacement: 'first.segmentBaseOffset <= lastBaseOffset)',
    },
    killer: { kind: 'simulation', expected: LOST },
  },
]
