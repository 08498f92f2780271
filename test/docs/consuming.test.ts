// Runs the examples of docs/guides/consuming.md as processes, which must also end by themselves.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { startCluster } from '../../src/testing/index.ts'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'
import { readDocument } from './documents.ts'
import { codeBlocks } from './markdown.ts'

const WORKER_LINES_MAX = 25
const TIMEOUT_MS = 120_000

it(
  'the guide to consuming: the worker retries and stops in order, and the loop goes on where it ended',
  async ({ signal, onTestFinished }) => {
    const [worker, loop, cursor] = codeBlocks(readDocument('docs/guides/consuming.md')).map(
      ({ text }) => text,
    )
    expect(worker!.split('\n').length).toBeLessThanOrEqual(WORKER_LINES_MAX)
    const cluster = await startCluster({ brokers: 1, sockets: true })
    onTestFinished(() => cluster.stop())
    const start = (text: string) => {
      const script = text.replace("'ws://127.0.0.1:7101'", JSON.stringify(cluster.bootstrap))
      expect(script).not.toBe(text)
      return promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], {
        cwd: REPOSITORY_ROOT,
        signal,
      })
    }
    const client = cluster.client()
    const producer = client.producer()
    for (const name of ['orders', 'orders-failed']) await client.admin.createTopic({ name })
    for (const value of ['{"id":1}', 'no JSON']) await producer.send({ topic: 'orders', value })

    const working = start(worker!)
    await Promise.race([
      working,
      client.consumer({ topic: 'orders-failed', from: 'beginning' }).batches().next(),
    ])
    working.child.kill('SIGTERM')
    expect((await working).stdout).toBe('billed 1\n')
    const successor = client.consumer({ group: 'billing', topics: ['orders'], from: 'beginning' })
    expect(await successor.positions()).toMatchObject([{ offset: 2 }])

    expect((await start(loop!)).stdout).toBe('archived 1 from offset 0\narchived 1 from offset 1\n')
    await producer.send({ topic: 'orders', value: '{"id":3}' })
    expect((await start(loop!)).stdout).toBe('archived 1 from offset 2\n')
    expect((await start(cursor!)).stdout).toBe('offset 1 is no JSON object\n')
  },
  TIMEOUT_MS,
)
