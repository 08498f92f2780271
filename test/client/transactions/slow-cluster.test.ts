import { expect, it } from 'vitest'
import { toVltavaError } from '../../../src/model/errors.ts'
import { startStage } from '../../support/stage.ts'

it.each([
  ['the default', {}, 3_600_000, 120_000],
  ['the default at the limit of the brokers', {}, 60_000, 60_000],
  ['an explicit timeout', { timeoutMs: 50_000 }, 3_600_000, 50_000],
])(
  'a slow coordinator: %s -> only a default grows, as far as allowed',
  async (_, given, maxMs, expectedMs) => {
    const settings = { 'transaction.max.timeout.ms': maxMs, 'transaction.state.log.num.partitions': 1 }
    const stage = await startStage({ seed: 1, nodes: 1, settings })
    const node = stage.node(1)
    const client = stage.newClient()
    await stage.done(client.admin.createTopic({ name: 'a', partitions: 1 }))
    const commit = () =>
      stage.done(
        client.transaction((tx) => tx.send({ topic: 'a', value: 'x' }), { transactionalId: 'id', ...given }),
        300_000,
      )
    await commit()
    node.disk.extraDelayMs = (kind) => (kind === 'sync' ? 4_000 : 0)
    for (let i = 0; i < 3; i++)
      await commit().catch((error: unknown) => expect(toVltavaError(error).retriable).toBe(true))
    await commit()
    expect((await stage.done(client.admin.transactions.describe('id'))).transactionTimeoutMs).toBe(expectedMs)
  },
)
