// An anonymous client of both protocols at 127.0.0.1, on a node with allow.everyone.if.no.acl.found.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createAclsApi, describeAclsApi } from '../../../src/formats/kafka-wire/apis/security.ts'
import { describePermissions } from '../../../src/formats/protocol/security.ts'
import { APIS } from '../../../src/formats/protocol/wire/api-table.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import { fetch, produce } from '../../kafka/data/calls.ts'
import { type Doors, PATIENT, RuledCluster, ruleOf } from './ruled-cluster.ts'

const TOPIC_AUTHORIZATION_FAILED = 29
const cluster = new RuledCluster()
let anonymous: Doors

beforeAll(async () => {
  await cluster.start({ settings: { 'allow.everyone.if.no.acl.found': true } })
  anonymous = await cluster.doors(cluster.broker)
})
afterAll(() => cluster.stop())

/** Whether the client may use the topic, which both protocols must agree on. */
async function mayUse(topic: string): Promise<boolean> {
  const { errorCode } = await produce(anonymous.kafka, topic, batchOf([record('x')]))
  const { body } = await anonymous.native.request(
    describePermissions,
    { topics: [topic], groups: [] },
    PATIENT,
  )
  const isAllowed = body.topics[0]!.includes('write')
  expect(errorCode).toBe(isAllowed ? 0 : TOPIC_AUTHORIZATION_FAILED)
  return isAllowed
}

describe('allow.everyone.if.no.acl.found', () => {
  it('no ACL at all -> the APIs of nodes and the committed offsets of all groups stay closed', async () => {
    for (const { key } of APIS.filter(({ caller, oneWay }) => caller === 'peer' && !oneWay))
      await expect(
        anonymous.native.request({ ...describePermissions, key }, { topics: [], groups: [] }, PATIENT),
      ).rejects.toThrow('cluster secret')
    expect((await fetch(anonymous.kafka, OFFSETS_TOPIC)).errorCode).toBe(TOPIC_AUTHORIZATION_FAILED)
  })

  it("a topic gets somebody else's ACL -> closed until that is removed, and other topics stay open", async () => {
    const { acls } = cluster.root.admin
    await acls.add(ruleOf('ann', 'read topic'))
    expect([await mayUse('shop.orders'), await mayUse('secret')]).toEqual([false, true])
    await acls.remove({ principal: 'User:ann' })
    expect(await mayUse('shop.orders')).toBe(true)
  })
})

describe('CIDR ranges', () => {
  it('added through either protocol -> listed by both, and applied to the address of the client', async () => {
    const { acls } = cluster.root.admin
    const writers = {
      resourceType: 2,
      resourceName: 'shop.',
      resourcePatternType: 4,
      principal: 'User:*',
      operation: 4,
      permissionType: 3,
    }
    const creations = ['10.0.0.0/8', '0:0::/0', '10.0.0.0/33'].map((host) => ({ ...writers, host }))
    const { results } = await anonymous.kafka.call(createAclsApi, 3, { creations })
    expect(results.map(({ errorCode }) => errorCode)).toEqual([0, 0, 42])
    expect((await acls.list()).map(({ host }) => host)).toEqual(['10.0.0.0/8', '::/0'])
    expect(await mayUse('shop.orders')).toBe(false)

    await acls.add({ ...ruleOf('*', 'write topic'), host: '127.0.0.0/8' })
    expect(await mayUse('shop.orders')).toBe(true)
    await acls.add({ ...ruleOf('*', 'write topic', 'deny'), host: '127.0.0.0/30' })
    expect(await mayUse('shop.orders')).toBe(false)

    const { resources } = await anonymous.kafka.call(describeAclsApi, 3, {
      resourceTypeFilter: 1,
      resourceNameFilter: null,
      patternTypeFilter: 1,
      principalFilter: null,
      hostFilter: '127.0.0.0/8',
      operation: 1,
      permissionType: 1,
    })
    expect(resources).toMatchObject([{ acls: [{ host: '127.0.0.0/8' }] }])
  })
})
