// Projects for browsers that depend on the built package, as a user's would. `npm run build` comes first.
import { mkdirSync, mkdtempSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { build, type Rolldown } from 'vite'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'

/** A temporary directory whose node_modules link to this checkout and to its Vite. The caller removes it. */
export function createPageProject(): string {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'vltava-page-')))
  mkdirSync(join(root, 'node_modules'))
  symlinkSync(REPOSITORY_ROOT, join(root, 'node_modules/vltava'))
  symlinkSync(join(REPOSITORY_ROOT, 'node_modules/vite'), join(root, 'node_modules/vite'))
  return root
}

/** Builds a page with this script, using Vite's defaults. Returns the files without writing them. */
export async function buildPage(root: string, script: string): Promise<Rolldown.RolldownOutput['output']> {
  writeFileSync(join(root, 'main.js'), script)
  const html = '<!doctype html><link rel="icon" href="data:,"><script type="module" src="/main.js"></script>'
  writeFileSync(join(root, 'index.html'), html)
  const result = await build({ root, configFile: false, logLevel: 'error', build: { write: false } })
  return (result as Rolldown.RolldownOutput).output
}
