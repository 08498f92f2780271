import { describe, expect, it } from 'vitest'
import { TaskRun } from '../../../src/base/async/task-scope.ts'
import { taskProblems } from '../../../src/server/problems/node-problems.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'

describe('taskProblems', () => {
  // x: a failure; +: a success; a dot: nothing. 20 s pass after each.
  it.each([
    ['repeats itself', 'xxx', true],
    ['repeats itself', 'x.........x.........x........', true],
    ['repeats itself', 'x.........', false],
    ['repeats itself', 'xxxx+', false],
    ['starts anew', 'xxxx', true],
    ['starts anew', 'xx', false],
    ['starts anew', 'xx+xx', false],
    ['starts anew', 'x....x....x....x', false],
    ['starts anew', 'xxxx....', false],
  ])('a task that %s, with the outcomes %s -> is reported: %s', (kind, outcomes, isReported) => {
    const clock = new ManualClock()
    const monitor = { totals: new Map(), failing: new Map(), streaks: new Map() }
    const run = new TaskRun('work', { monitor, isStopped: false }, clock)
    for (const outcome of outcomes) {
      run.outcome = null
      if (outcome === 'x') run.recordFailure(new Error('EIO'))
      if (outcome === '+') run.recordSuccess()
      if (kind === 'starts anew') monitor.failing.delete(run)
      clock.advance(20_000)
    }
    const messages = taskProblems(monitor, {
      role: 'broker',
      isRelayed: false,
      nodeId: 1,
      nowMs: clock.monotonicMs(),
    }).map(({ message }) => message)
    expect(messages).toEqual(isReported ? ['The background task work of broker 1 keeps failing: EIO'] : [])
  })
})
