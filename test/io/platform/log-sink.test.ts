// Log lines that cannot be written.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { LogSink } from '../../../src/io/platform/node/log-sink.ts'

/** A descriptor that takes as many bytes as there is room, then fails as a real one does. */
class FakeFile {
  text = ''
  room = Number.POSITIVE_INFINITY
  error = 'ENOSPC'
  attempts = 0

  readonly write = (_fd: number, bytes: Uint8Array): number => {
    this.attempts++
    if (this.room <= 0) throw Object.assign(new Error(this.error), { code: this.error })
    const taken = bytes.subarray(0, this.room)
    this.text += new TextDecoder().decode(taken)
    this.room -= taken.length
    return taken.length
  }

  get lines(): readonly string[] {
    return this.text.split('\n').slice(0, -1)
  }
}

describe('log sink', () => {
  beforeEach(() => void vi.useFakeTimers())
  afterEach(() => void vi.useRealTimers())

  const sinkOn = (file: FakeFile): LogSink => new LogSink(2, (count) => `lost ${count}\n`, file.write)

  it('a file with room -> each line at once', () => {
    const file = new FakeFile()
    const sink = sinkOn(file)
    sink.write('a\n')
    expect(file.text).toBe('a\n')
  })

  it.each(['ENOSPC', 'EDQUOT', 'EIO', 'EPIPE', 'EBADF', 'EAGAIN'])(
    'STO-16: %s in the middle of a line -> nothing is thrown, and later every line is whole and in order',
    (error) => {
      const file = new FakeFile()
      const sink = sinkOn(file)
      file.error = error
      file.room = 4
      for (const line of ['first\n', 'second\n', 'third\n']) sink.write(line)
      expect(file.text).toBe('firs')
      file.room = Number.POSITIVE_INFINITY
      vi.runAllTimers()
      expect(file.lines).toEqual(['first', 'second', 'third'])
      sink.write('fourth\n')
      expect(file.lines.at(-1)).toBe('fourth')
    },
  )

  it('more lines than may wait -> the first stay, the others are counted, and one line tells how many', () => {
    const file = new FakeFile()
    const sink = sinkOn(file)
    file.room = 0
    const line = `${'x'.repeat(1023)}\n`
    for (let i = 0; i < 5_000; i++) sink.write(line)
    file.room = Number.POSITIVE_INFINITY
    vi.runAllTimers()
    expect(file.lines).toHaveLength(1_025)
    expect(file.lines.at(-1)).toBe(`lost ${5_000 - 1_024}`)
    sink.write('after\n')
    expect(file.lines.at(-1)).toBe('after')
  })

  it('a disk that stays full -> one attempt a second, however much is logged, and no timer that keeps the process', () => {
    const file = new FakeFile()
    const sink = sinkOn(file)
    file.room = 0
    for (let i = 0; i < 1_000; i++) sink.write('line\n')
    expect(file.attempts).toBe(1)
    vi.advanceTimersByTime(10_000)
    expect(file.attempts).toBe(11)
  })

  it('many sinks that fail -> one listener for the end of the process each, gone once all is written', () => {
    const before = process.listenerCount('exit')
    const file = new FakeFile()
    file.room = 0
    const sink = sinkOn(file)
    sink.write('line\n')
    vi.advanceTimersByTime(5_000)
    expect(process.listenerCount('exit')).toBe(before + 1)
    file.room = Number.POSITIVE_INFINITY
    vi.runAllTimers()
    expect(process.listenerCount('exit')).toBe(before)
  })
})
