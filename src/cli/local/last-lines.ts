import { closeSync, existsSync, fstatSync, openSync, readSync } from 'node:fs'

const TAIL_BYTES = 64 * 1024

export function lastLines(file: string, count: number): readonly string[] {
  if (!existsSync(file)) return []
  const fd = openSync(file, 'r')
  try {
    const bytes = Buffer.alloc(TAIL_BYTES)
    const read = readSync(fd, bytes, 0, TAIL_BYTES, Math.max(0, fstatSync(fd).size - TAIL_BYTES))
    return bytes.toString('utf8', 0, read).trimEnd().split('\n').slice(-count)
  } finally {
    closeSync(fd)
  }
}
