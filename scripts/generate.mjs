// Rewrites every generated file, or with --check fails if one is stale. Apart from the codecs and the WebAssembly, they are written
// by the tests that verify them.
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { GENERATOR_TESTS } from './generator-tests.mjs'

process.chdir(fileURLToPath(new URL('..', import.meta.url)))
const isCheck = process.argv.includes('--check')

/** @param {string[]} args */
function run(...args) {
  const env = { ...process.env, UPDATE_DOCS: isCheck ? '' : '1' }
  if (spawnSync(process.execPath, args, { stdio: 'inherit', env }).status === 0) return
  if (isCheck) console.error('\nA generated file may be stale. Run "npm run generate", and review the diff.')
  process.exit(1)
}

// First, because the tests import the codecs.
run('scripts/write-codecs.mjs', ...(isCheck ? ['--check'] : []))
run('scripts/write-wasm.mjs', ...(isCheck ? ['--check'] : []))
run('node_modules/vitest/vitest.mjs', 'run', ...GENERATOR_TESTS.map((path) => `test/${path}`))
