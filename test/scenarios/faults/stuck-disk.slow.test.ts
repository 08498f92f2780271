// The quick file runs only the first seed.
import { describe, it } from 'vitest'
import { checkTakeover } from './stuck-disk.ts'

describe('the disk of the active controller is stuck', () => {
  it.each([2, 3])(
    'for half a minute (seed %i) -> another node takes over and topics are made meanwhile',
    checkTakeover,
  )
})
