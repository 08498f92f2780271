import { expect, test } from 'vitest'
import type { BrokerContext } from '../../../../src/broker/cluster/broker-context.ts'
import { ObjectStores } from '../../../../src/broker/object-storage/reads/object-stores.ts'
import { storeSettings } from '../../../../src/core/metadata/settings/current-settings.ts'
import { MemoryBuckets, MemoryObjectStore } from '../../../../src/io/object-storage/store/memory-store.ts'

function setUp() {
  const buckets = new MemoryBuckets()
  const adapters: MemoryObjectStore[] = []
  const stores = new ObjectStores({
    environment: {
      openObjectStore: (url: string) => adapters[adapters.push(new MemoryObjectStore({ url, buckets })) - 1]!,
    },
    settings: { remote: { ...storeSettings(() => null), url: 'memory://own' } },
  } as unknown as BrokerContext)
  return { buckets, adapters, stores, own: stores.own! }
}

test('object stores: requests -> counted, with their bytes and errors', async () => {
  const { buckets, stores, own } = setUp()
  await own.put('a', new Uint8Array(5))
  await own.get('a', { position: 0, length: 2 })
  buckets.get('own').faults.outage = 'down'
  await expect(own.put('b', new Uint8Array(5))).rejects.toThrow('unreachable')
  expect(stores.counters).toMatchObject({
    requests: { put: 2, get: 1 },
    errors: { put: 1, get: 0 },
    uploadedBytes: 5,
    downloadedBytes: 2,
  })
})

test('object stores: many URLs -> idle stores are closed, and every handle works until the broker stops', async () => {
  const { adapters, stores, own } = setUp()
  const idle = stores.open('memory://idle')
  const inFlight = stores.open('memory://busy').get('a')
  for (let i = 0; i < 50; i++) stores.open(`memory://other-${i}`)
  expect([await inFlight, await idle.get('a')]).toEqual([null, null])
  expect(stores.open('memory://own/')).toBe(own)
  const results = await Promise.allSettled(adapters.map((adapter) => adapter.get('a')))
  expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(16)
  stores.close()
  await expect(stores.open('memory://new').get('a')).rejects.toThrow('closed')
})
