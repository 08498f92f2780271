// Rewrites every generated file, or with --check fails if one is stale. Apart from the codecs, they are written by the tests that
// verify them. Those tests are found by their calls, so that there is no list to keep.
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

process.chdir(fileURLToPath(new URL('..', import.meta.url)))
const isCheck = process.argv.includes('--check')

function run(...args) {
  const env = { ...process.env, UPDATE_DOCS: isCheck ? '' : '1' }
  if (spawnSync(process.execPath, args, { stdio: 'inherit', env }).status === 0) return
  if (isCheck) console.error('\nA generated file may be stale. Run "npm run generate", and review the diff.')
  process.exit(1)
}

const generators = readdirSync('test', { recursive: true })
  .map((path) => `test/${path.replaceAll('\\', '/')}`)
  .filter((path) => path.endsWith('.test.ts') && /\bexpectGenerated\w*\(/.test(readFileSync(path, 'utf8')))

// First, because the tests import the codecs.
run('scripts/write-codecs.mjs', ...(isCheck ? ['--check'] : []))
run('node_modules/vitest/vitest.mjs', 'run', ...generators)
