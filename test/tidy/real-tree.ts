import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { parseTree, type SourceText, type SourceTree } from './source-tree.ts'

export const REPOSITORY_ROOT = fileURLToPath(new URL('../../', import.meta.url))

const DIRECTORIES = ['src', 'console', 'test', 'bin', 'benchmarks', 'scripts', 'examples'] as const
/** What installing and running a project leaves behind, and the site and the AssemblyScript, which have conventions of their own. */
const SKIPPED =
  /^examples\/[^/]+\/(?:node_modules|dist|\.vltava|package-lock\.json)$|^scripts\/site$|^src\/.*(?:assembly|tsconfig\.json)$/

/** Reads and parses this repository's files from disk. Parsing takes seconds, so name the directories if you need only some. */
export function readRealTree(directories: readonly string[] = DIRECTORIES): SourceTree {
  const files = directories.flatMap(readFiles)
  files.sort((a, b) => (a.path < b.path ? -1 : 1))
  return parseTree(files)
}

function readFiles(directory: string): SourceText[] {
  return readdirSync(`${REPOSITORY_ROOT}${directory}`, { withFileTypes: true }).flatMap((entry) => {
    const path = `${directory}/${entry.name}`
    if (SKIPPED.test(path)) return []
    if (entry.isDirectory()) return readFiles(path)
    return entry.isFile() ? [{ path, text: readText(`${REPOSITORY_ROOT}${path}`) }] : []
  })
}

/** Returns an empty string for binary fixtures, so that only their names are checked. */
function readText(path: string): string {
  const text = readFileSync(path, 'utf8')
  return text.includes('\0') ? '' : text
}
