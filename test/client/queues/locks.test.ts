import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { PermanentError } from '../../../src/index.ts'
import { Connection } from '../../../src/io/net/connection.ts'
import { never } from '../fake-cluster.ts'
import { expectCleanClose, watch } from '../harness.ts'
import { LOCK_MS, type ScriptedQueue, scriptedQueue } from './scripted-queue.ts'

const failuresOf = ({ failures }: ScriptedQueue): readonly string[] =>
  failures.map(({ offset, action, error }) => `${offset} ${action} ${error.code ?? error.message}`)

describe('the locks of a queue worker', () => {
  it('long handlers -> their locks are renewed, even while an accept awaits its write', async () => {
    const queue = await scriptedQueue()
    queue.onAcknowledge = ({ type }) => (type === 'renew' ? null : never())
    await queue.startWith(4)
    await queue.finish(1)
    await queue.run(2 * LOCK_MS)
    expect(queue.requests).toEqual(['accept 1-1', ...Array(6).fill('renew 0-0, renew 2-3')])
    expect([0, 2, 3].map((offset) => queue.abortReason(offset))).toEqual([null, null, null])
  })

  const moveLeader = ({ harness: { cluster }, topic }: ScriptedQueue, leader: number): void => {
    cluster.moveLeader(topic, 0, leader)
    cluster.hintAll(topic, [0])
  }
  const failRenewals = (code: Parameters<ScriptedQueue['respond']>[0]['error']) => (queue: ScriptedQueue) => {
    queue.onAcknowledge = () => code ?? never()
  }

  it.each<[string, (queue: ScriptedQueue) => void, number, RegExp]>([
    ['a refused renewal', failRenewals('INVALID_RECORD_STATE'), LOCK_MS / 3, /does not hold the lock/],
    [
      'renewals without a response',
      failRenewals(undefined),
      LOCK_MS,
      /expired after 3000 ms .* did not respond/,
    ],
    [
      'renewals that are not allowed',
      failRenewals('INVALID_REQUEST'),
      LOCK_MS,
      /expired after 3000 ms .* contradicts/,
    ],
    [
      'a lost connection',
      ({ harness }) => harness.cluster.broker(1).breakConnections(),
      0,
      /connection to broker 1/,
    ],
    ['a new leader', (queue) => moveLeader(queue, 2), 0, /broker 1 no longer leads partition 0 of "jobs"/],
    [
      'a new epoch of the same leader',
      (queue) => {
        failRenewals('INVALID_RECORD_STATE')(queue)
        moveLeader(queue, 1)
      },
      0,
      /does not hold the lock/,
    ],
  ])(
    'Q-03: %s -> the signal aborts with the reason, and the late result is not sent',
    async (_, cause, afterMs, reason) => {
      const queue = await scriptedQueue()
      await queue.startWith(1)
      cause(queue)
      if (afterMs > 0) await queue.run(afterMs - 100)
      expect(queue.abortReason(0)).toBeNull()
      await queue.run(100)
      expect(queue.abortReason(0)).toMatchObject({
        code: 'LOCK_LOST',
        message: expect.stringMatching(reason),
      })
      expect(queue.pending).toEqual([])
      await queue.finish(0)
      await queue.run(1_000)
      expect(queue.acknowledgements.filter(({ type }) => type !== 'renew')).toEqual([])
      expect(failuresOf(queue)).toEqual(['0 lock-lost LOCK_LOST'])
      expect(queue.pending).toHaveLength(1)
    },
  )

  it('Q-03: a record comes again while its old handler runs -> only the new delivery is acknowledged', async () => {
    const queue = await scriptedQueue()
    await queue.start({ concurrency: 2 })
    await queue.respond({ records: [0, 1] })
    const old = queue.jobs.get(0)!
    queue.onAcknowledge = ({ lockId }) => (lockId === 1 ? 'INVALID_RECORD_STATE' : null)
    await queue.run(LOCK_MS / 3)
    await queue.respond({ records: [0, 1], deliveryCount: 2 })
    old.fail(new Error('late'))
    await queue.finish(0)
    expect(queue.acknowledgements.map(({ type, lockId }) => `${type} ${lockId}`)).toEqual([
      'renew 1',
      'renew 2',
      'accept 2',
    ])
  })

  it('Q-29: a handler blocks for two lock times -> one error that names the cause, and the worker goes on', async () => {
    const queue = await scriptedQueue()
    const started: number[] = []
    queue.onAcknowledge = ({ lockId }) => (lockId === 1 ? 'INVALID_RECORD_STATE' : null)
    await queue.start({ concurrency: 3 }, ({ offset }) => {
      if (started.push(offset) === 1) queue.harness.clock.manual.advance(2 * LOCK_MS)
    })
    ;[...queue.fetches][0]!.respond({ records: [0, 3] })
    await queue.harness.clock.rest()
    expect(started).toEqual([0])
    expect(failuresOf(queue)).toEqual(['0 lock-lost LOCK_LOST'])
    expect(queue.harness.log.named('lock-lost').map(({ fields }) => fields['detail'])).toEqual([
      expect.stringMatching(/event loop was blocked .* at least 50\d\d ms.* lockDuration/),
    ])
    await queue.respond({ records: [0, 3], deliveryCount: 2 })
    expect(queue.outcomes).toEqual([
      'accept 0 refused',
      ...[0, 1, 2].map((offset) => `accept ${offset} confirmed`),
    ])
  })

  it.each([
    [null, 1],
    ['INVALID_REQUEST', 1],
    ['INVALID_RECORD_STATE', 0],
  ] as const)(
    'a response that may be older than its lock, and a renewal with the error %s -> %i handlers start after that',
    async (code, count) => {
      const queue = await scriptedQueue()
      const renewal = deferred<typeof code>()
      queue.onAcknowledge = () => renewal.promise
      await queue.start()
      await queue.run(LOCK_MS)
      await queue.respond({ records: [0, 1] })
      expect([queue.requests, queue.jobs.size]).toEqual([['renew 0-0'], 0])
      renewal.resolve(code)
      await queue.run()
      expect([queue.jobs.size, queue.pending.length, queue.failures]).toEqual([count, 1 - count, []])
    },
  )

  it('synchronous handlers that together outlast the lock -> renewals go out between them', async () => {
    const queue = await scriptedQueue()
    await queue.start({ concurrency: 10 }, () => queue.harness.clock.manual.advance(LOCK_MS / 5))
    ;[...queue.fetches][0]!.respond({ records: [0, 10] })
    await queue.harness.clock.rest()
    expect(queue.outcomes.filter((outcome) => outcome.endsWith('confirmed'))).toHaveLength(10)
    expect(queue.failures).toEqual([])
  })
})

describe('twenty handlers that each compute for 0.4 s under a lock of 3 s', () => {
  /** Time passes without timers or I/O, as in a blocked event loop. */
  async function compute(before: (offset: number) => unknown) {
    const queue = await scriptedQueue()
    const { clock } = queue.harness
    const monotonicMs = clock.monotonicMs.bind(clock)
    let computedMs = 0
    vi.spyOn(clock, 'monotonicMs').mockImplementation(() => monotonicMs() + computedMs)
    const request = Reflect.get(Connection.prototype, 'request')
    const sentAtMs = [0]
    const spy = vi.spyOn(Connection.prototype, 'request').mockImplementation(function (
      this: Connection,
      ...args
    ) {
      if (JSON.stringify(args[1]).includes('"renew"')) sentAtMs.push(computedMs)
      return request.apply(this, args)
    })
    onTestFinished(() => spy.mockRestore())
    const hasExpired = () =>
      [...sentAtMs.slice(1), computedMs].some((atMs, i) => atMs - sentAtMs[i]! >= LOCK_MS)
    queue.onAcknowledge = () => (hasExpired() ? 'INVALID_RECORD_STATE' : null)
    await queue.start({ concurrency: 20 }, async ({ offset }) => {
      await before(offset)
      computedMs += 400
    })
    ;[...queue.fetches][0]!.respond({ records: [0, 20] })
    await clock.rest()
    return queue
  }

  async function microtasks(count: number): Promise<void> {
    for (let i = 0; i < count; i++) await Promise.resolve()
  }

  const ALL_ACCEPTED = Array.from({ length: 20 }, (_, offset) => `accept ${offset} confirmed`)

  it.each([0, 5, 50])('after %i awaits without I/O -> no lock is lost', async (count) => {
    const queue = await compute(() => microtasks(count))
    expect([queue.outcomes, queue.failures]).toEqual([ALL_ACCEPTED, []])
  })

  it('after I/O that completes in one turn of the event loop -> no lock is lost', async () => {
    const reads = Array.from({ length: 20 }, () => deferred<void>())
    const queue = await compute((offset) => reads[offset]!.promise)
    for (const { resolve } of reads) {
      resolve()
      await microtasks(20)
    }
    await queue.harness.clock.rest()
    expect([queue.outcomes, queue.failures]).toEqual([ALL_ACCEPTED, []])
  })

  it('after one shared promise, so that nothing can run between them -> the error says why', async () => {
    const shared = deferred<void>()
    const queue = await compute(() => shared.promise)
    shared.resolve()
    await queue.harness.clock.rest()
    expect(queue.failures.map(({ error }) => error.message)).toEqual(
      Array(20).fill(
        expect.stringMatching(/event loop was blocked .* add up.* lower the option concurrency/),
      ),
    )
  })
})

describe('the acknowledgements of a queue worker', () => {
  it('errors -> release or reject with the reason; equal ones share a range', async () => {
    const queue = await scriptedQueue()
    await queue.startWith(4)
    for (const offset of [0, 1])
      queue.jobs.get(offset)!.fail(new Error('busy', { cause: new TypeError('socket') }))
    queue.jobs.get(2)!.fail(new Error('x'.repeat(5_000)))
    queue.jobs.get(3)!.fail(new PermanentError('no such user'))
    await queue.run()
    expect(queue.acknowledgements).toMatchObject([
      { type: 'release', firstOffset: 0, lastOffset: 1, error: 'Error: busy', cause: 'TypeError: socket' },
      { type: 'release', firstOffset: 2, error: `Error: ${'x'.repeat(993)}`, cause: null },
      { type: 'reject', firstOffset: 3, error: 'PermanentError: no such user' },
    ])
    expect(queue.failures.map(({ action }) => action)).toEqual(['retry', 'retry', 'retry', 'discard'])
  })

  it.each<[string, (queue: ScriptedQueue) => unknown]>([
    ['the connection breaks', ({ harness }) => harness.cluster.broker(1).breakConnections()],
    ['no response comes', (queue) => queue.run(30_000)],
  ])('Q-04: %s after an accept -> unknown, neither failed nor repeated', async (_, lose) => {
    const queue = await scriptedQueue()
    queue.onAcknowledge = never
    await queue.startWith(1)
    await queue.finish(0)
    await lose(queue)
    await queue.run(1_000)
    expect([queue.outcomes, queue.failures, queue.requests]).toEqual([
      ['accept 0 unknown'],
      [],
      ['accept 0-0'],
    ])
    expect(queue.harness.log.named('acknowledgement-unknown')).toHaveLength(1)
  })

  it('Q-04: the leader is deposed during the write -> unknown', async () => {
    const queue = await scriptedQueue()
    queue.onAcknowledge = () => 'NOT_LEADER_OR_FOLLOWER'
    await queue.startWith(1)
    await queue.finish(0)
    expect([queue.outcomes, queue.failures]).toEqual([['accept 0 unknown'], []])
  })

  it('timeout -> the attempt fails, the signal aborts, and the slot is free although the handler hangs', async () => {
    const queue = await scriptedQueue()
    await queue.startWith(1, { timeout: '500ms' })
    await queue.run(500)
    expect(queue.abortReason(0)?.message).toMatch(/timeout of 500 ms/)
    expect(queue.pending).toEqual(['broker 1: 1 parked'])
    await queue.finish(0)
    expect([queue.requests, failuresOf(queue)]).toEqual([['release 0-0'], ['0 retry HANDLER_FAILED']])
  })

  it('callbacks that throw or reject -> logged, and the worker goes on', async () => {
    const queue = await scriptedQueue()
    await queue.startWith(2, {
      onError: () => Promise.reject(new Error('own')),
      onAcknowledged: ({ offset }) => {
        if (offset === 0) throw new Error('own')
        return Promise.reject(new Error('own'))
      },
    })
    queue.jobs.get(0)!.fail('not an error')
    await queue.finish(1)
    const { log } = queue.harness
    expect([log.named('on-error-failed').length, log.named('on-acknowledged-failed').length]).toEqual([1, 2])
    expect(queue.worker.health()).toMatchObject({ live: true, runningRecords: 0 })
  })
})

describe('closing a queue worker', () => {
  it('Q-10: running handlers finish and are confirmed; records that arrive meanwhile are returned', async () => {
    const queue = await scriptedQueue()
    let confirm = (): void => {}
    queue.onAcknowledge = ({ type }) =>
      type === 'accept' ? new Promise((resolve) => (confirm = () => resolve(null))) : null
    await queue.start({ concurrency: 3 })
    await queue.respond({ records: [0, 1] })
    const closed = watch(queue.worker.close())
    await queue.respond({ records: [1, 2], hasMore: true })
    await queue.run(LOCK_MS / 3)
    await queue.finish(0)
    expect(closed.state).toBe('pending')
    confirm()
    await queue.run()
    expect(queue.requests).toEqual([
      'return 1-2',
      'renew 0-0',
      'accept 0-0',
      'close-share-session',
      'leave-queue',
    ])
    expect([closed.state, queue.done.state, queue.outcomes]).toEqual(['done', 'done', ['accept 0 confirmed']])
    await expectCleanClose(queue.harness)
  })

  it.each<[string, (queue: ScriptedQueue) => unknown]>([
    ['shutdownTimeout passes', (queue) => queue.run(800)],
    ['a second close has a shorter timeout', (queue) => watch(queue.worker.close({ timeout: 0 }))],
  ])('Q-10: %s -> the signal aborts, and the record is returned uncounted', async (_, expire) => {
    const queue = await scriptedQueue()
    await queue.startWith(1, { shutdownTimeout: 800 })
    const closed = watch(queue.worker.close())
    await expire(queue)
    queue.jobs.get(0)!.fail(queue.abortReason(0))
    await queue.run()
    expect(queue.abortReason(0)?.code).toBe('CLOSED')
    expect(queue.requests).toEqual(['return 0-0', 'close-share-session', 'leave-queue'])
    expect([closed.state, queue.failures]).toEqual(['done', []])
  })

  it('a confirmation that never comes -> close ends, and reports it as unknown', async () => {
    const queue = await scriptedQueue()
    queue.onAcknowledge = never
    await queue.startWith(1)
    await queue.finish(0)
    const closed = watch(queue.worker.close())
    await queue.run(10_100)
    expect([closed.state, queue.outcomes]).toEqual(['done', ['accept 0 unknown']])
  })

  it('a fatal error -> running handlers finish first, and done rejects with it', async () => {
    const queue = await scriptedQueue()
    await queue.start({ concurrency: 2 })
    await queue.respond({ records: [0, 1] })
    await queue.respond({ error: 'TOPIC_AUTHORIZATION_FAILED' })
    expect([queue.worker.isClosed, queue.done.state]).toEqual([true, 'pending'])
    await queue.finish(0)
    expect([queue.done.error.code, queue.outcomes]).toEqual([
      'TOPIC_AUTHORIZATION_FAILED',
      ['accept 0 confirmed'],
    ])
    await expect(queue.worker.ready()).rejects.toBe(queue.done.error)
  })

  it('the client closes, or the signal aborts -> the worker closes, and nothing of it is left', async () => {
    const queue = await scriptedQueue()
    const controller = new AbortController()
    await queue.start({ signal: controller.signal })
    controller.abort()
    await queue.run()
    expect(queue.done.state).toBe('done')
    await queue.start({ signal: controller.signal })
    expect([queue.done.state, queue.heartbeats.length]).toEqual(['done', 1])
    await queue.start()
    await expectCleanClose(queue.harness)
    expect(queue.done.state).toBe('done')
    await expect(queue.start()).rejects.toMatchObject({ code: 'CLOSED' })
  })
})
