// Packs the existing build and checks the tarball with publint and attw (Are the Types Wrong?). Run it with `npm run lint:package`.
import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { npm } from './npm.mjs'

if (!existsSync('dist/commands/main.js')) throw new Error('There is no build; run "npm run build" first.')

const env = { ...process.env, VLTAVA_SKIP_BUILD: '1' }
/** @param {string[]} command */
const run = (...command) => npm(['exec', '--no', '--', ...command], { env })
const directory = mkdtempSync(join(tmpdir(), 'vltava-lint-'))
try {
  npm(['pack', '--silent', '--pack-destination', directory], { env })
  const tarball = join(directory, ...readdirSync(directory))
  run('publint', 'run', tarball, '--strict')
  // The package has only ES modules, and subpath exports, which the node10 resolution does not support.
  run('attw', tarball, '--profile', 'esm-only', '--no-definitely-typed')
} finally {
  rmSync(directory, { recursive: true, force: true })
}
