// The jobs and their worker. They take a client as an argument, so a test can pass one from a test cluster.
import { type Client, type Duration, json, PermanentError, type Topic } from 'vltava/client'

export interface Email {
  to: string
  subject: string
}

export async function openEmails(client: Client): Promise<Topic<Email>> {
  const emails = client.topic('emails', { value: json<Email>() })
  await emails.create({ queue: true, ifNotExists: true })
  return emails
}

export async function signUp(emails: Topic<Email>, to: string, trial: Duration = '14d'): Promise<void> {
  await emails.send({ to, subject: 'Welcome' })
  await emails.send({ to, subject: 'Your trial has ended' }, { delay: trial })
}

export function startSender(emails: Topic<Email>, deliver: (email: Email) => Promise<void>) {
  return emails.work(
    'senders',
    async ({ value: email }) => {
      if (!email.to.includes('@')) throw new PermanentError(`${email.to} is not an address`)
      await deliver(email)
    },
    { concurrency: 10, retry: { attempts: 3, backoff: '1s' }, timeout: '30s' },
  )
}
