// The `@example` blocks of the source, which the API reference and editors show.

import { expect } from 'vitest'
import { bytes, type Codec, msgpack, PermanentError, text } from '../../../src/client/node.ts'
import { toArray } from '../../support/promises.ts'
import type { Claim, Claims } from '../samples/claims.ts'
import { deadLetters, fill, hasStarted, prints, stored } from '../samples/fixtures.ts'
import type { Check } from '../samples/sandbox.ts'

const like = (pattern: RegExp): unknown => expect.stringMatching(pattern)

/** Runs the check once the topic has these values. */
function given(topic: string, values: readonly string[], check: Check): Check {
  return async (sandbox) => {
    await fill(sandbox.client, topic, values, 'ada')
    await check(sandbox)
  }
}

function queued(topic: string, jobs: readonly string[], check: Check): Check {
  return async (sandbox) => {
    await sandbox.client.admin.createTopic({ name: topic, queue: true })
    await given(topic, jobs, check)(sandbox)
  }
}

function stores(topic: string, value: string, ...lines: readonly string[]): Check {
  return given(topic, [], async ({ run, client }) => {
    expect((await run()).lines).toEqual(lines)
    expect(await stored(client, topic)).toEqual([value])
  })
}

function follows(line: string): Check {
  return ({ start }) => start().printed(line)
}

function worksUntilSignal(line: string): Check {
  return async ({ start }) => {
    const sample = start()
    await sample.printed(line)
    await sample.terminate()
  }
}

/** For an example with brokers of its own, whose topic is in this variable. */
function leavesIn(variable: string, value: string): Check {
  return async ({ run }) => {
    const append = `for await (const { value } of ${variable}.records({ follow: false })) console.log(value)`
    expect((await run({ append })).lines).toEqual([value])
  }
}

const overSockets = (check: Check): Claim => ({ cluster: { sockets: true }, check })
const withLogin = (check: Check): Claim => ({ cluster: { settings: { login: 'required' } }, check })

function withStore(check: Check): Claim {
  return {
    cluster: { settings: { 'remote.storage.url': 'memory://store' } },
    check: given('orders', ['a'], check),
  }
}

const ADMIN: Readonly<Record<string, Claim>> = {
  'acl-admin': withLogin(prints(like(/'orders'[\s\S]*'billing'|'billing'[\s\S]*'orders'/))),
  admin: prints('0 1 0', '1 1 0', '2 1 0', '3 1 0', '4 1 0', '5 1 0'),
  'object-storage/backup-admin': withStore(prints(like(/^\S+ \[\]$/))),
  'object-storage/restore-admin': withStore(async ({ run, client }) => {
    await client.admin.backups.create()
    await run()
    expect(await stored(client, 'orders-restored')).toEqual(['a'])
  }),
  'object-storage/store-admin': withStore(async ({ run, client }) => {
    await client.admin.backups.create()
    const { lines } = await run({ append: 'console.log(plan.refusal, plan.missingPartitionCount)' })
    expect(lines).toEqual(['null 0'])
  }),
  'broker-admin': {
    cluster: { brokers: 3 },
    check: async ({ run, client }) => {
      await client.admin.createTopic({ name: 'orders', partitions: 3, replicationFactor: 1 })
      expect((await run()).lines.slice(2)).toEqual([
        like(/^3 ws:\S+ false$/),
        '1 replicas are moving, and 0 cannot move',
      ])
    },
  },
  'cluster-admin': async ({ run }) =>
    expect((await run({ append: 'console.log(status)' })).lines).toEqual(['healthy']),
  'group-admin': given('orders', ['a', 'b'], async ({ run, client }) => {
    await client.admin.groups.reset({ group: 'billing', topics: ['orders'], to: 'end' })
    expect((await run()).lines).toEqual([like(/^billing is \S+, 0 records behind$/)])
    expect(await client.admin.groups.describe('billing')).toMatchObject({ lag: 2 })
  }),
  'queues/queue-admin': given('emails', ['a', 'b'], async ({ run, client }) => {
    await client.topic('emails', { value: text() }).work('senders', () => {}, { limit: 1 }).done
    expect((await run()).lines).toEqual(['{ waiting: 1, active: 0, delayed: 0, dead: 0 }'])
    expect(await client.admin.queues.describe('senders')).toMatchObject({ waiting: 0 })
  }),
  'quorum-admin': prints(like(/^node 1 is the active controller in term \d+$/)),
  'quota-admin': prints(like(/producer_byte_rate: 10485760/)),
  'standby-admin': prints('4 not-started no known point'),
  'timer-admin': given('emails', [], async ({ run, client }) => {
    const at = new Date(Date.now() + 3_600_000)
    await client.topic('emails', { value: text() }).send('a', { at, timerId: 'welcome' })
    expect((await run()).lines).toEqual([`welcome ${at.toISOString()}`])
  }),
  'token-admin': withLogin(
    given('prices', ['5'], async ({ run, client, cluster }) => {
      const password = 'the password of web'
      await client.admin.users.create({ name: 'web', password })
      await client.admin.acls.add([
        { principal: 'User:web', operation: 'read', resource: 'topic', name: 'prices' },
      ])
      const { lines } = await run({ env: { WEB_PASSWORD: password }, append: 'console.log(token)' })
      expect(await stored(cluster.client({ auth: { token: lines[0]! } }), 'prices')).toEqual(['5'])
    }),
  ),
  'transaction-admin': given('orders', [], ({ run, client }) =>
    client.transaction(async (tx) => {
      await tx.send({ topic: 'orders', value: 'a' })
      expect((await run()).lines).toEqual([like(/^vltava-\S+: open for \d+ ms$/)])
    }),
  ),
  'user-admin': withLogin(async ({ run, cluster }) => {
    const { lines } = await run({ append: 'console.log(password)' })
    expect(await cluster.client({ auth: { user: 'shop', password: lines[0]! } }).admin.listTopics()).toEqual(
      [],
    )
  }),
}

/** A list has the checks of a file's examples in their order. */
type Examples = Readonly<Record<string, Claim | Claim[]>>

const CLIENT: Examples = {
  client: [stores('greetings', 'ahoj'), queued('newsletters', ['May'], follows('newsletters May'))],
  'consumer/consumer': given('orders', [], async (sandbox) => {
    const orders = sandbox.client.topic('orders', { value: text() })
    await orders.send('old', { timestamp: new Date(Date.now() - 7_200_000) })
    await orders.send('new')
    await follows('0 1')(sandbox)
  }),
  'dead-letters/dead-letters': given('orders', ['a'], async ({ run, client, cluster }) => {
    let calls = 0
    const handler = (): void => {
      if (++calls === 1) throw new PermanentError('declined')
    }
    client
      .topic('orders', { value: text() })
      .consume('billing', handler, { from: 'beginning', deadLetter: true })
    await cluster.whenIdle()
    const sample = await run()
    expect(sample.lines).toEqual(['0 declined', 'billing gets 1 records again'])
    await sample.until(() => calls === 2)
  }),
  'groups/group-consumer': given('orders', ['a'], given('orders.eu', ['b'], follows('orders.eu 0'))),
  'groups/permanent-error': given('payments', [], async ({ start, client, cluster }) => {
    await start().until(() => hasStarted(client, 'billing'))
    await fill(client, 'payments', ['{"cents":-1}', '{"cents":1}'])
    await cluster.whenIdle()
    expect(await deadLetters(client, 'payments', 'billing')).toEqual(['1: negative amount'])
  }),
  node: given('orders', [], async ({ run }) => expect((await run()).lines).toContainEqual(like(/'orders'/))),
  'producer/producer': stores('orders', 'two coffees', 'stored in partition 0 at offset 0'),
  'typed/jobs/job': async ({ run }) => {
    expect((await run()).lines).toEqual(['cancelled'])
  },
  'queues/retry-later': queued('webhooks', ['a'], async ({ start, cluster }) => {
    const responses = [{ status: 429, headers: { 'retry-after': '3600' } }, { status: 429 }, { status: 200 }]
    const fetch = async (): Promise<Response> => new Response(null, responses.shift())
    await start({ globals: { fetch } }).until(() => responses.length < 3)
    await cluster.advanceTime('50m')
    expect(responses).toHaveLength(2)
    await cluster.advanceTime('11m')
    expect(responses).toEqual([])
  }),
  reader: overSockets(given('prices', ['{"cents":5}'], follows('ada 5'))),
  'reader/reader': [follows('a'), prints('a')].map((check) => overSockets(given('news', ['a'], check))),
  'session/session': stores('comments', 'Well said.', '1'),
  table: overSockets(
    given('flags', [], async ({ run, client }) => {
      const sample = await run()
      await fill(client, 'flags', ['true'], 'dark-mode')
      await sample.printed('true')
    }),
  ),
  'table/table': [prints('true'), given('names', ['Ada'], prints('Ada Ada Lovelace'))],
  'transactions/transaction': given(
    'orders',
    [],
    given('payments', [], async ({ run, client }) => {
      const sample = await run()
      const both = async (): Promise<string[]> => [
        ...(await stored(client, 'orders')),
        ...(await stored(client, 'payments')),
      ]
      await sample.until(async () => (await both()).length >= 2)
      expect(await both()).toEqual(['two coffees', '7.00'])
    }),
  ),
  'typed/codecs/codec': [
    async ({ run, client }) => {
      const numbers = client.topic('numbers', { value: (await run()).exports['integer'] as Codec<bigint> })
      await numbers.create()
      await numbers.send(2n ** 70n)
      expect(await toArray(numbers.records({ follow: false }))).toMatchObject([{ value: 2n ** 70n }])
    },
    stores('thumbnails', '\x89PNG'),
    given('notes', [], async ({ run, client }) => {
      const notes = client.topic('notes', { value: (await run()).exports['anyCharset'] as Codec<string> })
      await notes.send('é')
      await client
        .topic('notes', { value: bytes() })
        .send(Uint8Array.of(0xe9, 0), { headers: { charset: 'utf-16le' } })
      expect(await toArray(notes.records({ follow: false }))).toMatchObject([{ value: 'é' }, { value: 'é' }])
    }),
  ],
  'typed/codecs/msgpack-codec': given('readings', [], async ({ run, client }) => {
    await run()
    const records = await toArray(client.topic('readings', { value: msgpack() }).records({ follow: false }))
    expect(records).toMatchObject([{ value: { at: expect.any(Date), celsius: 21.5 } }])
  }),
  'typed/workers/queue-worker': queued('emails', ['{"to":"ada"}'], worksUntilSignal('ada')),
  'typed/common/record-stream': given('orders', ['{"cents":5}'], prints('0 5')),
  'typed/codecs/schema-codecs': [
    stores('orders', '{"customer":"ada","cents":1250}'),
    stores('greetings', 'hello'),
  ],
  'typed/topic': prints('1250'),
  'typed/workers/worker': given('orders', ['{"id":"o-1"}'], worksUntilSignal('o-1')),
}

const OTHERS: Examples = {
  'model/errors': given('orders', [], async ({ run }) => {
    expect([(await run()).lines, (await run()).lines]).toEqual([[], ['The topic was already gone.']])
  }),
  'server/config': prints('7101 ./data'),
  'server/node-server': async ({ run, directory }) => {
    const { lines } = await run({ replace: { "'./data'": JSON.stringify(directory) } })
    expect(lines).toEqual([like(/^listening at ws:/)])
  },
  'server/start-broker': [
    leavesIn('events', 'started'),
    async ({ run }) => {
      // The second start needs the lock that the first one held.
      for (let starts = 0; starts < 2; starts++) {
        const sample = await run()
        expect(sample.lines).toEqual([like(/^listening at ws:/)])
        await sample.terminate()
      }
    },
  ],
  'testing/cluster/test-cluster': [
    leavesIn('greetings', 'hello'),
    leavesIn('orders', '3 apples'),
    leavesIn('reminders', 'Your trial ends tomorrow'),
  ],
  'testing/process/recording-log': async ({ run }) => {
    expect((await run({ append: 'console.log(log.events.length > 0)' })).lines).toEqual([like(/^\[/), 'true'])
  },
  // The examples that print nothing make their own assertions.
  'testing/scenario/simulate': [prints(like(/^0 [\d.]+$/)), prints()],
  'testing/scenario/simulation': prints(),
}

function inDirectory(directory: string, examples: Examples): Claims {
  const named = (claim: Claim, i: number) => [i === 0 ? '@example' : `@example (${i + 1})`, claim] as const
  return Object.fromEntries(
    Object.entries(examples).map(([file, claims]) => [
      `${directory}/${file}.ts`,
      Object.fromEntries([claims].flat().map(named)),
    ]),
  )
}

export const CLAIMS: Claims = {
  ...inDirectory('src/client/admin', ADMIN),
  ...inDirectory('src/client', CLIENT),
  ...inDirectory('src', OTHERS),
}
