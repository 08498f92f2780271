// The part of `try-package.mjs` that tries the installed package with TypeScript, bundlers and Jest.
import { execFileSync } from 'node:child_process'
import { copyFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { build } from 'rolldown'
import { npm } from './npm.mjs'

/** The oldest versions of TypeScript that docs/start/installation.md promises, with the flags that they need. */
const OLDEST_COMPILERS = [
  { version: '5.4', flags: [] },
  { version: '5.0', flags: ['--skipLibCheck'] },
]

const TOOLS = [
  'esbuild@0.28',
  'webpack@5',
  'jest@30',
  'jest-environment-jsdom@30',
  'typescript@6',
  ...OLDEST_COMPILERS.map(({ version }) => `typescript-${version}@npm:typescript@${version}`),
  '@types/node@20',
  'zod@4',
  'pino@10',
]

/** webpack warns about the optional peer dependencies of ws in every bundle (docs/reference/client-environments.md). */
const WS_OPTIONAL_PEERS = {
  module: /node_modules[\\/]ws[\\/]/,
  message: /Can't resolve '(bufferutil|utf-8-validate)'/,
}

/** @param {string} project */
export function installTools(project) {
  const args = ['install', '--no-audit', '--no-fund', '--ignore-scripts', '--save-dev', ...TOOLS]
  npm(args, { cwd: project })
}

/**
 * Bundles main-job.mjs, minified, with each bundler and in each format. Any other warning is a failure.
 * @param {string} project
 * @param {string} target a directory from which no node_modules can be found
 * @returns the paths of the bundles
 */
export async function bundleMainJob(project, target) {
  const require = createRequire(join(project, 'package.json'))
  const entry = join(project, 'main-job.mjs')
  const bundles = []
  for (const format of /** @type {const} */ (['cjs', 'esm'])) {
    const extension = format === 'cjs' ? 'cjs' : 'mjs'
    const [byEsbuild, byWebpack, byRolldown] = [
      `esbuild.${extension}`,
      `webpack.${extension}`,
      `rolldown.${extension}`,
    ]
    const { warnings } = await require('esbuild').build({
      entryPoints: [entry],
      bundle: true,
      platform: 'node',
      format,
      minify: true,
      outfile: join(target, byEsbuild),
    })
    if (warnings.length > 0) throw new Error(`esbuild warns: ${warnings[0].text}`)
    const stats = await promisify(require('webpack'))({
      mode: 'production',
      target: 'node20',
      entry,
      ignoreWarnings: [WS_OPTIONAL_PEERS],
      experiments: { outputModule: format === 'esm' },
      output: { path: target, filename: byWebpack, module: format === 'esm' },
    })
    if (stats.hasErrors() || stats.hasWarnings()) throw new Error(stats.toString('errors-warnings'))
    await build({
      input: entry,
      platform: 'node',
      output: { format, minify: true, file: join(target, byRolldown) },
    })
    bundles.push(...[byEsbuild, byWebpack, byRolldown].map((name) => join(target, name)))
  }
  return bundles
}

/**
 * Compiles typed-job.ts against the installed package, and checks the package's declarations too.
 * @param {string} project
 * @returns the path of the compiled program
 */
export function compileTypedJob(project) {
  copyFileSync(new URL('user-programs/typed-job.ts', import.meta.url), join(project, 'typed-job.ts'))
  const options = ['--strict', '--target', 'es2022', '--module', 'nodenext', '--types', 'node']
  execFileSync(process.execPath, ['node_modules/typescript/bin/tsc', ...options, 'typed-job.ts'], {
    cwd: project,
    stdio: 'inherit',
  })
  return join(project, 'typed-job.js')
}

/** @param {string} project */
export function checkOldestCompilers(project) {
  copyFileSync(new URL('user-programs/oldest-types.ts', import.meta.url), join(project, 'oldest-types.ts'))
  const options = ['--noEmit', '--strict', '--target', 'es2022', '--module', 'nodenext', '--types', 'node']
  for (const { version, flags } of OLDEST_COMPILERS) {
    const args = [`node_modules/typescript-${version}/bin/tsc`, ...options, ...flags, 'oldest-types.ts']
    execFileSync(process.execPath, args, { cwd: project, stdio: 'inherit' })
    console.log(`TypeScript ${version} accepts the declarations`)
  }
}

/**
 * Runs Jest with the flag that docs/guides/testing.md names, in the node and jsdom environments.
 * @param {string} project
 */
export function runJest(project) {
  copyFileSync(new URL('user-programs/runner-job.mjs', import.meta.url), join(project, 'runner-job.test.js'))
  for (const testEnvironment of ['node', 'jsdom']) {
    const config = JSON.stringify({ transform: {}, testEnvironment, fakeTimers: { enableGlobally: true } })
    const args = ['--experimental-vm-modules', 'node_modules/jest/bin/jest.js', '--config', config]
    execFileSync(process.execPath, args, { cwd: project, stdio: 'inherit' })
  }
}
