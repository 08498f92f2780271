// The first hour of a user, on every supported system: no shell, and no signal that Windows lacks.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, describe, expect, it, onTestFinished } from 'vitest'
import type { ClusterStatus } from '../../src/cli/cluster/local-commands.ts'
import { removeTree } from '../../src/cli/local/cluster-directory.ts'
import { LocalCluster } from '../../src/cli/local/local-cluster.ts'
import { freePorts, reservePort } from '../../src/cli/local/ports.ts'
import { type DescribedTopic, LAUNCHER, makeDirectory } from './command.ts'

const UP = 'cluster up --detach --set log.cleaner.backoff.ms=200 --set log.retention.check.interval.ms=200'
const POLL = { timeout: 90_000, interval: 250 }

const cwd = makeDirectory('tour with spaces')
const dataDir = join(cwd, '.vltava')
const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('VLTAVA_'))
const env = { ...Object.fromEntries(inherited), VLTAVA_PROFILE: 'none' }

/** Rejects unless the command exits with 0. */
function vltava(line: string): Promise<{ stdout: string; stderr: string }> {
  return promisify(execFile)(process.execPath, [LAUNCHER, ...line.split(' ')], { cwd, env })
}

const json = async <T>(line: string): Promise<T> => JSON.parse((await vltava(`${line} --json`)).stdout) as T
const brokers = async (): Promise<ClusterStatus['brokers']> =>
  (await json<ClusterStatus>('cluster status')).brokers
const consume = async (topic: string): Promise<string> =>
  (await vltava(`consume ${topic} --exit-at-end`)).stdout

/** The first of three consecutive free ports. */
async function freeBasePort(): Promise<number> {
  for (;;) {
    const [port] = (await freePorts(1)) as [number]
    if ((await reservePort(port + 1)) && (await reservePort(port + 2))) return port
  }
}

/** Leaves the files as if the system had given the pid of a dead broker to another program. */
function reusePid(id: number, { from, to }: { from: number; to: number }): void {
  for (const path of [join(dataDir, 'cluster.json'), join(dataDir, `node-${id}`, 'lock')]) {
    const text = readFileSync(path, 'utf8')
    const pid = new RegExp(`"pid": ?${from}\\b`)
    expect(text).toMatch(pid)
    writeFileSync(path, text.replace(pid, `"pid":${to}`))
  }
}

function expectCleanShutdown(ids: readonly number[]): void {
  for (const id of ids) {
    const names = readdirSync(join(dataDir, `node-${id}`))
    expect(names.filter((name) => /^(lock|clean-shutdown)/.test(name))).toEqual(['clean-shutdown'])
  }
}

afterAll(async () => {
  if (LocalCluster.exists(dataDir)) await LocalCluster.load(dataDir).stop(10_000)
  removeTree(cwd)
})

describe('a local cluster', { timeout: 400_000 }, () => {
  it('compaction, a killed leader whose pid is reused, and a restart -> keeps its records, and stops cleanly', async () => {
    const port = await freeBasePort()
    await vltava(`${UP} --base-port ${port}`)
    const request = get({ host: '127.0.0.1', port, agent: false, headers: { accept: 'text/html' } })
    const [page] = (await once(request, 'response')) as [IncomingMessage]
    expect(page.resume().statusCode, 'the console').toBe(200)
    await vltava('topic create greetings --replication-factor 3')
    await vltava('produce greetings ahoj hello')
    expect(await consume('greetings')).toBe('ahoj\nhello\n')

    await vltava(
      'topic create prices --config cleanup.policy=compact --config segment.ms=200 --config max.compaction.lag.ms=200',
    )
    await vltava('produce prices --key-separator : apple:1 pear:2 apple:3')
    await expect.poll(() => consume('prices'), POLL).toBe('2\n3\n')

    const leader = (await json<DescribedTopic>('topic describe greetings')).partitions[0]!.leader!
    const pid = (await brokers())[leader - 1]!.pid!
    process.kill(pid, 'SIGKILL')
    expect(await LocalCluster.load(dataDir).whenStopped(leader, POLL.timeout)).toBe(true)
    await vltava('produce greetings bonjour')

    const bystander = spawn(process.execPath, ['-e', 'process.stdin.resume()'])
    const bystanderExit = once(bystander, 'exit')
    onTestFinished(() => void bystander.kill())
    reusePid(leader, { from: pid, to: bystander.pid! })
    expect((await brokers())[leader - 1]).toMatchObject({ state: 'down', pid: null })
    expect((await vltava('cluster down')).stderr).toBe('2 brokers stopped.\n')
    expectCleanShutdown([1, 2, 3].filter((id) => id !== leader))

    await vltava(UP)
    expect(await consume('greetings')).toBe('ahoj\nhello\nbonjour\n')
    await expect.poll(() => consume('prices'), POLL).toBe('2\n3\n')
    expect((await vltava('cluster down')).stderr).toBe('3 brokers stopped.\n')
    expectCleanShutdown([1, 2, 3])
    await vltava('cluster down --delete-data --yes')
    expect(existsSync(dataDir)).toBe(false)

    bystander.stdin.end()
    expect(await bystanderExit).toEqual([0, null])
  })
})
