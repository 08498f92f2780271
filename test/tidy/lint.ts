// Runs the linters with this repository's configuration on planted files.
import { spawnSync } from 'node:child_process'
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative, resolve } from 'node:path'
import { REPOSITORY_ROOT } from './real-tree.ts'

interface Report {
  readonly diagnostics: readonly {
    readonly code: string
    readonly labels: readonly { readonly span: { readonly line: number } }[]
  }[]
}

/** Lints `text` as a file in src. Returns `line rule` per finding. */
export function oxlint(text: string): readonly string[] {
  const { output } = run('oxlint/bin/oxlint', ['--format=json', 'src'], [['src/planted.ts', text]])
  const { diagnostics } = JSON.parse(output) as Report
  return diagnostics.map(({ code, labels }) => `${labels[0]?.span.line} ${code}`).sort()
}

/** Returns `path rule` per finding. */
export function biome(files: Files): readonly string[] {
  const { root, output } = run(
    '@biomejs/biome/bin/biome',
    ['lint', '--reporter=github', '--max-diagnostics=none', 'src', 'test'],
    files,
  )
  return [...output.matchAll(/title=lint\/\w+\/(\w+),file=([^,]+)/g)]
    .map(
      ([, rule, path]) =>
        `${relative(root, resolve(root, decodeURIComponent(path!))).replaceAll('\\', '/')} ${rule}`,
    )
    .sort()
}

type Files = readonly (readonly [path: string, text: string, ...unknown[]])[]

function run(program: string, args: readonly string[], files: Files): { root: string; output: string } {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'vltava-lint-')))
  try {
    for (const name of ['.oxlintrc.json', 'biome.json', 'tsconfig.json', 'package.json'])
      copyFileSync(join(REPOSITORY_ROOT, name), join(root, name))
    symlinkSync(join(REPOSITORY_ROOT, 'node_modules'), join(root, 'node_modules'), 'junction')
    for (const [path, text] of files) {
      mkdirSync(dirname(join(root, path)), { recursive: true })
      writeFileSync(join(root, path), text)
    }
    const command = [join(REPOSITORY_ROOT, 'node_modules', program), ...args]
    const { error, stdout } = spawnSync(process.execPath, command, { cwd: root, encoding: 'utf8' })
    if (error !== undefined) throw error
    return { root, output: stdout }
  } finally {
    rmSync(root, { recursive: true, force: true })
  }
}
