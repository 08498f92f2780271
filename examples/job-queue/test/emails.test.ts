import { expect, test, vi } from 'vitest'
import { startCluster } from 'vltava/testing'
import { openEmails, signUp, startSender } from '../src/emails.ts'

test('the second email goes out when the trial ends', async () => {
  await using cluster = await startCluster({ brokers: 1 })
  const emails = await openEmails(cluster.client())
  const subjects: string[] = []
  startSender(emails, async ({ subject }) => void subjects.push(subject))

  await signUp(emails, 'ada@example.com')
  await cluster.advanceTime('13d')
  expect(subjects).toEqual(['Welcome'])
  await cluster.advanceTime('1d')
  expect(subjects).toEqual(['Welcome', 'Your trial has ended'])
})

test('an email that fails three times becomes a dead letter', async () => {
  await using cluster = await startCluster({ brokers: 1 })
  const client = cluster.client()
  const emails = await openEmails(client)
  const deliver = vi.fn().mockRejectedValue(new Error('the mail server is down'))
  startSender(emails, deliver)

  await emails.send({ to: 'ada@example.com', subject: 'Welcome' })
  await cluster.advanceTime('1m')
  expect(deliver).toHaveBeenCalledTimes(3)
  const { records } = await client.read({ topic: 'dlq.emails.senders' })
  expect(records).toHaveLength(1)
})
