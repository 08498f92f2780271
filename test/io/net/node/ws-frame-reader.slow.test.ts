// The quick file runs only the first seed.
import { describe, it } from 'vitest'
import { checkPooledReads } from './ws-frame-reader-fixtures.ts'

describe('large frames of a channel with pooled buffers', () => {
  it.each([2, 3])(
    'seed %i: masks, fragments and pings, cut anywhere and paused -> every message, in order',
    checkPooledReads,
  )
})
