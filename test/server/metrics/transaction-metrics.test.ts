import { expect, it } from 'vitest'
import { TRANSACTION_METRICS } from '../../../src/server/metrics/feature-metrics.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { WiredTransaction } from '../../broker/transactions/wired-transaction.ts'
import { withLostMarkers } from '../../client/admin/held-transaction.ts'
import { NO_SCRAPE } from './no-scrape.ts'

/** The metrics that are not 0, rounded down, without the common start of their names. */
async function scrape({ server }: SimulatedNode): Promise<Record<string, number>> {
  const values: Record<string, number> = {}
  for (const { name, samples } of TRANSACTION_METRICS)
    for (const { value } of await samples(server!, NO_SCRAPE))
      if (value !== 0)
        values[name.replace(/^(vltava_[a-z]+|kafka_cluster_partition)_/, '')] = Math.floor(value)
  return values
}

it('metrics of transactions: open, timed out, then hanging -> the leader reports the age even if no coordinator does', async () => {
  const tx = await new WiredTransaction().start(3_000)
  const both = () => Promise.all([tx.coordinatorNode, tx.orders.leaders[0]!].map(scrape))
  await tx.begin('a')
  await tx.stage.pass(2_200)
  expect(await both()).toEqual([
    { ids: 1, open: 1, oldest_open_seconds: 2 },
    { laststableoffsetlag: 1, oldest_open_seconds: 2 },
  ])
  await tx.untilComplete()
  const counts = { ids: 1, aborts_total: 1, timeouts_total: 1 }
  expect(await both()).toEqual([counts, {}])
  await tx.init()
  await tx.begin('b')
  await withLostMarkers(tx.leader, () => tx.end(true).then(() => tx.untilComplete()))
  await tx.stage.pass(4_200)
  expect(await both()).toEqual([
    { ...counts, commits_total: 1 },
    { laststableoffsetlag: 1, oldest_open_seconds: 4 },
  ])
})
