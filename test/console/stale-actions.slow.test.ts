// Actions whose subject changes between the moment when the console shows it and the moment when the user confirms.
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { deferred } from '../../src/base/async/promises.ts'
import { type Client, PermanentError, text } from '../../src/index.ts'
import type { TestCluster } from '../../src/testing/cluster/test-cluster.ts'
import { holdTransaction, withLostMarkers } from '../client/admin/held-transaction.ts'
import { DLQ, letter, RETRY, recordsOf, sendAll, valuesOf } from '../client/dead-letters/letters.ts'
import { consoleUrl } from './chromium.ts'
import { describeInChromium, expectSoon, startConsoleCluster } from './harness.ts'
import { button, column, follow, overflowOf, PHONE, rows, shows, submit } from './steps.ts'

describeInChromium('console: actions on things that change', (open) => {
  let cluster: TestCluster
  let client: Client

  beforeAll(async () => {
    const settings = {
      'offsets.topic.num.partitions': 1,
      'transaction.state.log.num.partitions': 1,
      'timer.topic.num.partitions': 2,
    }
    cluster = await startConsoleCluster({ brokers: 1, settings })
    client = cluster.client()
  })
  afterAll(() => cluster?.stop())

  const newTopic = async (name: string) => {
    const topic = client.topic(name, { value: text() })
    await topic.create()
    return topic
  }

  it('a letter that is replayed, before or while the dialog is open -> delivered again only after a confirmation', async () => {
    for (const name of [DLQ, RETRY]) await client.admin.createTopic({ name })
    await sendAll(client, [letter('a')])
    const page = await open(consoleUrl(cluster, `/topics/${DLQ}/dead-letters?all=1`))
    const delivered = async () => valuesOf(await recordsOf(client, RETRY))
    await button(page, 'Replay…').click()
    await page.getByLabel('Deliver to').waitFor()
    await client.deadLetters.replay({ deadLetterTopic: DLQ })
    await button(page, 'Replay').click()
    await shows(page, 'Nothing was replayed')
    expect([await button(page, 'Replay').isDisabled(), await delivered()]).toEqual([true, ['a']])

    for (const name of ['Cancel', 'Replay…']) await button(page, name).click()
    await shows(page, 'This letter was already replayed or skipped.')
    await page.getByLabel('Deliver to').waitFor()
    expect(await button(page, 'Replay').isDisabled()).toBe(true)
    await page.getByLabel('Deliver it anyway').check()
    await button(page, 'Replay').click()
    await shows(page, `Replayed 1 letter to ${RETRY}.`)
    expect(await delivered()).toEqual(['a', 'a'])
  })

  it('"Replay all" of 1,200 letters -> their count, and the progress after each transaction', async () => {
    const spec = { deadLetterTopic: 'dlq.orders.mail', source: { group: 'mail' } }
    for (const name of [spec.deadLetterTopic, 'retry.orders.mail']) await client.admin.createTopic({ name })
    await sendAll(
      client,
      Array.from({ length: 1_200 }, (_, i) => letter(String(i), spec)),
    )
    // The first commit of a replay moves no letter, and each later one 500.
    const { transactions } = cluster.server(1).broker!
    const [end, released] = [transactions.end.bind(transactions), deferred<void>()]
    const spy = vi.spyOn(transactions, 'end').mockImplementation(async (request) => {
      if (spy.mock.calls.length > 2) await released.promise
      return await end(request)
    })
    onTestFinished(() => spy.mockRestore())
    const page = await open(consoleUrl(cluster, '/topics/dlq.orders.mail'))
    await button(page, 'Replay all…').click()
    await shows(page, /Pending now: (up to )?1,200 letters\./)
    await button(page, 'Replay').click()
    await shows(page, /Replayed 500 of (up to )?1,200 letters/)
    expect(await page.getByRole('progressbar').getAttribute('value')).toBe('500')
    released.resolve()
    await shows(page, 'Replayed 1,200 letters to retry.orders.mail.')
  })

  it('a timer that fires or is replaced while the dialog is open -> too late, and the newer timer stays', async () => {
    const reminders = await newTopic('reminders')
    const page = await open(consoleUrl(cluster, '/topics/reminders/timers'))
    const cancelAfter = async (change: () => Promise<unknown>): Promise<void> => {
      await reminders.send('first', { delay: '1h', timerId: 'a' })
      await page.reload()
      await button(page, 'Cancel…').click()
      await change()
      await button(page, 'Discard the record').click()
    }
    await cancelAfter(async () => {
      await reminders.send('fired', { delay: '1ms', timerId: 'a' })
      await expectSoon(async () => valuesOf(await recordsOf(client, 'reminders'))).toEqual(['fired'])
      await expectSoon(async () => (await reminders.listTimers()).timers).toEqual([])
    })
    await shows(page, 'It was too late: timer "a" was already published or cancelled.')

    await cancelAfter(() => reminders.send('newer', { delay: '2h', timerId: 'a' }))
    await shows(page, 'Timer "a" of reminders was not cancelled')
    expect((await reminders.listTimers()).timers).toMatchObject([{ valueBytes: 'newer'.length }])

    await cancelAfter(async () => {})
    await shows(page, 'Timer "a" of reminders is cancelled.')
    expect((await reminders.listTimers()).timers).toEqual([])
  })

  it('the producer begins its next transaction while the dialog is open -> nothing is aborted', async () => {
    await newTopic('payments')
    const hold = (value: string) => holdTransaction(client, 'payer', [{ topic: 'payments', value }])
    const commitFirst = await hold('first')
    const page = await open(consoleUrl(cluster, '/transactions/payer'))
    await button(page, 'Abort…').click()
    await commitFirst()
    const commitSecond = await hold('second')
    await shows(page, `epoch ${(await client.admin.transactions.describe('payer')).producerEpoch}`)
    await button(page, 'Abort').click()
    await shows(page, 'Nothing was aborted')
    expect(await commitSecond()).toBe('committed')
  })

  it('a hanging transaction that somebody else has aborted -> nothing is aborted', async () => {
    await newTopic('refunds')
    const commit = await holdTransaction(client, 'lost', [{ topic: 'refunds', value: 'v' }])
    await withLostMarkers(cluster.server(1).broker!, commit)
    const page = await open(consoleUrl(cluster, '/transactions'))
    await button(page, 'Abort refunds/0@0').click()
    await client.admin.transactions.abortHanging({ topic: 'refunds', partition: 0, firstOffset: 0 })
    await submit(page, 'Type refunds to confirm', 'refunds')
    await shows(page, 'Nothing was aborted')
  })

  it('a queue with 500 running jobs -> the newest outcomes come first, wherever they are among those', async () => {
    const uploads = await newTopic('uploads')
    const quick = [3, 250, 502]
    await uploads.sendAll(Array.from({ length: 503 }, (_, i) => ({ value: String(i) })))
    const released = deferred<void>()
    const worker = uploads.work(
      'scanners',
      ({ offset }) => (quick.includes(offset) ? undefined : released.promise),
      {
        concurrency: 503,
      },
    )
    const page = await open(consoleUrl(cluster, '/queues/scanners'))
    await expectSoon(() => column(page, 'Recent jobs', 0)).toEqual([
      'uploads/0@502',
      'uploads/0@250',
      'uploads/0@3',
    ])
    released.resolve()
    await worker.close()
  })

  it('a failed job, on a phone -> it links to its letter, and is retried until it succeeds', async () => {
    const emails = await newTopic('emails')
    await emails.sendAll(['other', 'wanted'].map((value) => ({ value })))
    const calls: string[] = []
    const worker = emails.work(
      'senders',
      ({ value }) => {
        if (calls.push(value) < 4) throw new PermanentError(`call ${calls.length}`)
      },
      { concurrency: 1, onError: () => {} },
    )
    const page = await open(consoleUrl(cluster, '/queues/senders'), PHONE)
    const newest = async () => (await rows(page, 'Recent jobs'))[0]?.slice(0, 2)
    const retryNewest = async (): Promise<void> => {
      await button(page, 'Retry…').first().click()
      await button(page, 'Replay').click()
      await shows(page, 'Replayed 1 letter to retry.emails.senders.')
    }
    await expectSoon(async () => (await client.admin.queues.describe('senders')).dead).toBe(2)
    await expectSoon(newest).toEqual(['emails/0@1', 'failed'])
    expect(await overflowOf(page)).toBe(0)
    await retryNewest()
    await expectSoon(
      async () => (await client.deadLetters.describe({ topic: 'emails', group: 'senders' })).total,
    ).toBe(3)
    await expectSoon(newest).toEqual(['retry.emails.senders/0@0 replay', 'failed'])

    await follow(page, 'Dead letter')
    await expectSoon(async () =>
      (await rows(page, 'Dead letters')).map((row) => [row[1], ...row.slice(5)]),
    ).toEqual([
      ['emails/0@1', 'PermanentError: call 3', 'Replay…'],
      ['emails/0@1', 'PermanentError: call 2', 'Replay… done'],
    ])
    await follow(page, 'senders')
    await retryNewest()
    await expectSoon(async () => calls).toEqual(['other', 'wanted', 'wanted', 'wanted'])
    await worker.close()
  })

  it('a job whose backoff has ended since it was listed -> too late', async () => {
    const faxes = await newTopic('faxes')
    await faxes.send('v')
    const fail = (): Promise<void> => Promise.reject(new Error('busy'))
    await faxes.work('dialers', fail, { limit: 1, retry: { backoff: '1h' }, onError: () => {} }).done
    const page = await open(consoleUrl(cluster, '/queues/dialers?state=backoff'))
    // A hidden tab loads each list once, and does not refresh it.
    await page.addInitScript("Object.defineProperty(document, 'hidden', { value: true })")
    await page.reload()
    await button(page, 'Retry').waitFor()
    await client.admin.queues.retry('dialers')
    await button(page, 'Retry').click()
    await shows(page, 'It was too late: faxes/0@0 is no longer in backoff.')
  })
})
