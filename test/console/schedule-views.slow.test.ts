import { expect, it } from 'vitest'
import { text } from '../../src/index.ts'
import { consoleUrl } from './chromium.ts'
import { describeInChromium, expectSoon } from './harness.ts'
import { button, column, overflowOf, PHONE, rows, start } from './steps.ts'

describeInChromium('console: schedules', (open) => {
  it('a schedule, on a phone -> shown with its next run for the queue and the topic, and cancelled', async () => {
    const { cluster, client } = await start({
      settings: { 'offsets.topic.num.partitions': 1, 'timer.topic.num.partitions': 2 },
    })
    const emails = client.topic('emails', { value: text() })
    await emails.create()
    await emails.send('later', { delay: '1h', timerId: 'reminder' })
    await emails.schedule('<b>digest</b>', 'v', { cron: '0 12 29 2 *', timeZone: 'Europe/Prague' })
    const worker = emails.work('senders', () => {})
    const page = await open(consoleUrl(cluster, '/queues/senders'), PHONE)
    const row = [
      '<b>digest</b>',
      '0 12 29 2 * (Europe/Prague)',
      expect.stringContaining('29'),
      expect.any(String),
      'User:ANONYMOUS',
    ]
    await expectSoon(() => rows(page, 'Schedules of emails')).toEqual([row])
    await page.getByTitle('Timers of emails').click()
    await expectSoon(() => rows(page, 'Schedules')).toEqual([[...row, 'Cancel…']])
    expect([await column(page, 'Timers', 0), await overflowOf(page)]).toEqual([['reminder'], 0])
    await button(page, 'Cancel…').first().click()
    await button(page, 'End the schedule').click()
    await expectSoon(async () => (await emails.listTimers()).timers).toMatchObject([{ timerId: 'reminder' }])
    await worker.close()
  })
})
