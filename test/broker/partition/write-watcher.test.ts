import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { type WriteListener, WriteWatcher } from '../../../src/broker/partition/delayed-requests.ts'

function listener(name: string, outcomes: string[]): WriteListener {
  return {
    onWriteSucceeded: () => outcomes.push(name),
    onWriteFailed: (error) => outcomes.push(`${name} ${String(error)}`),
  }
}

describe('WriteWatcher', () => {
  it('appends share a write -> they share a promise, and each gets the outcome of its own write', async () => {
    const outcomes: string[] = []
    const writes = new WriteWatcher()
    const [shared, own] = [deferred<void>(), deferred<void>()]
    const notified = [shared, shared, own, shared].map(({ promise }, i) =>
      writes.watch(promise, listener(`${i}`, outcomes)),
    )
    expect(notified[1]).toBe(notified[0])
    shared.reject('failed')
    own.resolve()
    await Promise.all(notified)
    expect(outcomes).toEqual(['0 failed', '1 failed', '3 failed', '2'])
  })

  it('the write was already reported -> a later listener is called too', async () => {
    const outcomes: string[] = []
    const writes = new WriteWatcher()
    const written = Promise.resolve()
    for (const name of ['a', 'b']) await writes.watch(written, listener(name, outcomes))
    expect(outcomes).toEqual(['a', 'b'])
  })
})
