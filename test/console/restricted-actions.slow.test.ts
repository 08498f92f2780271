// With restricted ACLs, the views of dead letters, queues, groups, timers and transactions offer only the actions that then succeed.
import type { Page } from 'playwright-core'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Client, type NewAcl, PermanentError, text } from '../../src/index.ts'
import type { TestCluster } from '../../src/testing/cluster/test-cluster.ts'
import { holdTransaction, withLostMarkers } from '../client/admin/held-transaction.ts'
import { consoleUrl } from './chromium.ts'
import { describeInChromium, expectSoon, startConsoleCluster } from './harness.ts'
import { button, logIn, shows, submit } from './steps.ts'

const PASSWORD = 'a long password'
const DLQ = 'dlq.emails.senders'
const PROGRESS = `vltava-replay.${DLQ}`
const TO_LIST = [`read topic ${DLQ}`, `describe group ${PROGRESS}*`]
const TO_REPLAY = [
  `read group ${PROGRESS}`,
  `read group ${PROGRESS}/*`,
  `write transactional-id ${PROGRESS}`,
  'write topic retry.emails.senders',
]
const ACTION = /^(Replay|Retry|Pause|Resume|Reset|Purge|Delete|Cancel|Abort|Change)/

/** The distinct actions that the page offers, sorted. */
const actionsOf = async (page: Page): Promise<string[]> =>
  [...new Set(await page.getByRole('main').getByRole('button', { name: ACTION }).allTextContents())].sort()

describeInChromium('console: actions with restricted ACLs', (open) => {
  let cluster: TestCluster
  let client: Client
  let userCount = 0

  beforeAll(async () => {
    const settings = {
      login: 'required',
      authorizer: 'on',
      'offsets.topic.num.partitions': 1,
      'transaction.state.log.num.partitions': 1,
      'timer.topic.num.partitions': 1,
    }
    cluster = await startConsoleCluster({ brokers: 1, settings })
    client = cluster.client()
  })
  afterAll(() => cluster?.stop())

  /** Logs in as a new user. Each right is written as `operation resource name`, and `deny` before it denies it. */
  async function openAs(path: string, rights: readonly string[]) {
    const name = `user${++userCount}`
    const toAcl = (right: string): NewAcl => {
      const [operation, resource, pattern] = right.replace('deny ', '').split(' ')
      const isPrefix = pattern !== '*' && pattern?.endsWith('*') === true
      return {
        principal: `User:${name}`,
        permission: right.startsWith('deny ') ? 'deny' : 'allow',
        operation,
        resource,
        ...(pattern && {
          name: isPrefix ? pattern.slice(0, -1) : pattern,
          pattern: isPrefix ? 'prefixed' : 'literal',
        }),
      } as NewAcl
    }
    const grant = (...added: readonly string[]) => client.admin.acls.add(added.map(toAcl))
    await client.admin.users.create({ name, password: PASSWORD })
    await grant(...rights)
    const page = await open(consoleUrl(cluster, path))
    await logIn(page, name, PASSWORD)
    return { page, grant, offers: () => expectSoon(() => actionsOf(page)) }
  }

  const click = async (page: Page, ...names: readonly string[]): Promise<void> => {
    for (const name of names) await button(page, name).first().click()
  }

  /** Leaves two dead letters, a job in backoff and a waiting job in the queue `senders`. */
  async function failJobs(): Promise<void> {
    const emails = client.topic('emails', { value: text() })
    await emails.create({ ifNotExists: true })
    await emails.sendAll(['bad', 'bad', 'busy'].map((value) => ({ value })))
    const fail = ({ value }: { readonly value: string }): never => {
      throw value === 'bad' ? new PermanentError('no') : new Error('busy')
    }
    await emails.work('senders', fail, { limit: 3, retry: { backoff: '1h' }, onError: () => {} }).done
    await emails.send('waiting')
    await expectSoon(async () => (await client.admin.queues.describe('senders')).dead).toBe(2)
  }

  it('a queue and its dead letters -> each action appears with the last permission that it needs, and then works', async () => {
    await failJobs()
    for (const missing of TO_REPLAY) {
      const rights = [...TO_LIST, ...TO_REPLAY.filter((right) => right !== missing)]
      const { page } = await openAs(`/topics/${DLQ}/dead-letters?replay=0-0`, rights)
      await shows(page, 'Your ACLs do not allow this replay.')
      expect(await button(page, 'Replay').isDisabled(), missing).toBe(true)
      await click(page, 'Cancel')
      await shows(page, 'emails/0@1')
      expect(await actionsOf(page), missing).toEqual([])
      await page.close()
    }

    const letters = await openAs(`/topics/${DLQ}`, [`read topic ${DLQ}`])
    await shows(letters.page, 'You may not list these letters')
    await letters.grant(...TO_LIST, ...TO_REPLAY)
    await letters.offers().toEqual(['Replay all…', 'Replay…'])
    await click(letters.page, 'Replay…')
    const destinations = () => letters.page.getByLabel('Deliver to').getByRole('option').allTextContents()
    await expectSoon(destinations).toEqual(['The group that failed'])
    await letters.grant('write topic emails')
    await expectSoon(destinations).toEqual(['The group that failed', 'The source topic, for every group'])
    await click(letters.page, 'Replay')
    await shows(letters.page, 'Replayed 1 letter')
    await letters.page.close()

    const { page, grant, offers } = await openAs('/queues/senders', [
      'describe group senders',
      'describe topic *',
      ...TO_LIST,
    ])
    await page.getByRole('link', { name: 'Dead letter', exact: true }).first().waitFor()
    expect(await actionsOf(page)).toEqual([])
    await grant(...TO_REPLAY)
    await offers().toEqual(['Retry…'])
    await click(page, 'Retry…', 'Replay')
    await shows(page, 'Replayed 1 letter')
    await grant('read group senders', 'alter-configs group senders')
    await offers().toEqual(['Pause…', 'Retry…'])
    await click(page, 'Pause…', 'Pause', 'Resume…', 'Resume')
    await shows(page, 'The queue is resumed.')
    await grant('read topic emails')
    await offers().toEqual(['Pause…', 'Purge…', 'Reset…', 'Retry all…', 'Retry…'])
    await click(page, 'Retry all…', 'Retry now')
    await shows(page, 'Ended the backoff of 1 job.')
    await submit(page, 'Job id', 'emails/0@3')
    await click(page, 'Cancel job…', 'Cancel the job')
    await shows(page, 'Job emails/0@3 is cancelled.')
    await click(page, 'Purge…')
    await submit(page, 'Type senders to confirm', 'senders')
    await shows(page, 'Cancelled 1 job.')
    await click(page, 'Reset…', 'Reset')
    await shows(page, 'Reset 1 partition.')
    await grant('delete group senders')
    await click(page, 'Delete…')
    await submit(page, 'Type senders to confirm', 'senders')
    await expectSoon(() => client.admin.queues.list()).toEqual([])
  })

  it('a group -> reset, configs and deletion each appear with their permissions', async () => {
    await client.admin.createTopic({ name: 'orders' })
    await client.admin.groups.reset({ group: 'billing', topics: ['orders'], to: 'end' })
    const { page, grant, offers } = await openAs('/groups/billing', [
      'read group billing',
      'describe-configs group billing',
      'describe topic orders',
    ])
    await shows(page, 'consumer.session.timeout.ms')
    expect(await actionsOf(page)).toEqual([])
    await grant('read topic orders')
    await offers().toEqual(['Reset positions…', 'Reset…'])
    await grant('alter-configs group billing', 'delete group billing')
    await offers().toEqual(['Change', 'Delete…', 'Reset positions…', 'Reset…'])
    await click(page, 'Delete…')
    await submit(page, 'Type billing to confirm', 'billing')
    await expectSoon(async () => (await client.admin.groups.list()).map(({ group }) => group)).not.toContain(
      'billing',
    )
  })

  it('timers -> a cancellation needs write on the topic, and no ACL that denies timers', async () => {
    const reminders = client.topic('reminders', { value: text() })
    await reminders.create()
    for (const timerId of ['a', 'b']) await reminders.send('v', { delay: '1h', timerId })
    const { page, grant, offers } = await openAs('/topics/reminders/timers', ['read topic reminders'])
    await page.getByRole('table', { name: 'Timers' }).waitFor()
    expect(await actionsOf(page)).toEqual([])
    await grant('write topic reminders')
    await click(page, 'Cancel…', 'Discard the record')
    await shows(page, 'Timer "a" of reminders is cancelled.')
    await grant('deny write topic __vltava_timers')
    await offers().toEqual([])
  })

  it('transactions -> an abort needs write on the id, and that of a hanging one alter on the cluster', async () => {
    await client.admin.createTopic({ name: 'payments' })
    const records = [{ topic: 'payments', value: 'v' }]
    await withLostMarkers(cluster.server(1).broker!, await holdTransaction(client, 'lost', records))
    const commit = await holdTransaction(client, 'payer', records)
    const { page, grant } = await openAs('/transactions', [
      'describe transactional-id *',
      'describe topic payments',
    ])
    await page.getByRole('table', { name: 'Hanging transactions' }).waitFor()
    expect(await actionsOf(page)).toEqual([])
    await grant('alter cluster')
    await click(page, 'Abort payments/0@0')
    await submit(page, 'Type payments to confirm', 'payments')
    await expectSoon(async () => (await client.admin.transactions.listHanging()).transactions).toEqual([])
    await page.getByRole('link', { name: 'payer' }).click()
    await shows(page, 'Coordinator')
    expect(await actionsOf(page)).toEqual([])
    await grant('write transactional-id payer')
    await click(page, 'Abort…', 'Abort')
    await shows(page, 'complete-abort')
    expect(await commit()).toBe('TRANSACTION_ABORTED')
  })
})
