// Installs the package into empty projects as users do, from a tarball and from a git URL, starts a broker, and produces and consumes
// with the CLI and the client. Runs on this Node and on the runtimes in the arguments: `node scripts/try-package.mjs 22 24 bun`.
// `deno` and `workerd` run the client and the HTTP handler of the tarball.
// Both are also installed with pnpm. The tarball is bundled, used from TypeScript, and tested under Jest.
// With --tarball-only, it installs only the tarball, with npm and for this Node.
import { deepStrictEqual, ok } from 'node:assert'
import { execFileSync, spawn } from 'node:child_process'
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { npm } from './npm.mjs'
import { bundleMainJob, checkOldestCompilers, compileTypedJob, installTools, runJest } from './toolchains.mjs'
import { tryWebRuntimes, WEB_RUNTIMES } from './web-runtimes.mjs'

const checkout = fileURLToPath(new URL('..', import.meta.url))
const work = mkdtempSync(join(tmpdir(), 'vltava-package-'))
const READY_TIMEOUT_MS = 60_000
const THIS_NODE = { name: 'node', program: process.execPath }

/** @typedef {{ name: string, program: string }} Runtime */

/**
 * Runs a program to completion and returns its stdout.
 * @param {string} command
 * @param {string[]} args
 * @param {{ cwd?: string, input?: string }} options
 */
function run(command, args, options = {}) {
  /** @type {import('node:child_process').ExecFileSyncOptionsWithStringEncoding} */
  const all = { encoding: 'utf8', stdio: ['pipe', 'pipe', 'inherit'], ...options }
  return command === 'npm' ? npm(args, all) : execFileSync(command, args, all)
}

/**
 * @param {string} source
 * @param {string} cwd
 */
function installWithNpm(source, cwd) {
  run('npm', ['install', '--no-audit', '--no-fund', source], { cwd })
  // Audits read the lock file, so it must name the bundled msgpackr; and `npm ci` must accept it.
  const { packages } = JSON.parse(readFileSync(join(cwd, 'package-lock.json'), 'utf8'))
  const msgpackr = Object.keys(packages).filter((path) => path.includes('msgpackr'))
  deepStrictEqual(msgpackr, ['node_modules/vltava/node_modules/msgpackr'])
  run('npm', ['ci', '--dry-run', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd })
}

/**
 * Fails if any package has an install script.
 * @param {string} source
 * @param {string} cwd
 */
function installWithPnpm(source, cwd) {
  run('npm', ['exec', '--yes', '--', 'pnpm@10', 'add', '--config.strict-dep-builds=true', source], { cwd })
}

/**
 * Follows docs/reference/platforms.md: pnpm builds a git dependency only if the project allows that commit.
 * @param {string} gitUrl
 * @param {string} cwd
 */
function installFromGitWithPnpm(gitUrl, cwd) {
  const source = `${gitUrl}#${run('git', ['rev-parse', 'HEAD'], { cwd: checkout }).trim()}`
  writeFileSync(join(cwd, 'pnpm-workspace.yaml'), `onlyBuiltDependencies:\n  - "vltava@${source}"\n`)
  installWithPnpm(source, cwd)
}

/** Runs the README's install command, unchanged, in a fresh clone. */
function projectFromReadme() {
  const clone = join(work, 'a clone')
  run('git', ['clone', '--quiet', checkout, clone])
  const command = /^npm install .*/m.exec(readFileSync(join(clone, 'README.md'), 'utf8'))?.[0]
  ok(command, 'the README has no install command')
  run(process.platform === 'win32' ? 'powershell' : 'sh', ['-c', command], { cwd: clone })
  const directory = join(work, 'my-app')
  copyFileSync(join(checkout, 'scripts/user-programs/main-job.mjs'), join(directory, 'main-job.mjs'))
  return directory
}

/**
 * Creates an empty project and installs the package into it.
 * @param {string} name
 * @param {string} source
 */
function projectWith(name, source, install = installWithNpm) {
  const directory = join(work, name)
  mkdirSync(directory)
  writeFileSync(join(directory, 'package.json'), JSON.stringify({ name, version: '1.0.0', type: 'module' }))
  install(source, directory)
  copyFileSync(join(checkout, 'scripts/user-programs/main-job.mjs'), join(directory, 'main-job.mjs'))
  return directory
}

/** @returns {Promise<number>} */
function freePort() {
  return new Promise((resolve) => {
    const server = createServer().listen(0, '127.0.0.1', () => {
      const { port } = /** @type {import('node:net').AddressInfo} */ (server.address())
      server.close(() => resolve(port))
    })
  })
}

/**
 * The path of another version of Node, or of Bun. A broker needs the path, since npx may swallow its SIGTERM.
 * @param {string} name
 */
function programOf(name) {
  const [spec, command] = name === 'bun' ? ['bun@1', 'bun'] : [`node@${name}`, 'node']
  return run('npm', ['exec', '--yes', '--package', spec, '--', command, '-p', 'process.execPath'], {
    cwd: work,
  }).trim()
}

/**
 * @param {number} port
 * @param {import('node:child_process').ChildProcess} broker
 */
async function whenReady(port, broker) {
  const deadlineMs = performance.now() + READY_TIMEOUT_MS
  while (performance.now() < deadlineMs && broker.exitCode === null) {
    const answer = await fetch(`http://127.0.0.1:${port}/readyz`).catch(() => null)
    if (answer?.ok === true) return
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
  throw new Error('the installed broker did not get ready')
}

/**
 * Runs main-job.mjs, its bundles, the typed job and the CLI against a new broker, on one runtime. Bun runs only the client.
 * @param {string} directory
 * @param {Runtime} runtime
 * @param {{ bundles?: string[], typedJob?: string | null }} programs
 */
async function mainJob(directory, { name, program }, { bundles = [], typedJob = null } = {}) {
  const launcher = join(directory, 'node_modules/vltava/bin/vltava.cjs')
  const port = await freePort()
  const serving = [
    'serve',
    '--data-dir',
    join(directory, `data-${name}`),
    '--port',
    String(port),
    '--log-level',
    'warn',
  ]
  const broker = spawn(name === 'bun' ? process.execPath : program, [launcher, ...serving], {
    stdio: 'inherit',
  })
  const ended = new Promise((resolve) => broker.once('exit', resolve))
  try {
    await whenReady(port, broker)
    const said = run(program, ['main-job.mjs', `127.0.0.1:${port}`, `topic-${name}`], {
      cwd: directory,
    })
    if (!said.includes('the main job is done')) throw new Error(`on ${name} the client said: ${said}`)
    console.log(`${directory.slice(work.length + 1)}, ${name}: the main job is done`)
    if (typedJob !== null) {
      const output = run(program, [typedJob, `127.0.0.1:${port}`])
      if (!output.includes('the typed job is done'))
        throw new Error(`on ${name} the typed job said: ${output}`)
      console.log(`${name}: the typed job is done`)
    }
    if (name === 'bun') return
    for (const bundle of bundles) {
      const output = run(program, [bundle, `127.0.0.1:${port}`, basename(bundle)])
      if (!output.includes('the main job is done')) throw new Error(`on ${name} ${bundle} said: ${output}`)
    }
    /** @type {(args: string[], input: string) => string} */
    const command = (args, input) =>
      run(program, [launcher, ...args, '-b', `127.0.0.1:${port}`], { cwd: directory, input })
    command(['produce', `topic-${name}`], 'by the command\n')
    const read = command(['consume', `topic-${name}`, '--exit-at-end'], '')
    if (read !== 'by the client\nby the command\n') throw new Error(`on ${name} consume printed ${read}`)
  } finally {
    broker.kill('SIGTERM')
    // On Windows, that signal kills the broker.
    if ((await ended) !== 0 && process.platform !== 'win32') process.exitCode = 1
  }
}

/** @param {string} packed */
async function tryEveryInstall(packed) {
  const names = process.argv.slice(2)
  const runtimes = [
    THIS_NODE,
    ...names.filter((name) => !(name in WEB_RUNTIMES)).map((name) => ({ name, program: programOf(name) })),
  ]
  const gitUrl = `git+${pathToFileURL(checkout).href.replace(/\/$/, '')}`
  const [fromPack, fromGit] = [projectWith('packed', packed), projectWith('by-git-url', gitUrl)]
  // Use a separate project, because the tools bring packages that could hide a missing dependency.
  const withTools = join(work, 'with-tools')
  cpSync(fromPack, withTools, { recursive: true, verbatimSymlinks: true })
  installTools(withTools)
  const bundles = await bundleMainJob(withTools, join(work, 'bundles'))
  const typedJob = compileTypedJob(withTools)
  checkOldestCompilers(withTools)
  for (const runtime of runtimes) {
    await mainJob(fromPack, runtime, { bundles, typedJob })
    await mainJob(fromGit, runtime)
  }
  await tryWebRuntimes(fromPack, join(work, 'web-runtimes'), names)
  await mainJob(projectFromReadme(), THIS_NODE)
  await mainJob(projectWith('by-pnpm', packed, installWithPnpm), THIS_NODE)
  await mainJob(projectWith('by-pnpm-from-git', gitUrl, installFromGitWithPnpm), THIS_NODE)
  runJest(withTools)
}

try {
  run('npm', ['pack', '--silent', '--pack-destination', work], { cwd: checkout })
  // The variable applies only to the checkout. The clones of the git installs have no build yet.
  delete process.env['VLTAVA_SKIP_BUILD']
  const packed = join(work, ...readdirSync(work).filter((name) => name.endsWith('.tgz')))
  if (process.argv.includes('--tarball-only')) await mainJob(projectWith('packed', packed), THIS_NODE)
  else await tryEveryInstall(packed)
} finally {
  rmSync(work, { recursive: true, force: true })
}
