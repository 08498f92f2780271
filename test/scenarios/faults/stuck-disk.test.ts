// A disk that answers, but next to never.
import { describe, it } from 'vitest'
import { checkTakeover } from './stuck-disk.ts'

describe('RAFT-36: the disk of the active controller is stuck', () => {
  it.each([1])(
    'RAFT-36: for half a minute (seed %i) -> another node takes over and topics are made meanwhile',
    checkTakeover,
  )
})
