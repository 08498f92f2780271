import { describe, expect, it } from 'vitest'
import { MemoryFileSystem } from '../../src/io/storage/files/memory-file-system.ts'
import { entry, found, opened, persist, type Step } from './raft-log-store-fixtures.ts'

describe('the durable Raft log', () => {
  it('the persisted state is found again, after a stop in order as after power loss', async () => {
    const steps: readonly Step[] = [
      { hardState: { term: 1, votedFor: 2 }, entries: [entry(1, 1, null), entry(2, 1), entry(3, 1, '')] },
      { entries: [entry(4, 1)] },
      { hardState: { term: 4, votedFor: null } },
      { hardState: { term: 5, votedFor: 1 }, entries: [entry(5, 5), entry(6, 5)] },
    ]
    const expected = 'term 5 vote 1 | 1/1:null 2/1:1.2 3/1: 4/1:1.4 5/5:5.5 6/5:5.6'
    for (const end of ['stop', 'power loss'] as const) {
      const disk = new MemoryFileSystem()
      const { store, close } = await opened(disk)
      for (const step of steps) await persist(store, step)
      if (end === 'stop') await close()
      expect(await found(end === 'stop' ? disk.afterKill() : disk.afterPowerLoss())).toBe(expected)
    }
  })
})
