// What `npm run test:all` says before it runs anything.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'

it.each([
  ['mutant', 2, /no part "mutant".*Parts: .*mutants/s],
  ['--landing mutants', 2, /no part "mutants" in \.ci\/run/],
  ['--fast', 2, /Unknown option '--fast'/],
  ['end-to-end', 1, /need go, minio\..*sudo apt-get .* golang-go\n.*micromamba create .* minio-server/s],
  ['--landing clients', 1, /need kcat\./],
  ['--tools-only simulation', 0, /^$/],
])('test:all %s, on a machine without programs -> exit %i', (args, status, message) => {
  const empty = mkdtempSync(join(tmpdir(), 'vltava-no-tools-'))
  onTestFinished(() => rmSync(empty, { recursive: true }))
  const ended = spawnSync(process.execPath, ['scripts/test-all.mjs', ...args.split(' ')], {
    env: { PATH: empty, HOME: empty },
    encoding: 'utf8',
  })
  expect([ended.status, ended.stderr]).toEqual([status, expect.stringMatching(message)])
})
