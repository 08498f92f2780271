// Variations of the tests in the quick file.
import { describe, it } from 'vitest'
import { checkConversion } from './converted-batches.ts'

describe('a compacted topic that converts and stamps its batches', () => {
  it.each([['lz4', 'none']] as const)(
    '%s from %s, and a failover -> readers find the times of the receipts',
    checkConversion,
  )
})
