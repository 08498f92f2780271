import { expect, it, onTestFinished, vi } from 'vitest'
import { text } from '../../../src/client/node.ts'
import { startCluster } from '../../../src/testing/index.ts'

it.each([
  [{}, ['due-time-skipped']],
  [{ log: null }, []],
])(
  'a client of a test cluster with %j: a mistake and a failing handler -> warns of %j',
  async (options, events) => {
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    await using cluster = await startCluster({ brokers: 1 })
    const orders = cluster.client(options).topic('orders', { value: text() })
    await orders.create()
    await orders.consume('billing', () => Promise.reject(new Error('no')), { deadLetter: true }).ready()

    await cluster.advanceTime('2h')
    await orders.send('due at once', { at: Date.now() + 3_600_000 })
    await cluster.whenIdle()

    expect(warn.mock.calls).toEqual(events.map((event) => [expect.stringContaining(event)]))
  },
)
