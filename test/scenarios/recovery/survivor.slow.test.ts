// The survivor of a lost majority: its coordinators, and a damaged journal.
import { describe, expect, it } from 'vitest'
import { json } from '../../../src/client/typed/codecs/schema-codecs.ts'
import {
  fullTopic,
  imageOn,
  offlineEnvironment,
  outcomesOf,
  recoverNode,
  startRecoverable,
} from './operator.ts'

describe('the survivor of a lost majority', () => {
  it('groups, queues, timers and transactions -> all go on where they were, on one node', async () => {
    const stage = await startRecoverable({ settings: { 'timer.topic.num.partitions': 1 } })
    await fullTopic(stage, 'jobs')
    const client = stage.newClient()
    const jobs = client.topic('jobs', { value: json<string>() })
    const seen = { group: [] as string[], queue: [] as string[] }
    jobs.consume('group', ({ value }) => void seen.group.push(value), { from: 'beginning' })
    jobs.work('queue', ({ value }) => void seen.queue.push(value))
    const commit = (value: string): Promise<unknown> =>
      stage.done(
        client.transaction((tx) => jobs.send(value, { tx }), { transactionalId: 'writer' }),
        60_000,
      )
    const producerId = async (): Promise<number> =>
      (await stage.done(client.admin.transactions.describe('writer'))).producerId
    await commit('before')
    const oldProducerId = await producerId()
    await stage.done(jobs.send('timer', { delay: '30s' }))
    await stage.pass(10_000)
    stage.kill(1, 2, 3)
    await recoverNode(stage, 2)
    await stage.start(2)
    await commit('after 1')
    await commit('after 2')
    await stage.until(() => seen.group.length >= 4 && seen.queue.length >= 4, 120_000)
    const expected = ['after 1', 'after 2', 'before', 'timer']
    expect([seen.group.toSorted(), seen.queue.toSorted()]).toEqual([expected, expected])
    expect(await producerId()).toBeGreaterThanOrEqual(imageOn(stage, 2).recovery!.firstProducerId)
    expect(oldProducerId).toBeLessThan(imageOn(stage, 2).recovery!.firstProducerId)
    expect(stage.failures).toEqual([])
  })

  it('its journal is damaged -> the log is reported as possibly behind, and leads', async () => {
    const stage = await startRecoverable()
    const orders = await fullTopic(stage, 'orders')
    await orders.send(['a'])
    await stage.done(stage.node(1).server!.directory.journal.checkpoint())
    stage.kill(1, 2, 3)
    await stage.done(offlineEnvironment(stage, 1).fileSystem.remove('/data/journal'))
    expect(outcomesOf(await recoverNode(stage, 1), 'orders')).toEqual(['possibly-behind 1'])
    await stage.start(1)
    expect(await orders.readAll()).toEqual(['a'])
  })
})
