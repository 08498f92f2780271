import { expect, it } from 'vitest'
import { deferred } from '../../src/base/async/promises.ts'
import { msgpack, PermanentError, text } from '../../src/index.ts'
import { holdTransaction } from '../client/admin/held-transaction.ts'
import { consoleUrl } from './chromium.ts'
import { describeInChromium, expectSoon } from './harness.ts'
import { button, column, follow, logIn, overflowOf, PHONE, rows, shows, start, submit } from './steps.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': 1,
  'transaction.state.log.num.partitions': 1,
  'timer.topic.num.partitions': 2,
}

describeInChromium('console: queues and timers', (open) => {
  it('a queue with a record in each state, on a phone -> counted; its letter is replayed, and its timer cancelled', async () => {
    const { cluster, client } = await start({ settings: SETTINGS })
    const emails = client.topic('emails', { value: text() })
    await emails.create()
    await emails.send('later', { delay: '1h', timerId: '<b>reminder</b>\u202e', key: 'ada' })
    await emails.sendAll(['dead', 'backoff', 'active', 'waiting', 'waiting'].map((value) => ({ value })))
    const [release, replayed] = [deferred<void>(), deferred<void>()]
    const worker = emails.work(
      'senders',
      async ({ value, isReplay }) => {
        if (isReplay) replayed.resolve()
        else if (value === 'dead') throw new PermanentError('no such <i>address</i>')
        else if (value === 'backoff') throw new Error('busy')
        else await release.promise
      },
      { concurrency: 1, retry: { attempts: 3, backoff: '5m' } },
    )
    const page = await open(consoleUrl(cluster), PHONE)
    await follow(page, 'Queues')
    await expectSoon(() => rows(page, 'Queues')).toEqual([['senders', '2', '1', '1', '1', '1', '1']])
    expect(await overflowOf(page)).toBe(0)
    await follow(page, 'senders')
    await expectSoon(async () => (await rows(page, 'Topics'))[0]).toEqual(['emails', '2', '1', '1', '1', '1'])
    expect((await rows(page, 'Policy'))[0]).toEqual([
      'emails',
      '3',
      '5 min',
      '30 s',
      'read_committed',
      'dlq.emails.senders',
    ])
    expect([(await rows(page, 'Members')).length, await overflowOf(page)]).toEqual([1, 0])
    release.resolve()

    await page.getByTitle('Timers of emails').click()
    await expectSoon(() => column(page, 'Timers', 0)).toEqual(['<b>reminder</b>\\u202e'])
    expect(await overflowOf(page)).toBe(0)
    await button(page, 'Cancel…').click()
    await button(page, 'Discard the record').click()
    await shows(page, 'No pending timers')

    await page.goBack()
    await page.getByTitle('Dead letters of emails').click()
    await shows(page, 'no such <i>address</i>')
    expect(await overflowOf(page)).toBe(0)
    await button(page, 'Replay all…').click()
    await button(page, 'Replay').click()
    await replayed.promise
    await worker.close()
  })

  it('a queue on a phone -> its jobs are paged, found and retried; it is paused, resumed, reset and deleted', async () => {
    const { cluster, client, admin } = await start({ settings: SETTINGS })
    const emails = client.topic('emails', { value: text() })
    await emails.create()
    await emails.sendAll(
      Array.from({ length: 14 }, (_, i) => ({
        key: 'ada',
        value: `<b>${i}</b>${'x'.repeat(i === 5 ? 500 : 0)}`,
      })),
    )
    const fail = (): Promise<void> => Promise.reject(new Error('busy'))
    await emails.work('senders', fail, { limit: 3, retry: { backoff: '1h' }, onError: () => {} }).done
    await admin.queues.pin('senders', { orderByKey: true, rateLimit: { max: 10, per: '1s' } })
    const page = await open(consoleUrl(cluster, '/queues/senders?state=waiting'), PHONE)
    const click = async (...names: readonly string[]): Promise<void> => {
      for (const name of names) await button(page, name).first().click()
    }
    await expectSoon(async () => (await rows(page, 'Jobs'))[0]).toEqual([
      'emails/0@3',
      '1',
      'ada',
      '<b>3</b>',
      'Details',
    ])
    expect([(await rows(page, 'Policy'))[0]!.slice(-4), await overflowOf(page)]).toEqual([
      ['by key', 'none', '10/1s', 'none'],
      0,
    ])
    await click('Pause…', 'Pause')
    await shows(page, 'The queue is paused.')
    await click('Next jobs')
    await expectSoon(() => column(page, 'Jobs', 0)).toEqual(['emails/0@13'])
    await page.getByLabel('State of the jobs').selectOption('backoff')
    await click('Retry')
    await expectSoon(() => column(page, 'Jobs', 0)).toEqual(['emails/0@1', 'emails/0@2'])
    await click('Retry all…', 'Retry now')
    await shows(page, 'Ended the backoff of 2 jobs.')
    await click('Resume…', 'Resume')
    await button(page, 'Pause…').waitFor()

    await submit(page, 'Job id', 'emails/0@2')
    await shows(page, 'It waits for a worker')
    await click('Reset…')
    await page.getByLabel('Move to').selectOption('end')
    await expectSoon(() => rows(page, 'Preview')).toEqual([['emails/0', '0', '14', '0']])
    await click('Reset')
    await shows(page, 'knows no outcome for it')
    await click('Delete…')
    expect(await button(page, 'Delete').isDisabled()).toBe(true)
    await page.getByLabel('Type senders to confirm').fill('senders')
    await click('Delete')
    await expectSoon(() => admin.queues.list()).toEqual([])
  })

  it('jobs with ids on a phone -> decoded, charted, found with their outcome, cancelled and purged', async () => {
    const { cluster, client, admin } = await start({ settings: SETTINGS })
    const emails = client.topic('emails', { value: msgpack<{ to: string }>() })
    await emails.create({ keyIndex: true })
    for (const id of ['bad', 'busy', 'a', 'b', 'c']) await emails.send({ to: id }, { id, key: 'ada' })
    await emails.send({ to: 'later' }, { id: 'later', key: 'ada', delay: '1h' })
    const fail = ({ value }: { value: { to: string } }): never => {
      throw value.to === 'bad'
        ? new PermanentError(`no <i>address</i>\u202e${'x'.repeat(100)}`)
        : new Error('busy')
    }
    await emails.work('senders', fail, {
      limit: 2,
      deadLetter: false,
      retry: { backoff: '1h' },
      onError: () => {},
    }).done
    const page = await open(consoleUrl(cluster, '/queues/senders?state=waiting'), PHONE)
    await expectSoon(() => column(page, 'Jobs', 3)).toEqual(['{"to":"a"}', '{"to":"b"}', '{"to":"c"}'])
    await shows(page, 'Unfinished 4')
    await shows(page, 'No config is set.')
    await button(page, 'Show unset configs').click()
    await button(page, 'Change share.rate.limit').waitFor()
    expect((await page.getByLabel('Job id').boundingBox())!.width).toBeGreaterThan(280)

    await submit(page, 'Job id', 'bad')
    await shows(page, 'An id is scoped to its key')
    await submit(page, 'Key of the id', 'ada')
    await shows(page, 'failed It failed for good.')
    await shows(page, 'no <i>address</i>\\u202e')
    expect([await button(page, 'Cancel job…').count(), await overflowOf(page)]).toEqual([0, 0])
    await submit(page, 'Job id', 'later')
    for (const name of ['Cancel job…', 'Cancel the job']) await button(page, name).click()
    await shows(page, 'Job "later" is cancelled.')
    for (const name of ['Back to the list', 'Details', 'Cancel job…', 'Cancel the job'])
      await button(page, name).first().click()
    await shows(page, 'Job emails/0@2 is cancelled.')
    await shows(page, 'It was cancelled')

    await button(page, 'Purge…').click()
    await page.getByLabel('Also cancel the jobs in backoff').check()
    await submit(page, 'Type senders to confirm', 'senders')
    await shows(page, 'Cancelled 3 jobs.')
    expect(await admin.queues.describe('senders')).toMatchObject({ waiting: 0, backoff: 0 })
  })

  it('a topic with a queue and an open transaction -> its list, records, activity and deletion show them', async () => {
    const { cluster, client, admin } = await start({ settings: SETTINGS })
    const emails = client.topic('emails', { value: text() })
    await emails.create()
    const commit = await holdTransaction(client, 'held', [{ topic: 'emails', value: 'open' }])
    await emails.send('acknowledged')
    await admin.queues.reset({ queue: 'senders', topics: ['emails'], to: 'beginning' })
    const page = await open(consoleUrl(cluster, '/topics'))
    await expectSoon(async () => (await rows(page, 'Topics'))[0]?.slice(2, 4)).toEqual(['2', 'senders'])
    await follow(page, 'emails')
    await shows(page, 'Partition 0 is blocked by transaction "held"')
    expect(await page.getByText('This topic has no records').count()).toBe(0)
    await follow(page, 'Activity')
    await expectSoon(() => column(page, 'Queues', 0)).toEqual(['senders'])
    await button(page, 'Delete').click()
    await shows(page, 'It is read by queue senders.')
    await commit()
  })

  it('a worker waits behind an open transaction -> the list marks its queue, and the page says why', async () => {
    const { cluster, client } = await start({ settings: SETTINGS })
    const emails = client.topic('emails', { value: text() })
    await emails.create()
    const commit = await holdTransaction(client, 'held', [{ topic: 'emails', value: 'open' }])
    await emails.send('acknowledged')
    const stalled = deferred<unknown>()
    const worker = emails.work('senders', () => {}, { onStalled: stalled.resolve })
    await stalled.promise
    const page = await open(consoleUrl(cluster, '/queues'))
    await shows(page, 'blocked')
    await follow(page, 'senders')
    await shows(page, 'emails/0 does not deliver its waiting records.')
    await shows(page, 'An open transaction')
    await commit()
    await worker.close()
  })

  it('a paused partition, and a user who may only describe -> the reason and the counts, but no timers, letters or buttons', async () => {
    const { cluster, client, admin } = await start({
      settings: { ...SETTINGS, login: 'required', authorizer: 'on' },
    })
    const emails = client.topic('emails', { value: text() })
    await emails.create()
    await emails.send('later', { delay: '1h' })
    await emails.sendAll(Array.from({ length: 101 }, () => ({ value: 'v' })))
    await admin.groups.alterConfigs({ group: 'senders', set: { 'share.partition.max.record.locks': '100' } })
    const release = deferred<void>()
    const worker = emails.work('senders', () => release.promise, { concurrency: 101 })
    await admin.users.create({ name: 'eve', password: 'a long password' })
    await admin.acls.add([
      { principal: 'User:eve', operation: 'describe', resource: 'topic', name: '*' },
      { principal: 'User:eve', operation: 'describe', resource: 'group', name: 'senders' },
    ])
    const page = await open(consoleUrl(cluster, '/queues/senders'))
    await logIn(page, 'eve', 'a long password')
    await shows(page, 'emails/0 is paused, because workers hold 100 of its records')
    await button(page, 'Waiting (1)').click()
    await expectSoon(() => rows(page, 'Jobs')).toEqual([['emails/0@100', '1', '–', '–', 'Details']])
    expect(await page.getByRole('button', { name: /Pause|Retry|Reset|Purge|Delete/ }).count()).toBe(0)
    expect(await page.getByRole('link', { name: 'dlq.emails.senders' }).count()).toBe(0)
    await page.getByTitle('Timers of emails').click()
    await shows(page, 'To list the timers, you need read on the topic.')
    expect(await button(page, 'Cancel…').count()).toBe(0)
    await follow(page, 'Activity')
    await shows(page, 'ACLs may hide groups and queues from you.')
    await follow(page, 'Groups')
    await shows(page, 'No groups that you may see')
    release.resolve()
    await worker.close()
  })
})
