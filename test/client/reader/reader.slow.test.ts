import { describe, it } from 'vitest'
import { runFaults } from './reader-checks.ts'

describe.each(['reader', 'client'] as const)('records() of a %s', (kind) => {
  it.each([2, 3, 4, 5])(
    'seed %i of leader changes, lost hints and broken connections -> every record once, in order',
    (seed) => runFaults(kind, seed),
  )
})
