// Compiles and runs the example projects, with the repository's packages in place of an `npm install`.
import { cpSync } from 'node:fs'
import { basename, join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { startCluster } from '../../../src/testing/index.ts'
import { REPOSITORY_ROOT } from '../../tidy/real-tree.ts'
import { readDocument } from '../documents.ts'
import { NodeProcess } from './program.ts'
import { makeProject } from './project.ts'

const TSC = join(REPOSITORY_ROOT, 'node_modules/typescript-native/bin/tsc')
const VITEST = join(REPOSITORY_ROOT, 'node_modules/vitest/vitest.mjs')
const ADDRESS = /http:\S+(?=\n)/

function dependenciesOf(manifestPath: string): Readonly<Record<string, string>> {
  const manifest = JSON.parse(readDocument(manifestPath)) as Record<string, Record<string, string>>
  return { ...manifest['dependencies'], ...manifest['devDependencies'] }
}

/** Copies the example, links the packages that it declares, and runs its compiler. */
async function build(name: string): Promise<string> {
  const declared = dependenciesOf(`examples/${name}/package.json`)
  // The test shows that the example works only if it asks for the versions that are linked.
  expect({ ...dependenciesOf('package.json'), vltava: 'file:../..' }).toMatchObject(declared)
  const project = makeProject(Object.keys(declared))
  cpSync(join(REPOSITORY_ROOT, 'examples', name), project, {
    recursive: true,
    filter: (path) => !['node_modules', 'dist', '.vltava'].includes(basename(path)),
  })
  await new NodeProcess([TSC], project).succeeded()
  return project
}

describe('the examples', () => {
  it('web-service: validates, charges once, retries, keeps dead letters, reports health and shuts down', async () => {
    const project = await build('web-service')
    const cluster = await startCluster({ brokers: 1, sockets: true })
    onTestFinished(() => cluster.stop())
    const env = { VLTAVA_BOOTSTRAP: cluster.bootstrap, PORT: '0' }
    const server = new NodeProcess(['dist/server.js'], project, env)
    const worker = new NodeProcess(['dist/worker.js'], project, env)
    const url = await server.printed(ADDRESS)
    const post = async (body: string, path = '/orders') => {
      const response = await fetch(`${url}${path}`, { method: 'POST', body })
      return { status: response.status, text: await response.text() }
    }

    const bodies = readDocument('examples/web-service/README.md').match(/(?<= -d ').*(?=')/g)!
    const responses = []
    for (const body of [bodies[0], ...bodies]) responses.push(await post(body))
    expect(responses.map(({ status }) => status)).toEqual([202, 202, 400, 202, 202, 202])
    expect(responses[2]!.text).toContain('cents')
    expect(await post('no JSON')).toMatchObject({ status: 400 })
    expect(await post('x'.repeat(10_001))).toMatchObject({ status: 413 })
    expect(await post(bodies[0], '/other')).toMatchObject({ status: 404 })

    await worker.printed(/timed out -> retry[\s\S]*charged flaky 700 cents for o-3/)
    await worker.printed(/negative amount -> dead-letter/)
    expect(await post(bodies.at(-1)!, '/orders?wait')).toMatchObject({ status: 200 })
    expect((await fetch(`${await worker.printed(ADDRESS)}/health`)).status).toBe(200)

    expect(await server.terminate()).toMatchObject({ code: 0, stderr: '' })
    const { code, stdout } = await worker.terminate()
    expect(code).toBe(0)
    expect(stdout.match(/charged ada.*/g)).toEqual(['charged ada 1250 cents for o-1'])
    const client = cluster.client()
    expect(await client.admin.groups.describe('billing')).toMatchObject({ lag: 0, members: [] })
    expect((await client.read({ topic: 'dlq.orders.billing' })).records).toHaveLength(1)
  })

  it('job-queue: its tests pass, and its program retries, shuts down and keeps the delayed job', async () => {
    const project = await build('job-queue')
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
    const project = await build('broker-failure-test')
    const stdout = await new NodeProcess([VITEST, 'run'], project, { NO_COLOR: '1' }).succeeded()
    expect(stdout).toMatch(/Tests +1 passed/)
  })
})
