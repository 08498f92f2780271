// The native client under rules, in virtual time.
import { describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { text } from '../../../src/index.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { simulate } from '../../../src/testing/scenario/simulate.ts'
import type { Simulation } from '../../../src/testing/scenario/simulation.ts'
import { PASSWORD, ruleOf } from './ruled-cluster.ts'

const topic = 'shop.orders'
const group = 'shop.billing'
const from = 'beginning'
const READER = ['read topic', 'read group']

interface Scene {
  readonly sim: Simulation
  readonly root: Client
  readonly user: (name: string, rights: readonly string[]) => Promise<Client>
}

async function play(scenario: (scene: Scene) => Promise<void>): Promise<void> {
  const settings = {
    authorizer: 'on',
    'super.users': 'User:root',
    login: 'required',
    'offsets.topic.num.partitions': 1,
    'metadata.log.max.snapshot.interval.ms': 1_000,
  }
  await simulate({ seed: 1, faults: [], settings, topics: [{ name: topic, partitions: 1 }] }, (sim) => {
    const root = sim.client()
    const user = async (name: string, rights: readonly string[]): Promise<Client> => {
      await root.admin.users.create({ name, password: PASSWORD, iterations: 4_096 })
      for (const right of rights) await root.admin.acls.add(ruleOf(name, right))
      return sim.client({ auth: { user: name, password: PASSWORD } })
    }
    return scenario({ sim, root, user })
  })
}

const firstOf = async <T>(records: AsyncIterable<T>): Promise<T> =>
  (await records[Symbol.asyncIterator]().next()).value
const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'served',
    (error: unknown) => toVltavaError(error).code,
  )

describe('a native client under rules', () => {
  it('a drain while rules hide a topic -> refused, since the broker would seem empty', () =>
    play(async ({ root, user }) => {
      const { brokers } = (await user('ops', ['all cluster'])).admin
      expect(await codeOf(brokers.drain({ broker: 1 }))).toBe('TOPIC_AUTHORIZATION_FAILED')
      await root.admin.acls.add(ruleOf('ops', 'describe topic'))
      expect((await brokers.drain({ broker: 1 })).stuck).toMatchObject([{ topic }])
    }))

  it('only write, or only read on topic and group -> produces, consumes, commits and sees its lag', () =>
    play(async ({ user }) => {
      const [writer, reader] = [await user('writer', ['write topic']), await user('reader', READER)]
      const { token } = await writer.producer().send({ topic, value: 'a' })
      expect((await reader.read({ topic, after: token })).records).toHaveLength(1)
      expect((await firstOf(reader.consumer({ topic, from }))).offset).toBe(0)
      const member = reader.consumer({ group, topics: [topic], from })
      await firstOf(member)
      await member.commit()
      expect((await reader.admin.groups.describe(group)).partitions).toMatchObject([{ position: 1, lag: 0 }])
      expect([await reader.admin.groups.list(), await writer.admin.groups.list()]).toMatchObject([
        [{ group }],
        [],
      ])
      expect(await reader.admin.permissions({ topics: [topic, 'other'], groups: [group] })).toEqual({
        principal: 'User:reader',
        isEnforced: true,
        isAuthorizerOn: true,
        cluster: [],
        mayCreateTopics: false,
        partlyHidden: ['topic', 'group', 'transactional-id'],
        topics: new Map([
          [topic, ['read', 'describe']],
          ['other', []],
        ]),
        groups: new Map([[group, ['read', 'describe']]]),
      })
      await expect(reader.admin.permissions({ topics: topic as never })).rejects.toThrow('must be a list')
    }))

  it.each([[[]], [['describe topic']]])(
    'SEC-35: the rights %j on the topic -> each call fails at once and says why',
    (rights) =>
      play(async ({ sim, user }) => {
        const ann = await user('ann', [...rights, 'read group'])
        for (const call of [
          () => ann.producer().send({ topic, value: 'a' }),
          () => ann.producer({ idempotence: false }).send({ topic, value: 'a' }),
          () => ann.read({ topic }),
          () => firstOf(ann.consumer({ topic })),
          () => firstOf(ann.consumer({ topics: [topic] })),
          () => firstOf(ann.consumer({ group, topics: [topic] })),
          () => firstOf(ann.consumer({ group: 'foreign', topics: [topic] })),
          () => ann.admin.groups.describe('foreign'),
          () => ann.admin.deleteTopic(topic),
          () => ann.admin.deleteRecords({ topic, partition: 0, before: 0 }),
          () => ann.admin.readMetadataLog(),
        ]) {
          const outcome = await Promise.race([call().catch((error: unknown) => error), sim.sleep(900)])
          expect.soft(outcome, String(call)).toMatchObject({
            code: expect.stringContaining('AUTHORIZATION_FAILED'),
            message: expect.stringContaining('User:ann lacks the right'),
            definite: true,
          })
        }
      }),
  )

  it('a rule comes, goes and comes again -> the same producer follows, and stores no refused record', () =>
    play(async ({ root, user }) => {
      const producer = (await user('ann', [])).producer()
      for (const offset of [0, 1]) {
        expect(await codeOf(producer.send({ topic, value: 'no' }))).toBe('TOPIC_AUTHORIZATION_FAILED')
        await root.admin.acls.add(ruleOf('ann', 'write topic'))
        expect((await producer.send({ topic, value: 'yes' })).offset).toBe(offset)
        await root.admin.acls.remove({ principal: 'User:ann' })
      }
    }))

  it('a rule comes after a refusal -> the same client reads', () =>
    play(async ({ root, user }) => {
      const ann = await user('ann', [])
      await root.producer().send({ topic, value: 'a' })
      const codes = (): Promise<string[]> =>
        Promise.all(
          [
            ann.read({ topic }),
            firstOf(ann.consumer({ topic, from })),
            firstOf(ann.consumer({ topics: [topic], from })),
          ].map(codeOf),
        )
      expect(await codes()).not.toContain('served')
      await root.admin.acls.add(ruleOf('ann', 'read topic'))
      expect(await codes()).toEqual(['served', 'served', 'served'])
    }))

  it('SEC-28: a rule goes -> a member ends without a further record, and a read that waits for a token fails', () =>
    play(async ({ sim, root, user }) => {
      const ann = await user('ann', READER)
      const member = ann.consumer({ group, topics: [topic] })
      const consumed = codeOf(firstOf(member))
      await member.ready()
      const { leader, replicas } = (await root.admin.describeTopic(topic)).partitions[0]!
      const { controllerId } = await root.admin.describeCluster()
      // The high watermark waits for this follower. It keeps serving clients, which may send it the removal.
      const follower = replicas.find((id) => id !== leader && id !== controllerId)!
      const producer = root.producer({ acks: 1 })
      await ann.read({ topic })
      sim.cluster.partition([leader!], [follower])
      const { token } = await producer.send({ topic, value: 'a' })
      const reading = codeOf(ann.read({ topic, after: token }))
      await sim.sleep(50)
      const removal = root.admin.acls.remove({ principal: 'User:ann', resource: 'topic' })
      await sim.sleep(300)
      sim.cluster.heal()
      await removal
      expect([await consumed, await reading]).toEqual([
        'TOPIC_AUTHORIZATION_FAILED',
        'TOPIC_AUTHORIZATION_FAILED',
      ])
    }))

  it('one of two topics is refused, at the start or later -> the consumer fails and does not skip it', () =>
    play(async ({ sim, root, user }) => {
      const ann = await user('ann', READER)
      const outcomeOf = (call: Promise<unknown>): Promise<unknown> =>
        Promise.race([codeOf(call), sim.sleep(5_000)])
      expect(await outcomeOf(firstOf(ann.consumer({ topics: [topic, 'other'], waitForTopics: true })))).toBe(
        'TOPIC_AUTHORIZATION_FAILED',
      )
      const running = outcomeOf(firstOf(ann.consumer({ topics: [topic, 'shop.later'], waitForTopics: true })))
      await sim.sleep(2_000)
      await root.admin.acls.add({ ...ruleOf('ann', 'all topic', 'deny'), name: 'shop.later' })
      expect(await running).toBe('TOPIC_AUTHORIZATION_FAILED')
    }))

  it('SEC-22: all rights on all topics -> the internal one stays closed until a rule names it', () =>
    play(async ({ root, user }) => {
      const ann = await user('ann', [])
      await root.admin.groups.reset({ group, topics: [topic], to: from })
      const rule = { ...ruleOf('ann', 'all topic'), pattern: 'literal' } as const
      await root.admin.acls.add({ ...rule, name: '*' })
      expect(await codeOf(firstOf(ann.consumer({ topic: OFFSETS_TOPIC, from })))).toBe(
        'TOPIC_AUTHORIZATION_FAILED',
      )
      await root.admin.acls.add({ ...rule, name: OFFSETS_TOPIC })
      expect(await codeOf(firstOf(ann.consumer({ topic: OFFSETS_TOPIC, from })))).toBe('served')
      expect(await codeOf(ann.admin.deleteTopic(OFFSETS_TOPIC))).toBe('INVALID_TOPIC')
    }))

  it('SEC-38: all nodes lose power, and the topic is made anew -> no user gains or loses a right meanwhile', () =>
    play(async ({ sim, root, user }) => {
      const clients = [await user('writer', ['write topic']), await user('reader', READER)]
      const send = (): Promise<string[]> =>
        Promise.all(clients.map((client) => codeOf(client.producer().send({ topic, value: 'a' }))))
      const maker = await user('maker', ['create topic'])
      expect((await maker.admin.permissions()).mayCreateTopics).toBe(true)
      await sim.sleep(1_000)
      await root.admin.deleteTopic(topic)
      // It cannot see its topic, and must not wait for that.
      expect(await Promise.race([codeOf(maker.admin.createTopic({ name: topic })), sim.sleep(2_000)])).toBe(
        'served',
      )
      const before = await send()
      expect(before).toEqual(['served', 'TOPIC_AUTHORIZATION_FAILED'])
      for (const id of [1, 2, 3]) sim.cluster.losePower(id)
      for (const id of [1, 2, 3]) sim.cluster.restart(id)
      expect(await send()).toEqual(before)
    }))
})

it('waitForGroup: needs describe on the group and the topic, and nothing else', () =>
  play(async ({ root, user }) => {
    const ordersOf = (client: Client) => client.topic(topic, { value: text() })
    ordersOf(root).consume(group, () => {}, { from })
    const { token } = await ordersOf(root).send('a')
    const allowed = ordersOf(await user('both', ['describe topic', 'describe group']))
    const withoutGroup = ordersOf(await user('topic', ['describe topic']))
    const withoutTopic = ordersOf(await user('group', ['describe group']))
    for (const record of [token, undefined]) {
      await allowed.waitForGroup(group, record)
      await expect(withoutGroup.waitForGroup(group, record)).rejects.toMatchObject({
        code: 'GROUP_AUTHORIZATION_FAILED',
      })
      await expect(withoutTopic.waitForGroup(group, record)).rejects.toMatchObject({
        code: 'TOPIC_AUTHORIZATION_FAILED',
      })
    }
  }))
