// Stored positions that skip new records after an unclean election.
import type { Mutant } from '../mutant.ts'

export const POSITION_MUTANTS: readonly Mutant[] = [
  {
    id: 'PO1',
    name: 'a queue ignores the leader epoch of its reset',
    item: 'POSITION',
    edit: {
      file: 'src/core/queues/snapshot.ts',
      text: 'startOfLaterEpochs(log.epochs, snapshot.leaderEpoch)',
      replacement: 'startOfLaterEpochs(log.epochs, -1)',
    },
    killer: { kind: 'simulation', expected: /POSITION/ },
  },
  {
    id: 'PO2',
    name: 'the coordinator takes every committed offset for valid',
    item: 'POSITION',
    edit: {
      file: 'src/core/groups/committed-offsets.ts',
      text: 'report.epochEndOffset ?? report.logEndOffset',
      replacement: 'offset',
    },
    killer: { kind: 'simulation', expected: /POSITION/ },
  },
]
