// The forms of `topic` and `group` that users of rpk and kafka-topics expect.
import { PassThrough } from 'node:stream'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { VERSION } from '../../../src/base/version.ts'
import { runCommand } from '../../../src/cli/main.ts'
import type { Admin } from '../../../src/client/admin/admin.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { capture } from '../capture.ts'

let cluster: TestCluster
let admin: Admin

async function vltava(
  line: string,
  { isTTY = false, user = 'admin' } = {},
): Promise<{ readonly code: number; readonly out: string; readonly said: string }> {
  const stdout = Object.assign(new PassThrough({ encoding: 'utf8' }), { isTTY })
  const { code, text } = await capture(
    (terminal) => runCommand([...line.split(' '), '--brokers', cluster.bootstrap], terminal),
    { stdout, env: { VLTAVA_USER: user, VLTAVA_PASSWORD: `of-${user}` } },
  )
  return { code, out: String(stdout.read() ?? ''), said: text }
}

const topics = async (prefix: string): Promise<readonly string[]> =>
  (await admin.listTopics()).map(({ name }) => name).filter((name) => name.startsWith(prefix))

beforeAll(async () => {
  const settings = { login: 'required', authorizer: 'on', 'super.users': 'User:admin' }
  cluster = await startCluster({ brokers: 1, sockets: true, settings })
  admin = cluster.client().admin
  for (const name of ['admin', 'shop']) await admin.users.create({ name, password: `of-${name}` })
  await vltava('acl add --allow-principal shop --operation all --topic shop* --group billing')
  await vltava('topic create --topic orders -p 2 --replicas 1')
  await vltava('topic produce orders -p 0 a b c')
  await vltava('topic consume orders -g billing --max-messages 1')
})

afterAll(() => cluster.stop())

it.each([
  ['', ''],
  [' -p 2 -c retention.ms=-1', ''],
  [' -p 6', 'although it has a partition count of 2 instead of 6. To change the topic'],
  [' -c retention.ms=30d', 'although it has retention.ms "-1" instead of'],
])('topic create --if-not-exists%s -> succeeds, and warns of a difference', async (flags, warning) => {
  const { code, out, said } = await vltava(`topic create orders --if-not-exists${flags}`)
  const lines = said.trimEnd().split('\n')
  expect({ code, out, last: lines.pop() }).toEqual({
    code: 0,
    out: '',
    last: 'There is orders: 2 partitions, replication factor 1.',
  })
  expect(lines).toEqual(warning === '' ? [] : [expect.stringContaining(warning)])
})

it('topic create --if-not-exists without the permission to describe configs -> refuses what the metadata shows', async () => {
  await vltava('topic create brief -c retention.ms=1h')
  await admin.users.create({ name: 'writer', password: 'of-writer' })
  await vltava('acl add --allow-principal writer --operation create --operation describe --topic brief')
  const ask = (ms: string) =>
    vltava(`topic create brief --if-not-exists -c retention.ms=${ms}`, { user: 'writer' })
  expect(await ask('-1')).toMatchObject({ code: 2, said: expect.stringContaining('that you asked to keep') })
  const { code, said } = await ask('1h')
  await vltava('topic delete brief --yes')
  expect([code, said]).toEqual([0, expect.stringContaining('could not be compared')])
})

describe('lists', () => {
  it('topic list -> a table on a terminal; names in a pipe; the same JSON in both', async () => {
    expect(await vltava('topic ls', { isTTY: true })).toEqual({
      code: 0,
      out: expect.stringMatching(/^NAME +PARTITIONS +REPLICAS +SIZE\norders +2 +1 +[1-9]\d+ B\n$/),
      said: '',
    })
    expect((await vltava('topic list')).out).toBe('orders\n')
    expect(await vltava('topic list --json', { isTTY: true })).toEqual(await vltava('topic list --json'))
  })

  it('group list -> the lag only on a terminal', async () => {
    expect((await vltava('group ls', { isTTY: true })).out).toMatch(
      /KIND +LAG +VERDICT\nbilling .* 2 +stopped\n$/,
    )
    expect((await vltava('group list')).out).toMatch(/^GROUP +STATE +MEMBERS +KIND\n/)
    expect(await vltava('group list --json', { isTTY: true })).toEqual(await vltava('group list --json'))
  })

  it('ACLs hide the topic -> it is not listed, and the lag is not 0', async () => {
    const asShop = { isTTY: true, user: 'shop' }
    expect(await vltava('topic list', asShop)).toMatchObject({ code: 0, out: '' })
    expect((await vltava('group list', asShop)).out).toMatch(/\nbilling .* - +-\n$/)
  })
})

describe('several topics', () => {
  it('create and delete -> each is reported once', async () => {
    const { out } = await vltava(
      'topic create -c retention.ms=1d a1 --topic-config segment.ms=1h a2 a1 --json',
    )
    expect(out).toMatch(
      /^\{"name":"a1","id":"[^"]+","partitions":1,"replicationFactor":1\}\n\{"name":"a2".*\n$/,
    )
    expect((await admin.describeTopic('a2')).configs).toEqual({
      'retention.ms': '86400000',
      'segment.ms': '3600000',
    })
    expect((await vltava('topic create a2 a3 --if-not-exists')).said).toMatch(
      /^There is a2.*\nThere is a3.*\n$/,
    )
    expect(await vltava('topic delete a1 a0 a2 --topic a3 --if-exists --yes')).toMatchObject({
      code: 0,
      said: 'Deleted a1.\nThere is no topic a0.\nDeleted a2.\nDeleted a3.\n',
    })
    expect(await topics('a')).toEqual([])
  })

  it.each([
    [
      'topic create shop1 b/c retention.ms=1',
      'admin',
      1,
      /"b\/c".*\n.*"retention.ms=1".*\n.*No topic was created/,
    ],
    ['topic create shop1 orders', 'admin', 1, /orders exists already/],
    ['topic create shop1 other', 'shop', 1, /User:shop may not create topic other/],
    ['topic create shop1 shop2 -c wrong=1', 'admin', 2, /Stopped at shop1\. Not created: shop2\.\n.*wrong/],
    ['topic delete orders absent --yes', 'admin', 1, /absent does not exist.*\n.*No topic was deleted/],
    ['topic delete shop1 orders --if-exists --yes', 'shop', 1, /may not delete topic orders/],
    ['topic delete orders absent', 'admin', 2, /"orders", "absent" deletes all their records/],
    ['topic delete --yes', 'admin', 2, /missing required argument/],
    ['topic describe orders --topic other', 'admin', 2, /takes one topic/],
  ])('%s as %s -> exit code %i, and no change', async (line, user, code, words) => {
    expect(await vltava(line, { user })).toEqual({ code, out: '', said: expect.stringMatching(words) })
    expect(await topics('')).toEqual(['orders'])
  })

  it('ACLs that allow all of them -> pass the check', async () => {
    for (const line of ['topic create shop1 shop2', 'topic delete shop1 shop2 --yes'])
      expect((await vltava(line, { user: 'shop' })).code).toBe(0)
  })
})

describe('topic alter', () => {
  const shape = async (name: string): Promise<readonly unknown[]> => {
    const { partitions, configs } = await admin.describeTopic(name)
    return [partitions.length, configs]
  }

  it('configs with partitions, and the spelling of rpk -> all applied', async () => {
    await vltava('topic create grown -c segment.ms=1h -c retention.bytes=1GiB')
    await vltava(
      'topic alter --topic grown --partitions 2 --config retention.ms=1h --delete-config segment.ms',
    )
    expect(await shape('grown')).toEqual([2, { 'retention.ms': '3600000', 'retention.bytes': '1073741824' }])
    await vltava('topic alter-config grown --set segment.ms=1m -d retention.ms,retention.bytes')
    expect(await shape('grown')).toEqual([2, { 'segment.ms': '60000' }])
  })

  it.each([
    ['', 2, 'give --partitions'],
    [' -p 3 -c retention.mss=1', 2, 'retention.mss'],
    [' -p 1 -c retention.ms=1h', 1, 'partitions'],
    [' -c retention.ms', 2, '--config: must be name=value'],
    [' -c retention.ms=1h --delete retention.ms', 2, 'given twice'],
  ])('orders%s -> exit code %i, and no change', async (flags, code, words) => {
    expect(await vltava(`topic alter orders${flags}`)).toMatchObject({
      code,
      said: expect.stringContaining(words),
    })
    expect(await shape('orders')).toEqual([2, {}])
  })
})

it('topic consume --offset -> as consume --from', async () => {
  expect((await vltava('topic consume orders -p 0 --offset 1 -e')).out).toBe('b\nc\n')
})

it('version -> as --version, or JSON', async () => {
  expect(await capture((terminal) => runCommand(['version'], terminal))).toEqual({
    code: 0,
    text: `${VERSION}\n`,
  })
  const { text } = await capture((terminal) => runCommand(['version', '--json'], terminal))
  expect(JSON.parse(text)).toMatchObject({ version: VERSION, node: process.versions.node })
})
