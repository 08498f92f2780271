import { expect } from 'vitest'
import { text } from '../../../src/client/node.ts'
import type { Claims } from '../samples/claims.ts'
import { deadLetters, fill, stored } from '../samples/fixtures.ts'

const numbered = (prefix: string, length: number): readonly string[] =>
  Array.from({ length }, (_, i) => `${prefix} ${i}`)

export const CLAIMS: Claims = {
  'docs/guides/queues.md': {
    'Run jobs from a queue': async ({ start, cluster, client }) => {
      const calls: string[] = []
      const deliver = async (to: string, signal: AbortSignal): Promise<void> => {
        signal.throwIfAborted()
        if (calls.push(to) === 1) throw new Error('the mail server is down')
      }
      const sample = start({ globals: { deliver } })
      await sample.until(() => calls.length > 0)
      await cluster.advanceTime('5m')
      expect(calls).toEqual(['ada@example.com', 'ada@example.com'])
      await cluster.advanceTime('5m')
      expect(calls.slice(2)).toEqual(['bob@example.com'])
      await sample.terminate()
      expect(await client.admin.queues.describe('senders')).toMatchObject({
        waiting: 0,
        active: 0,
        delayed: 0,
        dead: 0,
      })
    },
    'Retry failed jobs': async ({ start, cluster, client }) => {
      const calls = { fine: 0, gone: 0, busy: 0, broken: 0 }
      const fetch = async (url: keyof typeof calls): Promise<Response> => {
        calls[url]++
        // More refusals than the job has attempts.
        const busy = calls.busy <= 11 ? 429 : 200
        return new Response(null, { status: { fine: 200, gone: 410, busy, broken: 500 }[url] })
      }
      await client.admin.createTopic({ name: 'webhooks', queue: true })
      await fill(
        client,
        'webhooks',
        Object.keys(calls).map((url) => JSON.stringify({ url })),
      )
      const sample = start({ globals: { fetch } })
      await sample.until(() => calls.fine > 0)
      await cluster.advanceTime('1h')
      expect(calls).toEqual({ fine: 1, gone: 1, busy: 12, broken: 10 })
      expect(await deadLetters(client, 'webhooks', 'callers')).toEqual([
        '1: the endpoint is gone',
        '10: HTTP 500',
      ])
      expect(sample.lines.at(-1)).toMatch(/offset: 3,\s+attempt: 10,\s+action: 'dead-letter'/)
    },
  },
  'docs/guides/job-order.md': {
    'Run the jobs of a key in order': async ({ start, cluster }) => {
      const steps: string[] = []
      const log = (key: string, step: string): void => {
        if (steps.push(`${key} ${step}`) === 1) throw new Error('the first attempt fails')
      }
      await start({ globals: { console: { log } } }).until(() => steps.length > 0)
      await cluster.advanceTime('1m')
      expect(steps).toEqual(['ada open', 'ada open', 'ada charge'])
    },
    'Limit the rate and the concurrency': async ({ start, client }) => {
      await client.admin.createTopic({ name: 'messages', queue: true })
      await fill(client, 'messages', numbered('text', 210))
      const running: (() => void)[] = []
      const called = new Set<string>()
      let isHeld = true
      const callProvider = async (message: string): Promise<void> => {
        called.add(message)
        if (isHeld) await new Promise<void>((resolve) => running.push(resolve))
      }
      // Together they have 250 slots.
      const [sample] = Array.from({ length: 5 }, () => start({ globals: { callProvider } }))
      await sample!.until(() => running.length >= 200)
      const queue = await client.admin.queues.describe('texters')
      isHeld = false
      for (const finish of running) finish()
      expect(queue).toMatchObject({ active: 200, waiting: 10 })
      expect(queue.topics[0]!.policy.rateLimit).toEqual({ max: 100, perMs: 1_000 })
      await sample!.until(() => called.size === 210)
    },
    'Run urgent jobs first': async ({ start, client }) => {
      for (const name of ['newsletters', 'password-resets']) {
        await client.admin.createTopic({ name, queue: true })
        await fill(client, name, numbered(name, 500))
      }
      const sample = start()
      await sample.until(() => new Set(sample.lines).size === 1_000)
      const early = sample.lines.slice(0, 500).filter((line) => line.startsWith('newsletters'))
      expect(early.length).toBeGreaterThan(0)
      expect(early.length).toBeLessThan(150)
    },
  },
  'docs/guides/job-ids.md': {
    'Find a job': async ({ run }) => {
      for (let i = 0; i < 2; i++) expect((await run()).lines).toEqual(['delayed 1 null', 'cancelled'])
    },
    'Send a job only once': async ({ run, client, cluster }) => {
      expect([(await run()).lines, (await run()).lines]).toEqual([['false'], ['true']])
      await cluster.advanceTime('11m')
      expect(await stored(client, 'invoice-jobs')).toEqual(['order-7'])
    },
    'Get the result of a job': async ({ run }) => {
      expect((await run()).lines).toEqual(['{ percent: 50 }', '/reports/sales.pdf'])
    },
    "Show a user's jobs in a page": async ({ start, client }) => {
      const downloads = client.topic('downloads', { value: text() })
      await downloads.create({ queue: true, keyIndex: true })
      const sample = start()
      await downloads.send('sales', { id: 'export-7', key: 'ada' })
      await sample.printed('export-7 waiting')
      await client.admin.queues.reset({ queue: 'exporters', topics: ['downloads'], to: 'beginning' })
      await downloads.job({ queue: 'exporters', id: 'export-7', key: 'ada' }).cancel()
      await sample.printed('export-7 waiting', 'export-7 cancelled')
    },
  },
  'docs/reference/queue-behavior.md': {
    'The state of one job': async ({ run, client }) => {
      await fill(client, 'emails', ['earlier'])
      await client.topic('emails', { value: text() }).work('senders', () => {}, { limit: 1 }).done
      expect((await run()).lines).toEqual(['waiting 1 null'])
    },
  },
  'docs/reference/job-results.md': {
    'Delayed jobs and schedules': async ({ start, cluster, client }) => {
      const reports = client.topic('reports', { value: text() })
      const results = client.topic('report-results', { value: text() })
      await reports.create({ queue: true })
      await results.create({ keyIndex: true, retention: '30d' })
      reports.work('writers', ({ value }) => `${value}.pdf`, { results })
      const sample = start()
      await sample.until(async () => (await reports.listTimers()).timers.length > 0)
      await cluster.advanceTime('1m')
      await sample.printed('sales.pdf')
    },
  },
  'docs/reference/schedules.md': {
    'Skip late runs in the handler': async ({ run, cluster, client }) => {
      let workerLateMs = 0
      const sample = await run({ globals: { Date: { now: () => cluster.now() + workerLateMs } } })
      const nextRun = async (): Promise<void> => {
        const { timers } = await client.admin.timers.list({ topic: 'daily-greetings' })
        await cluster.advanceTime(Math.ceil(timers[0]!.dueMs - cluster.now()) + 60_000)
      }
      await nextRun()
      workerLateMs = 3_600_000
      await nextRun()
      expect(await stored(client, 'daily-greetings')).toHaveLength(2)
      expect(sample.lines).toEqual(['Good morning'])
    },
  },
}
