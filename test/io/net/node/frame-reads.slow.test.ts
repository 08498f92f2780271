// The quick file runs only the first seeds.
import { describe, it } from 'vitest'
import { checkRandomCuts } from './frame-reads-fixtures.ts'

describe('frame reads', () => {
  it('frames of all kinds, cut anywhere -> the same bytes, which later reads leave alone', () =>
    checkRandomCuts(100))
})
