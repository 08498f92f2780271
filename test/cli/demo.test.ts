import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { readLines } from '../../src/cli/demo.ts'
import { UsageError } from '../../src/cli/terminal/terminal.ts'

const directory = mkdtempSync(join(tmpdir(), 'vltava-demo-file-'))
afterAll(() => rmSync(directory, { recursive: true }))

async function read(bytes: Uint8Array): Promise<readonly string[]> {
  const path = join(directory, 'lines.txt')
  writeFileSync(path, bytes)
  return (await readLines(path)).map((line) => Buffer.from(line).toString())
}

describe('demo --file', () => {
  it.each([
    ['UTF-8', Buffer.from('řeka\nmost\n')],
    ['UTF-8 with a mark', Buffer.from('\ufeffřeka\r\nmost\r\n')],
    ['UTF-16', Buffer.from('\ufeffřeka\r\nmost', 'utf16le')],
  ])('%s -> the same lines', async (_, bytes) => {
    expect(await read(bytes)).toEqual(['řeka', 'most'])
  })

  it('a missing, empty or cut file -> an error of usage that names the cause', async () => {
    await expect(readLines(join(directory, 'missing'))).rejects.toThrow(UsageError)
    await expect(read(new Uint8Array(0))).rejects.toThrow('is empty')
    const cut = Buffer.from('\ufeffmost', 'utf16le').subarray(0, -1)
    await expect(read(cut)).rejects.toThrow('ends within a character')
  })
})
