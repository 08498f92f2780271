// Executes the blocks of the runbooks for growing a cluster and for replacing a disk. This file stands in for systemd.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { freePorts } from '../../src/cli/local/ports.ts'
import { pageBlock } from '../deploy/support/page.ts'
import {
  describeTopic,
  makeDirectory,
  type RunningCommand,
  removeDirectory,
  runCommand,
  startCommand,
} from './command.ts'

const GROW = 'docs/operations/grow-a-cluster.md'
const REPLACE = 'docs/operations/replace-a-disk.md'
const NODES = [1, 2, 3]
const TEST_TIMEOUT_MS = 240_000
const SMALL = { VLTAVA_LOG_JOURNAL_BYTES: '0', VLTAVA_OFFSETS_TOPIC_NUM_PARTITIONS: '3' }

describe('the runbooks of the quorum', () => {
  let root: string
  let ports: readonly number[]
  const running = new Map<number, RunningCommand>()

  const addressOf = (id: number): string => `127.0.0.1:${ports[id - 1]}`
  const dataDirOf = (id: number): string => join(root, `${id}`, 'data')
  const configOf = (id: number): string => join(root, `${id}`, 'node.yaml')

  beforeEach(async () => {
    root = makeDirectory('runbooks')
    ports = await freePorts(NODES.length)
    writeFileSync(join(root, 'cluster.secret'), 'a-secret-for-this-test-only-'.repeat(2), { mode: 0o600 })
    for (const id of NODES) mkdirSync(join(root, `${id}`))
  })

  afterEach(async () => {
    await Promise.all(NODES.map((id) => stop(id, 'SIGKILL')))
    removeDirectory(root)
  })

  async function stop(id: number, signal: NodeJS.Signals): Promise<void> {
    const node = running.get(id)
    running.delete(id)
    node?.child.kill(signal)
    await node?.done
  }

  async function systemctl(verb: string, id: number): Promise<void> {
    if (verb !== 'start') await stop(id, 'SIGTERM')
    if (verb !== 'stop') running.set(id, startCommand(['serve', '--config', configOf(id)], SMALL))
  }

  async function vltava(args: readonly string[], input = ''): Promise<string> {
    const env = { VLTAVA_BOOTSTRAP: [...running.keys()].map(addressOf).join(',') }
    const { code, stdout, stderr } = await runCommand(args, { env, input })
    expect(code, `vltava ${args.join(' ')}: ${stdout.toString()}${stderr}`).toBe(0)
    return stdout.toString()
  }

  /** The text of a block, with the addresses and paths of one machine of this test. */
  function blockOn(id: number, page: string, step: string): string {
    return pageBlock(`runbook: ${step}`, page)
      .replace('node.id: 1', `node.id: ${id}`)
      .replaceAll(/vltava-(\d)\.example\.com:7101/g, (_, peer: string) => addressOf(Number(peer)))
      .replace('0.0.0.0', '127.0.0.1')
      .replace('listener.port: 7101', `listener.port: ${ports[id - 1]}`)
      .replace('/var/lib/vltava', dataDirOf(id))
      .replace('/etc/vltava/cluster.secret', join(root, 'cluster.secret'))
      .replace('/etc/vltava/node.yaml', configOf(id))
      .replace('--wait 10m', '--wait 1m')
  }

  async function follow(id: number, page: string, step: string): Promise<void> {
    for (const line of blockOn(id, page, step).trim().split('\n')) {
      const [program, ...args] = line.split(' ')
      expect(['systemctl', 'vltava']).toContain(program)
      await (program === 'systemctl' ? systemctl(args[0]!, id) : vltava(args))
    }
  }

  async function startThree(): Promise<void> {
    for (const id of NODES) writeFileSync(configOf(id), blockOn(id, GROW, 'config'))
    for (const id of NODES) await follow(id, GROW, 'start')
    for (const id of NODES) await follow(id, GROW, 'wait')
  }

  const lines = (from: number, to: number): string =>
    Array.from({ length: to - from }, (_, i) => `record ${from + i}\n`).join('')

  const consumeAsGroup = (): Promise<string> =>
    vltava(['consume', 'orders', '--group', 'billing', '--from', 'beginning', '--exit-at-end'])

  /** The group has read the first 500 records, and 500 more follow. */
  async function load(): Promise<void> {
    await vltava(['topic', 'create', 'orders'])
    await vltava(['produce', 'orders'], lines(0, 500))
    expect(await consumeAsGroup()).toBe(lines(0, 500))
    await vltava(['produce', 'orders'], lines(500, 1_000))
  }

  async function expectAllWithout(lost: number): Promise<void> {
    await stop(lost, 'SIGKILL')
    await vltava(['produce', 'orders'], lines(1_000, 1_001))
    expect(await vltava(['consume', 'orders', '--from', 'beginning', '--exit-at-end'])).toBe(lines(0, 1_001))
    expect(await consumeAsGroup()).toBe(lines(500, 1_001))
  }

  it(
    'grow from one node -> records and committed offsets survive the loss of that node',
    async () => {
      const alone = [`listener.port: ${ports[0]}`, 'kafka.listener.port: -1', `log.dir: ${dataDirOf(1)}`]
      writeFileSync(configOf(1), alone.join('\n'))
      await systemctl('start', 1)
      await follow(1, GROW, 'wait')
      await load()
      await startThree()
      await follow(1, GROW, 'replicate')
      await follow(1, GROW, 'confirm')
      expect((await describeTopic(addressOf(2), 'orders')).partitions[0]?.isr).toHaveLength(3)
      await expectAllWithout(1)
    },
    TEST_TIMEOUT_MS,
  )

  it(
    'replace all disks in turn -> records and committed offsets survive, also the loss of one more node',
    async () => {
      await startThree()
      await load()
      for (const id of NODES) {
        await follow(id, REPLACE, 'check')
        await follow(id, REPLACE, 'stop')
        removeDirectory(dataDirOf(id))
        await follow(id, REPLACE, 'start')
        await follow(id, REPLACE, 'confirm')
      }
      await expectAllWithout(1)
    },
    TEST_TIMEOUT_MS,
  )
})
