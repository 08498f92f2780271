import { expect, test } from 'vitest'
import { startCluster } from 'vltava/testing'
import { type Ledger, paymentsTopic, startBookkeeper } from '../src/ledger.ts'

const tenCentsEach = (first: number, count: number) =>
  Array.from({ length: count }, (_, i) => ({ value: { id: `payment-${first + i}`, cents: 10 } }))

test('every payment is booked once, although the leader is killed', async () => {
  await using cluster = await startCluster({ brokers: 3 })
  const client = cluster.client()
  const payments = paymentsTopic(client)
  await payments.create({ replicationFactor: 3 })
  const findLeader = async () => (await client.admin.describeTopic('payments')).partitions[0].leader!

  const ledger: Ledger = { balance: 0, booked: new Set() }
  await using bookkeeper = startBookkeeper(client, ledger)
  await payments.sendAll(tenCentsEach(0, 50))
  await payments.waitForGroup('bookkeeper')
  expect(ledger.balance).toBe(500)

  // Kill the leader while payments are in flight. The client sends them again, to the new leader.
  const leader = await findLeader()
  await Promise.all([payments.sendAll(tenCentsEach(50, 50)), cluster.kill(leader)])
  const last = await payments.send({ id: 'payment-100', cents: 10 })

  expect(await findLeader()).not.toBe(leader)
  expect(last.offset).toBe(100) // No payment was lost or stored twice.
  await payments.waitForGroup('bookkeeper', last)
  expect(ledger.booked.size).toBe(101)
  expect(ledger.balance).toBe(1010)
  expect(bookkeeper.health().live).toBe(true)
})
