import { describe, expect, it } from 'vitest'
import type { ClusterImage, PartitionImage } from '../../src/metadata/cluster-image.ts'
import { InSyncLatch } from '../../src/server/in-sync-latch.ts'

function imageOf(...changes: Partial<PartitionImage>[]): Pick<ClusterImage, 'topics'> {
  const lagging = { replicas: [1, 2, 3], isr: [1, 2], leader: 1, observers: [], reassignment: null }
  const partitions = changes.map((change) => ({ ...lagging, ...change }) as PartitionImage)
  return {
    topics: new Map([
      ['id', { topicId: 'id', name: 'orders', overrides: new Map(), configs: new Map(), partitions }],
    ]),
  }
}

const ONE_MISSING = 'the broker is not in the ISR of 1 partition yet'

describe('in-sync latch of broker 3', () => {
  it.each<[string, Partial<PartitionImage>, string | null]>([
    ['outside the ISR', {}, ONE_MISSING],
    ['in the ISR', { isr: [1, 3] }, null],
    ['no replica', { replicas: [1, 2] }, null],
    ['an observer', { observers: [3] }, null],
    ['no leader', { leader: null, isr: [] }, null],
    ['added by a reassignment', { reassignment: { original: [1, 2], target: [1, 3] } }, null],
    ['removed by a reassignment', { reassignment: { original: [1, 3], target: [1, 2] } }, ONE_MISSING],
  ])('%s -> %j: %s', (_, change, reason) => {
    expect(new InSyncLatch(3).outOfSyncReason(imageOf(change))).toBe(reason)
  })

  it('catches up, then lags again -> stays in sync', () => {
    const latch = new InSyncLatch(3)
    const inSync = { isr: [1, 2, 3] }
    const images = [imageOf({}, {}), imageOf({}, inSync), imageOf(inSync, inSync), imageOf({}, {})]
    expect(images.map((image) => latch.outOfSyncReason(image))).toEqual([
      'the broker is not in the ISR of 2 partitions yet',
      ONE_MISSING,
      null,
      null,
    ])
  })
})
