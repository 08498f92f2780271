// Queue workers against whole clusters on virtual time.

import { describe, expect, it } from 'vitest'
import {
  bytes,
  type Client,
  PermanentError,
  type QueueRecord,
  type QueueWorker,
  type QueueWorkerOptions,
  text,
} from '../../../src/index.ts'
import { type Simulation, type SimulationProcess, simulate } from '../../../src/testing/index.ts'
import { PASSWORD } from '../../security/acl/ruled-cluster.ts'
import { errorOf, never } from '../../support/promises.ts'
import { ordersOf, withIds, withShop } from '../shop.ts'

const BILLING = { topic: 'orders', group: 'billing' } as const

const ids = (count: number, first = 0): number[] => Array.from({ length: count }, (_, i) => first + i)
const sorted = (numbers: Iterable<number>): number[] => [...numbers].sort((a, b) => a - b)

/** Starts a worker that adds the ids of its confirmed accepts to `accepted`. */
function work(
  client: Client,
  handler: (record: QueueRecord<{ id: number }>) => unknown,
  { accepted = [], ...options }: QueueWorkerOptions & { readonly accepted?: number[] } = {},
) {
  const worker = ordersOf({ client }).work('billing', handler, {
    onAcknowledged: ({ type, outcome, raw }) => {
      if (type === 'accept' && outcome === 'confirmed')
        accepted.push(JSON.parse(new TextDecoder().decode(raw.value!)).id)
    },
    ...options,
  })
  return { worker, accepted }
}

async function deadLetters(client: Client, sim: Simulation, count: number) {
  for (;;) {
    const { letters } = await client.deadLetters.list(BILLING)
    if (letters.length >= count)
      return letters.map(({ source }) => source!).toSorted((a, b) => a.offset - b.offset)
    await sim.sleep(200)
  }
}

describe('topic.work()', () => {
  it(
    'retries, permanent failures and undecodable records -> each is accepted or a dead letter, which a replay brings back',
    withShop({}, async (shop, sim) => {
      const { client } = shop
      await ordersOf(shop).sendAll(withIds(0, 1, 2, 3))
      await shop.producer.send({ topic: 'orders', value: 'not JSON' })
      const attemptsAtMs: number[] = []
      const [failures, replayed]: [string[], string[]] = [[], []]
      const { worker, accepted } = work(
        client,
        ({ value: { id }, attempt, isReplay, topic, offset }) => {
          if (isReplay) return void replayed.push(`${topic}@${offset} attempt ${attempt}`)
          if (id === 1 && attempt === 1) throw new Error('busy')
          if (id === 2) attemptsAtMs.push(sim.clock.monotonicMs())
          if (id === 2) throw new Error('down', { cause: new TypeError('socket') })
          if (id === 3) throw new PermanentError('no such user')
        },
        {
          concurrency: 3,
          retry: { attempts: 4, backoff: '2s', maxBackoff: '5s' },
          onError: (_, { offset, attempt, action }) => failures.push(`${offset}/${attempt} ${action}`),
        },
      )
      expect(await deadLetters(client, sim, 3)).toMatchObject([
        {
          ...BILLING,
          offset: 2,
          attempts: 4,
          error: { name: 'Error', message: 'down', cause: 'TypeError: socket' },
        },
        { offset: 3, attempts: 1, error: { name: 'PermanentError', message: 'no such user' } },
        { offset: 4, attempts: 1, error: { message: expect.stringMatching(/cannot decode the value/) } },
      ])
      expect(attemptsAtMs.slice(1).map((atMs, i) => Math.round((atMs - attemptsAtMs[i]!) / 1_000))).toEqual([
        2, 4, 5,
      ])
      expect(failures.filter((one) => !one.endsWith('retry')).sort()).toEqual([
        '2/4 dead-letter',
        '3/1 dead-letter',
        '4/1 dead-letter',
      ])
      await client.deadLetters.replay(BILLING)
      await sim.until(() => accepted.length === 4)
      expect(replayed.sort()).toEqual(['orders@2 attempt 1', 'orders@3 attempt 1'])
      expect(await deadLetters(client, sim, 1)).toMatchObject([{ topic: 'orders', offset: 4 }])
      await worker.close()
    }),
  )

  it(
    'group configs -> apply to the options that nobody has stated, and a worker without options changes none',
    withShop({}, async (shop, sim) => {
      const { client } = shop
      const set = { 'share.delivery.count.limit': '2', 'share.record.lock.duration.ms': '20000' }
      await client.admin.groups.alterConfigs({ group: 'billing', set })
      const options = { lockDuration: '5s', retry: { backoff: 0 }, deadLetter: false } as const
      const first = work(client, () => {}, options).worker
      await first.ready()
      await first.close()
      const actions: string[] = []
      work(client, () => Promise.reject(new Error('down')), {
        onError: (_, { action }) => actions.push(action),
      })
      await ordersOf(shop).send({ id: 0 })
      await sim.sleep(3_000)
      expect(actions).toEqual(['retry', 'discard'])
      expect((await client.admin.listTopics()).map(({ name }) => name)).toEqual(['orders', 'refunds'])
    }),
  )

  it(
    'JOB-20: a worker of several topics leaves its options out -> each topic keeps its own, until one is stated',
    withShop({}, async ({ client }) => {
      const [orders, refunds] = [
        client.topic('orders', { value: text() }),
        client.topic('refunds', { value: text() }),
      ]
      const policiesAfter = async (worker: QueueWorker) => {
        await worker.ready().then(() => worker.close())
        const { topics } = await client.admin.queues.describe('billing')
        return topics.map(
          ({ topic, policy }) => `${topic} ${policy.deliveryCountLimit} ${policy.deadLetterTopic}`,
        )
      }
      await policiesAfter(orders.work('billing', () => {}, { retry: { attempts: 8 }, deadLetter: 'failed' }))
      await policiesAfter(refunds.work('billing', () => {}, { retry: { attempts: 2 }, deadLetter: false }))
      expect(await policiesAfter(client.work([refunds, orders], 'billing', () => {}))).toEqual([
        'orders 8 failed',
        'refunds 2 null',
        'retry.orders.billing 8 failed',
      ])
      expect((await client.admin.listTopics()).map(({ name }) => name)).not.toContain('dlq.orders.billing')
      expect(
        await policiesAfter(
          orders.work('billing', () => {}, { retry: { attempts: null }, deadLetter: true }),
        ),
      ).toContain('orders 5 dlq.orders.billing')
    }),
  )

  it.each([
    [undefined, [1, 3]],
    ['read_uncommitted', [0, 1, 3]],
  ] as const)('isolation %s -> decides about aborted records', (isolation, expected) =>
    withShop({}, async (shop, sim) => {
      const orders = ordersOf(shop)
      await errorOf(
        shop.client.transaction((tx) =>
          orders.send({ id: 0 }, { tx }).then(() => Promise.reject(new Error('abort'))),
        ),
      )
      await shop.client.transaction((tx) => orders.send({ id: 1 }, { tx }))
      await orders.send({ id: 3 })
      const { accepted } = work(shop.client, () => {}, { isolation })
      await sim.until(() => accepted.includes(3))
      expect(accepted).toEqual(expected)
    })(),
  )

  it(
    "Q-20: from 'end' with several leaders -> skips earlier records, and misses none after ready()",
    withShop({ brokers: 3, partitions: 3 }, async (shop, sim) => {
      const send = (id: number) => ordersOf(shop).send({ id }, { partition: id % 3 })
      await Promise.all(ids(3).map(send))
      const first = work(shop.client, () => {}, { from: 'end' }).worker
      first.pause()
      await first.ready()
      await Promise.all(ids(3, 3).map(send))
      await first.close()
      const { accepted } = work(shop.client, () => {}, { from: 'end' })
      await sim.sleep(3_000)
      expect(sorted(accepted)).toEqual([3, 4, 5])
    }),
  )

  it(
    'compressed batches and large records -> arrive intact, with keys and headers',
    withShop({}, async ({ client }, sim) => {
      await client.admin.alterConfigs({ topic: 'orders', set: { 'max.message.bytes': String(8 << 20) } })
      const sent: string[] = []
      for (const compression of ['gzip', 'snappy', 'lz4', 'none'] as const) {
        const topic = client.topic('orders', { value: bytes(), producer: client.producer({ compression }) })
        const sizes = compression === 'none' ? [5 << 20, 1] : [10, 200_000, 0, 10, 10]
        const headers = { compression }
        await topic.sendAll(
          sizes.map((size, i) => ({ key: `k${i}`, value: new Uint8Array(size).fill(i), headers })),
        )
        sent.push(...sizes.map((size, i) => `${compression} k${i} ${size} true`))
      }
      const seen: string[] = []
      client
        .topic('orders', { value: bytes() })
        .work(
          'billing',
          ({ key, value, headers }) =>
            void seen.push(
              `${headers['compression']} ${key} ${value.length} ${(value.at(-1) ?? 2) === Number(key![1])}`,
            ),
          { concurrency: 3 },
        )
      await sim.until(() => seen.length === sent.length)
      expect(seen).toEqual(sent)
    }),
  )

  it(
    'more workers than partitions -> all are busy, none above its concurrency, and each record runs once',
    withShop({ brokers: 3 }, async (shop, sim) => {
      const accepted: number[] = []
      const peaks = ids(8).map(() => 0)
      const workers = peaks.map((_, i) => {
        let running = 0
        const handler = async (): Promise<void> => {
          peaks[i] = Math.max(peaks[i]!, ++running)
          await sim.sleep(1_000)
          running--
        }
        return work(sim.client(), handler, { concurrency: 2, accepted }).worker
      })
      await Promise.all(workers.map((worker) => worker.ready()))
      await ordersOf(shop).sendAll(withIds(...ids(80)))
      // Five rounds of 16 handlers are the ideal.
      await sim.until(() => accepted.length === 80, { timeoutMs: 5_900 })
      expect([sorted(accepted), peaks]).toEqual([ids(80), peaks.map(() => 2)])
    }),
  )

  it(
    'added partitions, a killed leader and a re-created topic -> the worker follows',
    withShop({ brokers: 3 }, async (shop, sim) => {
      const { admin } = shop.client
      const seen = new Set<number>()
      const { worker } = work(sim.client(), ({ value }) => seen.add(value.id), { concurrency: 4 })
      const deliver = async (id: number, partition: number): Promise<void> => {
        await ordersOf({ client: sim.client() }).send({ id }, { partition })
        await sim.until(() => seen.has(id), { timeoutMs: 8_000 })
      }
      await deliver(0, 0)
      await admin.createPartitions('orders', 3)
      await deliver(1, 2)
      sim.cluster.kill((await admin.describeTopic('orders')).partitions[2]!.leader!)
      await deliver(2, 2)
      await sim.quiesce()
      await admin.deleteTopic('orders')
      await sim.sleep(20_000)
      expect(worker.health()).toMatchObject({
        live: true,
        progressing: false,
        lastError: { code: 'UNKNOWN_TOPIC_OR_PARTITION' },
      })
      await admin.createTopic({ name: 'orders' })
      await deliver(3, 0)
      expect(worker.health()).toMatchObject({ progressing: true })
    }),
  )

  it(
    'Q-03: a worker is cut off for longer than its lock -> its signal aborts, and its late error does not touch the next delivery',
    withShop({}, async (shop, sim) => {
      const events: string[] = []
      const options = { lockDuration: '2s', retry: { attempts: 2 } } as const
      await ordersOf(shop).send({ id: 0 })
      sim.process('first', async (process) => {
        const handler = async ({ signal }: QueueRecord<unknown>): Promise<void> => {
          signal.addEventListener('abort', () => events.push(`first aborts: ${signal.reason.code}`))
          events.push('first starts')
          await process.sleep(8_000)
          events.push('first throws')
          throw new PermanentError('late')
        }
        await work(process.client(), handler, options).worker.done
      })
      await sim.until(() => events.length === 1)
      const handler = async ({ attempt }: QueueRecord<unknown>): Promise<void> => {
        events.push(`second starts attempt ${attempt}`)
        sim.cluster.heal()
        await sim.sleep(10_000)
      }
      const { accepted } = work(shop.client, handler, options)
      sim.cluster.partition(['first'], [1])
      await sim.until(() => accepted.length === 1)
      expect(events.sort()).toEqual([
        'first aborts: LOCK_LOST',
        'first starts',
        'first throws',
        'second starts attempt 2',
      ])
      expect((await shop.client.deadLetters.list(BILLING)).letters).toEqual([])
    }),
  )

  it(
    'Q-09: one record of 500 kills its worker -> one dead letter, and 499 are processed',
    withShop({}, async (shop, sim) => {
      await ordersOf(shop).sendAll(withIds(...ids(500)))
      const processed = new Set<number>()
      const process = sim.process(
        'worker',
        async (run) => {
          await new Promise((_, crash) => {
            const handler = async ({ value: { id } }: QueueRecord<{ id: number }>): Promise<void> => {
              if (id === 123) crash(new Error('out of memory'))
              await run.sleep(10)
              processed.add(id)
            }
            work(run.client(), handler, { concurrency: 500 })
          })
        },
        { onError: 'restart' },
      )
      await deadLetters(shop.client, sim, 1)
      await sim.until(() => processed.size === 499)
      expect(await deadLetters(shop.client, sim, 1)).toMatchObject([{ offset: 123, attempts: 5 }])
      expect(process.runs).toBe(6)
    }),
  )

  it(
    'Q-10: six restarts and ten seconds of failing handlers, with the defaults -> no dead letter',
    withShop({}, async (shop, sim) => {
      await ordersOf(shop).sendAll(withIds(...ids(20)))
      const attempts = new Set<number>()
      for (let restart = 0; restart < 6; restart++) {
        let running = 0
        const hang = ({ attempt }: QueueRecord<unknown>): Promise<never> => {
          running++
          attempts.add(attempt)
          return never()
        }
        const { worker } = work(shop.client, hang, { concurrency: 8 })
        await sim.until(() => running === 8)
        await worker.close()
      }
      expect([...attempts]).toEqual([1])
      const recoversAtMs = sim.clock.monotonicMs() + 10_000
      const handler = (): void => {
        if (sim.clock.monotonicMs() < recoversAtMs) throw new Error('down')
      }
      const { accepted } = work(shop.client, handler, { concurrency: 8 })
      await sim.until(() => accepted.length === 20)
      expect((await shop.client.deadLetters.list(BILLING)).letters).toEqual([])
    }),
  )

  it(
    'the name of a consumer group -> INCONSISTENT_GROUP_PROTOCOL',
    withShop({}, async (shop) => {
      await shop.member().ready()
      expect(await errorOf(work(shop.client, () => {}).worker.done)).toMatchObject({
        code: 'INCONSISTENT_GROUP_PROTOCOL',
      })
    }),
  )

  it('each missing permission -> ends the worker with an error that names the resource', async () => {
    const needed = [
      ['read', 'topic', 'orders'],
      ['read', 'group', 'billing'],
      ['read', 'topic', 'retry.orders.billing'],
      ['write', 'topic', 'dlq.orders.billing'],
    ] as const
    const topics = needed.filter(([, resource]) => resource === 'topic').map(([, , name]) => ({ name }))
    const settings = {
      authorizer: 'on',
      'super.users': 'User:root',
      login: 'required',
      'offsets.topic.num.partitions': 1,
    }
    await simulate({ seed: 1, brokers: 1, faults: [], settings, topics }, async (sim) => {
      const { admin } = sim.client()
      for (const [i, missing] of [...needed, null].entries()) {
        const user = `user-${i}`
        await admin.users.create({ name: user, password: PASSWORD, iterations: 4_096 })
        for (const [operation, resource, name] of needed.filter((one) => one !== missing))
          await admin.acls.add({ principal: `User:${user}`, operation, resource, name })
        const { worker } = work(sim.client({ auth: { user, password: PASSWORD } }), () => {})
        if (missing === null) await worker.ready()
        else
          expect(await errorOf(worker.done)).toMatchObject({
            code: `${missing[1].toUpperCase()}_AUTHORIZATION_FAILED`,
            message: expect.stringContaining(missing[2]),
          })
      }
    })
  })

  it('workers under faults -> every record is processed, and none is accepted twice', async () => {
    const options = {
      seed: 1,
      topics: [{ name: 'orders', partitions: 3 }],
      settings: { 'offsets.topic.num.partitions': 1 },
    }
    await simulate(options, async (sim) => {
      const [sent, processed, accepted]: [number[], Set<number>, number[]] = [[], new Set(), []]
      for (const name of ['worker-a', 'worker-b']) {
        const main = async (run: SimulationProcess): Promise<void> => {
          const handler = async ({ value: { id }, attempt }: QueueRecord<{ id: number }>): Promise<void> => {
            await run.sleep(id % 10 === 0 ? 3_000 : 20)
            if (id % 3 === 0 && attempt === 1) throw new Error('busy')
            processed.add(id)
          }
          await work(run.client(), handler, {
            concurrency: 4,
            lockDuration: '2s',
            retry: { attempts: 100 },
            accepted,
          }).worker.done
        }
        sim.process(name, main)
      }
      const orders = ordersOf({ client: sim.client() })
      for (const id of ids(80)) {
        if ((await errorOf(orders.send({ id }, { partition: id % 3 }))) === null) sent.push(id)
        await sim.sleep(100)
      }
      await sim.quiesce()
      await sim.until(() => sent.every((id) => processed.has(id)))
      expect(sent.length).toBeGreaterThan(40)
      expect(sorted(accepted)).toEqual(sorted(new Set(accepted)))
    })
  })
})
