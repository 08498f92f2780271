import { describe, expect, it } from 'vitest'
import { PermanentError, text } from '../../../src/index.ts'
import { PASSWORD } from '../../security/acl/ruled-cluster.ts'
import { expectError } from '../../support/promises.ts'
import { open, queue, run, unique } from './job-queue.ts'

describe('the status of a job', () => {
  it('no such job, an aborted one, or one that a reset has skipped -> unknown', () =>
    run(async ({ client, jobs, results, job, handler }) => {
      const receipt = await jobs.send('ok', { id: 'a' })
      await client
        .transaction((tx) => jobs.send('aborted', { tx }).then(() => Promise.reject(new Error('no'))))
        .catch(() => {})
      await jobs.send('ok')
      await jobs.work(queue, handler, { limit: 2 }).done
      const others = [{ timestampMs: 1 }, ...[1, 2, 99].map((offset) => ({ offset, timestampMs: null }))]
      for (const one of [
        job('b'),
        job('a', 'key'),
        ...others.map((other) => jobs.job({ queue, receipt: { ...receipt, ...other } })),
      ]) {
        expect([(await one.status()).state, (await one.cancel()).state]).toEqual(['unknown', 'unknown'])
        await expectError(one.result({ results }), 'RESULT_UNAVAILABLE', 'unknown')
      }
      await jobs.send('ok', { id: 'skipped' })
      await client.admin.queues.reset({ queue, to: 'end' })
      expect((await job('skipped').status()).state).toBe('unknown')
    }))

  it('a dead letter is replayed -> the status and the cancellation follow the replay', () =>
    run(async ({ client, jobs, job, reaches, until, handler }) => {
      const ids: unknown[] = []
      await jobs.sendAll(['ok', 'hang'].map((id) => ({ id, value: id })))
      jobs.work(queue, (record) =>
        ids.push(record.id) && record.isReplay ? handler(record) : Promise.reject(new PermanentError('no')),
      )
      const source = { topic: 'jobs', group: queue }
      await until(
        async () => ids.length === 2 && (await client.deadLetters.list(source)).letters.length === 2,
      )
      await client.deadLetters.replay(source)
      await reaches(job('ok'), 'succeeded')
      await reaches(job('hang'), 'active')
      expect((await job('hang').cancel()).state).toBe('cancelled')
      expect(ids).toEqual(['ok', 'hang', 'ok', 'hang'])
    }))

  it('more failures than the queue remembers -> an old failure from its letter, and an old success is unknown', () =>
    run(async ({ client, handler }) => {
      const plain = client.topic('plain', { value: text() })
      await plain.create({ queue: true })
      const receipts = await plain.sendAll(
        Array.from({ length: 240 }, (_, i) => ({ value: i % 2 ? 'ok' : 'reject' })),
      )
      await plain.work(queue, handler, { limit: 240, concurrency: 10 }).done
      const statuses = await Promise.all(
        [0, 1, 238, 239].map((i) => plain.job({ queue, receipt: receipts[i] }).status()),
      )
      expect(statuses.map(({ state }) => state)).toEqual(['failed', 'unknown', 'failed', 'succeeded'])
      expect(statuses[0]!.lastError).toBe('PermanentError: no good')
    }))

  it('result() -> waits through a delay, and the id is free afterwards; failures and cancellations throw', () =>
    run(async ({ jobs, results, job, handler }) => {
      jobs.work(queue, handler, { results, deadLetter: false })
      for (const [value, delay] of [
        ['one', 3_000],
        ['two', undefined],
        ['three', undefined],
      ] as const) {
        const receipt = await jobs.send(value, { id: 'a', key: 'ž', unique, delay })
        expect(
          await jobs.job({ queue, receipt: JSON.parse(JSON.stringify(receipt)) }).result({ results }),
        ).toBe(value)
      }
      await jobs.send('reject', { id: 'b' })
      await expectError(job('b').result({ results }), 'JOB_FAILED', 'no good')
      await jobs.send('hang', { id: 'c' })
      await Promise.all([expectError(job('c').result({ results }), 'JOB_CANCELLED'), job('c').cancel()])
    }))

  it('the queue has no worker of the topic yet -> both kinds of result() wait', () =>
    run(async ({ sim, client, jobs, results, job, handler }) => {
      const other = client.topic('other', { value: text() })
      await other.create({ queue: true })
      await other.work(queue, handler).ready()
      const receipt = await jobs.send('ok', { id: 'a' })
      const waits = [receipt, { ...receipt, timestampMs: null }].map((one) =>
        jobs.result(one, { queue, results }),
      )
      const all = Promise.all([...waits, job('a').result({ results })])
      await sim.sleep(3_000)
      jobs.work(queue, handler, { results })
      expect(await all).toEqual(['ok', 'ok', 'ok'])
    }))

  it('bad input -> an error that names the remedy', () =>
    run(async ({ client, jobs, handler }) => {
      const plain = client.topic('plain', { value: text() })
      await plain.create()
      await expectError(plain.job({ queue, id: 'a' }).status(), 'KEY_INDEX_REQUIRED', 'keyIndex: true')
      await expectError(plain.send('a', { id: 'a', delay: '1m' }), 'KEY_INDEX_REQUIRED')
      await expectError(
        plain.schedule('s', 'a', { every: '1s', skipIfUnfinished: true }),
        'INVALID_RECORD',
        'keyIndex: true',
      )
      await jobs.work(queue, handler).ready()
      await expectError(jobs.job({ queue: 'typo', id: 'a' }).cancel(), 'GROUP_ID_NOT_FOUND', 'queue list')
      const receipt = await plain.send('a')
      for (const options of [
        {},
        { id: '' },
        { id: 7 },
        { receipt },
        { receipt: 'timer' },
        { id: 'a', receipt },
      ])
        expect(() => jobs.job({ queue, ...options } as never)).toThrow(/^job: /)
      for (const options of [
        { unique },
        { id: 'a', unique: true },
        { retry: { attempts: 0 } },
        { retry: 3 },
        { id: 'a', delay: 1, timerId: 't' },
      ])
        await expectError(jobs.send('a', options as never), 'INVALID_ARGUMENT')
    }))

  it("a page with a key's token -> follows earlier and later jobs of its user, and nothing else", () =>
    run(
      async ({ sim, client, jobs, results, job, handler, until }) => {
        await client.admin.users.create({ name: 'web', password: PASSWORD })
        for (const name of ['jobs', 'results'])
          await client.admin.acls.add({ principal: 'User:web', operation: 'read', resource: 'topic', name })
        const { token } = await sim
          .client({ auth: { user: 'web', password: PASSWORD } })
          .admin.tokens.create({
            scopes: ['jobs', 'results'].map((name) => ({
              resource: 'topic-key',
              name,
              key: 'ada',
              access: 'read',
            })),
          })
        const page = open(sim.client({ auth: { token } }))
        await jobs.send('ok', { id: 'before', key: 'ada' })
        const receipt = await jobs.send('ok', { id: 'foreign', key: 'bob' })
        const states: Record<string, string> & { before?: string; hang?: string } = {}
        const stop = new AbortController()
        const following = (async () => {
          for await (const { id, state, lastError } of page.jobs.followJobs({
            queue,
            key: 'ada',
            signal: stop.signal,
          }))
            states[id!] = lastError ?? state
        })()
        await until(() => states.before === 'waiting')
        jobs.work(queue, handler, { results, resultsByKey: true })
        await jobs.sendAll(['reject', 'hang'].map((id) => ({ id, value: id, key: 'ada' })))
        await until(() => states.hang === 'active')
        await expectError(page.job('hang', 'ada').cancel(), 'GROUP_AUTHORIZATION_FAILED')
        await job('hang', 'ada').cancel()
        await until(() => states.hang === 'cancelled')
        stop.abort()
        await following
        expect(states).toEqual({ before: 'succeeded', reject: 'failed', hang: 'cancelled' })
        const stored: unknown[] = []
        for await (const { headers, value } of page.results.records({ keys: ['ada'], follow: false }))
          stored.push([headers['vltava-job-id'], value])
        expect(stored).toEqual([['before', 'ok']])
        expect(await page.job('reject', 'ada').status()).toMatchObject({ state: 'failed', lastError: null })
        await expectError(page.job('foreign', 'bob').status(), 'TOPIC_AUTHORIZATION_FAILED')
        await expectError(page.jobs.job({ queue, receipt }).status(), 'GROUP_AUTHORIZATION_FAILED')
      },
      { settings: { authorizer: 'on', 'super.users': 'User:root', login: 'required' } },
    ))
})
