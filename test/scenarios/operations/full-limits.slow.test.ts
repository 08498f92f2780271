// Drives budgets and request limits to their ends through one client. At each, the client's other calls must still work, and the
// number of requests must stay bounded.

import { expect, it, onTestFinished, vi } from 'vitest'
import { text, type VltavaError } from '../../../src/client/node.ts'
import { Router } from '../../../src/io/net/router.ts'
import { QuotaManager } from '../../../src/security/quotas/quota-manager.ts'
import { Stage } from '../../support/stage.ts'

async function start({ memoryMib = Infinity, settings = {} }: Pick<Limit, 'memoryMib' | 'settings'>) {
  const stage = new Stage({
    seed: 1,
    nodes: 1,
    settings: { 'offsets.topic.num.partitions': 1, ...settings },
  })
  const node = stage.nodes[0]!
  node.start()
  Object.assign(node.currentIncarnation!.process, { memoryMaxBytes: memoryMib * 2 ** 20 })
  await stage.untilAllReady()
  const client = stage.newClient({ options: { clientId: 'crowd' } })
  const topic = (name: string) => client.topic(name, { value: text() })
  const [events, other] = [topic('events'), topic('other')]
  await stage.done(Promise.all([events.create({ keyIndex: true }), other.create({ keyIndex: true })]))
  return { stage, client, topic, events, other }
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
    requestsPerSecondMax: 2_200,
  },
  {
    name: 'request slots, by followed keys and workers',
    users: 1_050,
    user: (rig, i) => (i < 1_000 ? followKey : run('work'))(rig, i),
    requestsPerSecondMax: 1_300,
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
        .waitForGroup(`absent-${i}`, receipt, { timeout: '3s' })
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
    requestsPerSecondMax: 300,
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

async function startUsers(rig: Rig, { users, user }: Pick<Limit, 'users' | 'user'>): Promise<Set<string>> {
  const outcomes = await Promise.allSettled(Array.from({ length: users }, (_, i) => user(rig, i)))
  return new Set(
    outcomes.map((one) => (one.status === 'fulfilled' ? 'served' : (one.reason as VltavaError).code)),
  )
}

/** Counts after a warm-up, in which the users start and their pauses grow. */
async function requestsPerSecond(
  { stage, events }: Rig,
  { isBusy, warmUpMs = 1_000 }: Pick<Limit, 'isBusy'> & { readonly warmUpMs?: number },
): Promise<number> {
  const pass = async (ms: number): Promise<void> => {
    const endMs = stage.nowMs + ms
    while (stage.nowMs < endMs) {
      if (isBusy) await stage.done(events.send('', { key: 'unrelated' }))
      await stage.pass(isBusy ? 20 : ms)
    }
  }
  await pass(warmUpMs)
  const dispatch = vi.spyOn(Router.prototype, 'dispatch')
  onTestFinished(() => dispatch.mockRestore())
  await pass(1_000)
  const count = dispatch.mock.calls.length
  dispatch.mockRestore()
  return count
}

it.each(LIMITS)('a full limit: $name -> nothing starves or spins', async (limit) => {
  const rig = await start(limit)
  const { stage, client, events, other } = rig
  const outcomes = startUsers(rig, limit)
  expect(await requestsPerSecond(rig, limit)).toBeLessThan(limit.requestsPerSecondMax)

  await stage.done(other.send('stored', { key: 'probe' }), 100)
  expect(await stage.done(other.get('probe'), 100)).toMatchObject({ value: 'stored' })
  await stage.done(client.read({ topic: 'other' }), 100)
  await stage.done(events.send('', { key: 'awaited' }), 100)
  expect(await stage.done(outcomes)).toEqual(new Set(['served', limit.refusal ?? 'served']))
  expect(stage.failures).toEqual([])
})

it.each<{ name: string; user: User }>([
  { name: 'consumers', user: follow(() => undefined) },
  { name: 'followed keys', user: followKey },
  { name: 'workers', user: run('work') },
])('throttled_requests is full -> $name pause, and other clients go on', async ({ user }) => {
  const rig = await start({})
  const { stage, client, other } = rig
  const bystander = stage.newClient()
  const setQuota = (rate: number | null) =>
    stage.done(bystander.admin.quotas.set({ clientId: 'crowd' }, { consumer_byte_rate: rate }))
  const delay = vi.spyOn(QuotaManager.prototype, 'delay')
  onTestFinished(() => delay.mockRestore())
  await setQuota(1_000)
  await stage.done(other.send('x'.repeat(60_000), { key: 'a minute of quota' }))
  await stage.done(client.read({ topic: 'other' }))
  const outcomes = startUsers(rig, { users: 20, user })
  await stage.until(() => delay.mock.calls.length > 0)
  // A memory limit that is small enough would also refuse the sessions of these users.
  Object.assign(delay.mock.contexts[0] as QuotaManager, { delayedRequestsMaxBytes: 0 })
  expect(await requestsPerSecond(rig, { warmUpMs: 3_000 })).toBeLessThan(100)

  await stage.done(bystander.read({ topic: 'other' }), 100)
  await stage.done(rig.events.send('', { key: 'awaited' }), 100)
  await setQuota(null)
  expect(await stage.done(outcomes, 3_000)).toEqual(new Set(['served']))
  expect(stage.failures).toEqual([])
})
