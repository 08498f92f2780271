// A queue or group that takes over the name of a deleted one runs the unfinished replays, and no others.
import { expect, it } from 'vitest'
import { type Client, text } from '../../../src/index.ts'
import { type Simulation, simulate } from '../../../src/testing/index.ts'
import { BILLING, DLQ, letter, RETRY, sendAll } from './letters.ts'

type Kind = 'queue' | 'group'

const SETTINGS = {
  'offsets.topic.num.partitions': 1,
  'transaction.state.log.num.partitions': 1,
  'offsets.retention.minutes': 1,
  'offsets.retention.check.interval.ms': 1_000,
}
const TOPICS = [{ name: 'orders' }, { name: DLQ, partitions: 1 }, { name: RETRY, partitions: 2 }]
const OLD = ['a', 'b', 'c', 'd']

async function scenario(body: (sim: Simulation, client: Client) => Promise<void>): Promise<void> {
  await simulate({ seed: 1, brokers: 1, topics: TOPICS, settings: SETTINGS, faults: [] }, (sim) =>
    body(sim, sim.client()),
  )
}

async function replay(client: Client, values: readonly string[], key?: string): Promise<void> {
  await sendAll(
    client,
    values.map((value) => letter(value, { key: key ?? value })),
  )
  await client.deadLetters.replay(BILLING)
}

/** Resolves to the values that a worker finishes in ten virtual seconds. */
async function work(
  sim: Simulation,
  kind: Kind,
  { failing = '', from = 'end' as 'end' | 'beginning' } = {},
): Promise<readonly string[]> {
  await using client = sim.client()
  const finished: string[] = []
  const handler = ({ value }: { readonly value: string }): void => {
    if (value === failing) throw new Error('not yet')
    finished.push(value)
  }
  const orders = client.topic('orders', { value: text() })
  const options = {
    from,
    deadLetter: true,
    retry: { attempts: 10, backoff: '3s', maxBackoff: '3s' },
  } as const
  await using worker =
    kind === 'queue' ? orders.work('billing', handler, options) : orders.consume('billing', handler, options)
  await Promise.race([worker.done, sim.sleep(10_000)])
  return finished.toSorted()
}

const remove = ({ admin }: Client, kind: Kind): Promise<void> => admin[`${kind}s`].delete('billing')

it.each([
  ['queue', 'deleted', 'queue'],
  ['queue', 'deleted', 'group'],
  ['group', 'deleted', 'group'],
  ['group', 'deleted', 'queue'],
  ['group', 'expired', 'group'],
] as const)(
  'a %s is %s, and the broker restarts -> the next %s runs only the unfinished replays',
  (old, end, next) =>
    scenario(async (sim, client) => {
      await replay(client, OLD)
      expect(await work(sim, old)).toEqual(OLD)
      await replay(client, ['before'])
      await (end === 'deleted' ? remove(client, old) : sim.sleep(70_000))
      sim.cluster.kill(1)
      sim.cluster.restart(1)
      await replay(client, ['after'])
      expect(await client.admin.queues.list()).toEqual([])
      expect((await client.admin.groups.list()).map(({ group }) => group)).not.toContain('billing')
      expect(await work(sim, next)).toEqual(['after', 'before'])
      await remove(client, next)
      expect(await work(sim, next, { from: 'beginning' })).toEqual([])
    }),
)

it.each([[null], [['orders', RETRY]]])(
  'a queue that finished replays out of order loses the topics %j -> only the gap runs',
  (topics) =>
    scenario(async (sim, client) => {
      await replay(client, OLD, 'one partition')
      expect(await work(sim, 'queue', { failing: 'b' })).toEqual(['a', 'c', 'd'])
      await client.admin.queues.delete('billing', { topics })
      expect(await work(sim, 'queue')).toEqual(['b'])
    }),
)

it.each(
  (['queue', 'group'] as const).flatMap((kind) =>
    ['reset', 'recreated', 'truncated'].map((event) => [kind, event] as const),
  ),
)('the retry topic of a deleted %s is %s -> the next one runs all that it holds', (kind, event) =>
  scenario(async (sim, client) => {
    const { admin } = client
    await replay(client, OLD)
    await work(sim, kind)
    await remove(client, kind)
    if (event === 'reset') {
      const rewind = { topics: [RETRY], to: 'beginning' } as const
      await (kind === 'queue'
        ? admin.queues.reset({ queue: 'billing', ...rewind })
        : admin.groups.reset({ group: 'billing', ...rewind }))
    } else if (event === 'recreated') {
      await admin.deleteTopic(RETRY)
      await admin.createTopic({ name: RETRY })
    } else {
      await replay(client, OLD)
      for (const partition of [0, 1]) await admin.deleteRecords({ topic: RETRY, partition, before: 'end' })
    }
    await replay(client, ['new'])
    expect(await work(sim, kind)).toEqual([...(event === 'reset' ? OLD : []), 'new'])
  }),
)
