// Queue workers in processes of their own, which can really die or block. They run the build.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { text } from '../../../src/index.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'

let cluster: TestCluster

beforeAll(async () => {
  cluster = await startCluster({ brokers: 1, sockets: true })
})

afterAll(() => cluster.stop())

/** Creates a topic with one record, and starts a process that calls `work` with these arguments. */
async function startWorker(topic: string, handlerAndOptions: string) {
  const jobs = cluster.client().topic(topic, { value: text() })
  await jobs.create({ queue: true })
  await jobs.send('job')
  const program = `
    import { createClient, text } from '${new URL('../../../dist/index.js', import.meta.url).href}'
    const client = createClient({ bootstrap: '${cluster.bootstrap}' })
    await client.topic('${topic}', { value: text() }).work('${topic}', ${handlerAndOptions}).done
    await client.close()`
  const child = spawn(process.execPath, ['--input-type=module', '--eval', program])
  onTestFinished(() => void child.kill('SIGKILL'))
  return { jobs, child }
}

it('kill -9 of a worker -> its record is delivered again without waiting for the lock to expire', async () => {
  const { jobs, child } = await startWorker(
    'killed',
    `() => new Promise(() => console.log('started')), { lockDuration: '1h' }`,
  )
  await once(createInterface(child.stdout), 'line')
  const attempts: number[] = []
  const successor = jobs.work('killed', ({ attempt }) => attempts.push(attempt), {
    lockDuration: '1h',
    limit: 1,
  })
  await successor.ready()
  child.kill('SIGKILL')
  await successor.done
  expect(attempts).toEqual([2])
})

it('Q-29: a handler blocks for two lock times -> one warning that names the cause, and the worker goes on', async () => {
  const handler = `({ attempt }) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, attempt === 1 ? 4000 : 0)`
  const options = `{ lockDuration: '2s', limit: 2, onAcknowledged: ({ attempt, outcome }) => console.log(attempt, outcome) }`
  const { child } = await startWorker('blocked', `${handler}, ${options}`)
  const [stdout, stderr, [code]] = await Promise.all([
    child.stdout.toArray(),
    child.stderr.toArray(),
    once(child, 'close'),
  ])
  expect([code, stdout.join('')]).toEqual([0, '1 refused\n2 confirmed\n'])
  expect(stderr.join('').trim().split('\n')).toEqual([
    expect.stringMatching(/lock-lost.*the event loop was blocked/),
  ])
})
