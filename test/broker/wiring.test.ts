import { expect, it } from 'vitest'
import { AssertionError } from '../../src/base/assert.ts'
import { LateBinding, type LateParts } from '../../src/broker/wiring.ts'

it('late parts: used before they are bound -> an assertion fails, and later uses succeed', () => {
  const late = new LateBinding()
  expect(() => late.get()).toThrow(AssertionError)
  const parts = {} as LateParts
  late.bind(parts)
  expect(late.get()).toBe(parts)
})
