import type { FileSystem } from '../../../src/io/storage/files/file-system.ts'
import { dump } from '../../../src/io/storage/inspect/file-dump.ts'
import { cpu } from './fixtures.ts'

/** The values that `vltava log dump --records` finds in a file. */
export async function dumpedTexts(fileSystem: FileSystem, path: string, fromOffset = 0): Promise<string[]> {
  const texts: string[] = []
  for await (const item of dump({ fileSystem, cpu, path, records: true, fromOffset }))
    if (item.type === 'record') texts.push(cpu.decodeUtf8(item.record.value!))
  return texts
}
