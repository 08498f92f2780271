// The shell blocks that manage a running cluster. Each command must succeed, and print what its pattern says.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { expect, onTestFinished } from 'vitest'
import { runCommand } from '../../../src/cli/main.ts'
import { PermanentError, text } from '../../../src/client/node.ts'
import type { StartClusterOptions } from '../../../src/testing/index.ts'
import { capture } from '../../cli/capture.ts'
import { holdTransaction } from '../../client/admin/held-transaction.ts'
import type { Claim, Claims } from '../samples/claims.ts'
import { fill } from '../samples/fixtures.ts'
import type { Check, Sandbox } from '../samples/sandbox.ts'
import { shellCommands } from '../samples/shell-words.ts'

async function runCommands({ cluster }: Sandbox, script: string): Promise<readonly string[]> {
  // Such a command would leave the cluster of the test.
  expect(script).not.toMatch(/ (-b|--bootstrap|--profile)\b|vltava (serve|profile|health|cluster (up|down))/)
  const outputs: string[] = []
  for (const { words } of shellCommands(script)) {
    expect(words[0]).toBe('vltava')
    const env = { VLTAVA_BOOTSTRAP: cluster.bootstrap }
    const result = await capture((terminal) => runCommand(words.slice(1), terminal), { env })
    expect(result.code, `${words.join(' ')}\n${result.text}`).toBe(0)
    outputs.push(result.text)
  }
  return outputs
}

/** Commands, or a function. */
type Step = string | Check

function after(
  setUp: Step | Step[],
  cluster: StartClusterOptions = {},
): (...patterns: readonly RegExp[]) => Claim {
  return (...patterns) => ({
    cluster: { ...cluster, sockets: true },
    check: async (sandbox) => {
      for (const step of [setUp].flat())
        await (typeof step === 'string' ? runCommands(sandbox, step) : step(sandbox))
      expect(await runCommands(sandbox, sandbox.text)).toEqual(
        patterns.map((pattern) => expect.stringMatching(pattern)),
      )
    },
  })
}

const numbers = (length: number): readonly string[] => Array.from({ length }, (_, i) => String(i))

/** Twenty dead letters of billing in each of these topics. */
function deadLettersIn(...topics: readonly string[]): Check {
  return async ({ client, cluster }) => {
    const decline = (): Promise<void> => Promise.reject(new PermanentError('declined'))
    for (const deadLetter of topics) {
      await fill(client, 'orders', numbers(20))
      const worker = client
        .topic('orders', { value: text() })
        .consume('billing', decline, { from: 'beginning', deadLetter })
      await cluster.whenIdle()
      await worker.close()
    }
  }
}

const ORDERS = 'vltava topic create orders --partitions 6'
const GROUP = `${ORDERS}; vltava produce orders --partition 3 a b; vltava group reset billing --topic orders --to beginning`
const STORE = { settings: { 'remote.storage.url': 'memory://store' } }

const empty = after('')
const withOrders = after(ORDERS)
const withGroup = after(GROUP)
const withLetters = after(deadLettersIn('dlq.orders.billing', 'failed'))
const withThreeBrokers = after(ORDERS, { brokers: 3 })
/** Any node can win the first election, and a transfer to the active controller fails. */
const withOtherController = after(
  async ({ client: { admin } }) => {
    if ((await admin.quorum.describe()).leaderId === 3) await admin.quorum.transferController({ nodeId: 1 })
  },
  { brokers: 3 },
)
const withStore = after(ORDERS, STORE)
const withTieredTopic = after('vltava topic create events --config remote.storage.enable=true', STORE)

/** In partition 0, job 40 is dead, job 41 is in backoff, and the 108 after it wait. */
async function fillQueue({ client, cluster }: Sandbox): Promise<void> {
  const emails = client.topic('emails', { value: text() })
  await emails.create({ queue: true, partitions: 4 })
  const jobs = numbers(150).map((value) => ({ value, partition: 0 }))
  await emails.sendAll(jobs.slice(0, 42))
  const handler = ({ offset }: { offset: number }): void => {
    if (offset >= 40) throw offset === 40 ? new PermanentError('no such address') : new Error('busy')
  }
  const worker = emails.work('senders', handler, { retry: { attempts: 5, backoff: '1h' }, concurrency: 50 })
  await cluster.whenIdle()
  await worker.close()
  await emails.sendAll(jobs.slice(42))
}

const withQueue = after(fillQueue)

/** The transaction billing-1 stays open, and holds up the group mail. */
const openTransaction: Check = async (sandbox) => {
  await runCommands(sandbox, 'vltava topic create orders; vltava group reset mail --topic orders --to end')
  const end = await holdTransaction(sandbox.client, 'billing-1', [{ topic: 'orders', value: 'a' }])
  onTestFinished(async () => void (await end()))
}
const withTransaction = after(openTransaction)

const CREATED = /^Created /
const CHANGED = /^Changed /
const IN_BACKOFF = /@41 +backoff +2/
const COUNTS = /108 waiting, 0 active, 1 in backoff, 0 delayed, 1 dead/

export const CLAIMS: Claims = {
  'docs/operations/loading-files.md': {
    'sh: Load a file into a topic': {
      cluster: { sockets: true },
      check: async (sandbox) => {
        const files = {
          'orders.csv.gz': gzipSync('id,created\n1,2026-12-10 09:30\n'),
          'clicks.jsonl': '{"user":{"id":1}}\n',
          'access.log': 'GET /\n',
          'logo.png': '\0\n\0\n',
        }
        for (const [name, content] of Object.entries(files))
          writeFileSync(join(sandbox.directory, name), content)
        await runCommands(sandbox, 'vltava topic create orders clicks logs images')
        const outputs = await runCommands(
          sandbox,
          sandbox.text.replaceAll(/(?<=--file )\S+/g, (name) => `'${join(sandbox.directory, name)}'`),
        )
        expect(outputs).toEqual(Array(4).fill(expect.stringContaining('1 record acknowledged')))
      },
    },
  },
  'docs/guides/dead-letters.md': {
    'sh: List dead letters': withLetters(
      /dlq.orders.billing +20 +20/,
      /0\/19 .*declined/,
      /"value":"19","headers"/,
    ),
    'sh: Replay dead letters': withLetters(/Would replay 20/, /Replayed 10/, /Replayed 10/, /Replayed 20/),
    'sh: Replay or skip one letter': after([
      deadLettersIn('dlq.orders.billing'),
      'vltava dlq skip dlq.orders.billing --limit 17 --yes',
    ])(/Replayed 1 letter/, /Skipped 1 letter/, /Skipped 1 letter/),
  },
  'docs/guides/delayed-delivery.md': {
    'sh: List pending timers': after('vltava topic create reminders')(
      /1 delayed record/,
      /reminders +reminder-42/,
      /is cancelled/,
    ),
  },
  'docs/guides/queues.md': {
    'sh: Run jobs from a queue': withQueue(COUNTS),
    'sh: See, pause and retry jobs': withQueue(IN_BACKOFF, IN_BACKOFF, /is paused/, /of 1 job/, /is resumed/),
    'sh: Replay dead letters': withQueue(/@40 .*no such address/, /Replayed 1 letter/),
  },
  'docs/guides/schedules.md': {
    'sh: List schedules': after('vltava topic create reports')(
      /is stored/,
      /nightly .*Europe\/Prague/,
      /is cancelled/,
    ),
  },
  'docs/guides/state.md': {
    'sh: From the command line': empty(
      CREATED,
      /at offset 0/,
      /at offset 1/,
      /^Ada King\n$/,
      /^Ada Lovelace\nAda King\n$/,
    ),
  },
  'docs/operations/consumer-groups.md': {
    'sh: Consumer groups and consumer lag': withGroup(/billing +empty/, /lag 2 records/),
    'sh: Reset committed offsets': withGroup(
      /Nothing has changed/,
      /Stored 6/,
      /Stored 6/,
      /Stored 6/,
      /orders +3 +0 +1 +1/,
    ),
    'sh: Change the timeouts of one group': withGroup(CHANGED, /session.timeout.ms +60000 +group/, CHANGED),
    'sh: Delete a group': withGroup(/Deleted group billing/),
  },
  'docs/operations/queues.md': {
    'sh: Manage queues': withQueue(/senders/, COUNTS, /@42 +waiting/),
    'sh: List jobs': withQueue(
      /@141 +waiting(?!.*@142 +waiting)/s,
      /no job/,
      IN_BACKOFF,
      /VALUE\nemails\/0@141 /,
    ),
    'sh: Retry jobs now': withQueue(/of 1 job/, /0 jobs|no job/i),
    'sh: Pause a queue': withQueue(/is paused/, /is resumed/),
    'sh: Take records from a shell': withQueue(/^(\d+\n){10}$/, /^(\d+\n){98}$/),
    'sh: Change the policy': withQueue(CHANGED, /ATTEMPTS/),
    'sh: Change the policy (2)': empty(CREATED, CHANGED),
    'sh: Pin the policy': withQueue(/emails +5 +1h/, /emails +10 +5s/, /is unpinned/),
    'sh: Reset a queue': after([
      fillQueue,
      `vltava produce emails --partition 3 ${numbers(1_500).join(' ')}`,
    ])(/emails +0 +41 +150 +0/, /emails +0 +41 +150 +0/, /emails +0 +150 +0 +150/, /emails +3 +0 +1500 +0/),
    'sh: Delete a queue': withQueue(/emails/, /Deleted queue/),
  },
  'docs/operations/stuck-queue.md': {
    'sh: Find the cause': withQueue(COUNTS),
    'sh: Find the cause (2)': withQueue(IN_BACKOFF),
  },
  'docs/reference/queue-behavior.md': {
    'sh: Set order and limits': withQueue(CHANGED, CHANGED),
  },
  'docs/operations/quotas.md': {
    'sh: Quotas': empty(CHANGED, CHANGED, /shop .*10485760/, CHANGED),
    'sh: Limit connections': empty(CHANGED),
  },
  'docs/operations/topics.md': {
    'sh: Manage topics': empty(
      /6 partitions/,
      /^orders\n$/,
      /ISR/,
      /retention.ms +2592000000/,
      CHANGED,
      /Deleted orders/,
    ),
    'sh: Set defaults for all topics': withOrders(CHANGED, /retention.ms +2592000000/, CHANGED),
    'sh: Retention': withOrders(CHANGED),
    'sh: Keep unfinished jobs': after('vltava topic create webhooks')(CREATED, CHANGED),
    'sh: Delete records': after(({ client }) => fill(client, 'orders', numbers(1_600)))(
      /starts at offset 1500/,
    ),
    'sh: Compaction': empty(CREATED),
    'sh: Add the index to an existing topic': after('vltava topic create accounts --partitions 3')(
      /Changed the configs of accounts/,
    ),
    "sh: Use the leader's time": withOrders(CHANGED),
    'sh: Refuse timestamps that are too old or too new': withOrders(CHANGED),
    'sh: Change the replication factor': after(
      'vltava topic create orders --replication-factor 1; vltava topic create payments --replication-factor 2',
      { brokers: 3 },
    )(/orders has replication factor 3.*payments has replication factor 3/s),
    'sh: Add partitions': withOrders(/has 12 partitions/),
  },
  'docs/reference/topic-behavior.md': { 'sh: Set the codec on the topic': withOrders(CHANGED) },
  'docs/operations/transactions.md': {
    'sh: A transaction is open for too long': withTransaction(/billing-1 +ongoing/, /orders +0/),
    'sh: Abort a transaction': {
      cluster: { sockets: true },
      check: async (sandbox) => {
        await openTransaction(sandbox)
        const { startedAtMs } = await sandbox.client.admin.transactions.describe('billing-1')
        const script = sandbox.text.replace(/(?<=--started )\S+/, new Date(startedAtMs!).toISOString())
        expect(await runCommands(sandbox, script)).toEqual([expect.stringContaining('Aborted transaction')])
      },
    },
  },
  'docs/reference/transaction-commands.md': {
    'sh: Find the transaction that blocks a consumer': withTransaction(/waiting for transaction.*billing-1/),
    'sh: List all transactional ids': withTransaction(/billing-1/),
  },
  'docs/operations/cluster-changes.md': {
    'sh: Balance the cluster': withThreeBrokers(/6 -> 6/, /6 -> 6/),
    'sh: Balance the leaders': withThreeBrokers(/Partition 5: broker \d leads/),
    'sh: Controllers': withThreeBrokers(/is the active controller/),
    'sh: Change the active controller': withOtherController(/Node 3 is the active controller/),
  },
  'docs/operations/incidents.md': {
    'sh: Incidents: find the right runbook': withGroup(
      /is healthy/,
      /alive/,
      /active controller/,
      /ISR/,
      /was created/,
      /lag 2 records/,
    ),
  },
  'docs/operations/troubleshooting.md': {
    'sh: Producers hang or fail with NOT_ENOUGH_REPLICAS': withOrders(CHANGED),
    'sh: A record is too large: RECORD_TOO_LARGE or MESSAGE_TOO_LARGE': withOrders(CHANGED),
  },
  'docs/operations/tiered-storage.md': {
    'sh: Tiered storage': withStore(CREATED, /REMOTE-END/),
    'sh: Tiered storage (2)': withStore(CHANGED),
    'sh: Pause or turn off': withTieredTopic(CHANGED, CHANGED),
    'sh: Pause or turn off (2)': withTieredTopic(CHANGED),
  },
  'docs/reference/tiered-storage.md': { 'sh: Uploads': withStore(CHANGED) },
  'docs/reference/dead-letter-topics.md': { "sh: Confirm a letter's source": withLetters(/Replayed 20/) },
  'docs/reference/configuration.md': {
    'sh: Durations and sizes': empty(CREATED),
    'sh: Change a setting without a restart': withThreeBrokers(/SET-BY/, CHANGED, CHANGED),
    'sh: Topic configs': empty(CREATED, CHANGED, CHANGED),
  },
}
