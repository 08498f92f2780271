// Bugs in tiering, backups and restores. Only the seeds with an object store can detect them.
import type { Mutant } from '../mutant.ts'

export const TIERING_MUTANTS: readonly Mutant[] = [
  {
    id: 'O1',
    name: 'local retention deletes records that are not in the store',
    item: 'OBJ-21',
    edit: {
      file: 'src/core/replication/deletion-limits.ts',
      text: 'Math.min(storedBelow, log.highWatermark,',
      replacement: 'Math.min(log.highWatermark,',
    },
    killer: { kind: 'simulation', expected: /NO-GAP/ },
  },
  {
    id: 'O2',
    name: 'the collector deletes an object that awaits its commit',
    item: 'OBJ-11',
    edit: {
      file: 'src/core/object-storage/listed-objects.ts',
      text: 'version > (owner.remoteLog?.version ?? 0)',
      replacement: 'version > (owner.remoteLog?.version ?? 0) + 1',
    },
    killer: { kind: 'simulation', expected: /LOST-OBJECT/ },
  },
  {
    id: 'O3',
    name: 'the collector keeps nothing for backups',
    item: 'OBJ-12',
    edit: {
      file: 'src/broker/object-storage/tiering/garbage-search.ts',
      text: 'of rangesOfBackupPartition(backedUp))',
      replacement: 'of rangesOfBackupPartition(backedUp).slice(0, 0))',
    },
    killer: { kind: 'simulation', expected: /LOST-OBJECT/ },
  },
  {
    id: 'O4',
    name: 'the collector keeps the objects of a deleted topic',
    item: 'OBJ-10',
    edit: {
      file: 'src/core/object-storage/listed-objects.ts',
      text: "if (owner === 'deleted') return false",
      replacement: "if (owner === 'deleted') return true",
    },
    killer: { kind: 'simulation', expected: /GARBAGE/ },
  },
  {
    id: 'O5',
    name: 'the name of an object has no random part',
    item: 'OBJ-01',
    edit: {
      file: 'src/core/object-storage/object-names.ts',
      text: 'writer + digits.slice(writer.length)',
      replacement: "'0'.repeat(16)",
    },
    killer: { kind: 'simulation', expected: /IMMUTABLE/ },
  },
  {
    id: 'O6',
    name: 'an object lists no aborted transactions',
    item: 'OBJ-16',
    edit: {
      file: 'src/broker/object-storage/common/log-uploader.ts',
      text: 'return [...byMarkerOffset.values()]',
      replacement: 'return []',
    },
    killer: { kind: 'simulation', expected: /ABORTED-READ/ },
  },
  {
    id: 'O7',
    name: 'retention counts a record in both tiers twice',
    item: 'OBJ-07',
    edit: {
      file: 'src/broker/object-storage/tiering/tiered-retention.ts',
      text: 'bytesFrom(range.endOffset,',
      replacement: 'bytesFrom(log.firstReadableOffset,',
    },
    killer: { kind: 'simulation', expected: /RETENTION/ },
  },
  {
    id: 'O8',
    name: 'a follower that starts from the store takes no producers',
    item: 'OBJ-17',
    edit: {
      file: 'src/broker/object-storage/reads/remote-history.ts',
      text: 'state?.snapshot ?? null',
      replacement: 'null',
    },
    killer: { kind: 'simulation', expected: /OBJ-17/ },
  },
  {
    id: 'O9',
    name: 'markers are not held during the cut of a backup',
    item: 'OBJ-25',
    edit: {
      file: 'src/broker/cut/cluster-cut.ts',
      text: '[...groupBy(coordinators, ({ leader }) => leader)]',
      replacement: '[...groupBy(coordinators.slice(0, 0), ({ leader }) => leader)]',
    },
    killer: {
      kind: 'tests',
      files: ['test/broker/object-storage/backup/cut.test.ts'],
      expected: /OBJ-25: a commit has reached only one partition/,
      reason: 'whole clusters find it (BACKUP-CUT), but at about one seed in a hundred',
    },
  },
  {
    id: 'O10',
    name: 'a backup does not list the transactions of its cut as aborted',
    item: 'OBJ-25',
    edit: {
      file: 'src/core/object-storage/backup-plan.ts',
      text: 'for (const marker of markers) this.add(marker)',
      replacement: '',
    },
    killer: { kind: 'simulation', expected: /BACKUP-RECORDS/ },
  },
  {
    id: 'O11',
    name: 'a restore ends without copying the history',
    item: 'OBJ-12',
    edit: {
      file: 'src/broker/object-storage/restore/restore-runner.ts',
      text: 'isCopied: false',
      replacement: 'isCopied: true',
    },
    killer: { kind: 'simulation', expected: /RESTORE/ },
  },
  {
    id: 'O12',
    name: 'a replica trusts the size of an object',
    item: 'OBJ-20',
    edit: {
      file: 'src/broker/object-storage/common/damage-reporter.ts',
      text: 'readsRecords: () => true',
      replacement: 'readsRecords: () => false',
    },
    killer: {
      kind: 'tests',
      files: ['test/broker/object-storage/damage/last-copies.test.ts'],
      expected: /before the records leave the disk/,
      reason: 'no seed corrupts an object just before its local copies go',
    },
  },
  {
    id: 'O13',
    name: 'replicas are dropped without a check of the others',
    item: 'STO-10',
    edit: {
      file: 'src/core/metadata/partition-change.ts',
      text: '!isRemovalChecked && mayRemoveLastCopy(partition, reassignment)',
      replacement: 'false',
    },
    killer: {
      kind: 'tests',
      files: ['test/broker/object-storage/damage/last-copies.test.ts'],
      expected: /before the other replica goes/,
      reason: 'no seed corrupts the only replica that stays',
    },
  },
  {
    id: 'O14',
    name: 'a leader behind damaged objects empties its log',
    item: 'OBJ-05',
    edit: {
      file: 'src/broker/partition/remote-replica.ts',
      text: 'await this.#target().history().beforeDiscard(log)',
      replacement: 'await Promise.resolve()',
    },
    killer: {
      kind: 'tests',
      files: ['test/broker/object-storage/damage/loading-leader.test.ts'],
      expected: /before it empties its log/,
      reason: 'it takes lost objects and an unclean election at once',
    },
  },
  {
    id: 'O15',
    name: 'a lost manifest is rebuilt from the objects of any writer',
    item: 'OBJ-20',
    edit: {
      file: 'src/core/object-storage/listed-objects.ts',
      text: 'writerIdOf(name) === writerId',
      replacement: 'true',
    },
    killer: {
      kind: 'tests',
      files: ['test/core/object-storage/provenance.test.ts'],
      expected: /went on in another history/,
      reason: 'no seed runs two histories of a cluster',
    },
  },
]
