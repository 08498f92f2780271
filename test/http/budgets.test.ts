import { describe, expect, it } from 'vitest'
import { Budget, LivePlaces } from '../../src/http/common/budgets.ts'

const NO_TIMERS = { setTimer: () => ({ cancel: () => {} }) } as never

function takeAll(budget: Budget, caller: string): number {
  while (budget.fits(1, caller)) budget.takeNow(1, caller)
  return budget.heldBy(caller)
}

describe('a budget', () => {
  it('callers take all that they can, one after the other -> each leaves something for the next', () => {
    const budget = new Budget({ max: 4_000, callerMax: 3_200 }, 'units')
    expect(['a', 'b', 'c', 'd'].map((caller) => takeAll(budget, caller))).toEqual([3_200, 640, 128, 25])
    expect(() => budget.takeNow(1, 'a')).toThrow('too many units')
  })

  it.each([2, 3, 9])(
    '%i callers always want more, and the first began alone -> their shares become equal',
    (count) => {
      const budget = new Budget({ max: 600, callerMax: 120 }, 'units')
      const callers = Array.from({ length: count }, (_, index) => `caller ${index}`)
      for (const caller of callers) takeAll(budget, caller)
      for (let round = 0; round < 200; round++) {
        for (const caller of callers) budget.give(1, caller)
        for (const caller of callers) takeAll(budget, caller)
      }
      for (const caller of callers)
        expect(Math.abs(budget.heldBy(caller) - 600 / (count + 4))).toBeLessThan(2)
      expect(budget.fits(1, 'newcomer')).toBe(true)
    },
  )

  it('one caller has many requests waiting -> the request of another is served second', async () => {
    const budget = new Budget({ max: 2, callerMax: 1 }, 'units')
    const order: string[] = []
    budget.takeNow(1, 'first')
    const served = ['a', 'a', 'a', 'b'].map(async (caller) => {
      await budget.take(1, caller, NO_TIMERS)
      order.push(caller)
      budget.give(1, caller)
    })
    budget.give(1, 'first')
    await Promise.all(served)
    expect([order, budget.used]).toEqual([['a', 'b', 'a', 'a'], 0])
  })
})

it('one caller has all live places -> another takes them over, oldest first, until both have as many', () => {
  const places = new LivePlaces(5)
  const ended: string[] = []
  const add = (caller: string, name: string) => places.add(caller, { end: () => void ended.push(name) })
  for (const name of '12345') add('a', name)
  expect(() => add('a', '6')).toThrow('the limit is 5')
  for (const name of 'xy') add('b', name)
  for (const caller of 'ab') expect(() => add(caller, 'z')).toThrow('the limit is 5')
  expect([ended, places.readers.size]).toEqual([['1', '2'], 5])
})
