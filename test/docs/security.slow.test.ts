// Follows docs/operations/security.md with real processes. Commands and settings come from the page.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../benchmarks/until.ts'
import { LocalCluster } from '../../src/cli/local/local-cluster.ts'
import { runCommand } from '../../src/cli/main.ts'
import { type Client, type CreateClientOptions, createClient } from '../../src/client/node.ts'
import { readConfigFile } from '../../src/server/config-file.ts'
import { capture } from '../cli/capture.ts'
import { destroyCluster, makeDirectory, removeDirectory } from '../end-to-end/command.ts'
import { NumberedStream, readNumbers, STEP_TIMEOUT_MS, STEP_WAIT } from '../end-to-end/numbered-stream.ts'
import { readDocument } from './documents.ts'
import { codeBlocks } from './markdown.ts'
import { BROKERS, freeBasePort, runScript, scriptOf, TOUR_TIMEOUT_MS } from './programs/tour.ts'

type Settings = Readonly<Record<string, string>>

const page = readDocument('docs/operations/security.md')
const blocks = codeBlocks(page)

/** Makes the files of a node, and returns the settings of each round. */
async function prepareRounds(directory: string): Promise<readonly Settings[]> {
  const files = blocks.find(({ mark }) => mark === 'files of a node')!.text
  const yaml = blocks.find(({ language }) => language === 'yaml')!.text
  const { code, stderr } = await runScript(`set -e\n${files}\necho '${yaml}' > node.yaml`, directory)
  expect(code, stderr).toBe(0)
  const { values } = await readConfigFile(join(directory, 'node.yaml'))
  const locked = Object.entries(values).map(([name, value]) => [
    name,
    /\.(file|location)$/.test(name) ? join(directory, String(value)) : String(value),
  ])
  return page.match(/^\| \d \|.*/gm)!.map((row) => {
    const exceptions = [...row.matchAll(/`([\w.]+)=(\w+)`/g)].map((found) => found.slice(1))
    return Object.fromEntries([...locked, ...exceptions]) as Settings
  })
}

function clientOf(options: CreateClientOptions): Client {
  const client = createClient(options)
  onTestFinished(() => client.close({ timeoutMs: 0 }))
  return client
}

/** Writes to the topic all through the rounds, and reads it back. */
async function rollUnderLoad(
  cluster: LocalCluster,
  rounds: readonly Settings[],
  { client, topic }: { client: Client; topic: string },
): Promise<void> {
  await client.admin.createTopic({ name: topic, partitions: 1, replicationFactor: BROKERS })
  const stream = new NumberedStream(client.producer(), topic)
  const isWhole = async (): Promise<true | null> =>
    (await client.admin.describeTopic(topic)).partitions[0]!.isr.length === BROKERS || null
  try {
    for (const settings of rounds) {
      for (const { id } of cluster.nodes) {
        cluster.signal(id, 'SIGTERM')
        expect(await cluster.whenStopped(id, STEP_TIMEOUT_MS)).toBe(true)
        await stream.progress(100)
        cluster.start(id, settings)
        await cluster.whenReady(STEP_TIMEOUT_MS)
        await until(`broker ${id} is in sync`, isWhole, STEP_WAIT)
      }
    }
    await stream.progress(100)
  } finally {
    await stream.stop()
  }
  expect(stream.failures).toEqual([])
  expect(await readNumbers(client, topic)).toEqual(stream.acknowledged)
}

describe('docs/operations/security.md', { timeout: TOUR_TIMEOUT_MS }, () => {
  it('SEC-36: the tour -> runs as the text says, and no log has a secret', async () => {
    const directory = makeDirectory('security')
    const dataDir = join(directory, '.vltava')
    onTestFinished(async () => {
      if (LocalCluster.exists(dataDir)) await LocalCluster.load(dataDir).stop(10_000)
      removeDirectory(directory)
    })
    const tour = blocks.filter(({ mark }) => mark === 'runs in CI')
    const { code, stdout, stderr } = await runScript(scriptOf(tour, await freeBasePort()), directory)
    expect(code, `${stdout}\n${stderr}`).toBe(0)
    const [started, ruled, withToken, , recovered] = stdout.split(/^== \d\n/m).slice(1)
    expect(started).toBe('refused without credentials\n')
    expect(ruled).toMatch(
      /User:shop +\* +allow +write +topic +orders\. +prefixed\n.*refused without an ACL\n$/s,
    )
    expect(withToken).toBe('3 apples\n')
    expect(recovered).toMatch(/^3 apples\n1 pear\n1 pear\ncluster /)
    expect(recovered!.match(/ up$/gm)).toHaveLength(BROKERS)
    const logs = LocalCluster.load(dataDir)
      .nodes.map(({ logFile }) => readFileSync(logFile, 'utf8'))
      .join('')
    expect(logs).toContain('operation-refused')
    for (const file of ['admin.password', 'shop.password', 'page.token', '.vltava/cluster.secret'])
      expect(logs + stderr).not.toContain(readFileSync(join(directory, file), 'utf8').trim())
  })

  it('SEC-38: an open cluster goes through the three rounds -> no write fails or is lost, and it ends locked', async () => {
    const dataDir = makeDirectory('rounds')
    const port = await freeBasePort()
    const cluster = LocalCluster.create({ dataDir, brokers: BROKERS, ports: [port, port + 1, port + 2] })
    onTestFinished(() => destroyCluster(cluster))
    const rounds = await prepareRounds(dataDir)
    expect(rounds).toHaveLength(3)
    for (const { id } of cluster.nodes) cluster.start(id)
    await cluster.whenReady(STEP_TIMEOUT_MS)
    const plain = clientOf({ bootstrap: cluster.bootstrap })
    await rollUnderLoad(cluster, rounds.slice(0, 2), { client: plain, topic: 'before' })

    const bootstrap = cluster.bootstrap.replaceAll('ws:', 'wss:')
    const ca = join(dataDir, 'ca.pem')
    const asOperator = async (line: string): Promise<string> => {
      const args = [
        ...line.split(' '),
        '-b',
        bootstrap,
        '--ca',
        ca,
        '--cluster-secret-file',
        join(dataDir, 'cluster.secret'),
      ]
      const { code, text } = await capture((terminal) => runCommand(args, terminal))
      expect(code, text).toBe(0)
      return text
    }
    const { password } = JSON.parse(await asOperator('user create shop --json')) as { password: string }
    expect(await asOperator('acl add --allow-principal shop --producer --consumer --topic after')).toContain(
      'no effect yet',
    )
    await plain.producer().send({ topic: 'before', value: 'a client that has not moved yet' })
    const secure = { bootstrap, tls: { ca: readFileSync(ca) } }
    const shop = clientOf({ ...secure, auth: { user: 'shop', password } })
    await rollUnderLoad(cluster, rounds.slice(2), { client: shop, topic: 'after' })

    await expect(shop.admin.describeTopic('before')).rejects.toMatchObject({
      code: 'TOPIC_AUTHORIZATION_FAILED',
    })
    await expect(clientOf(secure).admin.listTopics()).rejects.toMatchObject({
      code: 'SASL_AUTHENTICATION_FAILED',
    })
    await expect(clientOf({ bootstrap: cluster.bootstrap }).admin.listTopics()).rejects.toThrow(/TLS/)
  })
})
