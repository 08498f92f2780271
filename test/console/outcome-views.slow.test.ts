import { expect, it } from 'vitest'
import { PermanentError, text } from '../../src/index.ts'
import type { StartClusterOptions } from '../../src/testing/cluster/test-cluster.ts'
import { consoleUrl } from './chromium.ts'
import { describeInChromium, expectSoon } from './harness.ts'
import { button, column, follow, logIn, overflowOf, PHONE, rows, shows, start } from './steps.ts'

const QUEUE = 'mail/out?#%'

function handle({ value }: { readonly value: string }): void {
  if (value === 'bad') throw new PermanentError('no <i>address</i>')
  if (value === 'busy') throw new Error('try later')
}

/** A queue and a group that each have a dead letter. The queue is paused, and has a waiting job. */
async function startWithFailures(settings: StartClusterOptions['settings'] = {}) {
  const started = await start({
    settings: {
      'offsets.topic.num.partitions': 1,
      'transaction.state.log.num.partitions': 1,
      'timer.topic.num.partitions': 1,
      ...settings,
    },
  })
  const [emails, orders] = ['emails', 'orders'].map((name) => started.client.topic(name, { value: text() }))
  for (const topic of [emails!, orders!]) await topic.create()
  await emails!.sendAll(['<b>good</b>', 'bad', 'busy'].map((value) => ({ value })))
  await emails!.work(QUEUE, handle, {
    limit: 3,
    deadLetter: 'failures',
    retry: { backoff: '1h' },
    onError: () => {},
  }).done
  await emails!.send('waiting')
  await started.admin.queues.pause(QUEUE)
  await orders!.send('bad')
  const worker = orders!.consume('billing', handle, {
    from: 'beginning',
    deadLetter: true,
    onError: () => {},
  })
  await worker.ready()
  await expectSoon(async () => (await started.admin.groups.describe('billing')).lag).toBe(0)
  await worker.close()
  return started
}

describeInChromium('console: outcomes and the links of problems', (open) => {
  it('failures of a queue and a group, on a phone -> the cards lead to the recent jobs and to the dead letters', async () => {
    const { cluster } = await startWithFailures()
    const page = await open(consoleUrl(cluster), PHONE)
    await follow(page, `Open queue ${QUEUE}`)
    await expectSoon(async () => (await rows(page, 'Recent jobs')).map((row) => row.toSpliced(3, 1))).toEqual(
      [
        ['emails/0@2', 'backoff', '1', 'busy Error: try later', 'Details'],
        ['emails/0@1', 'failed', '1', 'bad PermanentError: no <i>address</i>', 'Details Retry… Dead letter'],
        ['emails/0@0', 'succeeded', '1', '<b>good</b>', 'Details'],
      ],
    )
    expect(await overflowOf(page)).toBe(0)
    await button(page, 'Details').last().click()
    await shows(page, 'A worker has completed it.')
    await button(page, 'Back to the list').click()
    await page.getByLabel('State of the jobs').selectOption('active')
    await shows(page, 'Found no job that a worker holds')
    await button(page, 'Waiting (1)').click()
    await expectSoon(() => column(page, 'Jobs', 0)).toEqual(['emails/0@3'])

    await follow(page, 'Overview')
    await page.locator('.notice', { hasText: 'Topic failures has' }).getByRole('link').click()
    await expectSoon(() => column(page, 'Dead letters', 1)).toEqual(['emails/0@1'])

    await follow(page, 'Groups')
    await follow(page, 'billing')
    await shows(page, '1 pending letter in dlq.orders.billing')
    expect(await column(page, 'Latest dead letters', 4)).toEqual(['PermanentError: no <i>address</i>'])
    expect(await overflowOf(page)).toBe(0)
    await follow(page, 'Inspect and replay')
    for (const name of ['Replay all…', 'Replay']) await button(page, name).click()
    await shows(page, 'No pending letters')
    await page.goto(consoleUrl(cluster, '/groups/billing'))
    await shows(page, 'No pending letters in dlq.orders.billing')
  })

  it('a user who may only describe -> outcomes without values or errors, and no claim about dead letters', async () => {
    const { cluster, admin } = await startWithFailures({ login: 'required', authorizer: 'on' })
    await admin.users.create({ name: 'eve', password: 'a long password' })
    await admin.acls.add([
      { principal: 'User:eve', operation: 'describe', resource: 'cluster' },
      { principal: 'User:eve', operation: 'describe', resource: 'topic', name: '*' },
      { principal: 'User:eve', operation: 'describe', resource: 'group', name: '*' },
    ])
    const page = await open(consoleUrl(cluster))
    await logIn(page, 'eve', 'a long password')
    await page.getByRole('link', { name: 'Open topic dlq.orders.billing' }).waitFor()
    expect(await page.getByRole('link', { name: 'Open the dead letters' }).count()).toBe(0)
    await follow(page, `Open queue ${QUEUE}`)
    await expectSoon(() => column(page, 'Recent jobs', 1)).toEqual(['backoff', 'failed', 'succeeded'])
    expect(await column(page, 'Recent jobs', 4)).toEqual(['–', '–', '–'])
    await shows(page, 'To see values and errors, you need read on the topic.')
    await page.goto(consoleUrl(cluster, '/groups/billing'))
    await shows(page, 'so it is unknown whether there are any')
    expect(await page.getByText('pending letter').count()).toBe(0)
  })
})
