// Variations of the tests in the quick file.
import { describe, it } from 'vitest'
import { checkProbe } from './new-disk.ts'

describe('/readyz/in-sync after a restart, while the only eligible replica is down', () => {
  it.each([
    ['a new disk, stopped', { isNewDisk: true, isKilled: false }, 503],
    ['a disk that has caught up before, killed', { isNewDisk: false, isKilled: true }, 200],
  ])('%s -> %j: %d', (_, restart, status) => checkProbe(restart, status))
})
