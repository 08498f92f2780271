// Faults in the deduplication of batches.
import type { Mutant } from './mutant.ts'

export const PRODUCER_MUTANTS: readonly Mutant[] = [
  {
    id: 'M17',
    name: 'deduplication state is not replicated',
    item: 'TXN-03',
    edit: {
      file: 'src/io/storage/partition-log/partition-log.ts',
      text: 'this.context.epochs.begin({ epoch: leaderEpoch, startOffset: this.logEndOffset })',
      replacement:
        'this.context.epochs.begin({ epoch: leaderEpoch, startOffset: this.logEndOffset }); this.producers.state.restore({ entries: new Map(), evicted: [] })',
    },
    killer: { kind: 'simulation', expected: /CHK-5\b/ },
  },
  {
    id: 'M17b',
    name: 'a truncated batch still counts as stored',
    item: 'TXN-03',
    edit: {
      file: 'src/io/storage/state/log-producers.ts',
      text: 'this.state.truncateTo(endOffset)',
      replacement: '',
    },
    killer: {
      kind: 'tests',
      files: ['test/io/storage/append/log-producers.test.ts'],
      expected: /truncated/,
      reason: 'a replica rarely leads between its truncation and the retry',
    },
  },
  {
    id: 'M18',
    name: 'a duplicate is answered with offset 0',
    item: 'TXN-04',
    edit: {
      file: 'src/broker/requests/produce-handler.ts',
      text: 'baseOffset: appended.baseOffset,',
      replacement: 'baseOffset: appended.isDuplicate ? 0 : appended.baseOffset,',
    },
    killer: { kind: 'simulation', expected: /CHK-/ },
  },
  {
    id: 'M18b',
    name: 'a batch that may be stored gets new sequence numbers',
    item: 'TXN-01',
    edit: {
      file: 'src/client/producer/idempotence.ts',
      text: 'if (mustKeepSequence(first)) return false',
      replacement: '',
    },
    killer: {
      kind: 'tests',
      files: [
        'test/client/producer/producer-idempotence.test.ts',
        'test/client/producer/producer-idempotence.slow.test.ts',
      ],
      expected: /TXN-01/,
      reason: 'a simulated producer is replaced after a send of unknown outcome',
    },
  },
]
