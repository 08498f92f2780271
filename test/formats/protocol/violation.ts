import { expect } from 'vitest'
import { VltavaError } from '../../../src/model/errors.ts'

/** Expects a PROTOCOL_VIOLATION and returns its message. */
export function violationOf(action: () => unknown): string {
  try {
    action()
  } catch (error) {
    if (error instanceof VltavaError && error.code === 'PROTOCOL_VIOLATION') return error.message
    throw error
  }
  expect.fail('expected a PROTOCOL_VIOLATION')
}
