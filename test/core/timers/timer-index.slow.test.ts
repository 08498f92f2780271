// The quick file runs only the first seed.
import { describe, it } from 'vitest'
import { checkRandomRecords } from './timer-index-fixtures.ts'

describe('TimerIndex', () => {
  it.each([2, 3, 4])(
    'seed %i: plain and transactional records of few ids -> the last committed one counts, and a later open one holds it',
    checkRandomRecords,
  )
})
