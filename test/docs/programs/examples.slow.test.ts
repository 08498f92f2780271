// Compiles and runs the example projects, with the repository's packages in place of an `npm install`.
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { REPOSITORY_ROOT } from '../../tidy/real-tree.ts'
import { buildExample } from './example-project.ts'
import { NodeProcess } from './program.ts'

const VITEST = join(REPOSITORY_ROOT, 'node_modules/vitest/vitest.mjs')

describe('the examples', () => {
  it('job-queue: its tests pass, and its program retries, shuts down and keeps the delayed job', async () => {
    const project = await buildExample('job-queue')
    const first = new NodeProcess(['dist/src/main.js', 'ada@example.com'], project)
    await first.printed(/sent "Welcome" to ada/)
    const { code, stdout, stderr } = await first.terminate()
    expect(code).toBe(0)
    expect(stderr).toContain('the mail server is busy')

    expect(await new NodeProcess([VITEST, 'run'], project, { NO_COLOR: '1' }).succeeded()).toMatch(
      /Tests +2 passed/,
    )

    // On a very slow machine, the job came due during the first run.
    if (stdout.includes('trial')) return
    const second = new NodeProcess(['dist/src/main.js'], project)
    await second.printed(/sent .*\n/)
    expect(await second.terminate()).toMatchObject({
      code: 0,
      stdout: 'sent "Your trial has ended" to ada@example.com\n',
    })
  })

  it('broker-failure-test: its test passes', async () => {
    const project = await buildExample('broker-failure-test')
    const stdout = await new NodeProcess([VITEST, 'run'], project, { NO_COLOR: '1' }).succeeded()
    expect(stdout).toMatch(/Tests +1 passed/)
  })
})
