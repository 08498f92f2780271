// An earlier release, built from the history of this repository, to run beside the present one.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const CHECKOUT = fileURLToPath(new URL('../..', import.meta.url))
/** Inside of the checkout, so that the packages of this one are found. */
const BUILDS = join(CHECKOUT, '.vltava', 'releases')
const PARTS = ['bin', 'src', 'package.json', 'tsconfig.json', 'tsconfig.build.json']

/** Whether the history here reaches back to a commit: a shallow clone and an archive of the sources lack it. */
export function hasCommit(commit: string): boolean {
  return run('git', ['cat-file', '-e', `${commit}^{commit}`]).status === 0
}

/**
 * The directory of a release with its `dist`. The first call builds it, the others find it.
 * @throws Error with what git or the compiler said
 */
export function buildRelease(commit: string): string {
  const path = join(BUILDS, commit)
  if (existsSync(path)) return path
  mkdirSync(BUILDS, { recursive: true })
  const unfinished = mkdtempSync(`${path}-`)
  const archive = join(unfinished, 'archive.tar')
  succeed('git', ['archive', '--output', archive, commit, ...PARTS])
  succeed('tar', ['-xf', archive, '-C', unfinished])
  const compiler = join(CHECKOUT, 'node_modules', 'typescript-native', 'bin', 'tsc')
  // Its types were checked when it was released.
  succeed(process.execPath, [
    compiler,
    '-p',
    join(unfinished, 'tsconfig.build.json'),
    '--noCheck',
    '--declaration',
    'false',
  ])
  // From 0.2.0 on the launcher loads a bundle, which only saves startup time.
  mkdirSync(join(unfinished, 'dist', 'commands'), { recursive: true })
  writeFileSync(join(unfinished, 'dist', 'commands', 'main.js'), "export * from '../cli/main.js'\n")
  try {
    renameSync(unfinished, path)
  } catch (error) {
    // Another process was faster.
    if (!existsSync(path)) throw error
    rmSync(unfinished, { recursive: true })
  }
  return path
}

function succeed(command: string, args: readonly string[]): void {
  const { status, error, stdout, stderr } = run(command, args)
  if (status !== 0) throw new Error(`${command} ${args.join(' ')} failed: ${error ?? `${stdout}${stderr}`}`)
}

function run(command: string, args: readonly string[]) {
  return spawnSync(command, args, { cwd: CHECKOUT, encoding: 'utf8' })
}
