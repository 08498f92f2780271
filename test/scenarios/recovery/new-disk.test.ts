import { describe, it } from 'vitest'
import { checkProbe } from './new-disk.ts'

describe('/readyz/in-sync after a restart, while the only eligible replica is down', () => {
  it.each([
    ['a new disk, killed', { isNewDisk: true, isKilled: true }, 503],
    ['a disk that has caught up before, stopped', { isNewDisk: false, isKilled: false }, 200],
  ])('%s -> %j: %d', (_, restart, status) => checkProbe(restart, status))
})
