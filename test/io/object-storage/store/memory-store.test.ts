import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { MemoryObjectStore } from '../../../../src/io/object-storage/store/memory-store.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'

test.each([
  [{ outage: 'denied' }, [], []],
  [{ failPercent: 100 }, [], []],
  [{ lostResponsePercent: 100 }, ['a'], ['a']],
  [{ latePercent: 100 }, [], ['a']],
])(
  'memory store: a put with %j -> rejects; the bucket has %j then, and %j after the client is gone',
  async (faults, atFailure, inTheEnd) => {
    const clock = new ManualClock()
    const store = new MemoryObjectStore({ clock })
    Object.assign(store.bucket.faults, faults, { delayMs: 10 })
    const put = store.put('a', Uint8Array.of(1))
    await nextTurn()
    clock.advance(10)
    await expect(put).rejects.toMatchObject({ code: 'REMOTE_STORAGE_UNAVAILABLE' })
    expect(store.bucket.keys()).toEqual(atFailure)
    store.close()
    clock.advance(store.bucket.faults.lateMaxMs)
    expect(store.bucket.keys()).toEqual(inTheEnd)
  },
)
