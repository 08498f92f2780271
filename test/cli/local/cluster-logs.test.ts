import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { LogFileFollower } from '../../../src/cli/local/cluster-logs.ts'

const directory = mkdtempSync(join(tmpdir(), 'vltava-logs-'))
afterAll(() => rmSync(directory, { recursive: true }))

describe('LogFileFollower', () => {
  it('lines that come later, in pieces that cut them -> each once and whole', () => {
    const path = join(directory, 'grows.log')
    const tail = new LogFileFollower(path)
    expect(tail.readNewLines()).toEqual([])
    writeFileSync(path, 'one\ntwo\nthr')
    expect(tail.readNewLines()).toEqual(['one', 'two'])
    appendFileSync(path, 'ee\nžl')
    expect(tail.readNewLines()).toEqual(['three'])
    appendFileSync(path, 'uťoučký\n')
    expect([tail.readNewLines(), tail.readNewLines()]).toEqual([['žluťoučký'], []])
  })

  it('a log that was emptied -> read from its start again', () => {
    const path = join(directory, 'emptied.log')
    writeFileSync(path, 'a long first line\n')
    const tail = new LogFileFollower(path)
    expect(tail.readNewLines()).toEqual(['a long first line'])
    writeFileSync(path, 'new\n')
    expect(tail.readNewLines()).toEqual(['new'])
  })

  it('a very large log -> its end, from the first whole line on', () => {
    const path = join(directory, 'large.log')
    writeFileSync(path, `${'x'.repeat(999)}\n`.repeat(5_000))
    const lines = new LogFileFollower(path).readNewLines()
    expect(lines.length).toBeGreaterThan(0)
    expect(lines.length).toBeLessThan(5_000)
    expect(lines.every((line) => line.length === 999)).toBe(true)
  })
})
