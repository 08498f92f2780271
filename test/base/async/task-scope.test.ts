import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { AssertionError } from '../../../src/base/assert.ts'
import { deferred } from '../../../src/base/async/promises.ts'
import { NEVER, type Task, TaskScope } from '../../../src/base/async/task-scope.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'

const FATAL = { name: 'work', onError: 'fatal' } as const
const RETRIED = { name: 'work', onError: { retry: RangeError, backoff: { baseMs: 2, maxMs: 8 } } }

function start() {
  const clock = new ManualClock()
  const originMs = clock.monotonicMs()
  const fatal: unknown[] = []
  const runs: number[] = []
  const tasks = new TaskScope({ clock, process: { fail: (_, error) => void fatal.push(error) } })
  const noteRun = () => runs.push(clock.monotonicMs() - originMs)
  const pass = async (ms: number) => {
    await setImmediate()
    for (let i = 0; i < ms; i++) {
      clock.advance(1)
      await setImmediate()
    }
  }
  return { clock, tasks, fatal, runs, noteRun, pass }
}

type Form = (tasks: TaskScope, task: Task<Error>, work: () => Promise<void>) => void
const FORMS: Record<string, Form> = {
  spawn: (tasks, task, work) => tasks.spawn(task, work),
  spawnAfter: (tasks, task, work) => tasks.spawnAfter(task, 1, work),
  every: (tasks, task, work) => tasks.every(task, () => 1, work),
  whenWoken: (tasks, task, work) => tasks.whenWoken(task, () => work().then(() => NEVER)).wake(),
}

describe.each(Object.entries(FORMS))('task scope: %s', (_, begin) => {
  it.each([
    ['any error of a fatal task', FATAL, new RangeError()],
    ['an error of another class', RETRIED, new TypeError()],
    [
      'a failed assertion, although all errors are retried',
      { name: 'work', onError: { retry: Error, backoff: 1 } },
      new AssertionError(),
    ],
  ])('%s -> the process ends, and the task does not run again', async (_name, task, error) => {
    const { tasks, fatal, pass } = start()
    begin(tasks, task, () => Promise.reject(error))
    await pass(10)
    expect([fatal, tasks.runningCount]).toEqual([[error], 0])
  })

  it('errors that it retries -> a growing backoff, and it counts as failing until it succeeds', async () => {
    const { tasks, runs, noteRun, pass } = start()
    begin(tasks, RETRIED, async () => {
      if (noteRun() <= 4) throw new RangeError()
    })
    await pass(20)
    expect(tasks.monitor.totals.get('work')).toEqual({ failures: 4, lastSuccessAtMs: null })
    expect(tasks.monitor.failing.size).toBe(1)
    await pass(3)
    expect(runs.map((ms) => ms - runs[0]!)).toEqual([0, 2, 6, 14, 22])
    expect(tasks.monitor.totals.get('work')).toEqual({ failures: 4, lastSuccessAtMs: expect.any(Number) })
    expect(tasks.monitor.failing.size).toBe(0)
  })

  it('a run in a cancelled child -> the stop of the parent waits for it, and its error is not counted', async () => {
    const { clock, tasks, pass } = start()
    const work = deferred<void>()
    const child = tasks.child().child()
    begin(child, RETRIED, () => work.promise)
    await pass(1)
    child.cancel()
    const stopped = tasks.stop()
    expect(await Promise.race([stopped, pass(5).then(() => 'waiting')])).toBe('waiting')
    work.reject(new RangeError())
    await stopped
    expect([tasks.runningCount, clock.pendingTimers, tasks.monitor.totals.size]).toEqual([0, 0, 0])
  })

  it('stopped during a backoff -> no timer or failure is left, and nothing starts, not even in a new child', async () => {
    const { clock, tasks, runs, noteRun, pass } = start()
    const work = () => Promise.reject(new RangeError(`run ${noteRun()}`))
    begin(tasks.child(), RETRIED, work)
    await pass(1)
    await tasks.stop()
    for (const scope of [tasks, tasks.child()]) begin(scope, RETRIED, work)
    expect([runs.length, clock.pendingTimers, tasks.monitor.failing.size]).toEqual([1, 0, 0])
  })
})

describe('task scope', () => {
  it('every: a run outlasts the interval, which changes meanwhile -> runs never overlap', async () => {
    const { clock, tasks, runs, noteRun, pass } = start()
    let intervalMs = NEVER
    const task = tasks.every(
      FATAL,
      () => intervalMs,
      () => {
        noteRun()
        return tasks.sleep(10)
      },
    )
    expect(clock.pendingTimers).toBe(0)
    for (intervalMs of [3, 3, 1]) {
      task.reschedule()
      await pass(2)
    }
    await pass(20)
    expect(runs).toEqual([3, 14, 25])
  })

  it.each([0, 1, 2, 3, 4, 5])(
    'every: rescheduled %d microtasks after a run without an interval -> the new interval applies',
    async (ticks) => {
      const { clock, tasks, runs, noteRun, pass } = start()
      let intervalMs = 1
      const task = tasks.every(
        FATAL,
        () => intervalMs,
        () => {
          noteRun()
          intervalMs = NEVER
        },
      )
      clock.advance(1)
      for (let i = 0; i < ticks; i++) await Promise.resolve()
      intervalMs = 2
      task.reschedule()
      await pass(5)
      expect(runs).toEqual([1, 3])
    },
  )

  it.each([0, 1, 2, 3, 4, 5])(
    'whenWoken: woken %d microtasks after a run began -> it runs once more',
    async (ticks) => {
      const { tasks, runs, noteRun, pass } = start()
      const loop = tasks.whenWoken(FATAL, async () => noteRun() * NEVER)
      loop.wake()
      for (let i = 0; i < ticks; i++) await Promise.resolve()
      loop.wake()
      await pass(1)
      expect(runs).toEqual([0, 0])
    },
  )

  it('whenWoken: during a backoff -> wake waits for its end, and runNow does not', async () => {
    const { tasks, runs, noteRun, pass } = start()
    const loop = tasks.whenWoken(RETRIED, () => Promise.reject(new RangeError(`run ${noteRun()}`)))
    for (const call of ['wake', 'wake', 'wake', 'runNow'] as const) {
      loop[call]()
      await pass(1)
    }
    expect(runs).toEqual([0, 2, 3])
  })

  it('a handled failure -> neither a skipped run nor the success of a namesake hides it', async () => {
    const { tasks, noteRun, pass } = start()
    tasks.every(
      FATAL,
      () => 1,
      (run) => (noteRun() === 1 ? run.recordFailure('disk full') : run.skip()),
    )
    tasks.every(
      FATAL,
      () => 1,
      () => {},
    )
    await pass(3)
    expect([...tasks.monitor.failing.values()]).toMatchObject([{ name: 'work', error: 'disk full' }])
  })

  it('retry: -> the result, what onFailure throws, or null after a stop', async () => {
    const { tasks, fatal } = start()
    const fail = () => Promise.reject(new RangeError())
    const onFailure = () => {
      throw new Error('gave up')
    }
    expect(await tasks.retry(RETRIED, () => 7)).toBe(7)
    await expect(
      tasks.retry({ ...RETRIED, onError: { ...RETRIED.onError, onFailure } }, fail),
    ).rejects.toThrow('gave up')
    expect(await Promise.all([tasks.retry(RETRIED, fail), tasks.stop()])).toEqual([null, undefined])
    expect(fatal).toEqual([])
  })
})

describe('task scope: a delayed start', () => {
  it('three tasks, of which one is cancelled and one is stopped -> only the third runs, once', async () => {
    const { clock, tasks, runs, noteRun, pass } = start()
    const child = tasks.child()
    tasks.spawnAfter(FATAL, 2, noteRun).cancel()
    child.spawnAfter(FATAL, 3, noteRun)
    tasks.spawnAfter(FATAL, 4, noteRun)
    await child.stop()
    expect(clock.pendingTimers).toBe(1)
    await pass(10)
    expect(runs).toEqual([4])
  })
})
