// vltava/testing under the conditions that test runners create. `npm run try-package` runs the real Jest.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { createClient } from '../../src/index.ts'
import { simulate, startCluster } from '../../src/testing/index.ts'
import { REPOSITORY_ROOT, readRealTree } from '../tidy/real-tree.ts'
import { globalReferences } from '../tidy/source-tree.ts'

/** Runs a module in a process of its own, with the built package. */
async function outputOf(program: string): Promise<string> {
  const args = ['--no-warnings', '--input-type=module', '-e', program]
  const options = { cwd: REPOSITORY_ROOT, timeout: 120_000, killSignal: 'SIGKILL' } as const
  return (await promisify(execFile)(process.execPath, args, options)).stdout
}

afterEach(() => vi.useRealTimers())

describe('vltava/testing: fake timers', () => {
  it('all timers faked -> a cluster with sockets serves a client that lingers, and a simulation ends', async () => {
    vi.useFakeTimers()
    const cluster = await startCluster({ brokers: 1, sockets: true })
    const client = createClient({ bootstrap: cluster.bootstrap })
    try {
      await client.admin.createTopic({ name: 'orders' })
      const receipt = await client.producer({ lingerMs: 5 }).send({ topic: 'orders', value: 'first' })
      expect(receipt.offset).toBe(0)
    } finally {
      await client.close()
      await cluster.stop()
    }
    const { virtualMs } = await simulate({ seed: 1, brokers: 1 }, (sim) => sim.sleep(1_000))
    expect(virtualMs).toBeGreaterThan(1_000)
    expect(vi.getTimerCount()).toBe(0)
  })

  it('mocks of node:test that were on before the import -> an error with the reason, and a cluster after their reset', async () => {
    const output = await outputOf(`
      import { mock } from 'node:test'
      mock.timers.enable()
      const { startCluster } = await import('vltava/testing')
      await startCluster({ brokers: 1 }).catch((error) => console.log(error.message))
      mock.timers.reset()
      await (await startCluster({ brokers: 1 })).stop()
      console.log('works')`)
    expect(output).toMatch(/^startCluster: fake timers were enabled before Vltava was imported.*\nworks\n/)
  })

  it('the client and the transports -> use no global that Jest fakes', () => {
    const names = new Set(['queueMicrotask', 'setImmediate', 'setTimeout', 'setInterval'])
    const tree = readRealTree(['src'])
    const uses = [...tree.modules]
      .filter(([path]) => /^src\/(client|io\/net|broker|controller|io\/storage|security|kafka)\//.test(path))
      .flatMap(([path, module]) =>
        globalReferences({ tree, module, names, inTypes: false }).map(
          ({ text }) => `${path}: import ${text} from microtask.ts or node-clock.ts`,
        ),
      )
    expect(uses).toEqual([])
  })
})

describe('vltava/testing: a sandbox', () => {
  it('built-ins of another realm, and no TextEncoder or setImmediate -> records and users survive a restart', async () => {
    const output = await outputOf(`
      // A real sandbox leaves Node's own modules their globals. This one does not, so those that need them load first.
      import 'node:http'
      import { runInNewContext } from 'node:vm'
      Object.assign(globalThis, runInNewContext('({ Error, Uint8Array, ArrayBuffer, DataView })'))
      for (const name of ['TextEncoder', 'TextDecoder', 'setImmediate']) delete globalThis[name]
      const { startCluster } = await import('vltava/testing')
      const cluster = await startCluster({ brokers: 1, sockets: true, storage: 'directory', settings: { login: 'required' } })
      const client = cluster.client()
      await client.admin.users.create({ name: 'billing', password: 'a-long-password' })
      await client.admin.createTopic({ name: 'orders' })
      await client.producer().send({ topic: 'orders', key: new Uint8Array(1), value: Buffer.from('first') })
      await cluster.stopNode(1)
      await cluster.restart(1)
      const { records } = await client.read({ topic: 'orders', partition: 0, from: 0 })
      const users = await client.admin.users.list()
      console.log(Buffer.from(records[0].value).toString(), users[0].name)
      await cluster.stop()`)
    expect(output).toBe('first billing\n')
  })
})
