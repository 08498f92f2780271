// Embedded brokers on one directory, each as pid 1 of its own pid namespace.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { expect, it, onTestFinished } from 'vitest'
import { SMALL_JOURNAL } from '../../src/testing/cluster/node-lifecycle.ts'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'

const CONTAINER = ['--user', '--map-root-user', '--pid', '--fork', '--kill-child', '--mount-proc']
const PROGRAM = `
  import { text } from 'vltava/client'
  import { startBroker } from 'vltava/server'
  const print = (...args) => {
    const event = /data-directory-in-use|lock-owner-probed/.exec(JSON.stringify(args))
    if (event !== null) console.log(event[0])
  }
  const log = { debug() {}, info: print, warn: print, error: print }
  try {
    const broker = await startBroker({ ...JSON.parse(process.argv[1]), log })
    const starts = broker.client().topic('starts', { value: text() })
    await starts.create({ ifNotExists: true })
    console.log('offset ' + (await starts.send('started')).offset)
  } catch (error) {
    console.log(error.message)
  }`

function startContainer(dataDir: string, lockTimeout = 0) {
  const options = JSON.stringify({ dataDir, lockTimeout, settings: SMALL_JOURNAL })
  const args = [...CONTAINER, process.execPath, '--input-type=module', '-e', PROGRAM, options]
  const child = spawn('unshare', args, { cwd: REPOSITORY_ROOT, stdio: ['ignore', 'pipe', 'inherit'] })
  const closed = once(child, 'close')
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  const kill = async (): Promise<void> => {
    child.kill('SIGKILL')
    await closed
  }
  onTestFinished(kill)
  return { kill, nextLine: async () => String((await lines.next()).value) }
}

it.runIf(spawnSync('unshare', [...CONTAINER, 'true']).status === 0)(
  'STO-22: a second container -> is refused or waits, and follows a killed one without the lease',
  async () => {
    const dataDir = mkdtempSync(join(tmpdir(), 'vltava-test-volume-'))
    onTestFinished(() => rmSync(dataDir, { recursive: true }))
    const first = startContainer(dataDir)
    expect(await first.nextLine()).toBe('offset 0')
    expect(await startContainer(dataDir).nextLine()).toContain('pid 1 of another container')
    const next = startContainer(dataDir, 60_000)
    expect(await next.nextLine()).toBe('data-directory-in-use')
    await first.kill()
    expect(await next.nextLine()).toBe('offset 1')
  },
)
