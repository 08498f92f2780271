import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { DiskMeter } from '../../../../src/io/storage/files/disk-health.ts'
import { MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'

/** A file whose calls return only when `finish` says so. */
async function meteredFile() {
  const clock = new ManualClock()
  const meter = new DiskMeter(clock)
  const held: (() => void)[] = []
  const disk = new MemoryFileSystem({
    onOperation: ({ kind }) =>
      kind === 'open' ? undefined : new Promise((resolve) => held.push(() => resolve(undefined))),
  })
  const file = await meter.wrap(disk).open('/file', 'create')
  async function finish(afterMs: number, index = 0): Promise<void> {
    await setImmediate()
    clock.advance(afterMs)
    held.splice(index, 1)[0]!()
    await setImmediate()
  }
  return { clock, meter, file, finish }
}

describe('the meter of a disk', () => {
  it.each([
    ['a long queue is served in order', 0, 0],
    ['later calls overtake the first', 1, 3_000],
  ])('%s -> the wait counts from when a call became the oldest', async (_, index, waitingMs) => {
    const { meter, file, finish } = await meteredFile()
    for (let i = 0; i < 4; i++) file.read(new Uint8Array(10), 0).catch(() => {})
    for (let i = 0; i < 3; i++) await finish(1_000, index)
    expect([meter.waitingMs, meter.longestMs, meter.pendingBytes]).toEqual([waitingMs, 3_000, 10])
  })

  it('an fsync -> its bytes are those written since the last, and one late fsync does not change the usual time', async () => {
    const { clock, meter, file, finish } = await meteredFile()
    for (const syncMs of [10, 900, 20]) {
      file.write([new Uint8Array(600), new Uint8Array(400)], 0).catch(() => {})
      await finish(0)
      file.sync().catch(() => {})
      expect(meter.pendingBytes).toBe(1_000)
      await finish(syncMs)
    }
    expect([meter.usualSyncMs, meter.longestMs, meter.bytesPerSecond, meter.waitingMs]).toEqual([
      20, 900, 600, 0,
    ])
    expect(meter.syncTotals).toEqual({ count: 3, ms: 930 })
    clock.advance(10_000)
    expect([meter.longestMs, meter.bytesPerSecond, meter.sinceSyncMs]).toEqual([0, 0, 10_000])
  })
})
