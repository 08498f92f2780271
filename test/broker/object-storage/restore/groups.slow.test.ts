import { describe, expect, it } from 'vitest'
import { topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import {
  encodeAssignment,
  encodeSubscription,
} from '../../../../src/formats/kafka-wire/apis/consumer-protocol.ts'
import { VltavaError } from '../../../../src/model/errors.ts'
import { UNRESTRICTED } from '../../../../src/security/acl/permissions.ts'
import { PROFILE } from '../../../core/groups/test-group.ts'
import type { Stage } from '../../../support/stage.ts'
import {
  backUp,
  bucketOf,
  dataKeysOf,
  fillTopic,
  imageOf,
  NEW,
  OLD,
  restartAll,
  restoreOn,
  sendText,
  startSite,
  topicOf,
} from './site.ts'

const CONNECTION = { onClose: () => () => {} }
const NO_DELAY = { 'group.initial.rebalance.delay.ms': 0 }

const coordinatorOf = (site: Stage) => site.node(1).server!.broker!.groups

async function codeOf(site: Stage, request: () => Promise<unknown>): Promise<string | null> {
  try {
    await site.done(request())
    return null
  } catch (error) {
    if (error instanceof VltavaError) return error.code
    throw error
  }
}

async function setOffset(site: Stage, group: string, topic: string, to: number): Promise<void> {
  await site.done(site.admin.groups.reset({ group, topics: [topic], to }))
}

async function offsetsOf(site: Stage, group: string): Promise<string[]> {
  const { partitions } = await site.done(site.admin.groups.describe(group))
  return partitions.map(({ topic, position }) => `${topic} ${position}`).sort()
}

/** A static member of generation 1 that owns the topic `t`. */
async function joinClassic(site: Stage, groupId: string) {
  const identity = { memberId: 'm', instanceId: 'i' }
  const groups = coordinatorOf(site)
  const request = {
    info: { ...identity, clientId: '', host: '', rebalanceTimeoutMs: 5_000, sessionTimeoutMs: 600_000 },
    isMemberIdGenerated: true,
    supportsMemberIdRequired: false,
    canSkipAssignment: false,
    protocolType: 'consumer',
    protocols: [{ name: 'range', metadata: encodeSubscription({ topics: ['t'] }) }],
  }
  const { generation } = await site.done(groups.join(groupId, request, CONNECTION))
  const assignments = new Map([['m', encodeAssignment({ partitions: [{ topic: 't', partitions: [0] }] })]])
  const member = { ...identity, generation }
  await site.done(groups.sync(groupId, { ...member, protocolType: null, protocol: null, assignments }))
  return member
}

describe('the groups of a restored cluster', () => {
  it('a paused queue with order and limits -> all are in force', async () => {
    const old = await startSite({ url: OLD })
    await fillTopic(old, 't')
    const options = {
      orderByKey: true,
      globalConcurrency: 3,
      rateLimit: { max: 1, per: '1m' },
      retry: { jitter: 0.25 },
    } as const
    await old.done(topicOf(old, 't').work('q', () => {}, { ...options, deadLetter: false, limit: 1 }).done)
    await old.done(old.admin.queues.pause('q'))
    await backUp(old)
    const site = await startSite({ url: NEW, after: old })
    await restoreOn(site, { from: OLD })
    const { topics } = await site.done(site.admin.queues.describe('q'))
    expect(topics.find(({ topic }) => topic === 't')!.policy).toMatchObject({
      ordersByKey: true,
      concurrencyLimit: 3,
      rateLimit: { max: 1, perMs: 60_000 },
      backoffJitterPercent: 25,
      isPaused: true,
    })
    const offsets: number[] = []
    topicOf(site, 't').work('q', ({ offset }) => offsets.push(offset))
    await site.pass(70_000)
    expect(offsets).toEqual([])
    await site.done(site.admin.queues.resume('q'))
    await site.pass(30_000)
    expect(offsets).toEqual([1])
  })

  it('members of every kind -> unknown, and their commits are refused; one that has rejoined survives a restart', async () => {
    const old = await startSite({ url: OLD, settings: NO_DELAY })
    await fillTopic(old, 't')
    const profiles = { native: PROFILE, kafka: { ...PROFILE, pattern: '' } }
    const heartbeat = (site: Stage, groupId: keyof typeof profiles, memberEpoch: number) =>
      coordinatorOf(site).heartbeat(
        groupId,
        { memberId: 'm', memberEpoch, owned: [], metadata: profiles[groupId] },
        CONNECTION,
      )
    const shareHeartbeat = (site: Stage, memberEpoch: number) =>
      coordinatorOf(site).shareGroups.heartbeat(
        'share',
        { memberId: 'm', memberEpoch, clientId: '', host: '', topics: ['t'], rack: null },
        UNRESTRICTED,
      )
    for (const group of ['classic', 'native', 'kafka']) await setOffset(old, group, 't', 7)
    const classic = await joinClassic(old, 'classic')
    const epochs = {
      classic: classic.generation,
      native: (await old.done(heartbeat(old, 'native', 0))).memberEpoch,
      kafka: (await old.done(heartbeat(old, 'kafka', 0))).memberEpoch,
    }
    const share = await old.done(shareHeartbeat(old, 0))
    await backUp(old)

    const site = await startSite({ url: NEW, after: old })
    await restoreOn(site, { from: OLD })
    const { topicId } = topicNamed(imageOf(site), 't')
    const positions = [{ topicId, partition: 0, offset: 11, leaderEpoch: -1, rewind: true }]
    for (const [groupId, memberEpoch] of Object.entries(epochs)) {
      const request = { member: { memberId: 'm', memberEpoch }, initial: false, positions }
      const commit = () => coordinatorOf(site).commitWithoutLogEndCheck(groupId, request)
      expect([await codeOf(site, commit), await offsetsOf(site, groupId)]).toEqual([
        'UNKNOWN_MEMBER_ID',
        ['t 7'],
      ])
    }
    expect([
      await codeOf(site, () => coordinatorOf(site).classicHeartbeat('classic', classic, CONNECTION)),
      await codeOf(site, () => heartbeat(site, 'native', epochs.native)),
      await codeOf(site, () => heartbeat(site, 'kafka', epochs.kafka)),
      await codeOf(site, () => shareHeartbeat(site, share.memberEpoch)),
    ]).toEqual(Array(4).fill('UNKNOWN_MEMBER_ID'))

    const { memberEpoch } = await site.done(heartbeat(site, 'kafka', 0))
    await restartAll(site)
    await offsetsOf(site, 'kafka')
    expect(await codeOf(site, () => heartbeat(site, 'kafka', memberEpoch))).toBeNull()
  })

  it('OBJ-24: producer ids and leader epochs that the original gave out after the backup -> not given out again', async () => {
    const old = await startSite({ url: OLD })
    await fillTopic(old, 't')
    await backUp(old)
    await restartAll(old)
    await sendText(old, 't', 'after the backup')
    const site = await startSite({ url: NEW, after: old })
    await restoreOn(site, { from: OLD })
    const epochOf = (site: Stage): number => topicNamed(imageOf(site), 't').partitions[0]!.leaderEpoch
    expect(epochOf(site)).toBeGreaterThan(epochOf(old))
    expect(imageOf(site).producerIdBase).toBeGreaterThan(imageOf(old).metadataOffset)
  })
})

describe('the groups of a restored topic', () => {
  it('its consumers and workers kept running -> each goes on where the backup has it; other topics keep their offsets', async () => {
    const site = await startSite({ url: OLD, settings: NO_DELAY })
    for (const name of ['t', 'other']) await fillTopic(site, name)
    for (const group of ['idle', 'classic']) await setOffset(site, group, 't', 7)
    await setOffset(site, 'idle', 'other', 1)
    const seen = { readers: [] as string[], workers: [] as string[] }
    const running = [
      topicOf(site, 't').consume('readers', ({ value }) => void seen.readers.push(value), {
        from: 'beginning',
        consumer: { waitForTopics: true },
      }),
      topicOf(site, 't').work('workers', ({ value }) => void seen.workers.push(value), { from: 'beginning' }),
    ]
    const untilSeen = (value: string) =>
      site.until(() => seen.readers.includes(value) && seen.workers.includes(value), 60_000)
    await sendText(site, 't', 'last')
    await untilSeen('last')
    await site.pass(6_000)
    await backUp(site)
    await sendText(site, 't', 'lost')
    await untilSeen('lost')
    await setOffset(site, 'idle', 'other', 9)
    const classic = await joinClassic(site, 'classic')
    await site.done(site.admin.deleteTopic('t'))

    const { groups, warnings } = await restoreOn(site, { topic: 't' })
    expect([groups, warnings]).toEqual([{ count: 4, names: ['classic', 'idle', 'readers', 'workers'] }, []])
    expect(await offsetsOf(site, 'idle')).toEqual(['other 9', 't 7'])
    expect(
      await codeOf(site, () => coordinatorOf(site).classicHeartbeat('classic', classic, CONNECTION)),
    ).toBe('UNKNOWN_MEMBER_ID')
    await sendText(site, 't', 'new')
    await untilSeen('new')
    for (const values of Object.values(seen)) expect(values.slice(13)).toEqual(['lost', 'new'])
    for (const worker of running) await site.done(worker.close())
  })

  it('a job in backoff -> still listed, and retried by its address', async () => {
    const site = await startSite({ url: OLD })
    const { queues } = site.admin
    await fillTopic(site, 't')
    const fail = (): Promise<void> => Promise.reject(new Error('later'))
    await site.done(
      topicOf(site, 't').work('q', fail, { limit: 1, retry: { backoff: '1h' }, onError: () => {} }).done,
    )
    const [job] = (await site.done(queues.jobs('q', { state: 'backoff' }))).jobs
    await backUp(site)
    await site.done(site.admin.deleteTopic('t'))
    await restoreOn(site, { topic: 't' })
    expect((await site.done(queues.jobs('q', { state: 'backoff' }))).jobs).toMatchObject([
      { offset: 0, attempt: 2 },
    ])
    expect(await site.done(queues.retry('q', { job: job! }))).toMatchObject({ retried: 1 })
  })

  it('a new name in another cluster, and a power loss before the topic exists -> restored only on request, and never rewound', async () => {
    const old = await startSite({ url: OLD })
    await fillTopic(old, 't')
    for (const group of ['readers', 'taken']) await setOffset(old, group, 't', 7)
    await backUp(old)
    const site = await startSite({ url: NEW, after: old })
    expect(await restoreOn(site, { from: OLD, topic: 't', as: 'plain' })).toMatchObject({ groups: null })
    const worker = topicOf(site, 'plain').work('taken', () => {})
    await site.done(worker.ready())
    await site.done(worker.close())

    const restoreId = await site.done(
      site.admin.restores.start({ from: OLD, topic: 't', as: 'copy', groups: true }),
    )
    await site.until(() => [...coordinatorOf(site).groupViews()].length > 0)
    expect(imageOf(site).topicIds.has('copy')).toBe(false)
    await restartAll(site)
    expect(await site.done(site.admin.restores.wait(restoreId))).toMatchObject({
      groups: { count: 1, names: ['readers'] },
      warnings: [expect.stringMatching(/not restored: taken\. .*share group/)],
    })
    expect(await offsetsOf(site, 'readers')).toEqual(['copy 7'])
    const { topicId } = topicNamed(imageOf(site), 'copy')
    expect(
      await codeOf(site, () => coordinatorOf(site).shareGroups.restoreProgress('readers', topicId, [])),
    ).toBe('UNKNOWN_TOPIC_ID')
  })

  it('a caller who may not read a group, or damaged offsets -> the topic comes back with a warning; on request, refused', async () => {
    const site = await startSite({ url: OLD, settings: { login: 'required', authorizer: 'on' } })
    await fillTopic(site, 't')
    await setOffset(site, 'readers', 't', 7)
    await backUp(site)
    await site.done(site.admin.users.create({ name: 'ops', password: 'secret' }))
    await site.done(site.admin.acls.add({ principal: 'User:ops', operation: 'alter', resource: 'cluster' }))
    await site.done(site.admin.deleteTopic('t'))
    const { restores } = site.cluster.client({
      options: { auth: { user: 'ops', password: 'secret' } },
    }).client.admin
    expect(await codeOf(site, () => restores.start({ topic: 't', groups: true }))).toBe(
      'GROUP_AUTHORIZATION_FAILED',
    )
    expect(await site.done(restores.start({ topic: 't' }).then((id) => restores.wait(id)))).toMatchObject({
      groups: null,
      warnings: [expect.stringContaining('group "readers"')],
    })

    for (const key of dataKeysOf(site, '__consumer_offsets')) bucketOf(site, OLD).remove(key)
    await restartAll(site)
    expect(await restoreOn(site, { topic: 't', as: 'copy', groups: true })).toMatchObject({
      groups: { count: 0 },
      warnings: [expect.stringContaining('is damaged')],
    })
  })
})
