// Drives budgets and request limits to their ends through one client. At each, the client's other calls must still work, and the
// number of requests must stay bounded.
import { expect, it, onTestFinished, vi } from 'vitest'
import { text, type VltavaError } from '../../../src/client/node.ts'
import { Router } from '../../../src/net/router.ts'
import { VirtualCluster } from '../virtual-cluster.ts'

async function start({ memoryMib = Infinity, settings = {} }: Pick<Limit, 'memoryMib' | 'settings'>) {
  const virtual = new VirtualCluster({
    seed: 1,
    nodes: 1,
    settings: { 'offsets.topic.num.partitions': 1, ...settings },
  })
  const node = virtual.cluster.nodes[0]!
  node.start()
  Object.assign(node.currentIncarnation!.process, { memoryMaxBytes: memoryMib * 2 ** 20 })
  await virtual.untilAllReady()
  const { client } = virtual.cluster.client()
  const topic = (name: string) => client.topic(name, { value: text() })
  const [events, other] = [topic('events'), topic('other')]
  await virtual.done(Promise.all([events.create({ keyIndex: true }), other.create({ keyIndex: true })]))
  return { virtual, client, topic, events, other }
}

type Rig = Awaited<ReturnType<typeof start>>
/** Settles at the latest once "events" has a record with the key "awaited". */
type User = (rig: Rig, index: number) => Promise<unknown>

const follow =
  (keysOf: (index: number) => string[] | undefined): User =>
  async ({ events }, i) => {
    for await (const { key } of events.records({ keys: keysOf(i), from: 'beginning' }))
      if (key === 'awaited') return
  }
const followKey = follow(() => ['awaited'])
const followManyKeys = follow((i) => ['awaited', ...Array.from({ length: 63 }, (_, k) => `${i}-${k}`)])
const run =
  (method: 'work' | 'consume'): User =>
  async ({ events }, i) => {
    const worker = events[method](`group-${i}`, (): void => void worker.close(), { from: 'beginning' })
    await worker.done
  }
const transact: User = ({ client }) =>
  client.transaction((tx) => tx.send({ topic: 'other', key: 'k', value: '' }))

interface Limit {
  readonly name: string
  readonly memoryMib?: number
  readonly settings?: Readonly<Record<string, number>>
  readonly users: number
  readonly user: User
  /** Whether "events" gets 50 records of another key each second. */
  readonly isBusy?: true
  readonly requestsPerSecondMax: number
  readonly refusal?: string
}

const LIMITS: readonly Limit[] = [
  { name: 'request slots, by followed keys', users: 1_100, user: followKey, requestsPerSecondMax: 600 },
  {
    name: 'request slots and fetch sessions, by consumers',
    users: 1_100,
    user: follow(() => undefined),
    requestsPerSecondMax: 2_000,
  },
  {
    name: 'request slots, by followed keys and workers',
    users: 1_050,
    user: (rig, i) => (i < 800 ? followKey : run('work'))(rig, i),
    requestsPerSecondMax: 1_100,
  },
  {
    name: 'request slots, by reads',
    users: 1_500,
    user: ({ client }) => client.read({ topic: 'other' }),
    requestsPerSecondMax: 50,
  },
  {
    name: 'request slots, by gets',
    users: 3_000,
    user: ({ other }, i) => other.get(`${i}`),
    requestsPerSecondMax: 50,
  },
  {
    name: 'request slots and watches, by followed keys and waits for groups',
    users: 1_100,
    user: async (rig, i) => {
      if (i >= 300) return await followKey(rig, i)
      const receipt = await rig.other.send('', { key: 'k' })
      return await rig.other
        .waitForGroup(`absent-${i}`, receipt, { timeout: '12s' })
        .catch((error: VltavaError) => {
          if (error.code !== 'REQUEST_TIMED_OUT') throw error
        })
    },
    requestsPerSecondMax: 800,
    refusal: 'SERVER_BUSY',
  },
  {
    name: 'waiting_fetches, by followed keys',
    memoryMib: 4,
    users: 100,
    user: followKey,
    requestsPerSecondMax: 100,
  },
  {
    name: 'waiting_fetches and fetch_sessions',
    memoryMib: 4,
    users: 100,
    user: follow(() => undefined),
    requestsPerSecondMax: 250,
  },
  {
    name: 'key_filters',
    memoryMib: 16,
    users: 40,
    user: followManyKeys,
    isBusy: true,
    requestsPerSecondMax: 130,
  },
  { name: 'share_partitions', memoryMib: 4, users: 25, user: run('work'), requestsPerSecondMax: 100 },
  {
    name: 'share sessions',
    settings: { 'group.share.max.share.sessions': 5 },
    users: 25,
    user: run('work'),
    requestsPerSecondMax: 100,
  },
  {
    name: 'groups and group_members',
    memoryMib: 2,
    users: 100,
    user: run('consume'),
    requestsPerSecondMax: 250,
    refusal: 'GROUP_MAX_SIZE_REACHED',
  },
  { name: 'automatic transactional ids', users: 200, user: transact, requestsPerSecondMax: 50 },
  {
    name: 'transactions',
    memoryMib: 1,
    users: 64,
    user: transact,
    requestsPerSecondMax: 50,
    refusal: 'POLICY_VIOLATION',
  },
  {
    name: 'timers',
    memoryMib: 1,
    users: 5_000,
    user: ({ other }) => other.send('', { key: 'k', delay: '1h' }),
    requestsPerSecondMax: 50,
    refusal: 'POLICY_VIOLATION',
  },
]

it.each(LIMITS)('a full limit: $name -> nothing starves or spins', async (limit) => {
  const rig = await start(limit)
  const { virtual, client, events, other } = rig
  const outcomes: Promise<string>[] = []
  for (let i = 0; i < limit.users; i++)
    outcomes.push(
      limit.user(rig, i).then(
        () => 'served',
        ({ code }: VltavaError) => code,
      ),
    )
  const pass = async (ms: number): Promise<void> => {
    const endMs = virtual.kernel.nowMs + ms
    while (virtual.kernel.nowMs < endMs) {
      if (limit.isBusy) await virtual.done(events.send('', { key: 'unrelated' }))
      await virtual.pass(20)
    }
  }
  await pass(8_000)
  const dispatch = vi.spyOn(Router.prototype, 'dispatch')
  onTestFinished(() => dispatch.mockRestore())
  await pass(3_000)
  expect(dispatch.mock.calls.length / 3).toBeLessThan(limit.requestsPerSecondMax)
  dispatch.mockRestore()

  await virtual.done(other.send('stored', { key: 'probe' }), 100)
  expect(await virtual.done(other.get('probe'), 100)).toMatchObject({ value: 'stored' })
  await virtual.done(client.read({ topic: 'other' }), 100)
  await virtual.done(events.send('', { key: 'awaited' }), 100)
  const seen = new Set(await virtual.done(Promise.all(outcomes)))
  expect(seen).toEqual(new Set(['served', limit.refusal ?? 'served']))
  expect(virtual.failures).toEqual([])
})
