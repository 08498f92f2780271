import { expect, test } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import type { FeatureContext } from '../../../../src/broker/feature/broker-feature.ts'
import { PrefixOwnership } from '../../../../src/broker/object-storage/common/prefix-ownership.ts'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import type { DecisionContext } from '../../../../src/core/metadata/decisions/decision.ts'
import { applyBatch } from '../../../../src/core/metadata/image-apply.ts'
import { decideClaim } from '../../../../src/core/metadata/object-storage/decide-store-ownership.ts'
import { MemoryBuckets, MemoryObjectStore } from '../../../../src/io/object-storage/store/memory-store.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { RecordingLog } from '../../../../src/testing/process/recording-log.ts'
import { clusterOf } from '../../../core/metadata/cluster-fixture.ts'
import { cpu } from '../../../formats/record/batches.ts'

const SITE = { inode: '1', createdAt: '1', location: 'a', bootId: 'a' }
/** As release 0.3.0 leaves it. */
const UNCLAIMED: ClusterImage = { ...clusterOf([1]), objectStoreId: 'store' }
const KEY = `${UNCLAIMED.clusterId}/logs/object`

/** A cluster of one broker, which runs in the same place as all its copies. */
function startCluster(buckets: MemoryBuckets, image: ClusterImage, seed: number) {
  const request = async (_: unknown, { change }: { change: Parameters<typeof decideClaim>[1] }) => {
    const nextOffset = cluster.image.metadataOffset + 1
    const { records, response } = decideClaim({ image: cluster.image, nextOffset } as DecisionContext, change)
    cluster.image = applyBatch(cluster.image, records, nextOffset)
    return await Promise.resolve(response)
  }
  const ownership = new PrefixOwnership(
    {
      nodeId: 1,
      environment: { clock: new ManualClock(), cpu, random: seededRandom(seed), log: new RecordingLog() },
      settings: { remote: { claimWaitMs: 0 } },
      controllerChannel: { request },
      image: (): ClusterImage => cluster.image,
      freshImage: (): Promise<ClusterImage> => Promise.resolve(cluster.image),
      whenApplied: () => Promise.resolve(),
    } as unknown as FeatureContext,
    new MemoryObjectStore({ buckets, random: seededRandom(seed) }),
    () => Promise.resolve(SITE),
    () => {},
  )
  const check = async (): Promise<boolean> => {
    const inspection = await ownership.inspect()
    const established = inspection && (await ownership.establish(inspection))
    if (established !== null) await ownership.renew(established)
    return established !== null
  }
  const cluster = { image, ownership, check }
  return cluster
}

test('a prefix of 0.3.0 -> the first cluster claims it, and its copy may change nothing', async () => {
  const buckets = new MemoryBuckets()
  const first = startCluster(buckets, UNCLAIMED, 1)
  expect(await first.check()).toBe(true)
  await first.ownership.admit('delete', KEY)
  const copy = startCluster(buckets, UNCLAIMED, 2)
  expect(await copy.check()).toBe(false)
  for (const key of [KEY, 'other-cluster/pins/b/r'])
    await expect(copy.ownership.admit('delete', key)).rejects.toThrow('does not own')
})

test('the metadata has only the site of another broker -> this one records its site too', async () => {
  const cluster = startCluster(new MemoryBuckets(), UNCLAIMED, 1)
  await cluster.check()
  const storeOwnership = { ...cluster.image.storeOwnership!, sites: [{ brokerId: 2, site: SITE }] }
  cluster.image = { ...cluster.image, storeOwnership }
  await cluster.check()
  expect(cluster.image.storeOwnership!.sites).toContainEqual({ brokerId: 1, site: SITE })
})

test('a prefix of 0.3.0 has a backup that the cluster lacks -> no claim without a takeover', async () => {
  const buckets = new MemoryBuckets()
  buckets.get('store').set(`${UNCLAIMED.clusterId}/backups/newer/manifest`, Uint8Array.of(1))
  const cluster = startCluster(buckets, UNCLAIMED, 1)
  expect([await cluster.check(), cluster.ownership.refusal?.message]).toEqual([
    false,
    expect.stringContaining('backup'),
  ])
  await cluster.ownership.takeOver('keep')
  expect(await cluster.check()).toBe(true)
})

test('identical copies claim at once, in any order and with lost responses -> never two owners', async () => {
  const ownerCounts = new Set<number>()
  for (let seed = 1; seed <= 200; seed++) {
    const random = seededRandom(seed)
    const buckets = new MemoryBuckets()
    const original = startCluster(buckets, UNCLAIMED, 0)
    await original.check()
    const turns = async (count: number): Promise<void> => {
      for (let i = 0; i < count; i++) await Promise.resolve()
    }
    buckets.get('store').faults.lostResponsePercent = 10
    buckets.get('store').intercept = () => ({ until: turns(random.below(200)) })
    const copies = [1, 2, 3].map((i) => startCluster(buckets, original.image, 10 * seed + i))
    await Promise.all(
      copies.map(async ({ check }) => {
        for (let attempt = 0; attempt < 3; attempt++) await check().catch(() => {})
      }),
    )
    ownerCounts.add(copies.filter(({ image }) => image.storeOwnership!.generation > 1).length)
  }
  expect(ownerCounts).toEqual(new Set([0, 1]))
})
