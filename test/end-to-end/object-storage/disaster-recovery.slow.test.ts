// Backs up real brokers under a transactional load, destroys their data directories, and restores into new ones.
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, describe, expect, it } from 'vitest'
import { LocalCluster } from '../../../src/cli/local/local-cluster.ts'
import { freePorts } from '../../../src/cli/local/ports.ts'
import { type Client, createClient, text } from '../../../src/index.ts'
import { destroyCluster, makeDirectory, removeDirectory, runCommand, startCluster } from '../command.ts'

const CONFIGS = {
  debits: { 'remote.storage.enable': 'true', 'local.retention.ms': '0', 'segment.bytes': '16384' },
  credits: { 'cleanup.policy': 'compact' },
  receipts: {},
}

const scratch = makeDirectory('disaster')
const clusters = new Set<LocalCluster>()

afterAll(async () => {
  await Promise.all([...clusters].map(destroyCluster))
  removeDirectory(scratch)
})

function newStore(name: string): string {
  mkdirSync(join(scratch, name))
  return pathToFileURL(join(scratch, name)).href
}

async function start(store: string): Promise<LocalCluster> {
  const settings = {
    'remote.storage.url': store,
    'remote.log.manager.task.interval.ms': '100',
    'offsets.topic.num.partitions': '2',
    'transaction.state.log.num.partitions': '2',
  }
  const cluster = await startCluster('disaster', { settings })
  clusters.add(cluster)
  return cluster
}

async function vltava(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand(args)
  expect(code, stderr).toBe(0)
  return stdout.toString()
}

const topicOf = (client: Client, name: string) => client.topic(name, { value: text() })

/** The committed records by key. Each key is written once. */
async function read(client: Client, topic: string): Promise<Map<string, unknown>> {
  const records = new Map<string, unknown>()
  for await (const { key, partition, offset, timestampMs, value } of topicOf(client, topic).records({
    follow: false,
  })) {
    expect(records.has(key!), `${key} is twice in ${topic}`).toBe(false)
    records.set(key!, { partition, offset, timestampMs, value })
  }
  return records
}

function transfer(client: Client, key: string, beforeCommit: () => unknown = () => {}): Promise<void> {
  return client.transaction(async (tx) => {
    for (const topic of ['debits', 'credits'])
      await topicOf(client, topic).send(key.padEnd(1_000, '.'), { key, tx })
    await beforeCommit()
  })
}

/** Three writers, which abort every fifth transaction. */
function startTransfers(client: Client) {
  const committed: string[] = []
  const refusal = new Error('refused')
  let isStopped = false
  const writers = ['a', 'b', 'c'].map(async (writer) => {
    for (let i = 0; i < 100_000; i++) {
      if (isStopped) return
      if (i % 5 === 4)
        await expect(transfer(client, `aborted-${writer}${i}`, () => Promise.reject(refusal))).rejects.toBe(
          refusal,
        )
      else await transfer(client, writer + i).then(() => committed.push(writer + i))
    }
  })
  const stop = async (): Promise<void> => {
    isStopped = true
    await Promise.all(writers)
  }
  return { committed, stop }
}

/** Writes a receipt for each debit, in one transaction with its committed offset. */
function startReceipts(client: Client) {
  return topicOf(client, 'debits').consume(
    'receipts',
    async ({ key, tx }) => {
      await topicOf(client, 'receipts').send('paid', { key, tx })
    },
    { exactlyOnce: true, from: 'beginning' },
  )
}

async function whenReceipts(client: Client, count: number): Promise<void> {
  const keys = new Set<unknown>()
  for await (const { key } of topicOf(client, 'receipts').records({ from: 'beginning' }))
    if (keys.add(key).size === count) return
}

describe('disaster recovery', () => {
  it('OBJ-25: a backup under load, and every data directory lost -> whole transactions, and each input once', async () => {
    const from = newStore('first')
    const lost = await start(from)
    await using before = createClient({ bootstrap: lost.bootstrap, log: null })
    for (const [name, configs] of Object.entries(CONFIGS))
      await before.admin.createTopic({ name, partitions: 3, configs })
    const transfers = startTransfers(before)
    const firstWorker = startReceipts(before)
    await whenReceipts(before, 60)
    await vltava('backup', 'create', '-b', lost.bootstrap)
    let acknowledged: readonly string[] = []
    await transfer(before, 'open-at-the-cut', async () => {
      await transfer(before, 'above-the-last-stable-offset')
      acknowledged = [...transfers.committed, 'above-the-last-stable-offset']
      await before.admin.backups.create()
    })
    await transfers.stop()
    await firstWorker.close()
    const originals = await Promise.all(Object.keys(CONFIGS).map((topic) => read(before, topic)))
    await before.close()
    for (const { id } of lost.nodes) lost.signal(id, 'SIGKILL')
    await destroyCluster(lost)
    clusters.delete(lost)

    const { bootstrap } = await start(newStore('second'))
    await vltava('restore', '--from', from, '--wait', '-b', bootstrap)
    removeDirectory(join(scratch, 'first'))
    await using after = createClient({ bootstrap, log: null })
    const keys: string[][] = []
    for (const [i, topic] of Object.keys(CONFIGS).entries()) {
      const records = await read(after, topic)
      for (const [key, record] of records)
        expect(record, `${key} of ${topic}`).toEqual(originals[i]!.get(key))
      for (const { lastStableOffset, highWatermark } of (await after.admin.listOffsets({ topic })).values())
        expect(lastStableOffset).toBe(highWatermark)
      keys.push([...records.keys()].sort())
    }
    const [debits = [], credits, receipts = []] = keys
    expect(credits).toEqual(debits)
    expect(debits).toEqual(expect.arrayContaining([...acknowledged, ...receipts]))
    expect(debits.filter((key) => /^(aborted|open)/.test(key))).toEqual([])
    expect(receipts.length).toBeGreaterThanOrEqual(60)

    await transfer(after, 'new')
    const secondWorker = startReceipts(after)
    await whenReceipts(after, debits.length + 1)
    await secondWorker.close()
    expect([...(await read(after, 'receipts')).keys()].sort()).toEqual([...debits, 'new'].sort())
  })

  it('cluster up with a directory, backup create, and restore into a cluster without settings -> the records', async () => {
    const from = pathToFileURL(join(scratch, 'not', 'yet', 'there')).href
    const up = async (name: string, ...settings: string[]): Promise<string[]> => {
      const [port] = await freePorts(1)
      const dataDir = join(scratch, name)
      await vltava(
        'cluster',
        'up',
        '--detach',
        '--brokers=1',
        `--base-port=${port}`,
        '--data-dir',
        dataDir,
        ...settings,
      )
      clusters.add(LocalCluster.load(dataDir))
      return ['-b', `127.0.0.1:${port}`]
    }
    const original = await up('original', '--set', `remote.storage.url=${from}`)
    await vltava('topic', 'create', 'orders', ...original)
    await vltava('produce', 'orders', 'one', 'two', ...original)
    await vltava('backup', 'create', ...original)
    const replacement = await up('replacement')
    await vltava('restore', '--from', from, ...replacement)
    expect(await vltava('consume', 'orders', '--exit-at-end', ...replacement)).toBe('one\ntwo\n')
  })
})
