// Ways to wait for asynchronous work in a test, and to look at how it ended.
import { expect } from 'vitest'
import type { VltavaError } from '../../src/model/errors.ts'

export const never = (): Promise<never> => new Promise(() => {})

/** Resolves in the next turn of the real event loop, when all pending promise callbacks have run. */
export const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

export async function toArray<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = []
  for await (const item of items) all.push(item)
  return all
}

/** The error of the promise; null if it resolves. */
export function errorOf(work: Promise<unknown>): Promise<VltavaError | null> {
  return work.then(
    () => null,
    (thrown: unknown) => thrown as VltavaError,
  )
}

/** Expects an error with this code, whose message contains the part. */
export async function expectError(work: Promise<unknown>, code: string, part = ''): Promise<void> {
  expect(await errorOf(work)).toMatchObject({ code, message: expect.stringContaining(part) })
}

/** For `toMatchObject`: an error with this code, whose message matches. */
export function failure(code: string, message: string | RegExp = /./): object {
  return { code, message: expect.stringMatching(message) as string }
}
