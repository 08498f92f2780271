import { expect, it } from 'vitest'
import { errorOf } from '../../support/promises.ts'
import { refund, valuesOf, withTransactions } from '../shop.ts'

it(
  'a read inside its own transaction -> ends at once, but fails if that hides an acknowledged record',
  withTransactions({ partitions: 1 }, async ({ client, producer }) => {
    await producer.send(refund('old'))
    await client.transaction(async (tx) => {
      await tx.send(refund('own'))
      expect(await valuesOf(client)).toEqual(['old'])
      expect(await client.read({ topic: 'refunds' })).toMatchObject({ nextOffset: 1, highWatermark: 1 })
      await producer.send(refund('hidden'))
      expect(await errorOf(valuesOf(client))).toMatchObject({ code: 'TRANSACTION_STILL_OPEN' })
    })
    expect(await valuesOf(client)).toEqual(['old', 'own', 'hidden'])
  }),
)
