// What the console finds of a queue's recent jobs and of a group's dead letters, on real brokers and without a browser.
import { describe, expect, it } from 'vitest'
import { loadGroupLetters } from '../../console/groups/group-letters.ts'
import { isAcceptedTombstone, loadRecentJobs, type RecentJobs } from '../../console/queues/recent-jobs.ts'
import { Client } from '../../src/client/client.ts'
import { PermanentError, text } from '../../src/index.ts'
import { expectSoon } from './harness.ts'
import { start } from './steps.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': 1,
  'transaction.state.log.num.partitions': 1,
  'timer.topic.num.partitions': 1,
}
const QUIET = { onError: () => {} }

const recent = (client: Client, last: RecentJobs | null = null) =>
  loadRecentJobs(Client.contextOf(client), 'senders', last)
const outcomes = async (client: Client): Promise<string[]> =>
  (await recent(client)).jobs.map(({ offset, state, lastError }) =>
    `${offset} ${state} ${lastError ?? ''}`.trim(),
  )

function handle({ value }: { readonly value: string }): void {
  if (value.startsWith('bad')) throw new PermanentError(value.slice(0, 10))
}

describe('the recent jobs of a queue', () => {
  it('jobs that are dropped, aborted, cancelled, erased, deleted or skipped -> none is a success', async () => {
    const { client, admin } = await start({ settings: SETTINGS })
    const emails = client.topic('emails', { value: text() })
    await emails.create({ keyIndex: true })
    await emails.sendAll(['deleted', 'good', 'bad', 'bad secret'].map((value) => ({ key: value, value })))
    const aborted = client.transaction(async (transaction) => {
      await transaction.send({ topic: 'emails', key: 'k', value: 'aborted' })
      throw new Error('abort')
    })
    await expect(aborted).rejects.toThrow('abort')
    await emails.send('good', { key: 'k' })
    await emails.work('senders', handle, { ...QUIET, deadLetter: false, limit: 5 }).done
    await emails.send('unwanted', { key: 'k' })
    await admin.queues.purge('senders')
    await emails.erase('bad secret')
    await admin.deleteRecords({ topic: 'emails', partition: 0, before: 1 })
    expect(await outcomes(client)).toEqual([
      '7 cancelled',
      '6 succeeded',
      '2 failed PermanentError: bad',
      '1 succeeded',
    ])

    const { offset } = await emails.send('skipped', { key: 'k' })
    await admin.queues.reset({ queue: 'senders', to: 'end' })
    const afterReset = await outcomes(client)
    expect(afterReset[0]).toBe(`${offset} unknown`)
    expect(afterReset.filter((one) => !one.endsWith('unknown'))).toEqual([])
  })

  it('an erasure, and then many aborted jobs -> no success for the marker, and no claim that there are no jobs', async () => {
    const { client } = await start({ settings: SETTINGS })
    const emails = client.topic('emails', { value: text() })
    await emails.create({ keyIndex: true })
    await emails.erase('ada')
    await emails.send('good', { key: 'k' })
    const worker = emails.work('senders', handle)
    await expectSoon(async () => (await recent(client)).jobs.map(isAcceptedTombstone)).toEqual([false, true])
    expect((await recent(client)).mayLackOlder).toBe(false)
    const aborted = client.transaction(async (tx) => {
      await emails.sendAll(
        Array.from({ length: 300 }, () => ({ key: 'k', value: 'aborted' })),
        { tx },
      )
      throw new Error('abort')
    })
    await expect(aborted).rejects.toThrow('abort')
    await expectSoon(() => recent(client)).toMatchObject({ jobs: [], mayLackOlder: true })
    await worker.close()
  })

  it('60 partitions of two topics -> it says what is left out, until it has found the newest of all', async () => {
    const { client } = await start({ settings: SETTINGS })
    const topics = ['a', 'b'].map((name) => client.topic(name, { value: text() }))
    for (const topic of topics) await topic.create({ partitions: 30 })
    const [producer, nowMs] = [client.producer(), Date.now()]
    await Promise.all(
      Array.from({ length: 60 }, (_, i) =>
        producer.send({
          topic: i % 2 === 0 ? 'a' : 'b',
          partition: i >> 1,
          value: 'good',
          timestampMs: nowMs - 60 + i,
        }),
      ),
    )
    for (const topic of topics) await topic.work('senders', handle, { limit: 30, deadLetter: false }).done
    let last = await recent(client)
    expect(last.warnings).toEqual([
      'Each refresh reads 24 partitions, so newer jobs in 36 other partitions may be missing.',
    ])
    for (let i = 0; i < 3; i++) last = await recent(client, last)
    expect(last.warnings).toEqual([])
    expect(last.jobs.map(({ timestampMs }) => nowMs - timestampMs)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
  })

  it('large values -> the newest jobs, with the start of each value and a warning', async () => {
    const { client } = await start({ settings: SETTINGS })
    const emails = client.topic('emails', { value: text() })
    await emails.create()
    for (let i = 0; i < 20; i++) await emails.send('x'.repeat(800_000))
    await emails.work('senders', handle, { limit: 20 }).done
    const { jobs, hasLargeRecords, warnings } = await recent(client)
    expect([jobs[0]!.offset, jobs[0]!.preview!.value!.length, hasLargeRecords]).toEqual([19, 4_096, true])
    expect(warnings).toEqual([expect.stringContaining('large records')])
  })
})

describe('the dead letters of a group', () => {
  const load = (client: Client) => loadGroupLetters(client, 'billing', ['orders', 'retry.orders.billing'])
  const errors = async (client: Client) =>
    (await load(client)).letters.map(({ source }) => source!.error.message)

  async function failAll(all: readonly string[], deadLetter: true | string = true) {
    const { client } = await start({ settings: SETTINGS })
    const orders = client.topic('orders', { value: text() })
    await orders.create({ keyIndex: true })
    await orders.sendAll(all.map((value) => ({ key: value.slice(0, 10), value })))
    const worker = orders.consume('billing', handle, { ...QUIET, from: 'beginning', deadLetter })
    await worker.ready()
    await expectSoon(async () => (await client.admin.groups.describe('billing')).lag).toBe(0)
    await worker.close()
    return { client, orders }
  }

  it('letters that are skipped or erased -> only the pending ones, newest first', async () => {
    const { client, orders } = await failAll(['bad 0', 'bad 1', 'good', 'bad 2', 'bad 3'])
    await client.deadLetters.skip({ topic: 'orders', group: 'billing', limit: 1 })
    await orders.erase('bad 2')
    await expectSoon(() => errors(client)).toEqual(['bad 3', 'bad 1'])
    expect(await load(client)).toMatchObject({
      topics: [{ name: 'dlq.orders.billing', pending: 2, isUpperBound: false }],
      missing: [],
      warnings: [],
    })
  })

  it.each([
    ['many', 230, 0],
    ['large', 12, 400_000],
  ])('%s letters -> the newest, and an upper bound', async (_, count, padding) => {
    const { client } = await failAll(
      Array.from({ length: count }, (_, i) => `bad ${i}`.padEnd(10) + 'x'.repeat(padding)),
    )
    expect((await errors(client))[0]!.trim()).toBe(`bad ${count - 1}`)
    expect((await load(client)).topics).toMatchObject([{ pending: count, isUpperBound: true }])
  })

  it('a deleted source topic -> its letters are still counted', async () => {
    const { client } = await failAll(['bad'])
    await client.admin.deleteTopic('orders')
    const { topics } = await loadGroupLetters(client, 'billing', ['retry.orders.billing'])
    expect(topics).toMatchObject([{ name: 'dlq.orders.billing', pending: 1 }])
  })

  it('a dead-letter topic of another name -> no count', async () => {
    const { client } = await failAll(['bad'], 'failures')
    expect(await load(client)).toMatchObject({ topics: [], missing: ['dlq.orders.billing'] })
  })
})
