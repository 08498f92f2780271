// The client in a bundle, away from node_modules. `npm run try-package` also runs the real esbuild and webpack.
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { build } from 'rolldown'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { startCluster, type TestCluster } from '../../src/testing/index.ts'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'

describe('the client in a bundle', () => {
  let cluster: TestCluster
  let directory: string

  beforeAll(async () => {
    cluster = await startCluster({ brokers: 1, sockets: true })
    directory = mkdtempSync(join(tmpdir(), 'vltava-bundle-'))
  })

  afterAll(async () => {
    await cluster.stop()
    rmSync(directory, { recursive: true })
  })

  // As in esbuild: CommonJS has no import.meta.url, and an ES module gets no require.
  it.each([
    ['cjs', 'service.cjs', { 'import.meta.url': 'undefined' }],
    ['esm', 'service.mjs', {}],
  ] as const)('%s -> writes and reads each compression', async (format, name, define) => {
    const file = join(directory, name)
    await build({
      input: join(REPOSITORY_ROOT, 'scripts/user-programs/main-job.mjs'),
      platform: 'node',
      transform: { define },
      output: { format, file, minify: true, polyfillRequire: false },
    })
    // webpack follows createRequire from this import, and fails on the native code that it finds.
    expect(readFileSync(file, 'utf8')).not.toMatch(/(?:from|require\()["'`](?:node:)?module["'`]/)
    const { stdout } = await promisify(execFile)(process.execPath, [file, cluster.bootstrap, format])
    expect(stdout).toBe('the main job is done\n')
  })
})
