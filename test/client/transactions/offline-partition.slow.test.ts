import { expect, it } from 'vitest'
import { errorOf } from '../../support/promises.ts'
import { refund, valuesOf, withTransactions } from '../shop.ts'

it.each([
  ['commits', 1],
  ['aborts', 1],
  ['commits', 64],
])(
  'a transaction %s after its partition went offline, on %i ids -> others commit, and its outcome holds',
  (end, count) =>
    withTransactions({ brokers: 3 }, async ({ client }, sim) => {
      await client.transaction((tx) => tx.send(refund('before')))
      await client.admin.createTopic({ name: 'lone', partitions: 1, replicationFactor: 1 })
      const leader = (await client.admin.describeTopic('lone')).partitions[0]!.leader!
      let sentCount = 0
      let isOffline = false
      const blocked = Array.from({ length: count }, () =>
        errorOf(
          client.transaction(async (tx) => {
            await tx.send({ topic: 'lone', value: 'x' })
            sentCount++
            await sim.until(() => isOffline)
            if (end === 'aborts') throw new Error('no')
          }),
        ),
      )
      await sim.until(() => sentCount === count)
      sim.cluster.kill(leader)
      isOffline = true
      await Promise.all(blocked)
      for (const value of 'abc') await client.transaction((tx) => tx.send(refund(value)))
      expect(await valuesOf(client)).toEqual(['before', 'a', 'b', 'c'])
      sim.cluster.restart(leader)
      await sim.sleep(10_000)
      expect(await valuesOf(client, 'lone')).toHaveLength(end === 'commits' ? count : 0)
    })(),
)
