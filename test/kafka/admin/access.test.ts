// Kafka's APIs for rules, users and quotas at one node. kafkajs has the numbers of rules; a bare socket makes the other calls.

import { createHash, createHmac, pbkdf2Sync } from 'node:crypto'
import kafkajs from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { BrokerNode } from '../../../src/broker/broker-node.ts'
import {
  alterClientQuotasApi,
  alterUserScramCredentialsApi,
  createAclsApi,
  deleteAclsApi,
  describeAclsApi,
  describeClientQuotasApi,
  describeUserScramCredentialsApi,
} from '../../../src/formats/kafka-wire/apis/security.ts'
import { describeSecurityMetadata } from '../../../src/kafka/admin/entries.ts'
import { ACL_OPERATIONS, ACL_RESOURCES } from '../../../src/model/acls.ts'
import type { NodeServer } from '../../../src/server/node-server.ts'
import { KafkaSocket } from '../kafka-socket.ts'
import { Nodes } from '../nodes.ts'

const { AclOperationTypes, AclPermissionTypes, AclResourceTypes, ResourcePatternTypes } = kafkajs
const RULE = {
  resourceType: 2,
  resourceName: 'orders',
  resourcePatternType: 3,
  principal: 'User:a',
  host: '*',
  operation: 3,
  permissionType: 3,
}
const ANY = { resourceTypeFilter: 1, patternTypeFilter: 1, operation: 1, permissionType: 1 }

const nodes = new Nodes()
let node: NodeServer
let socket: KafkaSocket
let admin: kafkajs.Admin

beforeAll(async () => {
  node = await nodes.start()
  socket = await KafkaSocket.open(node.kafka!)
  admin = new kafkajs.Kafka({
    brokers: [node.kafka!],
    logLevel: kafkajs.logLevel.NOTHING,
    connectionTimeout: 30_000,
  }).admin()
  await admin.connect()
})

afterAll(async () => {
  await admin.disconnect()
  socket.close()
  await nodes.stop()
})

const codesOf = (rows: readonly { readonly errorCode: number }[]): number[] =>
  rows.map(({ errorCode }) => errorCode)
const numberOf = (names: object, name: string): number =>
  (names as Record<string, number>)[name.toUpperCase().replace('-', '_')]!

describe('rules', () => {
  it('every operation and resource by the numbers of kafkajs -> stored under its name, and told back', async () => {
    for (const [i, operation] of ACL_OPERATIONS.entries()) {
      const resource = ACL_RESOURCES[i % ACL_RESOURCES.length]!
      const [permission, pattern] = i % 2 === 0 ? ['allow', 'literal'] : ['deny', 'prefixed']
      const entry = {
        principal: 'User:a',
        host: '*',
        operation: numberOf(AclOperationTypes, operation),
        permissionType: numberOf(AclPermissionTypes, permission),
      }
      const place = {
        resourceType: numberOf(AclResourceTypes, resource),
        resourceName: 'kafka-cluster',
        resourcePatternType: numberOf(ResourcePatternTypes, pattern),
      }
      const acl = { ...place, ...entry }
      await admin.createAcls({ acl: [acl] })
      expect([...node.broker!.image.acls.values()]).toMatchObject([
        { operation, resource, permission, pattern },
      ])
      expect((await admin.describeAcls(acl)).resources).toEqual([{ ...place, acls: [entry] }])
      expect((await admin.deleteAcls({ filters: [acl] })).filterResponses).toMatchObject([
        { matchingAcls: [acl] },
      ])
    }
  })

  it('bad entries among 600 -> they fail alone; MATCH and ANY find theirs; each filter has its answer', async () => {
    const bad = [
      { operation: 1 },
      { resourcePatternType: 2 },
      { resourceType: 6 },
      { principal: 'a' },
      { resourceName: 'x'.repeat(30_000) },
    ]
    const good = [
      { resourceName: '*' },
      { resourceName: 'ord', resourcePatternType: 4 },
      ...Array.from({ length: 598 }, (_, i) => ({ principal: `User:${i}` })),
    ]
    const { results } = await socket.call(createAclsApi, 3, {
      creations: [...bad, ...good].map((change) => ({ ...RULE, ...change })),
    })
    expect(codesOf(results)).toEqual([...bad.map(() => 42), ...good.map(() => 0)])
    const found = async (patternTypeFilter: number): Promise<string[]> => {
      const { resources } = await socket.call(describeAclsApi, 3, {
        ...ANY,
        resourceNameFilter: 'orders',
        patternTypeFilter,
      })
      return resources.map(({ resourceName, acls }) => `${resourceName} ${acls.length}`).sort()
    }
    expect(await found(ResourcePatternTypes.MATCH)).toEqual(['* 1', 'ord 1', 'orders 598'])
    expect(await found(ResourcePatternTypes.ANY)).toEqual(['orders 598'])
    expect((await socket.call(describeAclsApi, 1, { ...ANY, operation: 0 })).errorCode).toBe(42)
    const filters = [
      { operation: 0 },
      { resourceTypeFilter: 6 },
      { hostFilter: 'x'.repeat(99) },
      { principalFilter: 'User:a' },
      {},
    ]
    const { filterResults } = await socket.call(deleteAclsApi, 3, {
      filters: filters.map((change) => ({ ...ANY, ...change })),
    })
    expect(codesOf(filterResults)).toEqual([42, 0, 0, 0, 0])
    expect(filterResults.map(({ matchingAcls }) => matchingAcls.length)).toEqual([0, 0, 0, 2, 598])
  })

  it('SEC-38: a broker without metadata -> an error that clients retry, and no empty list', () => {
    const starting = { guard: { metadata: { image: null } } } as BrokerNode
    expect(describeSecurityMetadata(starting, () => [])).toMatchObject({ errorCode: 7 })
  })
})

describe('users', () => {
  const salt = Buffer.from('salt')
  const sha256 = {
    mechanism: 1,
    iterations: 4_096,
    salt,
    saltedPassword: pbkdf2Sync('pencil', salt, 4_096, 32, 'sha256'),
  }
  const sha512 = { mechanism: 2, iterations: 8_192, salt, saltedPassword: new Uint8Array(64) }
  const described = async (...names: string[]) =>
    (await socket.call(describeUserScramCredentialsApi, 0, { users: names.map((name) => ({ name })) }))
      .results

  it('a salted password -> the keys of RFC 5802; mechanisms go one by one, and the user with the last', async () => {
    const name = 'alice'
    await socket.call(alterUserScramCredentialsApi, 0, {
      upsertions: [
        { name, ...sha512 },
        { name, ...sha256 },
      ],
    })
    const keyFor = (use: string): Buffer => createHmac('sha256', sha256.saltedPassword).update(use).digest()
    expect(node.broker!.image.users.get(name)!.credentials[0]).toMatchObject({
      storedKey: new Uint8Array(createHash('sha256').update(keyFor('Client Key')).digest()),
      serverKey: new Uint8Array(keyFor('Server Key')),
    })
    expect(codesOf(await described(name, 'bob', 'eve', 'eve'))).toEqual([0, 91, 92])
    await socket.call(alterUserScramCredentialsApi, 0, { deletions: [{ name, mechanism: 1 }] })
    expect(await described()).toMatchObject([
      { user: name, credentialInfos: [{ mechanism: 2, iterations: 8_192 }] },
    ])
    await socket.call(alterUserScramCredentialsApi, 0, { deletions: [{ name, mechanism: 2 }] })
    expect(await described()).toEqual([])
  })

  it('a new password for one mechanism -> the other ends, until it is set in turn', async () => {
    const name = 'alice'
    const set = async (...credentials: (typeof sha256 | typeof sha512)[]) => {
      const upsertions = credentials.map((credential) => ({ name, ...credential }))
      await socket.call(alterUserScramCredentialsApi, 0, { upsertions })
      return node.broker!.image.users.get(name)!.credentials.map(({ mechanism }) => mechanism)
    }
    await set(sha256, sha512)
    expect(await set({ ...sha512, iterations: 5_000 })).toEqual(['SCRAM-SHA-512'])
    expect(await set(sha256)).toEqual(['SCRAM-SHA-256', 'SCRAM-SHA-512'])
    const deletions = [1, 2].map((mechanism) => ({ name, mechanism }))
    await socket.call(alterUserScramCredentialsApi, 0, { deletions })
  })

  it("bad changes -> Kafka's code for each user, and nothing is stored", async () => {
    const changes = [
      { name: 'twice' },
      { mechanism: 0 },
      { iterations: -1 },
      { iterations: 16_385 },
      { name: '' },
      { mechanism: 2 },
      { salt: new Uint8Array(999) },
    ]
    const { results } = await socket.call(alterUserScramCredentialsApi, 0, {
      deletions: ['absent', 'twice'].map((name) => ({ name, mechanism: 1 })),
      upsertions: changes.map((change, i) => ({ name: `user-${i}`, ...sha256, ...change })),
    })
    expect(codesOf(results)).toEqual([91, 92, 33, 93, 93, 93, 93, 93])
    expect(await described()).toEqual([])
  })
})

describe('quotas', () => {
  const entry = (parts: Record<string, string | null>, key: string, value: number | null) => ({
    entity: Object.entries(parts).map(([entityType, entityName]) => ({ entityType, entityName })),
    ops: [{ key, value: value ?? 0, remove: value === null }],
  })
  const alter = async (entries: ReturnType<typeof entry>[], validateOnly = false): Promise<number[]> =>
    codesOf((await socket.call(alterClientQuotasApi, 1, { entries, validateOnly })).entries)
  const found = async (
    strict: boolean,
    ...parts: [string, number, string?][]
  ): Promise<number | number[]> => {
    const components = parts.map(([entityType, matchType, match]) => ({ entityType, matchType, match }))
    const { errorCode, entries } = await socket.call(describeClientQuotasApi, 1, { components, strict })
    return errorCode || entries!.map(({ values }) => values[0]!.value).sort((a, b) => a - b)
  }

  it('names, defaults and pairs -> found as Kafka finds them; bad entries and filters are refused', async () => {
    const entries = [
      entry({ user: 'a' }, 'request_percentage', 0.5),
      entry({ user: null }, 'producer_byte_rate', 2),
      entry({ 'client-id': 'c', user: 'a' }, 'consumer_byte_rate', 3),
      entry({ ip: '0:0:0:0:0:0:0:1' }, 'connection_creation_rate', 4),
      entry({ user: 'b' }, 'controller_mutation_rate', 5),
      entry({ group: 'g' }, 'producer_byte_rate', 6),
      entry({ user: 'c' }, 'request_percentage', Number.NaN),
    ]
    expect(await alter(entries, true)).toEqual([0, 0, 0, 0, 42, 42, 42])
    expect(await found(false)).toEqual([])
    await alter(entries)
    expect(await found(false)).toEqual([0.5, 2, 3, 4])
    expect(await found(false, ['user', 0, 'a'])).toEqual([0.5, 3])
    expect(await found(true, ['user', 2])).toEqual([0.5, 2])
    expect(await found(true, ['ip', 0, '::1'])).toEqual([4])
    const defaults = await socket.call(describeClientQuotasApi, 0, {
      components: [{ entityType: 'user', matchType: 1 }],
    })
    expect(defaults.entries).toEqual([
      { entity: entries[1]!.entity, values: [{ key: 'producer_byte_rate', value: 2 }] },
    ])
    expect(await found(false, ['user', 0])).toBe(42)
    expect(await found(false, ['user', 2], ['user', 2])).toBe(42)
    expect(await found(false, ['user', 2], ['ip', 2])).toBe(42)
    await alter([entry({ user: 'a' }, 'request_percentage', null)])
    expect(await found(false)).toEqual([2, 3, 4])
  })
})
