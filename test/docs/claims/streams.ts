// Consumer groups, dead letters, transactions and reads.
import { expect } from 'vitest'
import { json } from '../../../src/client/node.ts'
import type { Claims } from '../samples/claims.ts'
import { deadLetters, fill, hasStarted, prints, stored, whenFollowing } from '../samples/fixtures.ts'

export const CLAIMS: Claims = {
  'docs/guides/dead-letters.md': {
    'Retry failed records and replay dead letters': async ({ start, cluster, client }) => {
      const charges: number[] = []
      const charge = async (cents: number): Promise<void> => {
        charges.push(cents)
        if (cents === 13) throw new Error('declined')
      }
      await fill(client, 'orders', [])
      const sample = start({ globals: { charge } })
      await sample.until(() => hasStarted(client, 'billing'))
      await fill(client, 'orders', ['{"cents":-1}', '{"cents":13}', '{"cents":7}'], 'ada')
      await cluster.advanceTime('1m')
      expect(charges).toEqual([13, 13, 13, 13, 13, 7])
      expect(await deadLetters(client, 'orders', 'billing')).toEqual(['1: negative amount', '5: declined'])
      expect(sample.lines).toHaveLength(6)
    },
  },
  'docs/guides/transactions.md': {
    'Process records exactly once': async ({ start, client }) => {
      for (const topic of ['orders', 'invoices']) await fill(client, topic, [])
      const sample = start()
      await sample.until(() => hasStarted(client, 'billing'))
      await fill(client, 'orders', ['{"id":"o-1","cents":5}', 'no JSON'])
      await sample.until(async () => (await deadLetters(client, 'orders', 'billing')).length === 1)
      await client.topic('orders', { value: json() }).waitForGroup('billing')
      await sample.until(async () => (await stored(client, 'invoices')).length > 0)
      expect(await stored(client, 'invoices')).toEqual(['{"order":"o-1","cents":5}'])
    },
  },
  'docs/guides/low-level-api.md': {
    'Commit offsets in a transaction': async ({ start, client }) => {
      await fill(client, 'archive', [])
      await fill(client, 'orders', ['a', 'b'])
      await client.admin.groups.reset({ group: 'archiver', topics: ['orders'], to: 'beginning' })
      await start().until(async () => (await stored(client, 'archive')).length >= 2)
      await client.topic('orders', { value: json() }).waitForGroup('archiver')
      expect(await stored(client, 'archive')).toEqual(['a', 'b'])
    },
  },
  'docs/guides/reading-from-replicas.md': {
    'Read from replicas': {
      cluster: { brokers: 3, settings: { 'broker.rack': 'eu-west-1a' } },
      check: async ({ start, client }) => {
        await fill(client, 'chat', ['Lunch?'])
        const sample = start()
        await whenFollowing(sample, client, 'chat')
        await fill(client, 'chat', ['Yes.'])
        await sample.printed('Yes.')
      },
    },
  },
  'docs/guides/read-models.md': {
    'Read your own writes in a read model': prints('1250'),
  },
  'docs/reference/wait-for-group.md': {
    'Keep the model in memory': async ({ run, client }) => {
      await fill(client, 'orders', ['no JSON', '{"id":"o-1","cents":1250}'])
      for (const { lines } of [await run(), await run()])
        expect(lines).toEqual([expect.stringContaining('offset 0'), '1250'])
    },
  },
}
