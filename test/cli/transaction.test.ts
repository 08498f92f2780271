import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { runCommand } from '../../src/cli/main.ts'
import { EXIT } from '../../src/cli/terminal/terminal.ts'
import type { Client } from '../../src/index.ts'
import { startCluster, type TestCluster } from '../../src/testing/index.ts'
import { holdTransaction, withLostMarkers } from '../client/admin/held-transaction.ts'
import { capture } from './capture.ts'

let cluster: TestCluster
let client: Client

beforeAll(async () => {
  const settings = { 'offsets.topic.num.partitions': 1, 'transaction.state.log.num.partitions': 1 }
  cluster = await startCluster({ brokers: 1, sockets: true, settings })
  client = cluster.client()
  for (const name of ['t', 'u']) await client.admin.createTopic({ name })
})
afterAll(() => cluster.stop())

const vltava = (line: string) =>
  capture((terminal) => runCommand([...line.split(' '), '-b', cluster.bootstrap], terminal))
const textOf = async (line: string) => (await vltava(line)).text

describe('vltava transaction', () => {
  it('an open transaction with a bidi control in its id -> every command shows it escaped; abort works once', async () => {
    const id = 'job\u202e'
    const commit = await holdTransaction(client, id, [{ topic: 't', value: 'v' }])
    await client.admin.groups.reset({ group: 'g', topics: ['t'], to: 'beginning' })
    expect(await textOf('transaction list')).toMatch(/COORDINATOR\njob\\u202e +ongoing .* 10 min +\d+ +1\n$/)
    expect(await textOf(`transaction describe ${id}`)).toMatch(
      /job\\u202e\nstate +ongoing, open for .*\nt +0\n$/s,
    )
    expect(JSON.parse(await textOf(`transaction describe ${id} --json`))).toMatchObject({
      transactionalId: id,
    })
    expect(await textOf('group describe g')).toContain('waiting for transaction "job\\u202e"')
    expect(await textOf('topic describe t')).toContain('partition 0: consumers wait at offset 0')
    expect(await vltava('transaction abort --hanging t/0@0 --yes')).toMatchObject({
      code: EXIT.failed,
      text: expect.stringContaining('is not hanging'),
    })
    expect(await vltava(`transaction abort ${id} --yes`)).toEqual({
      code: EXIT.done,
      text: 'Aborted transaction "job\\u202e".\n',
    })
    expect(await vltava(`transaction abort ${id} --yes --json`)).toEqual({
      code: EXIT.failed,
      text: '{"transactionalId":"job\\u202e","aborted":false}\n',
    })
    expect(await commit()).toBe('TRANSACTION_ABORTED')
    expect(await textOf('export')).not.toContain('__transaction_state')
  })

  it('--started of a transaction that has ended -> the next one stays open, until its own time is given', async () => {
    const hold = () => holdTransaction(client, 'busy', [{ topic: 't', value: 'v' }])
    const started = async () => /\nstarted +(\S+)\n/.exec(await textOf('transaction describe busy'))![1]
    const commitFirst = await hold()
    const first = await started()
    await commitFirst()
    const commitSecond = await hold()
    expect(await vltava(`transaction abort busy --started ${first} --yes`)).toEqual({
      code: EXIT.failed,
      text: expect.stringContaining(`has no open transaction that began at ${first}`),
    })
    expect((await vltava(`transaction abort busy --started ${await started()} --yes`)).code).toBe(EXIT.done)
    expect(await commitSecond()).toBe('TRANSACTION_ABORTED')
  })

  it('--all with a limit -> says how to get the next ids', async () => {
    for (const id of ['p2', 'p1']) await (await holdTransaction(client, id, [{ topic: 't', value: 'v' }]))()
    expect(await textOf('transaction list --all --prefix p --limit 1')).toMatch(
      /\np1 .*\nStopped after 1 id\..*--after/,
    )
    expect(JSON.parse(await textOf('transaction list --all --prefix p --after p1 --json'))).toMatchObject({
      transactions: [{ transactionalId: 'p2' }],
      hasMore: false,
    })
  })

  it('a hanging transaction -> listed in the form that abort takes', async () => {
    await withLostMarkers(
      cluster.server(1).broker!,
      await holdTransaction(client, 'lost', [{ topic: 'u', value: 'v' }]),
    )
    expect(await textOf('transaction list')).toContain('try --hanging')
    expect(await textOf('transaction list --hanging')).toContain('\nu/0@0 ')
    expect((await vltava('transaction abort --hanging u/0@0 --yes')).code).toBe(EXIT.done)
    expect(await textOf('transaction list --hanging')).toBe('No hanging transaction was found.\n')
  })

  it('offsets hang in __consumer_offsets -> after the abort, the group starts from its old offset', async () => {
    await client.admin.createTopic({ name: 'input' })
    await client.producer().send({ topic: 'input', value: 'first' })
    await client.admin.groups.reset({ group: 'h', topics: ['input'], to: 'beginning' })
    await withLostMarkers(cluster.server(1).broker!, () =>
      client.transaction((tx) => tx.commitOffsets('h', [{ topic: 'input', partition: 0, offset: 1 }])),
    )
    const [place] = /__consumer_offsets\S+/.exec(await textOf('transaction list --hanging'))!
    expect((await vltava(`transaction abort --hanging ${place} --yes`)).code).toBe(EXIT.done)
    expect(await textOf('consume input --group h -e')).toContain('first\n')
  })

  it.each([
    ['abort x', '--yes'],
    ['abort --hanging t/0@0', '--yes'],
    ['abort --yes', 'either'],
    ['abort x --hanging t/0@0 --yes', 'either'],
    ['abort --hanging t/0 --yes', 'topic/partition@offset'],
    ['abort x --started 5m --yes', 'as "vltava transaction describe" shows it'],
    ['list --after x', '--all'],
    ['list --hanging --all', '--all'],
    ['list --limit 0', '--limit'],
  ])('%s -> a usage error that mentions %s', async (line, word) => {
    expect(await vltava(`transaction ${line}`)).toEqual({
      code: EXIT.usage,
      text: expect.stringContaining(word),
    })
  })
})
