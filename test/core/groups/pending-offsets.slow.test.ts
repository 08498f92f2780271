// The quick file runs only the first seeds.
import { describe, it } from 'vitest'
import { checkRandomCommits } from './pending-offsets-fixtures.ts'

describe('pending offsets', () => {
  it('plain and transactional commits, deletions, loads and compactions in any order -> the last committed record wins', () =>
    checkRandomCommits(100))
})
