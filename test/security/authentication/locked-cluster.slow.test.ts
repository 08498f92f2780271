// Native clients and whole nodes that require logins, on virtual time.

import { afterEach, describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import type { Auth } from '../../../src/client/common/auth.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'
import { type Stage, startStage } from '../../support/stage.ts'

const ALICE = { user: 'alice', password: 'a long password' }
const READ = [{ resource: 'topic', name: 'news', access: 'read' }] as const
const RECORD = { topic: 'news', value: 'v' }
const REFUSED = { code: 'SASL_AUTHENTICATION_FAILED', retriable: false }
const refused = (text: string): object => ({ ...REFUSED, message: expect.stringContaining(text) })

let stage: Stage
let operator: Client
let trace: string[]

async function start({ login = 'required', nodes = 1, settings = {} } = {}): Promise<void> {
  trace = []
  stage = await startStage({
    seed: 1,
    nodes,
    settings: { login, ...settings },
    onTrace: (line) => trace.push(line),
  })
  operator = stage.newClient()
  await stage.done(operator.admin.createTopic({ name: 'news', partitions: 1, replicationFactor: nodes }))
  await stage.done(operator.admin.users.create({ name: ALICE.user, password: ALICE.password }))
}

const clientOf = (auth: Auth | null): Client => stage.newClient({ options: { auth } })
const principalOf = async (client: Client): Promise<string> =>
  (await stage.done(client.admin.permissions())).principal
const nextOf = (records: AsyncIterable<unknown>): Promise<unknown> => records[Symbol.asyncIterator]().next()

/** Begins a read that waits at the broker. */
async function parked(client: Client): Promise<{ readonly outcome: Promise<unknown> }> {
  const outcome = nextOf(client.consumer({ topic: 'news', from: 'end' })).catch((error: unknown) => error)
  await stage.pass(200)
  return { outcome }
}

afterEach(() => expect([...stage.failures, ...stage.logged]).toEqual([]))

describe('passwords', () => {
  it('the right one -> both mechanisms write as the user, and a seed repeats the run', async () => {
    const run = async (): Promise<unknown> => {
      await start({ nodes: 3 })
      for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const) {
        const client = clientOf({ ...ALICE, mechanism })
        await stage.done(client.producer().send(RECORD))
        expect(await principalOf(client)).toBe('User:alice')
      }
      return [stage.nowMs, trace]
    }
    expect(await run()).toEqual(await run())
  })

  it.each([
    ['a wrong password', { ...ALICE, password: 'another secret' }, 'the password is wrong'],
    ['no login', null, 'needs a login'],
    ['no token', { token: 'secret' }, 'no token of the cluster'],
    ['a function without a result', { token: (() => {}) as never }, 'the token alone'],
  ])('SEC-36: %s -> every kind of call fails at once, and no log has the secret', async (_, auth, text) => {
    await start()
    const calls: ((client: Client) => Promise<unknown>)[] = [
      (client) => client.admin.listTopics(),
      (client) => client.producer().send(RECORD),
      (client) => client.read({ topic: 'news', partition: 0, from: 0 }),
      (client) => nextOf(client.consumer({ topic: 'news' })),
      (client) => nextOf(client.consumer({ topics: ['news'], group: 'g' })),
    ]
    for (const call of calls)
      await expect(stage.done(call(clientOf(auth)), 500)).rejects.toMatchObject(refused(text))
    expect(trace.join()).not.toContain('secret')
  })

  it('a user that is made after the refusal -> the same producer gets in', async () => {
    await start()
    const producer = clientOf({ ...ALICE, user: 'bob' }).producer()
    await expect(stage.done(producer.send(RECORD))).rejects.toMatchObject(REFUSED)
    await stage.done(operator.admin.users.create({ name: 'bob', password: ALICE.password }))
    expect(await stage.done(producer.send(RECORD))).toMatchObject({ offset: 0 })
  })

  it('SEC-38: a node that has just started -> the right password waits, and is not refused', async () => {
    await start({ nodes: 3 })
    for (const node of stage.nodes) node.kill()
    stage.node(1).start()
    const asked = clientOf(ALICE).admin.permissions()
    await stage.pass(2_000)
    stage.node(2).start()
    expect(await stage.done(asked)).toMatchObject({ principal: 'User:alice' })
  })

  it('SEC-38: a broker replays a snapshot with a deleted user -> it never judges by that state', async () => {
    await start({ nodes: 3, settings: { 'metadata.log.max.record.bytes.between.snapshots': 2_048 } })
    const snapshots = (): number => stage.events.filter((event) => event === 'metadata-snapshot-made').length
    for (let i = 0; i < 200 && snapshots() < 9; i++)
      await stage.done(
        operator.admin.acls.add({ principal: `User:${i}`, operation: 'describe', resource: 'cluster' }),
      )
    await stage.done(operator.admin.users.delete('alice'))
    const node = stage.node(3)
    node.kill()
    await stage.pass(3_000)
    node.start()
    const seen = new Set<string>()
    await stage.until(() => {
      const broker = node.currentIncarnation?.server?.broker
      if (broker?.newestImage.users.has('alice')) seen.add('replayed')
      if (broker?.guard.metadata.image?.users.has('alice')) seen.add('judged by it')
      return broker?.isReady === true
    })
    expect([...seen]).toEqual(['replayed'])
  })

  it('optional -> anonymous clients stay in, but a wrong password is no way to be one', async () => {
    await start({ login: 'optional' })
    expect(await principalOf(clientOf(null))).toBe('User:ANONYMOUS')
    expect(await principalOf(clientOf(ALICE))).toBe('User:alice')
    await expect(principalOf(clientOf({ ...ALICE, password: 'x' }))).rejects.toMatchObject(REFUSED)
    await expect(stage.done(clientOf(null).admin.tokens.create({ scopes: READ }))).rejects.toThrow(
      'An anonymous client',
    )
  })

  it('off -> a password and the wish for a token are told the setting', async () => {
    await start({ login: 'off' })
    await expect(principalOf(clientOf(ALICE))).rejects.toMatchObject(refused('login=off'))
    await expect(stage.done(operator.admin.tokens.create({ scopes: READ }))).rejects.toThrow('Set login')
  })

  it.each<[string, () => Promise<unknown>]>([
    ['is deleted', () => operator.admin.users.delete('alice')],
    [
      'gets a new password',
      () => operator.admin.users.setPassword({ name: 'alice', password: 'the next password' }),
    ],
  ])('SEC-28: the user %s -> waiting reads, producers and tokens end', async (_, change) => {
    await start()
    const producer = clientOf(ALICE).producer()
    await stage.done(producer.send(RECORD))
    const { token } = await stage.done(clientOf(ALICE).admin.tokens.create({ scopes: READ }))
    const reads = [await parked(clientOf(ALICE)), await parked(clientOf({ token }))]
    await stage.done(change())
    await stage.done(operator.producer().send(RECORD))
    for (const { outcome } of reads) expect(await stage.done(outcome, 2_000)).toMatchObject(REFUSED)
    await expect(stage.done(producer.send(RECORD), 2_000)).rejects.toMatchObject(REFUSED)
  })

  it('SEC-28: a user changes her own password -> the call succeeds, and the next one fails', async () => {
    await start({ nodes: 3 })
    const client = clientOf(ALICE)
    await stage.done(client.admin.users.setPassword({ name: 'alice', password: 'the next password' }))
    await expect(principalOf(client)).rejects.toMatchObject(REFUSED)
  })
})

describe('tokens of the cluster', () => {
  it('SEC-27: a token to read -> it neither writes nor makes tokens, also that of the operator', async () => {
    await start()
    await stage.done(operator.producer().send(RECORD))
    for (const maker of [clientOf(ALICE), operator]) {
      const { token } = await stage.done(maker.admin.tokens.create({ scopes: READ }))
      const holder = clientOf({ token: `${token}\n` })
      expect((await stage.done(holder.read({ topic: 'news', partition: 0, from: 0 }))).records).toHaveLength(
        1,
      )
      await expect(stage.done(holder.producer().send(RECORD))).rejects.toMatchObject({
        code: 'TOPIC_AUTHORIZATION_FAILED',
      })
      await expect(stage.done(holder.admin.tokens.create({ scopes: READ }))).rejects.toThrow(
        'cannot make tokens',
      )
    }
  })

  it('SEC-28: a token expires -> its waiting read ends, and a replay is refused', async () => {
    await start()
    const { token } = await stage.done(operator.admin.tokens.create({ scopes: READ, lifetimeMs: 1_000 }))
    const { outcome } = await parked(clientOf({ token }))
    expect(await stage.done(outcome, 3_000)).toMatchObject(refused('expired'))
    await expect(principalOf(clientOf({ token }))).rejects.toMatchObject(refused('expired'))
  })

  it('SEC-28: a function gives the tokens, and fails now and then -> one connection outlives them all', async () => {
    await start()
    let calls = 0
    const token = async (): Promise<string> => {
      if (++calls % 2 === 1) throw new Error('the backend is down')
      return (await operator.admin.tokens.create({ scopes: READ, lifetimeMs: 3_000 })).token
    }
    const log = new RecordingLog()
    const { client, timerCountingClock: counted } = stage.cluster.client({
      options: { auth: { token }, log },
    })
    const { outcome } = await parked(client)
    await stage.pass(12_000)
    await stage.done(operator.producer().send(RECORD))
    expect(await stage.done(outcome)).toMatchObject({ done: false })
    expect(log.named('connected')).toHaveLength(1)
    await stage.done(client.close())
    expect(counted.pendingTimers).toBe(0)
  })

  it('a function that never answers -> the error names it, and close does not wait for it', async () => {
    await start()
    const client = clientOf({ token: () => new Promise(() => {}) })
    await expect(principalOf(client)).rejects.toThrow('auth.token gave no token within 5000 ms')
    await parked(client)
    await stage.done(client.close(), 100)
  })

  it('bad options -> an error that names them', async () => {
    await start()
    const cases = [
      [{}, '"scopes"'],
      [{ scopes: [] }, '1 to 64 scopes'],
      [{ scopes: [{ ...READ[0], name: 'news*' }] }, 'no wildcards'],
      [{ scopes: [{ ...READ[0], name: '', isPrefix: true }] }, 'name in a scope'],
      [{ scopes: [{ ...READ[0], access: 'all' }] }, 'scopes[0]: option "access"'],
      [{ scopes: [{ resource: 'group', name: 'g', access: 'write' }] }, 'only the access read'],
      [{ scopes: READ, lifetimeMs: 86_400_001 }, '"lifetimeMs"'],
    ] as const
    for (const [options, text] of cases)
      await expect(operator.admin.tokens.create(options as never)).rejects.toThrow(text)
  })
})
