import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'

/** The files at or below the path that contain any of the texts. */
export function filesContaining(disk: MemoryFileSystem, path: string, texts: readonly string[]): string[] {
  const bytes = disk.peek(path)
  if (bytes === null)
    return disk.peekNames(path).flatMap((name) => filesContaining(disk, `${path}/${name}`, texts))
  const content = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  return texts.some((text) => content.includes(text)) ? [path] : []
}
