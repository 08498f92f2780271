import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { createDefaultLog } from '../../../src/client/common/environment.ts'
import { createClient } from '../../../src/client/node.ts'
import { startCluster } from '../../../src/testing/cluster/test-cluster.ts'
import { TestClock } from '../test-clock.ts'

let lines: string[]

beforeEach(() => {
  lines = []
  vi.spyOn(console, 'warn').mockImplementation((line: string) => void lines.push(line))
})
afterEach(() => vi.restoreAllMocks())

describe('the default log', () => {
  it('a flood of one event -> five lines a minute and a count, while other events pass', async () => {
    const clock = new TestClock()
    const log = createDefaultLog(clock, console.warn)
    for (let offset = 0; offset < 1_000; offset++) log.warn('handler-failed', { offset })
    log.warn('consumer-stalled', { group: 'billing' })
    await clock.run(60_000)
    log.warn('handler-failed', { offset: 1_000 })
    expect(lines.slice(3)).toEqual([
      'vltava: handler-failed offset=3',
      expect.stringMatching(/^vltava: handler-failed offset=4 \(more of these are suppressed/),
      'vltava: consumer-stalled group=billing',
      'vltava: handler-failed offset=1000 suppressed=995',
    ])
  })

  it('reconnects, retries and rebalances -> nothing', () => {
    const log = createDefaultLog(new TestClock(), console.warn)
    log.debug('disconnected')
    log.info('partitions-assigned')
    log.warn('metadata-refresh-failed')
    expect(lines).toEqual([])
  })

  it('a failed handler, with or without a group -> one line, but none with log: null or in a test cluster', async () => {
    const cluster = await startCluster({
      brokers: 1,
      sockets: true,
      settings: { 'offsets.topic.num.partitions': 1 },
    })
    const { bootstrap } = cluster
    const clients = [createClient({ bootstrap }), createClient({ bootstrap, log: null }), cluster.client()]
    try {
      await clients[0]!.admin.createTopic({ name: 'orders' })
      await clients[0]!.producer().send({ topic: 'orders', value: 'one' })
      for (const [i, client] of clients.entries()) {
        for (const group of [{ group: `billing-${i}` }, {}]) {
          const consumer = client.consumer({ ...group, topics: ['orders'], from: 'beginning' })
          const run = consumer.run(() => Promise.reject(new Error('card\ndeclined')), {
            retry: { attempts: 1 },
          })
          await expect(run).rejects.toMatchObject({ code: 'HANDLER_FAILED' })
        }
      }
    } finally {
      await Promise.all(clients.map((client) => client.close()))
      await cluster.stop()
    }
    const line =
      /^vltava: handler-failed .*topic=orders .*error="Error: card\\ndeclined".* stack="at .*default-log\.test/
    expect(lines).toEqual([expect.stringMatching(line), expect.stringMatching(line)])
  })
})
