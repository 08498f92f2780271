// Runs the samples and examples of the last release against the current build, with that release's own tests of them.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import type { JsonTestResults } from 'vitest/reporters'
import { MANIFEST } from '../docs/entries.ts'
import { LAST_RELEASE } from '../end-to-end/released-build.ts'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'
import { CORRECTED_CLAIMS, REMOVED_EXPORTS } from './corrections.ts'
import { extractRelease } from './release-files.ts'

const VITEST = join(REPOSITORY_ROOT, 'node_modules/vitest/vitest.mjs')
const TESTS = ['test/docs/programs/', 'test/docs/samples.slow.test.ts']
/** A deadline against hangs. */
const TIMEOUT_MS = 900_000

/** The modules through which the release's tests call the product: the entry points, and the commands. */
const REDIRECTED = [
  ...Object.values(MANIFEST.exports).flatMap((target) => (typeof target === 'string' ? [] : target.default)),
  // The bundle that users run. The unbundled modules would have a second copy of each class of the client's chunks.
  './dist/commands/main.js',
]

/** The release's tests parse command lines with the table of commands, whose entries had a `usage` and took a terminal. */
const COMMANDS_MODULE = `import { COMMANDS as current } from ${JSON.stringify(join(REPOSITORY_ROOT, 'dist/cli/commands.js'))}
export const COMMANDS = current.map(({ name, summary, load }) => ({
  name,
  usage: name,
  summary,
  load: () => load().then((configure) => (command) => configure(command, () => () => {})),
}))`

/** The rest of the release's source stays, because its tests import helpers from it and read the examples in its comments. */
function redirectToCurrentBuild(release: string): void {
  for (const name of ['bin', 'dist']) {
    rmSync(join(release, name), { recursive: true, force: true })
    symlinkSync(join(REPOSITORY_ROOT, name), join(release, name), 'dir')
  }
  writeFileSync(join(release, 'src/cli/commands.ts'), COMMANDS_MODULE)
  for (const built of REDIRECTED) {
    const source = join(
      release,
      built.replace('/commands/', '/cli/').replace(/^\.\/dist\/(.*)\.js$/, 'src/$1.ts'),
    )
    if (!existsSync(source)) continue
    const comments = readFileSync(source, 'utf8').match(/^\/\*\*.*?\*\/$/gms) ?? []
    writeFileSync(
      source,
      [...comments, `export * from ${JSON.stringify(join(REPOSITORY_ROOT, built))}`].join('\n'),
    )
  }
}

/** One test compiles all samples, so listing it in corrections.ts for one example of a removed export would hide every other error. */
function expectErrorsOfRemovedExports(release: string): void {
  const removedImport = new RegExp(
    `^ \\* import \\{.*\\b(?:${Object.keys(REMOVED_EXPORTS).join('|')})\\b`,
    'gm',
  )
  if (Object.keys(REMOVED_EXPORTS).length === 0) return
  for (const name of readdirSync(join(release, 'src'), { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.ts')) continue
    const path = join(release, 'src', name)
    writeFileSync(path, readFileSync(path, 'utf8').replace(removedImport, ' * // @ts-expect-error\n$&'))
  }
}

async function runTests(release: string): Promise<JsonTestResults> {
  const report = join(release, 'report.json')
  const child = spawn(
    process.execPath,
    [VITEST, 'run', ...TESTS, '--reporter=json', `--outputFile=${report}`],
    { cwd: release, stdio: ['ignore', 'ignore', 'inherit'] },
  )
  onTestFinished(() => void child.kill())
  await once(child, 'close')
  return JSON.parse(readFileSync(report, 'utf8'))
}

it(
  'the samples and examples of the last release: with the current build -> compile, and do what that manual says',
  async () => {
    const release = extractRelease(process.env['COMPARED_RELEASE'] ?? LAST_RELEASE)
    redirectToCurrentBuild(release)
    expectErrorsOfRemovedExports(release)
    const { testResults, numPassedTests, numPendingTests } = await runTests(release)
    console.log(`${numPassedTests} tests of the release passed, and ${numPendingTests} were skipped`)
    // A file that could not be loaded, or whose hook failed, has a message of its own.
    expect(testResults.flatMap(({ name, message }) => (message === '' ? [] : `${name}: ${message}`))).toEqual(
      [],
    )
    const failed = testResults
      .flatMap(({ assertionResults }) => assertionResults)
      .filter(({ status }) => status === 'failed')
    const broken = failed.filter(({ fullName }) => !Object.hasOwn(CORRECTED_CLAIMS, fullName))
    expect(
      broken
        .map(({ fullName, failureMessages }) => `${fullName}\n${failureMessages?.join('\n')}`)
        .join('\n\n'),
    ).toBe('')
    const stale = Object.keys(CORRECTED_CLAIMS).filter(
      (name) => !failed.some(({ fullName }) => fullName === name),
    )
    expect(stale, 'these are listed in corrections.ts, but do not fail').toEqual([])
    expect(numPassedTests).toBeGreaterThan(0)
  },
  TIMEOUT_MS,
)
