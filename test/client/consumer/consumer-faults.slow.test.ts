import { describe, it } from 'vitest'
import { runFaults } from './random-faults.ts'

describe('consumer: faults', () => {
  it('whatever fails and whatever the user does: every record once, in order', () => runFaults(60))
})
