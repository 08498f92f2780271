import { expect, it } from 'vitest'
import { PermanentError, text } from '../../src/index.ts'
import { consoleUrl } from './chromium.ts'
import { describeInChromium, expectSoon } from './harness.ts'
import { logIn, overflowOf, PHONE, shows, start } from './steps.ts'

describeInChromium('console: the history of a queue', (open) => {
  it('jobs failed before the page was opened -> their share; no history for a user from whom a topic is hidden', async () => {
    const settings = { 'offsets.topic.num.partitions': 1, login: 'required', authorizer: 'on' }
    const { cluster, client, admin } = await start({ settings })
    const emails = client.topic('emails', { value: text() })
    await emails.create()
    await emails.sendAll(['bad', 'a', 'b', 'c'].map((value) => ({ value })))
    const handle = ({ value }: { value: string }): void => {
      if (value === 'bad') throw new PermanentError('no such address')
    }
    await emails.work('senders', handle, { limit: 4, onError: () => {} }).done
    await admin.users.create({ name: 'ana', password: 'a long password' })
    const allow = (resource: 'topic' | 'group', name: string) =>
      admin.acls.add({ principal: 'User:ana', operation: 'describe', resource, name })
    // The user may not describe the queue's retry topic, which is drained.
    await allow('group', 'senders')
    await allow('topic', 'emails')

    const page = await open(consoleUrl(cluster, '/queues/senders'), PHONE)
    await logIn(page, 'ana', 'a long password')
    const figure = () => page.locator('.stat', { hasText: 'Failed attempts' }).locator('dd').textContent()
    await expectSoon(figure).toMatch(/^25 % of 4 in the last \d/)
    await shows(page, 'Failed attempts 0')
    expect(await overflowOf(page)).toBe(0)

    const secret = client.topic('secret', { value: text() })
    await secret.create()
    await secret.send('a')
    await secret.work('senders', handle, { limit: 1, deadLetter: false }).done
    await shows(page, 'The history includes a topic that ACLs hide from you')
    expect(await figure()).toBe('– not known')
  })
})
