import { expect, test } from 'vitest'
import { ObjectCache } from '../../../../src/io/object-storage/log/object-cache.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'

test('cache: 1,000 older manifests -> the 320 that were used last stay, and so do other entries', async () => {
  const cache = new ObjectCache(new ManualClock(), 2 ** 30)
  const load = (key: string, isOlderManifest: boolean) =>
    cache.load({ keys: [key], sizeBytes: 488, isOlderManifest, fetch: async () => key })
  await load('root', false)
  for (let i = 0; i < 1_000; i++) {
    await load(`m${i}`, true)
    expect(cache.get('m0')).toBe('m0')
  }
  expect(['root', 'm680', 'm681'].map((key) => cache.has(key))).toEqual([true, false, true])
  expect(cache.sizeBytes).toBe(321_000)
})
