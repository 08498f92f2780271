import { expect, it } from 'vitest'
import { brandErrorClass } from '../../src/base/errors.ts'
import { PermanentError, ValidationError, VltavaError } from '../../src/index.ts'
import { SimulationError } from '../../src/testing/index.ts'

const CLASSES = {
  'vltava.error': VltavaError,
  'vltava.permanent': PermanentError,
  'vltava.validation': ValidationError,
  'vltava.simulation': SimulationError,
}

it.each(Object.entries(CLASSES))(
  '%s: an error of another copy -> an instance of that class alone',
  (key, own) => {
    class Copy extends Error {}
    brandErrorClass(Copy, key)
    expect(Object.values(CLASSES).filter((one) => new Copy() instanceof one)).toEqual([own])
    const others: unknown[] = [new Error('a'), { name: own.name }, null, undefined, 'a']
    expect(others.filter((other) => other instanceof own)).toEqual([])
  },
)

it('a subclass: recognizes only its own errors', () => {
  class Declined extends PermanentError {}
  expect(new Declined() instanceof Declined).toBe(true)
  expect(new Declined() instanceof PermanentError).toBe(true)
  expect(new PermanentError() instanceof Declined).toBe(false)
})
