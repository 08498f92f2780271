// The quick file runs only the first seeds.
import { describe, it } from 'vitest'
import { checkRandomReports } from './permit-pool-fixtures.ts'

describe('permits', () => {
  it('lost responses, late deliveries and new coordinators -> both limits hold, and each partition progresses', () =>
    checkRandomReports(30))
})
