// Runs the worker until Ctrl-C, and signs up each address on the command line for a very short trial.
import { startBroker } from 'vltava/server'
import { openEmails, signUp, startSender } from './emails.ts'

await using broker = await startBroker({ dataDir: '.vltava/jobs' })
const emails = await openEmails(broker.client())
for (const address of process.argv.slice(2)) await signUp(emails, address, '5s')

// Stands in for a mail server that fails the first time.
let calls = 0
const sender = startSender(emails, async ({ to, subject }) => {
  if (calls++ === 0) throw new Error('the mail server is busy')
  console.log(`sent "${subject}" to ${to}`)
})

for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => void sender.close())
await sender.done
