// Asks npm which files it would pack.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { npm } from '../../scripts/npm.mjs'
import { MANIFEST } from './entries.ts'

/**
 * Returns those of the paths that the package would hold. It packs empty stand-ins under the same `files` list, because some
 * versions of npm run the `prepare` script, and with it the build, even with `--ignore-scripts`.
 */
export function packedAmong(paths: readonly string[]): ReadonlySet<string> {
  const directory = mkdtempSync(join(tmpdir(), 'vltava-pack-'))
  try {
    for (const path of paths) {
      mkdirSync(dirname(join(directory, path)), { recursive: true })
      writeFileSync(join(directory, path), '')
    }
    const { name, files } = MANIFEST
    writeFileSync(join(directory, 'package.json'), JSON.stringify({ name, version: '0.0.0', files }))
    const output = npm(['pack', '--dry-run', '--json', '--no-update-notifier'], {
      cwd: directory,
      stdio: 'pipe',
    })
    const [packed] = Object.values(JSON.parse(output) as Record<string, { files: { path: string }[] }>)
    return new Set(packed!.files.map(({ path }) => path))
  } finally {
    rmSync(directory, { recursive: true })
  }
}
