// Faults in tokens, sessions and causal delivery.
import type { Mutant } from './mutant.ts'

export const READ_MUTANTS: readonly Mutant[] = [
  {
    id: 'T1',
    name: "a replica answers as soon as it holds a token's record, before it knows that to be committed",
    item: 'OWN-WRITES',
    edit: {
      file: 'src/broker/fetch/point-read.ts',
      text: 'checkTokenPosition(position, state))',
      replacement: `checkTokenPosition(position, { ...state, highWatermark: logEndOffset }))
  if (after.length > 0 && tokenCheckResults.every((result) => result === 'met'))
    return { replica, tokenCheckResults, divergence: null }`,
    },
    killer: { kind: 'simulation', expected: /OWN-WRITES|MONOTONIC/ },
  },
  {
    id: 'T2',
    name: 'a token has no leader epoch',
    item: 'OWN-WRITES',
    edit: { file: 'src/client/common/token.ts', text: 'leaderEpoch + 1, offset]', replacement: '0, offset]' },
    killer: {
      kind: 'tests',
      files: ['test/scenarios/reads/point-reads.test.ts'],
      expected: /a lost record -> TOKEN_TRUNCATED on every replica/,
      reason: 'whole clusters find it (OWN-WRITES), but rarely',
    },
  },
  {
    id: 'T3',
    name: 'a session forgets its reads',
    item: 'MONOTONIC',
    edit: {
      file: 'src/client/session/one-shot-reader.ts',
      text: 'session?.replaceVerifiedPositions(reachedTokenPositions, committed)',
      replacement: 'session?.forget(reachedTokenPositions)',
    },
    killer: { kind: 'simulation', expected: /MONOTONIC/ },
  },
  {
    id: 'T4',
    name: 'an answer waits only for the record before its question',
    item: 'CAUSAL',
    edit: {
      file: 'src/client/consumer/causal-order.ts',
      text: 'if (offset < awaited.offset)',
      replacement: 'if (offset + 1 < awaited.offset)',
    },
    killer: {
      kind: 'tests',
      files: ['test/client/consumer/batch-cursor.test.ts'],
      expected: /causal -> stops before the record that waits/,
      reason: 'whole clusters find it (CAUSAL), but rarely',
    },
  },
]
