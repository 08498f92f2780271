import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parseTree, type SourceText, type SourceTree } from './source-tree.ts'

export const REPOSITORY_ROOT = fileURLToPath(new URL('../../', import.meta.url))

const DIRECTORIES = ['src', 'console', 'test', 'bin', 'benchmarks', 'scripts', 'examples'] as const

/** Reads and parses this repository's files from disk. */
export function readRealTree(): SourceTree {
  const files: SourceText[] = []
  for (const directory of DIRECTORIES) {
    const entries = readdirSync(`${REPOSITORY_ROOT}${directory}`, { recursive: true, withFileTypes: true })
    for (const entry of entries) {
      if (!entry.isFile()) continue
      const absolute = `${entry.parentPath}/${entry.name}`.replaceAll('\\', '/')
      files.push({ path: absolute.slice(REPOSITORY_ROOT.length), text: readText(absolute) })
    }
  }
  files.sort((a, b) => (a.path < b.path ? -1 : 1))
  return parseTree(files)
}

/** Returns an empty string for binary fixtures, so that only their names are checked. */
function readText(path: string): string {
  const text = readFileSync(path, 'utf8')
  return text.includes('\0') ? '' : text
}
