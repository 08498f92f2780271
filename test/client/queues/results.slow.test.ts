import { describe, expect, expectTypeOf, it } from 'vitest'
import { type Client, PermanentError, RetryLater, text } from '../../../src/index.ts'
import { type Simulation, simulate } from '../../../src/testing/index.ts'
import { PASSWORD } from '../../security/acl/ruled-cluster.ts'
import { errorOf, expectError, never } from '../../support/promises.ts'

const queue = 'q'
const LETTERS = { topic: 'jobs', group: queue }

function open(client: Client) {
  const jobs = client.topic('jobs', { value: text() })
  const results = client.topic('results', { value: text() })
  const result = (job: Parameters<typeof jobs.result>[0], more: object = {}) =>
    jobs.result(job, { queue, results, ...more })
  return { client, jobs, results, result }
}

type World = ReturnType<typeof open> & { readonly sim: Simulation }

async function run(
  scenario: (world: World) => Promise<void>,
  { brokers = 1, seed = 1, settings = {} } = {},
): Promise<void> {
  const all = { 'offsets.topic.num.partitions': 1, ...settings }
  await simulate({ seed, brokers, faults: [], settings: all, limitMs: 900_000 }, async (sim) => {
    const world = open(sim.client())
    await world.jobs.create({ partitions: brokers, queue: true, keyIndex: true })
    await world.results.create({ partitions: brokers, keyIndex: true })
    await scenario({ ...world, sim })
  })
}

const echo = ({ value }: { value: string }): string => value
const reject = (): never => {
  throw new PermanentError('no good')
}

describe('results', () => {
  it('JOB-22: the job ends before the wait -> its result, by any form of its receipt', () =>
    run(async ({ jobs, results, result }) => {
      const receipt = await jobs.send('a', { id: 'one' })
      await jobs.work(queue, echo, { results, limit: 1 }).done
      const repeat = await jobs.send('b', { id: 'one' })
      for (const job of [
        receipt,
        repeat,
        JSON.parse(JSON.stringify(receipt)),
        { topic: 'jobs', partition: 0, offset: 0 },
      ])
        expect(await result(job)).toBe('a')
      expectTypeOf(result).returns.resolves.toEqualTypeOf<string>()
    }))

  it('a wait before the first worker, then retries -> all progress once and in order, then the result', () =>
    run(async ({ sim, jobs, results, result }) => {
      const seen: string[] = []
      const waiting = result(await jobs.send('a'), { onProgress: (value: string) => seen.push(value) })
      await sim.sleep(2_000)
      let calls = 0
      jobs.work(
        queue,
        ({ progress }) => {
          progress(`call ${++calls}`).catch(expect.unreachable)
          if (calls < 3) throw calls === 1 ? new Error('busy') : new RetryLater('5s')
          return 'done'
        },
        { results },
      )
      expect([await waiting, seen]).toEqual(['done', ['call 1', 'call 2', 'call 3']])
    }))

  it.each([1, 2])(
    'JOB-22: a crash between the result and the accept, with %i attempts -> only the first result',
    (attempts) =>
      run(async ({ sim, client, jobs, results, result }) => {
        const receipt = await jobs.send('a')
        const retry = { attempts }
        const crashing = sim.process('worker', async (process) => {
          const own = open(process.client())
          const append = own.results.append.bind(own.results)
          own.results.append = (...args) => append(...args).then(never)
          await own.jobs.work(queue, () => 'first', { results: own.results, retry }).done
        })
        expect(await result(receipt)).toBe('first')
        crashing.crash()
        jobs.work(queue, ({ progress }) => progress('again').then(() => 'second'), { results, retry })
        await sim.sleep(5_000)
        expect(await client.admin.queues.status(queue, receipt)).toMatchObject({ state: 'finished' })
        expect(await result(receipt)).toBe('first')
        const stored: string[] = []
        for await (const { value } of results.records({ follow: false })) stored.push(value)
        expect(stored).toEqual(['first', 'again'].slice(0, attempts))
      }),
  )

  it('JOB-22: a job kills its worker -> JOB_FAILED', () =>
    run(async ({ sim, jobs, result }) => {
      const receipt = await jobs.send('poison')
      let hasStarted = false
      const crashing = sim.process('worker', async (process) => {
        const own = open(process.client())
        const handler = (): Promise<never> => {
          hasStarted = true
          return never()
        }
        await own.jobs.work(queue, handler, { results: own.results, retry: { attempts: 1 } }).done
      })
      await sim.until(() => hasStarted)
      crashing.crash()
      await expectError(result(receipt), 'JOB_FAILED')
    }))

  it('JOB-22: a dead letter is replayed twice -> fails, fails with the new error, then waits for the result', () =>
    run(async ({ sim, client, jobs, results, result }) => {
      const receipt = await jobs.send('a')
      let calls = 0
      jobs.work(
        queue,
        async () => {
          await sim.sleep(4_000)
          if (++calls < 3) throw new PermanentError(`call ${calls}`)
          return 'done'
        },
        { results },
      )
      for (const message of ['call 1', 'call 2']) {
        expect(await errorOf(result(receipt))).toMatchObject({ code: 'JOB_FAILED', cause: { message } })
        await client.deadLetters.replay(LETTERS)
      }
      expect(await result(receipt)).toBe('done')
      await client.admin.deleteRecords({ topic: 'results', partition: 0, before: 'end' })
      await expectError(result(receipt), 'RESULT_UNAVAILABLE', 'expired')
    }))

  it.each<[string, (world: World) => Promise<unknown>]>([
    ['a worker without results', ({ jobs }) => jobs.work(queue, echo, { limit: 1 }).done],
    [
      'a discarded job',
      ({ jobs, results }) => jobs.work(queue, reject, { results, limit: 1, deadLetter: false }).done,
    ],
    [
      'a deleted job',
      async ({ client, jobs }) => {
        await client.admin.deleteRecords({ topic: 'jobs', partition: 0, before: 'end' })
        await jobs.work(queue, echo).ready()
      },
    ],
    [
      'a skipped dead letter',
      async ({ sim, client, jobs, results }) => {
        await jobs.work(queue, reject, { results, limit: 1 }).done
        await sim.sleep(1_000)
        await client.deadLetters.skip(LETTERS)
      },
    ],
  ])('JOB-22: %s -> RESULT_UNAVAILABLE', (_, end) =>
    run(async (world) => {
      const receipt = await world.jobs.send('a')
      await end(world)
      await expectError(world.result(receipt), 'RESULT_UNAVAILABLE')
    }),
  )

  it('JOB-22: a recreated topic repeats offsets and timestamps -> no job gets the result of another', () =>
    run(async ({ sim, client, jobs, results, result }) => {
      const timestamp = sim.clock.wallMs()
      const [done, lost] = [await jobs.send('old', { timestamp }), await jobs.send('lost', { timestamp })]
      await jobs.work(queue, echo, { results, limit: 1 }).done
      await client.admin.deleteTopic('jobs')
      await jobs.create({ partitions: 1, queue: true })
      const fresh = open(sim.client())
      fresh.jobs.work(queue, echo, { results: fresh.results })
      for (const value of ['x', 'y'])
        expect(await result(await fresh.jobs.send(value, { timestamp }))).toBe(value)
      expect(await result(done)).toBe('old')
      await expectError(result(lost), 'RESULT_UNAVAILABLE', 'recreated')
    }))

  it('priorities, two queues and an open transaction share a results topic -> each job has its own outcome', () =>
    run(async ({ sim, client, jobs, results, result }) => {
      const urgent = client.topic('urgent', { value: text() })
      await urgent.create({ partitions: 1, queue: true })
      await client.transaction(async (tx) => {
        await results.send('other', { key: 'other', tx })
        const [a, b, bad] = await Promise.all([jobs.send('a'), urgent.send('b'), jobs.send('bad')])
        client.work([urgent, jobs], queue, ({ value }) => (value === 'bad' ? reject() : value), { results })
        open(sim.client()).jobs.work('audit', () => 'audited', { results })
        expect([
          await result(a),
          await urgent.result(b, { queue, results }),
          await result(bad, { queue: 'audit' }),
        ]).toEqual(['a', 'b', 'audited'])
        await expectError(result(bad), 'JOB_FAILED', 'no good')
      })
    }))

  it('JOB-22: a timer id is used again, scheduled and cancelled -> the outcome of the run that was named', () =>
    run(async ({ sim, jobs, results, result }) => {
      jobs.work(queue, ({ value }) => (value === 'bad' ? reject() : value), { results })
      const delay = async (value: string) => ({
        since: sim.clock.wallMs(),
        timerId: await jobs.send(value, { delay: '5s', timerId: 't' }),
      })
      const first = await delay('a')
      expect(await result(first)).toBe('a')
      await expectError(result(await delay('bad')), 'JOB_FAILED')
      const cancelled = expectError(result(await delay('c')), 'RESULT_UNAVAILABLE', 'cancelled')
      await sim.sleep(1_000)
      await jobs.cancelTimer('t')
      await cancelled
      await jobs.schedule('t', 'run', { every: '5s' })
      expect(await result({ timerId: 't', since: sim.clock.wallMs() + 6_000 })).toBe('run')
      expect(await result(first)).toBe('a')
    }))

  it('JOB-22: waits begin while their timers are being published -> none takes its job for cancelled', () =>
    run(
      async ({ sim, jobs, results, result }) => {
        jobs.work(queue, echo, { results })
        const at = new Date(sim.clock.wallMs() + 5_000)
        const timerId = await jobs.send('a', { at })
        await sim.sleep(at.getTime() - sim.clock.wallMs() - 20)
        const waits = Array.from({ length: 60 }, (_, n) =>
          sim.sleep(n * 4).then(() => result({ timerId, since: at })),
        )
        expect(new Set(await Promise.all(waits))).toEqual(new Set(['a']))
      },
      { brokers: 3 },
    ))

  it.each([1, 2, 3])(
    'JOB-22: broker %i dies among 60 waits -> every caller gets the one result of its job',
    (victim) =>
      run(
        async ({ sim, jobs, results, result }) => {
          let calls = 0
          jobs.work(queue, ({ value }) => sim.sleep(200).then(() => `${value}:${calls++}`), {
            results,
            concurrency: 10,
          })
          const receipts = await jobs.sendAll(
            Array.from({ length: 60 }, (_, n) => ({ key: `${n}`, value: `${n}` })),
          )
          const waitForAll = () => Promise.all(receipts.map((receipt) => result(receipt, { timeout: '2m' })))
          const waiting = waitForAll()
          await sim.until(() => calls >= 25)
          sim.cluster.kill(victim)
          const values = await waiting
          expect(values.map((value) => Number.parseInt(value, 10))).toEqual([...receipts.keys()])
          await sim.sleep(10_000)
          expect(await waitForAll()).toEqual(values)
        },
        { brokers: 3, seed: victim },
      ),
  )

  it('more waits than a client follows -> the last one still gets its result', () =>
    run(async ({ sim, jobs, results, result }) => {
      const receipt = await jobs.send('a')
      const stop = new AbortController()
      const others = Array.from({ length: 512 }, () =>
        expectError(result(receipt, { queue: 'idle', signal: stop.signal }), 'ABORTED'),
      )
      await sim.sleep(200)
      jobs.work(queue, echo, { results })
      expect(await result(receipt)).toBe('a')
      stop.abort()
      await Promise.all(others)
    }))

  it('a timeout, a signal and a closed client -> each ends the wait', () =>
    run(async ({ sim, client, jobs, result }) => {
      const receipt = await jobs.send('a')
      await expectError(result(receipt, { timeout: '2s' }), 'REQUEST_TIMED_OUT', 'There is no queue "q"')
      const stop = new AbortController()
      const waits = [
        expectError(result(receipt, { signal: stop.signal }), 'ABORTED', 'result'),
        expectError(result(receipt), 'CLOSED'),
      ]
      await sim.sleep(1_000)
      stop.abort()
      await client.close()
      await Promise.all(waits)
    }))

  it('wrong arguments -> INVALID_ARGUMENT with the remedy', () =>
    run(async ({ jobs, result }) => {
      const receipt = await jobs.send('a')
      for (const [job, options, part] of [
        ['timer-7', {}, 'since'],
        [{ timerId: 't', since: 1e15 * 9 }, {}, 'since'],
        [Promise.resolve(receipt), {}, 'Await'],
        [{ ...receipt, topic: 'other' }, {}, 'sent to'],
        [receipt, { results: 'results' }, 'client.topic()'],
        [receipt, { queue: undefined }, 'queue'],
      ] as const)
        await expectError(result(job as never, options), 'INVALID_ARGUMENT', part)
      expect(() => jobs.work(queue, echo, { results: jobs })).toThrow('its own results')
    }))
})

describe('a worker with results', () => {
  it.each([
    ['nothing', () => undefined, 'tombstones: true'],
    ['an invalid value', () => 7, 'expected a string'],
    ['too much', () => 'x'.repeat(5_000_000), 'cannot be stored'],
  ])('the handler returns %s -> a dead letter without a retry', (_, handler, part) =>
    run(async ({ jobs, results, result }) => {
      // @ts-expect-error the handler must return a string
      jobs.work(queue, handler, { results })
      const error = await errorOf(result(await jobs.send('a')))
      expect(error).toMatchObject({
        code: 'JOB_FAILED',
        message: expect.stringMatching(`attempt 1.*${part}`),
      })
    }),
  )

  it('the handler returns nothing, with tombstones -> null', () =>
    run(async ({ client, jobs }) => {
      const results = client.topic('results', { value: text(), tombstones: true })
      jobs.work(queue, async () => {}, { results })
      expect(await jobs.result(await jobs.send('a'), { queue, results })).toBeNull()
    }))

  it('the handler returns after its timeout -> its value is not stored', () =>
    run(async ({ sim, jobs, results, result }) => {
      jobs.work(queue, ({ attempt }) => sim.sleep(attempt === 1 ? 1_200 : 0).then(() => `${attempt}`), {
        results,
        timeout: '1s',
      })
      expect(await result(await jobs.send('a'))).toBe('2')
    }))

  it.each([
    [null, 'UNKNOWN_TOPIC_OR_PARTITION', 'keyIndex: true'],
    [{}, 'KEY_INDEX_REQUIRED', 'keyIndex: true'],
    [{ keyIndex: true, compact: true }, 'INVALID_CONFIG', 'compacted'],
  ])('a results topic created with %j -> %s before any job runs', (options, code, part) =>
    run(async ({ client, jobs, result }) => {
      const results = client.topic('other', { value: text() })
      if (options !== null) await results.create(options)
      const receipt = await jobs.send('a')
      await expectError(jobs.work(queue, reject, { results }).done, code, part)
      await expectError(client.admin.queues.describe(queue), 'GROUP_ID_NOT_FOUND')
      if (code !== 'INVALID_CONFIG') await expectError(result(receipt, { results }), code, part)
    }),
  )

  it('the results topic is deleted -> the worker stops, the wait ends, and the job keeps its attempt', () =>
    run(async ({ client, jobs, results, result }) => {
      const receipt = await jobs.send('a')
      const waiting = errorOf(result(receipt, { timeout: '5m' }))
      const worker = jobs.work(queue, () => client.admin.deleteTopic('results').then(() => 'a'), { results })
      for (const error of [await errorOf(worker.done), await waiting])
        expect(error?.code).toMatch(/^UNKNOWN_TOPIC/)
      expect(await client.admin.queues.status(queue, receipt)).toMatchObject({ state: 'waiting', attempt: 1 })
    }))

  it('the results topic is unavailable for minutes -> a stall, and the handler runs once', () =>
    run(
      async ({ sim, client, jobs, result }) => {
        const results = client.topic('single', { value: text() })
        await results.create({ partitions: 1, replicationFactor: 1, keyIndex: true })
        const leader = (await client.admin.describeTopic('single')).partitions[0]!.leader!
        let calls = 0
        const worker = jobs.work(queue, () => `${++calls}`, { results })
        await worker.ready()
        sim.cluster.kill(leader)
        await sim.sleep(10_000)
        const waiting = result(await jobs.send('a'), { results, timeout: '10m' })
        await sim.sleep(130_000)
        expect(worker.health().stalled?.detail).toContain('cannot be stored in "single"')
        sim.cluster.restart(leader)
        expect(await waiting).toBe('1')
        await sim.until(() => worker.health().progressing)
      },
      { brokers: 3 },
    ))

  it("ACLs -> the documented ones suffice, a hidden failure is unknown, and a token reads one job's records", () =>
    run(
      async ({ sim, client: { admin }, jobs, results }) => {
        await admin.users.create({ name: 'ada', password: PASSWORD, iterations: 4_096 })
        const allow = (
          operation: 'read' | 'describe',
          resource: 'topic' | 'group',
          name: string,
          pattern: 'literal' | 'prefixed' = 'literal',
        ) => admin.acls.add({ principal: 'User:ada', operation, resource, name, pattern })
        const ada = open(sim.client({ auth: { user: 'ada', password: PASSWORD } }))
        const [good, bad] = [await jobs.send('good'), await jobs.send('bad')]
        jobs.work(
          queue,
          ({ value, progress }) => progress('half').then(() => (value === 'bad' ? reject() : value)),
          { results },
        )
        await expectError(ada.result(good), 'TOPIC_AUTHORIZATION_FAILED')
        await allow('read', 'topic', 'results')
        await expectError(
          ada.jobs.work(queue, echo, { results: ada.results }).done,
          'TOPIC_AUTHORIZATION_FAILED',
          'write on "results"',
        )
        await allow('describe', 'topic', 'jobs')
        await expectError(ada.result(bad), 'GROUP_AUTHORIZATION_FAILED')
        await allow('describe', 'group', queue)
        expect(await ada.result(good)).toBe('good')
        await expectError(ada.result(bad), 'RESULT_UNAVAILABLE', 'dlq.jobs.q')
        await allow('read', 'topic', 'dlq.jobs.q')
        await allow('describe', 'group', 'vltava-replay.dlq.jobs.q', 'prefixed')
        await expectError(ada.result(bad), 'JOB_FAILED')
        await allow('describe', 'topic', 'retry.jobs.q')
        await expectError(ada.result(bad), 'JOB_FAILED')

        const key = await ada.jobs.resultKey(good, { queue })
        const { token } = await ada.client.admin.tokens.create({
          scopes: [{ resource: 'topic-key', name: 'results', key, access: 'read' }],
        })
        const seen: string[] = []
        for await (const { headers, value } of open(sim.client({ auth: { token } })).results.records({
          keys: [key],
          follow: false,
        }))
          seen.push(`${headers['vltava-job']} ${value}`)
        expect(seen).toEqual(['progress half', 'result good'])
      },
      { settings: { authorizer: 'on', 'super.users': 'User:root', login: 'required' } },
    ))
})
