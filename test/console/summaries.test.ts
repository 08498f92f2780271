// The figures of the overview and of the list of topics, without a browser.
import { describe, expect, it } from 'vitest'
import { topicRows } from '../../console/topics/topic-rows.ts'
import { ratesBetween } from '../../console/traffic/rates.ts'
import { byteSize, duration, timeFormat } from '../../console/ui/format.ts'
import { start } from './surveyed-cluster.ts'

describe('summaries of the console', () => {
  it('records written, read and deleted -> counted; a partial sum is unknown', async () => {
    const { client, admin, surveys } = await start(1)
    await admin.createTopic({ name: 'orders', partitions: 2 })
    const producer = client.producer()
    await Promise.all(
      [0, 0, 0, 1, 1].map((partition) => producer.send({ topic: 'orders', partition, value: 'x' })),
    )
    await client.read({ topic: 'orders', partition: 0, from: 'beginning' })
    let read = 0
    for await (const _ of client.consumer({ topic: 'orders', from: 'beginning' })) if (++read === 5) break
    await admin.deleteRecords({ topic: 'orders', partition: 0, before: 1 })
    await admin.groups.reset({ group: 'fast', topics: ['orders'], to: 'end' })
    await admin.groups.reset({ group: 'slow', topics: ['orders'], to: 'beginning' })

    const broker = (await surveys.brokers())[0]!
    expect(broker.answer).toMatchObject({ recordsIn: 5, recordsOut: 8, isRoomScarce: false })
    const survey = await surveys.topics()
    expect(await surveys.topics(survey)).toBe(survey)
    const { topics } = survey
    const { logs } = (await surveys.logs(null))[0]!.answer!
    const groups = (await surveys.lags())[0]!.answer!.groups.map((row) => ({ ...row, group: row.groupId }))
    expect(topicRows(topics, logs, groups).at(-1)).toMatchObject({
      condition: 'healthy',
      atMinimum: 2,
      offsets: 4,
      bytes: broker.answer!.bytesIn,
      slowest: { group: 'slow', lag: 4 },
    })
    const half = (await surveys.logs('orders'))[0]!.answer!.logs.slice(1)
    expect(topicRows(topics, half, []).at(-1)).toMatchObject({ offsets: null, bytes: null, slowest: null })
  })

  it('SEC-37: a user with few rights -> no survey names another topic or group', async () => {
    const { cluster, admin } = await start(1, { login: 'required', authorizer: 'on' })
    const auth = { user: 'ana', password: 'a long password' }
    await admin.users.create({ name: auth.user, password: auth.password })
    const names = ['open', 'secret']
    for (const name of names) await admin.createTopic({ name })
    for (const group of names) await admin.groups.reset({ group, topics: names, to: 'end' })
    for (const resource of ['topic', 'group'] as const)
      await admin.acls.add({ principal: 'User:ana', operation: 'describe', resource, name: 'open' })
    const { surveys } = cluster.client({ auth }).admin
    for (const answer of [
      await surveys.topics(),
      await surveys.logs(null),
      await surveys.replicas(1),
      await surveys.lags(),
    ]) {
      expect(JSON.stringify(answer)).toContain('"open"')
      expect(JSON.stringify(answer)).not.toMatch(/secret|__consumer/)
    }
    expect(await surveys.logs('secret')).toEqual(await surveys.logs('absent'))
    expect((await surveys.brokers())[0]!.error?.code).toBe('CLUSTER_AUTHORIZATION_FAILED')
  })

  it('rates: each broker by its own clock; one that started again -> left out', () => {
    const at = (brokerId: number, clockMs: number, n: number) => ({
      brokerId,
      answer: { clockMs, recordsIn: n, recordsOut: 2 * n, bytesIn: 3 * n, bytesOut: 4 * n },
    })
    const before = [at(1, 0, 0), at(2, 5_000, 10), at(3, 0, 900)]
    expect(ratesBetween(before, [at(1, 2_000, 20), at(2, 6_000, 15), at(3, 2_000, 1)])).toEqual({
      recordsIn: 15,
      recordsOut: 30,
      bytesIn: 45,
      bytesOut: 60,
    })
    expect(ratesBetween([], before)).toBeNull()
  })

  it('formats: units, zones, and a time that no calendar has', () => {
    expect([byteSize(0), byteSize(1536), byteSize(null), duration(90_000)]).toEqual([
      '0 B',
      '1.5 KiB',
      '–',
      '1.5 min',
    ])
    expect([7, 9e15].map(timeFormat('Asia/Tokyo'))).toEqual(['1970-01-01 09:00:00.007', '9000000000000000'])
  })
})
