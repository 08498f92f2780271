import { describe, expect, it } from 'vitest'
import type { OwnVote } from '../../src/controller/auto-joiner.ts'
import type { PartitionImage } from '../../src/core/metadata/cluster-image.ts'
import { InSyncLatch, type InSyncRoles } from '../../src/server/health.ts'

function imageOf(...changes: Partial<PartitionImage>[]): InSyncRoles {
  const lagging = { replicas: [1, 2, 3], isr: [1, 2], elr: [], leader: 1, observers: [], reassignment: null }
  const partitions = changes.map((change) => ({ ...lagging, ...change }) as PartitionImage)
  const topic = { topicId: 'id', name: 'orders', overrides: new Map(), configs: new Map(), partitions }
  return { broker: { image: { topics: new Map([['id', topic]]) } }, controller: null }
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
    expect(new InSyncLatch(3, { isNewDisk: false }).outOfSyncReason(imageOf(change))).toBe(reason)
  })

  it.each<[string, Partial<PartitionImage>, boolean]>([
    ['the records are on brokers that are down', { leader: null, isr: [], elr: [1] }, false],
    ['it had the only replica', { leader: null, isr: [], replicas: [3] }, true],
    ['it has copied the records already', { leader: null, isr: [], elr: [3] }, true],
    ['a single copy gains replicas', { reassignment: { original: [1], target: [1, 2, 3] } }, false],
    ['a replica moves to it', { reassignment: { original: [1, 2], target: [1, 3] } }, true],
  ])('a new disk, and %s -> %j: in sync is %s', (_, change, isInSync) => {
    expect(new InSyncLatch(3, { isNewDisk: true }).outOfSyncReason(imageOf(change)) === null).toBe(isInSync)
  })

  it.each([
    ['its own registration', { brokerEpoch: 7, fenced: false }, true],
    ['the registration of the previous disk', { brokerEpoch: 4, fenced: false }, false],
    ['a fenced registration', { brokerEpoch: 7, fenced: true }, false],
  ])('a new disk is in the ISR of an image with %s -> %j: caught up is %s', (_, broker, hasCaughtUp) => {
    const image = { ...imageOf({ isr: [1, 3] }).broker!.image, brokers: new Map([[3, broker as never]]) }
    expect(new InSyncLatch(3, { isNewDisk: true }).hasCaughtUp(image, 7)).toBe(hasCaughtUp)
  })

  it('a controller -> waits whenever a vote is due, until it has had one', () => {
    const latch = new InSyncLatch(3, { isNewDisk: true })
    const pending: OwnVote = { state: 'pending', reason: 'no vote' }
    const votes: OwnVote[] = [pending, { state: 'standby' }, pending, { state: 'voter' }, pending]
    const reasons = votes.map((ownVote) => latch.outOfSyncReason({ broker: null, controller: { ownVote } }))
    expect(reasons).toEqual(['no vote', null, 'no vote', null, null])
  })

  it('neither a vote nor the ISR -> names the ISR, and passes only with both at once', () => {
    const latch = new InSyncLatch(3, { isNewDisk: false })
    const pending: OwnVote = { state: 'pending', reason: 'no vote' }
    const probe = (isr: number[], ownVote: OwnVote) =>
      latch.outOfSyncReason({ ...imageOf({ isr }), controller: { ownVote } })
    expect([
      probe([1], pending),
      probe([1, 3], pending),
      probe([1], { state: 'voter' }),
      probe([1, 3], { state: 'voter' }),
    ]).toEqual([ONE_MISSING, 'no vote', ONE_MISSING, null])
  })

  it('catches up, then lags again -> stays in sync', () => {
    const latch = new InSyncLatch(3, { isNewDisk: false })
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
