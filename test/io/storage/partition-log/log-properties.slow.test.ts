// The quick file runs only the first cases.
import { describe, it } from 'vitest'
import { checkRandomHistories } from './modelled-log.ts'

describe('log properties', () => {
  it('any history -> what was flushed is never lost, what is found is a prefix, offsets have no gap', () =>
    checkRandomHistories(150))
})
