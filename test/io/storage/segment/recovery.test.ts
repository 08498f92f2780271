import { describe, expect, it } from 'vitest'
import { openTestLog, readFile } from '../fixtures.ts'
import { ACTIVE, corruption, diskWith, ENDS, flipped, WHOLE } from './recovery-fixtures.ts'

describe('recovery: damage', () => {
  it.each([
    ['length', 11],
    ['leader epoch', 12],
    ['magic', 16],
    ['checksum', 18],
    ['records count', 60],
    ['payload', 200],
  ])(
    'a flipped bit above the recovery point, sound batches behind it: %s -> damage, not a torn tail',
    async (_name, position) => {
      const damaged = flipped(WHOLE, ENDS[0]! + position, 7)
      const disk = await diskWith(damaged)
      const error = await corruption(openTestLog(disk))
      expect(error.corruption).toMatchObject({ path: ACTIVE, position: ENDS[0], offset: 2 })
      expect(await readFile(disk, ACTIVE)).toEqual(damaged)
    },
  )
})
