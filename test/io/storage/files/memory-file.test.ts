import { afterEach, describe, expect, it, vi } from 'vitest'
import { MemoryFile } from '../../../../src/io/storage/files/memory-file-system.ts'

const filled = (length: number, value: number): Uint8Array => new Uint8Array(length).fill(value)
const sync = (file: MemoryFile): void => file.completeSync(file.beginSync())

function durableBytes(file: MemoryFile): Uint8Array {
  return file.afterPowerLoss({}, '').view
}

describe('MemoryFile', () => {
  afterEach(() => vi.restoreAllMocks())

  it('a sync after each of many appends -> the bytes copied are linear in the size', () => {
    const file = new MemoryFile()
    const set = vi.spyOn(Uint8Array.prototype, 'set')
    for (let i = 0; i < 200; i++) {
      file.write(filled(512, i), file.sizeBytes)
      sync(file)
    }
    const copiedBytes = set.mock.calls.reduce((sum, [source]) => sum + source.length, 0)
    expect(copiedBytes).toBeGreaterThanOrEqual(file.sizeBytes)
    expect(copiedBytes).toBeLessThanOrEqual(6 * file.sizeBytes)
    expect(file.isDurable({ start: 0, end: 200 * 512 })).toBe(true)
  })

  it('truncated, then grown by bytes whose sync fails -> zeros on disk, not the truncated bytes', () => {
    const file = new MemoryFile()
    file.write(filled(1_024, 1), 0)
    sync(file)
    file.truncate(512)
    sync(file)
    file.write(filled(512, 2), 512)
    file.failSync(file.beginSync())
    sync(file)
    expect(durableBytes(file)).toEqual(filled(1_024, 1).fill(0, 512))
  })

  it('an older sync of three sectors completes last -> it keeps the newer middle one', () => {
    const file = new MemoryFile()
    file.write(filled(1_300, 1).fill(3, 1_024), 0)
    const older = file.beginSync()
    file.write(filled(512, 2), 512)
    file.completeSync(file.beginSync({ start: 512, end: 1_024 }))
    file.completeSync(older)
    expect(durableBytes(file)).toEqual(filled(1_300, 1).fill(2, 512).fill(3, 1_024))
  })
})
