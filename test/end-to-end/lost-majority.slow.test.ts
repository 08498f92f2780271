// Runs the commands of docs/operations/lost-majority.md on real processes.
import { readFileSync } from 'node:fs'
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { LocalCluster } from '../../src/cli/local/local-cluster.ts'
import { describeTopic, destroyCluster, removeDirectory, runCommand, startCluster } from './command.ts'

const TIMEOUT_MS = 60_000
const RUNBOOK = readFileSync(new URL('../../docs/operations/lost-majority.md', import.meta.url), 'utf8')
const STEPS = RUNBOOK.split('\n## ').find((section) => section.startsWith('Steps'))!

let cluster: LocalCluster
beforeEach(async () => {
  cluster = await startCluster('lost-majority')
})
afterEach(() => destroyCluster(cluster))

async function vltava(command: string, input = ''): Promise<string> {
  const args = command.split(' ').map((arg) => (arg === '/var/lib/vltava' ? cluster.node(1).dataDir : arg))
  const connection = args.includes('--data-dir') ? [] : ['-b', cluster.bootstrap]
  const { code, stdout, stderr } = await runCommand([...args, ...connection], { input })
  expect(code, `${command}: ${stdout.toString()}${stderr}`).toBe(0)
  return stdout.toString()
}

async function kill(...ids: readonly number[]): Promise<void> {
  for (const id of ids) cluster.signal(id, 'SIGKILL')
  for (const id of ids) expect(await cluster.whenStopped(id, TIMEOUT_MS)).toBe(true)
}

it('the runbook for a lost majority -> three healthy nodes with every record and committed offset', async () => {
  const commands = [...STEPS.matchAll(/^ +vltava (.+)$/gm)].map((match) => match[1]!)
  const [preview, recover, ...afterReplacement] = commands
  await vltava('topic create orders')
  await vltava('produce orders', 'a\nb\n')
  expect(await vltava('consume orders --group billing --from beginning --exit-at-end')).toBe('a\nb\n')
  await kill(2, 3)
  const running = await runCommand(['cluster', 'recover', '--data-dir', cluster.node(1).dataDir, '--yes'])
  expect([running.code, running.stderr]).toEqual([1, expect.stringContaining('Stop that node first')])
  await kill(1)

  expect(await vltava(preview!)).toMatch(/orders .*\n {2}in sync: 0 \(ends at 2\)[\s\S]*Nothing was changed/)
  expect(JSON.parse(await vltava(`${preview} --json`))).toMatchObject({ applied: false, nodeId: 1 })
  expect(await vltava(recover!)).toContain('The recovery id is 1-')
  cluster.start(1)
  await vltava('produce orders', 'c\n')

  cluster.start(2)
  expect(await cluster.whenStopped(2, TIMEOUT_MS)).toBe(true)
  expect(readFileSync(cluster.node(2).logFile, 'utf8')).toContain('--join 1-')

  for (const id of [2, 3]) {
    removeDirectory(cluster.node(id).dataDir)
    cluster.start(id)
  }
  await cluster.whenReady(TIMEOUT_MS)
  for (const command of afterReplacement) await vltava(command)
  expect((await describeTopic(cluster.bootstrap, 'orders')).partitions[0]!.isr).toHaveLength(3)

  await kill(1)
  await vltava('produce orders', 'd\n')
  expect(await vltava('consume orders --exit-at-end')).toBe('a\nb\nc\nd\n')
  expect(await vltava('consume orders --group billing --exit-at-end')).toBe('c\nd\n')
}, 180_000)
