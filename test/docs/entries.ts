// The entry points of the package, and the source file behind each.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'

interface Manifest {
  readonly name: string
  readonly exports: Readonly<Record<string, string | { readonly default: string }>>
  readonly files: readonly string[]
  readonly scripts: Readonly<Record<string, string>>
}

export const MANIFEST = JSON.parse(readFileSync(join(REPOSITORY_ROOT, 'package.json'), 'utf8')) as Manifest

/** From the name that a program imports, such as `vltava/client`, to the absolute path of its source for Node. */
export const ENTRIES: ReadonlyMap<string, string> = new Map(
  Object.entries(MANIFEST.exports).flatMap(([subpath, target]) => {
    if (typeof target === 'string') return []
    const source = target.default.replace(/^\.\/dist\/(.*)\.js$/, 'src/$1.ts')
    return [[`${MANIFEST.name}${subpath.slice(1)}`, join(REPOSITORY_ROOT, source)] as const]
  }),
)
