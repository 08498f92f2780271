// Runs a worker, a listing and both kinds of replay with exactly the ACLs that the manual lists.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Client, type NewAcl, PermanentError, text } from '../../../src/index.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { readDocument } from '../../docs/documents.ts'

const ROWS = [
  ...readDocument('docs/reference/dead-letter-topics.md').matchAll(
    /^\| (worker|replay) \| `(\w+)` \| ([\w-]+) \| `(\S+)` \|/gm,
  ),
].map((match) => match.slice(1) as [who: string, operation: string, resource: string, name: string])

let cluster: TestCluster
let root: Client
let runs = 0

beforeAll(async () => {
  const settings = {
    login: 'required',
    authorizer: 'on',
    'offsets.topic.num.partitions': 1,
    'transaction.state.log.num.partitions': 1,
  }
  cluster = await startCluster({ brokers: 1, settings })
  root = cluster.client()
  for (const name of ['worker', 'replay', 'lister'])
    await root.admin.users.create({ name, password: 'a long password' })
})
afterAll(() => cluster.stop())

const clientOf = (user: string): Client =>
  cluster.client({ auth: { user, password: 'a long password' }, log: null })

/** Each run has its own topic and group, so that it inherits no ACLs, topics or offsets. */
async function run(rows: readonly (typeof ROWS)[number][], method = 'consume'): Promise<readonly string[]> {
  const selection = { topic: `orders${++runs}x`, group: `billing${runs}x` }
  const acls = rows.map(([who, operation, resource, name]) => ({
    ...{
      principal: `User:${who}`,
      operation,
      resource,
      pattern: name.endsWith('*') ? 'prefixed' : 'literal',
    },
    name: name.replace('orders', selection.topic).replace('billing', selection.group).replace('*', ''),
  }))
  await root.admin.acls.add(acls as NewAcl[])
  await root.admin.createTopic({ name: selection.topic })
  await root
    .topic(selection.topic, { value: text() })
    .sendAll([{ value: 'a' }, { value: 'b' }, { value: 'end' }])
  await using workers = clientOf('worker')
  await using operator = clientOf('replay')
  await using lister = clientOf('lister')
  const seen: string[] = []
  let onSeen = (): void => {}
  const handle = (records: { value: string; offset: number }[], { isReplay }: { isReplay: boolean }) => {
    if (records[0]!.offset < 2 && !isReplay) throw new PermanentError('not yet')
    seen.push(...records.map(({ value, offset }) => `${value}@${offset}`))
    onSeen()
  }
  const topic = workers.topic(selection.topic, { value: text() })
  const options = { from: 'beginning', deadLetter: true } as const
  const worker =
    method === 'consume'
      ? topic.consume(selection.group, (record) => handle([record], record), options)
      : topic.consumeBatches(selection.group, handle, options)
  const untilSeen = (count: number): Promise<unknown> =>
    Promise.race([
      worker.done,
      new Promise<void>((resolve) => {
        onSeen = () => seen.length >= count && resolve()
        onSeen()
      }),
    ])
  await untilSeen(1)
  if (rows.some(([who]) => who === 'lister'))
    expect((await lister.deadLetters.list(selection)).letters).toHaveLength(2)
  await operator.deadLetters.replay({ ...selection, limit: 1 })
  await untilSeen(2)
  await operator.deadLetters.replay({ ...selection, toSource: true })
  await untilSeen(3)
  return seen
}

it('the listed ACLs -> a failed record returns through the retry topic, another through the source', async () => {
  expect(ROWS).toHaveLength(12)
  expect(
    await run([
      ...ROWS,
      ['lister', 'read', 'topic', 'dlq.orders.billing'],
      ['lister', 'describe', 'group', 'vltava-replay.dlq.orders.billing*'],
    ]),
  ).toEqual(['end@2', 'a@0', 'b@3'])
})

it('a batch worker -> needs the same ACLs', async () => {
  expect(await run(ROWS, 'consumeBatches')).toEqual(['end@2', 'a@0', 'b@3'])
  const rows = ROWS.filter((row) => !row.join().startsWith('worker,write,topic,dlq'))
  await expect(run(rows, 'consumeBatches')).rejects.toMatchObject({ code: 'TOPIC_AUTHORIZATION_FAILED' })
})

it.each(ROWS)('%s without %s on the %s %s -> an error that names it', async (...row) => {
  await expect(run(ROWS.filter((one) => one.join() !== row.join()))).rejects.toMatchObject({
    code: expect.stringMatching(/AUTHORIZATION_FAILED/),
    message: expect.stringMatching(row[3].replace('*', '').replaceAll(/orders|billing/g, '$&\\d+x')),
  })
})

it.each([
  ['read', 'retry'],
  ['write', 'dlq'],
])(
  'a worker that may create its topics but not %s the %s topic -> an error with all that it needs',
  async (operation, prefix) => {
    const rows = ROWS.filter(
      (row) => !(row[0] === 'worker' && row[1] === operation && row[3].startsWith(prefix)),
    )
    await expect(run(rows)).rejects.toThrow(
      /deadLetter needs ACLs for write on "dlq\..*" and read on "retry\./,
    )
  },
)

it.each([
  ['creates neither topic', /^worker,create/, true],
  ['creates only the retry topic', /^worker,create,topic,dlq/, false],
  ['creates only the dead-letter topic', /^worker,create,topic,retry/, false],
  ['creates both topics but may not use one', /^worker,read,topic,retry/, false],
])(
  'a worker that %s -> its error is definite only if nothing was created',
  async (_name, missing, definite) => {
    await expect(run(ROWS.filter((row) => !missing.test(row.join())))).rejects.toMatchObject({
      code: 'TOPIC_AUTHORIZATION_FAILED',
      definite,
    })
  },
)
