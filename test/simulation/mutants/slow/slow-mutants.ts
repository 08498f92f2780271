// Waits that end before a slow write does. Only the seeds that stay slow can detect them.
import type { Mutant } from '../mutant.ts'

export const SLOW_MUTANTS: readonly Mutant[] = [
  {
    id: 'L1',
    name: 'a share fetch does not wait for a slow lease',
    item: 'PROGRESS',
    edit: {
      file: 'src/broker/queues/share-fetch.ts',
      text: 'request.maxWaitMs + request.extraWaitMs',
      replacement: 'request.maxWaitMs',
    },
    killer: { kind: 'simulation', expected: /PROGRESS/ },
  },
]
