// Bugs in transactions. Only the seeds that run transactions can detect them.
import type { Mutant } from '../mutant.ts'

export const TRANSACTION_MUTANTS: readonly Mutant[] = [
  {
    id: 'X1',
    name: 'a commit marker becomes an abort marker when it is sent again',
    item: 'ATOMICITY',
    edit: {
      file: 'src/broker/transactions/marker-sender.ts',
      text: '          commit,\n',
      replacement: '          commit: commit && run.failureCount === 0,\n',
    },
    killer: { kind: 'simulation', expected: /ATOMICITY/ },
  },
  {
    id: 'X2',
    name: 'a read misses the aborted transactions that begin after its first offset',
    item: 'ABORTED-READ',
    edit: {
      file: 'src/broker/partition/replica-read.ts',
      text: 'abortedIn(start.offset, offsetAfter(batches))',
      replacement: 'abortedIn(start.offset, start.offset + 1)',
    },
    killer: { kind: 'simulation', expected: /ABORTED-READ/ },
  },
  {
    id: 'X3',
    name: 'the output of a record commits before earlier records are finished',
    item: 'EXACTLY-ONCE',
    edit: {
      file: 'src/client/groups/exactly-once-committer.ts',
      text: 'owned.setOutput(pending, records.length === 0 ? null : { bytes, enqueue })',
      replacement: 'enqueue()',
    },
    killer: { kind: 'simulation', expected: /EXACTLY-ONCE/ },
  },
  {
    id: 'X4',
    name: 'a new coordinator sends no markers for the decisions that it loads',
    item: 'HANGING',
    edit: {
      file: 'src/broker/transactions/transaction-shard.ts',
      text: 'this.#carryOutIfPrepared(this.#remember(metadata))',
      replacement: 'this.#remember(metadata)',
    },
    killer: { kind: 'simulation', expected: /HANGING/ },
  },
  {
    id: 'X5',
    name: 'compaction removes markers and tombstones without regard to other replicas',
    item: 'TX-20',
    edit: {
      file: 'src/core/log/compaction.ts',
      text: 'if (offset < this.#removableBelow) return false',
      replacement: 'if (offset < this.#keyMapEndOffset) return false',
    },
    killer: { kind: 'simulation', expected: /TX-20|HANGING|ABORTED-READ|ATOMICITY/ },
  },
  {
    id: 'X6',
    name: 'a transaction stays closed when its marker is truncated',
    item: 'TX-22',
    edit: {
      file: 'src/core/log/transaction-state.ts',
      text: '[...cut, ...this.#written.open.values()]',
      replacement: '[...this.#written.open.values()]',
    },
    killer: { kind: 'simulation', expected: /STABLE-OFFSET|ABORTED-READ/ },
  },
  {
    id: 'X7',
    name: 'a worker commits its output with the offset before its position',
    item: 'EXACTLY-ONCE',
    edit: {
      file: 'src/client/groups/offset-committer.ts',
      text: '...position, rewind:',
      replacement: '...position, offset: Math.max(0, position.offset - 1), rewind:',
    },
    killer: { kind: 'simulation', expected: /EXACTLY-ONCE/ },
  },
  {
    id: 'X8',
    name: 'a new owner does not wait for the pending offsets of its partitions',
    item: 'TXN-11',
    edit: {
      file: 'src/client/groups/consumer-coordinator.ts',
      text: 'resolve(partitions, true)',
      replacement: 'resolve(partitions, false)',
    },
    killer: {
      kind: 'tests',
      files: ['test/client/transactions/exactly-once.test.ts'],
      expected: /a commit arrives after/,
      reason: 'a commit must be delayed for longer than a rebalance',
    },
  },
  {
    id: 'X9',
    name: 'offsets in a transaction do not name their member',
    item: 'TXN-11',
    edit: {
      file: 'src/client/groups/offset-committer.ts',
      text: 'member: { memberId, memberEpoch }, positions: entries',
      replacement: 'member: null, positions: entries',
    },
    killer: {
      kind: 'tests',
      files: ['test/client/transactions/exactly-once.test.ts'],
      expected: /a zombie that has not noticed/,
      reason: 'a removed member must lose its heartbeats but not its commits',
    },
  },
]
