// The brokers write dead letters with their own permissions, so a group's dead-letter topic must not widen anybody's.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { alterConfigsApi, incrementalAlterConfigsApi } from '../../../src/formats/kafka-wire/apis/configs.ts'
import { alterConfigs } from '../../../src/formats/protocol/configs.ts'
import { describeQueue, listQueues, resetQueue } from '../../../src/formats/protocol/queue-admin.ts'
import { queueHeartbeat } from '../../../src/formats/protocol/queues.ts'
import { ERRORS, toVltavaError } from '../../../src/model/errors.ts'
import { NO_QUEUE_OPTIONS } from '../../../src/model/queues/queue-policy.ts'
import { type Doors, PATIENT, RuledCluster, ruleOf } from './ruled-cluster.ts'

const CONFIG = 'errors.deadletterqueue.topic.name'
const GROUP_RESOURCE_TYPE = 32
const cluster = new RuledCluster()
let ann: Doors
let root: Doors

const join = ({ native }: Doors, groupId: string, topic: string, memberId = 'w'): Promise<unknown> =>
  native.request(
    queueHeartbeat,
    { groupId, memberId, clientId: '', topics: [{ topic, from: null }], options: NO_QUEUE_OPTIONS },
    PATIENT,
  )

/** Each resolves to the number and the message of its error. */
const SETTERS = {
  native: ({ native }: Doors, name: string, value: string): Promise<string> =>
    native
      .request(
        alterConfigs,
        { resource: 'group', name, changes: [{ name: CONFIG, value }], validateOnly: false, ...PATIENT },
        PATIENT,
      )
      .then(
        () => '0',
        (error: unknown) => `${ERRORS[toVltavaError(error).code].code} ${toVltavaError(error).message}`,
      ),
  AlterConfigs: (doors: Doors, name: string, value: string) =>
    setAsKafka(alterConfigsApi, doors, name, value),
  IncrementalAlterConfigs: (doors: Doors, name: string, value: string) =>
    setAsKafka(incrementalAlterConfigsApi as never, doors, name, value),
}

async function setAsKafka(
  api: typeof alterConfigsApi,
  { kafka }: Doors,
  resourceName: string,
  value: string,
): Promise<string> {
  const resources = [{ resourceType: GROUP_RESOURCE_TYPE, resourceName, configs: [{ name: CONFIG, value }] }]
  const { errorCode, errorMessage } = (await kafka.call(api, api.maxVersion, { resources })).responses[0]!
  return `${errorCode} ${errorMessage}`
}

beforeAll(async () => {
  await cluster.start({ isCombined: false })
  const configs = { 'errors.deadletterqueue.group.enable': 'true' }
  for (const name of ['shop.dlq', 'shop.read', 'foreign.dlq'])
    await cluster.root.admin.createTopic({ name, replicationFactor: 1, partitions: 1, configs })
  ann = await cluster.user('ann', ['read topic', 'write topic', 'read group', 'alter-configs group'])
  root = await cluster.user('root', [])
  await join(ann, 'shop.own', 'shop.read')
  await join(root, 'shop.mixed', 'secret')
  await join(root, 'shop.early', 'secret-to-come')
  await join(root, 'hidden', 'secret')
})
afterAll(() => cluster.stop())

describe.each(Object.entries(SETTERS))('Q-23: %s sets a dead-letter topic', (_name, set) => {
  it.each([
    ['shop.own', 'shop.dlq', /^0/],
    ['shop.mixed', '', /^0/],
    ['shop.own', 'foreign.dlq', /^29 .*"write" on topic "foreign.dlq"/],
    ['shop.mixed', ' shop.dlq', /^29 (?!.*secret).*"read" on all of its topics/],
    ['shop.early', 'shop.dlq', /^29 .*"read" on all of its topics/],
    ['shop.own', 'shop.missing', /^40 .*does not exist/],
    ['shop.own', 'shop.orders', /^40 .*does not accept dead letters/],
    ['shop.own', 'shop.read', /^40 .*circle/],
  ])('group %s, topic "%s" -> %s', async (groupId, topic, outcome) => {
    expect(await set(ann, groupId, topic)).toMatch(outcome)
  })

  it('an internal topic -> refused even for a super user', async () => {
    expect(await set(root, 'shop.own', '__consumer_offsets')).toMatch(/^40 /)
  })
})

it('Q-23: a client asks a node that is only a controller -> refused, since it cannot check the topics', async () => {
  await cluster.root.admin.acls.add(ruleOf('ANONYMOUS', 'alter-configs group'))
  const doors = await cluster.doors(cluster.controller)
  expect(await SETTERS.native(doors, 'shop.mixed', 'shop.dlq')).toMatch(/^42 .*through a broker/)
})

it("Q-23: a member may not write to the group's dead-letter topic -> it cannot bring a topic into the group", async () => {
  expect(await SETTERS.native(root, 'shop.preset', 'foreign.dlq')).toBe('0')
  const partitions = [{ topicId: cluster.ordersId, partition: 0, startOffset: 0 }]
  const denial = '"write" on topic "foreign.dlq"'
  await expect(join(ann, 'shop.preset', 'shop.orders')).rejects.toThrow(denial)
  await expect(
    ann.native.request(resetQueue, { groupId: 'shop.preset', partitions }, PATIENT),
  ).rejects.toThrow(denial)
  await root.native.request(resetQueue, { groupId: 'shop.preset', partitions }, PATIENT)
  await join(ann, 'shop.preset', 'shop.orders')
})

it('SEC-37: hidden queues and topics -> left out of the list and the description', async () => {
  const listed = await ann.native.request(listQueues, { partition: 0 }, PATIENT)
  expect(listed.body.queues.map(({ groupId }) => groupId)).toContain('shop.mixed')
  const described = await ann.native.request(describeQueue, { groupId: 'shop.mixed' }, PATIENT)
  expect(JSON.stringify([listed.body, described.body])).not.toMatch(/secret|hidden/)
})
