// An earlier release, built from the history of this repository, to run beside the present one.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { isAbsolute, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'

/** The commit of 0.6.0. */
export const LAST_RELEASE = 'bae08e2e949e871587e9cf807b6af2e4e612d8e3'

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
export async function buildRelease(commit: string): Promise<string> {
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
  await bundleCommands(join(unfinished, 'dist'))
  try {
    renameSync(unfinished, path)
  } catch (error) {
    // Another process was faster.
    if (!existsSync(path)) throw error
    rmSync(unfinished, { recursive: true })
  }
  return path
}

/** The tests start dozens of nodes, and without a bundle each would spend seconds on loading its modules. */
async function bundleCommands(dist: string): Promise<void> {
  const entry = join(dist, 'cli', 'main.js')
  await build({
    input: entry,
    platform: 'node',
    external: (id) => !id.startsWith('.') && !isAbsolute(id),
    output: { dir: join(dist, 'commands') },
  })
}

function succeed(command: string, args: readonly string[]): void {
  const { status, error, stdout, stderr } = run(command, args)
  if (status !== 0) throw new Error(`${command} ${args.join(' ')} failed: ${error ?? `${stdout}${stderr}`}`)
}

function run(command: string, args: readonly string[]) {
  return spawnSync(command, args, { cwd: CHECKOUT, encoding: 'utf8' })
}
