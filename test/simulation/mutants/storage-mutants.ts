// Faults of a log and its directory.
import type { Mutant } from './mutant.ts'

/** Records are gone, or a replica knows that some are: then it leaves the ISR, also as its last member. */
const LOST = /INV-(1|4|5|7|11|13|22)\b|CHK-|JEP-4|LIVENESS/

export const STORAGE_MUTANTS: readonly Mutant[] = [
  {
    id: 'M27',
    name: 'recovery truncates where a checksum is wrong, whatever follows',
    item: 'STO-05, JEP-18',
    edit: {
      file: 'src/storage/segment/segment-recovery.ts',
      text: 'if (later === null) return',
      replacement: 'if (later === null || later.baseOffset >= 0) return',
    },
    killer: {
      kind: 'tests',
      files: ['test/storage/segment/recovery.test.ts'],
      expected: /damage, not a torn tail/,
      reason: 'whole clusters find it (INV-5, dead-flip), but rarely',
    },
  },
  {
    id: 'M28',
    name: 'directories that are not known are deleted',
    item: 'STO-24',
    edit: {
      file: 'src/storage/directory/topic-directories.ts',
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
      file: 'src/storage/files/fsync-guarded-file-system.ts',
      text: `        if (!isOutOfDescriptors(error)) guard.failure.markFailed(error)
        throw error
`,
      replacement: `        if (isOutOfDescriptors(error)) throw error
        await sync()
`,
    },
    killer: {
      kind: 'tests',
      files: ['test/storage/append/group-commit.test.ts'],
      expected: /STO-12/,
      reason: 'whole clusters find it, but rarely',
    },
  },
  {
    id: 'M30',
    name: 'a file that was replaced is not synced in its directory',
    item: 'STO-14',
    edit: {
      file: 'src/storage/files/atomic-file.ts',
      text: `      await this.#fileSystem.syncDirectory(directoryOf(this.path))
    } finally {
`,
      replacement: '    } finally {\n',
    },
    killer: {
      kind: 'tests',
      files: ['test/storage/directory-sweep.test.ts', 'test/storage/files/atomic-file.test.ts'],
      expected: /STO-1[45]/,
      reason: 'whole clusters find it, but rarely',
    },
  },
  {
    id: 'M31',
    name: 'an fsync counts for what was written while it ran',
    item: 'STO-31',
    edit: {
      file: 'src/storage/append/flusher.ts',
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
      file: 'src/storage/log-directory.ts',
      text: 'const flush = !failure.hasFailed\n',
      replacement: `const flush = !failure.hasFailed
      if (options.cleanBrokerEpoch !== null) await this.#files.writeCleanShutdown(options.cleanBrokerEpoch)
`,
    },
    killer: {
      kind: 'tests',
      files: ['test/storage/log-directory.test.ts'],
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
      file: 'src/broker/requests/produce-flow.ts',
      text: 'const appended = role.append(batches, this.acks, target.pipelined)',
      replacement: `const appended = role.append(batches, this.acks, target.pipelined)
      queueMicrotask(() => batches.fill(0))`,
    },
    killer: { kind: 'simulation', expected: /INV-|CHK-|LIVENESS|JEP-4/ },
  },
  {
    id: 'C1',
    name: 'a broker believes its clock although the controllers show another time',
    item: 'STO-25',
    edit: {
      file: 'src/log/wall-clock-validator.ts',
      text: 'if (problem !== null) return problem',
      replacement: 'if (now.monotonicMs < 0) return problem',
    },
    killer: { kind: 'simulation', expected: /REP-33\b|CHK-|LIVENESS: not everything/ },
  },
]
