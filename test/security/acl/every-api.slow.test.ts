import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { OPERATIONS_BY_RESOURCE } from '../../../src/core/security/operations.ts'
import { describeQuorum } from '../../../src/formats/protocol/cluster-admin.ts'
import { APIS } from '../../../src/formats/protocol/wire/api-table.ts'
import { ERRORS, toVltavaError } from '../../../src/model/errors.ts'
import { KAFKA_APIS } from '../../formats/kafka-wire/api-table.ts'
import { type Case, kafkaCases, LOGIN_APIS, type Need, nativeCases } from './api-cases.ts'
import { type Doors, PATIENT, RuledCluster, ruleOf } from './ruled-cluster.ts'

const CODES: Readonly<Record<string, number>> = { topic: 29, group: 30, cluster: 31, 'transactional-id': 53 }
const RESOURCES = ['topic', 'group', 'cluster', 'transactional-id'] as const
const EVERYTHING = RESOURCES.flatMap((resource) =>
  OPERATIONS_BY_RESOURCE[resource].map((operation): Need => `${operation} ${resource}`),
)
const NEEDED = [...new Set([...nativeCases(''), ...kafkaCases('')].flatMap(([, needs]) => needs))]

/** Otherwise the one broker cannot create these topics, and each request that needs them waits for two seconds. */
const settings = {
  'transaction.state.log.replication.factor': 1,
  'timer.topic.replication.factor': 1,
  'timer.topic.num.partitions': 1,
}

const cluster = new RuledCluster()
beforeAll(() => cluster.start({ isCombined: false, settings }))
afterAll(() => cluster.stop())

/** The refusals anywhere in an answer. A lag has no error, so its absence counts. */
function refusalsIn(answer: unknown): string {
  const text = JSON.stringify(answer).replace('"lags":[null]', '"code":29')
  expect(text).not.toMatch(/"(errorCode|partitionErrorCode|code)":-1\b/)
  return [
    ...new Set(
      Array.from(
        text.matchAll(/"(?:errorCode|partitionErrorCode|code)":(29|30|31|53)\b/g),
        ([, code]) => code,
      ),
    ),
  ].join()
}

function refusalFor([api, needs]: Case, rights: readonly Need[]): string {
  const lacked = needs.find((need) => !rights.includes(need))
  if (lacked === undefined) return ''
  return String(
    api === 'InitProducerId' && lacked === 'write topic' ? CODES['cluster'] : CODES[lacked.split(' ')[1]!],
  )
}

async function checkNative(
  { native }: Doors,
  rights: readonly Need[],
  cases: readonly Case[],
): Promise<void> {
  for (const one of cases) {
    const answer = await native.request(APIS.find(({ name }) => name === one[0])!, one[2], PATIENT).then(
      ({ body }) => body,
      (error: unknown) => ERRORS[toVltavaError(error).code],
    )
    expect.soft(refusalsIn(answer), one[0]).toBe(refusalFor(one, rights))
  }
}

async function checkAll(doors: Doors, rights: readonly Need[]): Promise<void> {
  await checkNative(doors, rights, nativeCases(cluster.ordersId))
  await checkKafka(doors, rights)
}

async function checkKafka(doors: Doors, rights: readonly Need[]): Promise<void> {
  for (const one of kafkaCases(cluster.ordersId)) {
    const api = [...KAFKA_APIS.values()].find(({ name }) => name === one[0])!
    for (const version of new Set([one[3] ?? api.minVersion, api.maxVersion])) {
      const answer = await doors.kafka.call(api, version, one[2])
      expect.soft(refusalsIn(answer), `${api.name} ${version}`).toBe(refusalFor(one, rights))
    }
  }
}

describe('SEC-29: every API of both protocols', () => {
  it('has a case', () => {
    const native = APIS.filter(({ caller, servedBy }) => caller !== 'peer' && servedBy !== 'client')
    const tried = [...nativeCases(''), ...kafkaCases('')].map(([api]) => api)
    expect(new Set([...tried, ...LOGIN_APIS])).toEqual(
      new Set([...native, ...KAFKA_APIS.values()].map(({ name }) => name)),
    )
  })

  it('anonymous -> refused wherever a right is needed, and the metadata stays', async () => {
    const before = cluster.controller.controller!.image.topics
    await checkAll(await cluster.doors(cluster.broker), [])
    expect(cluster.controller.controller!.image.topics).toBe(before)
  })

  it.each<[string, readonly string[], readonly Need[]]>([
    [
      'reader',
      ['read topic', 'read group'],
      ['read topic', 'read group', 'describe topic', 'describe group'],
    ],
    ['writer', ['write topic'], ['write topic', 'describe topic']],
    ['admin', ['all topic', 'all group', 'all cluster', 'all transactional-id'], EVERYTHING],
    ['root', [], EVERYTHING],
  ])('%s with %j -> is served just that', async (name, given, rights) => {
    await checkAll(await cluster.user(name, given), rights)
  })

  it.each(NEEDED)('all rights but %s -> exactly the APIs that need it refuse', async (need) => {
    const name = need.replace(' ', '.')
    const doors = await cluster.user(name, NEEDED)
    await cluster.root.admin.acls.add(ruleOf(name, need, 'deny'))
    await checkAll(
      doors,
      NEEDED.filter((other) => other !== need),
    )
  })

  it('KEY-17: a token that may read and write one other key -> only the offsets of its topic are served', async () => {
    const scope = { resource: 'topic-key', name: 'shop.orders', key: 'u1' } as const
    const scopes = (['read', 'write'] as const).map((access) => ({ ...scope, access }))
    const doors = await cluster.tokenDoors((await cluster.root.admin.tokens.create({ scopes })).token)
    for (const one of nativeCases(cluster.ordersId)) {
      const isAboutOffsets = ['list-offsets', 'describe-replicas'].includes(one[0])
      await checkNative(doors, isAboutOffsets ? ['describe topic'] : [], [one])
    }
    await checkKafka(doors, [])
  })

  it('straight to a node that is only a controller -> the same rules', async () => {
    const served = APIS.filter(({ servedBy }) => servedBy === 'controller through any broker').map(
      ({ name }) => name,
    )
    const doors = await cluster.doors(cluster.controller)
    const rule = ruleOf('ANONYMOUS', 'describe cluster')
    await cluster.root.admin.acls.add(rule)
    await checkNative(
      doors,
      ['describe cluster'],
      nativeCases('').filter(([api]) => served.includes(api)),
    )
    await cluster.root.admin.acls.remove(rule)
    await expect(doors.native.request(describeQuorum, PATIENT, PATIENT)).rejects.toThrow('Log in')
  })

  it('SEC-30, SEC-31: a user with all rights calls the APIs of peers -> refused and counted', async () => {
    const { native } = await cluster.user('boss', ['all topic', 'all cluster'])
    const { audit } = cluster.broker.broker!.guard
    const before = audit.deniedOperationCount
    const ofPeers = APIS.filter(({ caller, oneWay }) => caller === 'peer' && !oneWay)
    for (const { key } of ofPeers)
      await expect(native.request({ ...describeQuorum, key }, PATIENT, PATIENT)).rejects.toThrow(
        'cluster secret',
      )
    expect(audit.deniedOperationCount - before).toBe(ofPeers.length)
  })
})
