import { describe, expect, it } from 'vitest'
import { text } from '../../../../src/client/typed/codecs/schema-codecs.ts'
import { DISK_SNAPSHOT, FILE_COPY, HOME, Twin, WAIT_MS } from './twins.ts'

const NOT_OWNED = 'object-store-not-owned'
/** Longer than the pause between two checks of the store. */
const CHECK_MS = 31_000

const dataKeys = (twin: Twin): string[] => twin.bucket.keys().filter((key) => key.endsWith('.log'))

describe('a copy of a cluster', () => {
  it('copied files start while the original is stopped -> they read, change nothing, keep their records and say why', async () => {
    const original = await Twin.original()
    original.kill()
    const keys = original.bucket.keys()
    const { put, delete: deletions } = original.bucket.requests
    const copy = await original.copy(FILE_COPY).start()
    const { localStartOffset } = copy
    await copy.send('x', 'y')
    expect([await copy.read(), copy.localStartOffset]).toEqual(['abcxy', localStartOffset])
    await expect(copy.stage.done(copy.admin.backups.create())).rejects.toThrow(
      /seems to be a copy.*store take-over/,
    )
    const { problems } = await copy.stage.done(copy.admin.cluster.health())
    expect(problems.map(({ code }) => code)).toContain(NOT_OWNED)
    expect(problems.map(({ code }) => code)).not.toContain('object-store-unavailable')
    await copy.stage.done(copy.admin.deleteTopic('events'))
    await copy.pass(WAIT_MS + 5_000)
    expect(copy.bucket.keys()).toEqual(keys)
    expect(copy.bucket.requests).toMatchObject({ put, delete: deletions })
    expect(copy.stage.events.filter((event) => event === NOT_OWNED)).toHaveLength(1)
    await original.start()
    expect([original.isOwner, await original.read()]).toEqual([true, 'abc'])
  })

  it('copied files of a cluster with a backup -> an erasure succeeds, and writes nothing to the store', async () => {
    const original = await Twin.original()
    await original.stage.done(original.admin.createTopic({ name: 'people', keyIndex: true }))
    await original.stage.done(original.admin.backups.create())
    original.kill()
    const keys = original.bucket.keys()
    const copy = await original.copy(FILE_COPY).start()
    const erasure = await copy.stage.done(copy.client.topic('people', { value: text() }).erase('ada'))
    expect([erasure.duplicate, copy.bucket.keys()]).toEqual([false, keys])
  })

  it('a disk snapshot of an idle original that keeps running -> it is outbid before it deletes anything', async () => {
    const original = await Twin.original()
    const { backupId } = await original.stage.done(original.admin.backups.create())
    await original.pass(CHECK_MS)
    const copy = await original.copy(DISK_SNAPSHOT).start()
    expect(copy.isOwner).toBe(true)
    await copy.stage.done(copy.admin.backups.delete(backupId))
    await copy.stage.done(copy.admin.deleteTopic('events'))
    await copy.pass(WAIT_MS + 5_000)
    expect([original.isOwner, copy.problems, await original.read()]).toEqual([true, [NOT_OWNED], 'abc'])
    expect(await original.stage.done(original.admin.backups.list({ from: 'memory://store' }))).toHaveLength(1)
  })

  it('the store is down for the whole wait of a disk snapshot -> the wait begins again, and the original wins', async () => {
    const original = await Twin.original()
    await original.pass(CHECK_MS)
    const copy = await original.copy(DISK_SNAPSHOT).start()
    original.bucket.faults.outage = 'down'
    await copy.pass(WAIT_MS + 5_000)
    original.bucket.heal()
    await copy.stage.pass(CHECK_MS)
    await copy.pass(2 * CHECK_MS)
    expect([original.isOwner, copy.problems]).toEqual([true, [NOT_OWNED]])
  })

  it.each([0, 4, 8, 12])(
    'a disk snapshot starts %i ms before the original -> the original wins',
    async (ms) => {
      const original = await Twin.original()
      original.kill()
      original.bucket.faults.delayMs = 10
      const copy = original.copy(DISK_SNAPSHOT)
      copy.launch()
      await copy.stage.pass(ms)
      original.launch()
      await original.pass(3_000, 2)
      await original.pass(2 * CHECK_MS)
      expect([original.isOwner, copy.problems]).toEqual([true, [NOT_OWNED]])
    },
  )

  it('a snapshot is taken in the middle of a claim -> only one of the two goes on', async () => {
    const original = await Twin.original()
    original.kill()
    let copy: Twin | undefined
    original.bucket.intercept = ({ operation, key }) => {
      if (operation === 'put' && key.includes('/owner/')) copy ??= original.copy(HOME)
      return undefined
    }
    await original.start()
    await copy!.start()
    await original.pass(CHECK_MS)
    expect(original.isOwner).toBe(!copy!.isOwner)
  })

  it('the disks are rolled back to before some uploads -> those objects stay, also after a takeover, until they are given up', async () => {
    const cluster = await Twin.original()
    const snapshot = cluster.snapshot()
    await cluster.send('d', 'e')
    const { backupId } = await cluster.stage.done(cluster.admin.backups.create())
    await cluster.send('f')
    await cluster.pass(CHECK_MS)
    const keys = dataKeys(cluster)
    cluster.kill()
    cluster.replaceFiles(HOME, snapshot)
    await cluster.start()
    expect(cluster.problems).toEqual([NOT_OWNED])

    expect(await cluster.stage.done(cluster.admin.store.planTakeover())).toMatchObject({
      refusal: expect.stringContaining('rolled back'),
      unknown: [{ topic: 'events', partition: 0, startOffset: 5, objectCount: 1 }],
      unknownBackups: [backupId],
      // The later uploads have replaced the manifest that the snapshot names.
      missing: [{ topic: 'events', partition: 0, startOffset: 0, endOffset: 3 }],
    })
    await cluster.stage.done(cluster.admin.store.takeOver())
    await cluster.stage.done(cluster.admin.deleteTopic('events'))
    await cluster.pass(WAIT_MS + 5_000)
    expect([dataKeys(cluster), cluster.problems]).toEqual([keys, ['unknown-objects-kept']])

    await cluster.stage.done(cluster.admin.store.takeOver({ deleteUnknown: true }))
    await cluster.pass(WAIT_MS + 5_000)
    expect([dataKeys(cluster), cluster.problems]).toEqual([keys.slice(0, -1), []])
  })

  it.each([
    ['only its manifest was replaced', false],
    ['its records were deleted too', true],
  ])(
    'a takeover finds history missing, and %s -> the repair brings back what still exists',
    async (_, isDeleted) => {
      const cluster = await Twin.original()
      const snapshot = cluster.snapshot()
      await cluster.send('d', 'e')
      await cluster.pass(CHECK_MS)
      cluster.kill()
      cluster.replaceFiles(HOME, snapshot)
      if (isDeleted) for (const key of dataKeys(cluster)) cluster.bucket.remove(key)
      await cluster.start()
      const missingCount = async () =>
        (await cluster.stage.done(cluster.admin.store.planTakeover())).missingPartitionCount
      expect(await missingCount()).toBe(1)

      await cluster.stage.done(cluster.admin.store.takeOver())
      await cluster.stage.done(cluster.admin.backups.checkStore())
      await cluster.pass(WAIT_MS + 10_000)
      expect(await missingCount()).toBe(isDeleted ? 1 : 0)
      expect(cluster.problems.includes('history-lost')).toBe(isDeleted)
      if (!isDeleted) expect(await cluster.read()).toBe('abc')
    },
  )

  it('a manifest is lost after a takeover -> the repair passes over the objects of the other history', async () => {
    const original = await Twin.original()
    const copy = await original.copy(FILE_COPY).start()
    original.kill()
    await original.start()
    // Both have had one election, so these records share their offsets and epochs.
    await original.send('d', 'e')
    original.kill()
    await copy.stage.done(copy.client.topic('events', { value: text() }).send('x'))
    await copy.stage.done(copy.client.topic('events', { value: text() }).send('y'))
    await copy.stage.done(copy.admin.store.takeOver())
    await copy.stage.done(copy.admin.backups.checkStore())
    await copy.pass(WAIT_MS + 10_000)
    expect(copy.localStartOffset).toBe(5)
    for (const key of copy.bucket.keys()) if (key.endsWith('.manifest')) copy.bucket.remove(key)
    copy.kill()
    await copy.start()
    expect(await copy.read()).toBe('abcxy')
  })

  it.each([0, WAIT_MS + 5_000])(
    'a manifest and its last object are lost %i ms after a takeover -> lost, not taken from the other history',
    async (ms) => {
      const original = await Twin.original()
      const copy = await original.copy(FILE_COPY).start()
      original.kill()
      await original.start()
      await original.send('d', 'e')
      original.kill()
      await copy.stage.done(copy.admin.store.takeOver())
      await copy.stage.done(copy.admin.backups.checkStore())
      await copy.pass(3_000 + ms)
      const before = dataKeys(copy)
      await copy.send('x')
      const [hosted] = copy.brokers[0]!.registry.hostedPartitions
      await copy.stage.done(hosted!.remote!.deleteLocalBefore(4))
      expect(copy.localStartOffset).toBe(4)
      copy.kill()
      for (const key of copy.bucket.keys())
        if (key.endsWith('.manifest') || (key.endsWith('.log') && !before.includes(key)))
          copy.bucket.remove(key)
      await copy.start()
      await copy.stage.done(copy.admin.backups.checkStore())
      await copy.pass(2_000)
      expect(copy.problems).toContain('history-lost')
    },
  )

  it('a copy takes over -> the former owner deletes nothing from then on, and stays fenced after a restart', async () => {
    const original = await Twin.original()
    const copy = await original.copy(FILE_COPY).start()
    await copy.stage.done(copy.admin.store.takeOver())
    await original.pass(5_500)
    await original.stage.done(original.admin.deleteTopic('events'))
    await copy.send('x')
    await original.pass(WAIT_MS + 5_000)
    original.kill()
    await original.start()
    expect([original.problems, copy.isOwner, await copy.read()]).toEqual([[NOT_OWNED], true, 'abcx'])
    expect(dataKeys(copy)).toHaveLength(4)
  })
})

describe('the true owner', () => {
  it.each([
    ['moves with its directory', DISK_SNAPSHOT],
    ['gets its files on a new disk in the same place', { ...HOME, createdAt: '2' }],
  ])('%s -> it uploads at once, and deletes after the wait', async (_, place) => {
    const cluster = await Twin.original()
    cluster.kill()
    cluster.replaceFiles(place, cluster.snapshot())
    await cluster.start()
    const { localStartOffset } = cluster
    await cluster.send('d', 'e')
    expect([dataKeys(cluster).length, cluster.localStartOffset]).toEqual([5, localStartOffset])
    await cluster.pass(WAIT_MS)
    expect(cluster.localStartOffset).toBeGreaterThan(localStartOffset)
    expect(await cluster.read()).toBe('abcde')
  })

  it('three brokers are copied to other machines one by one -> no wait; all at once -> a copy', async () => {
    const cluster = await Twin.original(3)
    for (const node of cluster.stage.nodes) {
      node.kill()
      cluster.replaceFiles(FILE_COPY, cluster.snapshot(), [node])
      await cluster.start()
      expect(cluster.isOwner).toBe(true)
    }
    expect(cluster.stage.events).not.toContain('object-store-deletions-wait')
    cluster.kill()
    const copy = await cluster.copy({ path: '/other', createdAt: '3' }).start()
    expect(copy.problems).toEqual([NOT_OWNED])
    await copy.stage.done(copy.admin.store.takeOver())
    await copy.pass(1_000)
    expect(copy.isOwner).toBe(true)
  })

  it.each(['returns', 'is lost'])(
    'only a broker that is down has made a claim, as after growth, and it %s -> the advice fits',
    async (fate) => {
      const cluster = await Twin.original(3)
      const { stage } = cluster
      const [first, ...others] = stage.nodes
      cluster.kill()
      // Their claims are of no use on other machines.
      cluster.replaceFiles(FILE_COPY, cluster.snapshot(), others)
      cluster.launch()
      first!.kill()
      const findings = () => cluster.brokers.flatMap(({ featureProblems }) => featureProblems)
      await stage.until(() => others.every(({ isReady }) => isReady) && findings().length === 2)
      // The first check of one broker may precede the other's return. Checks repeat every 30 s.
      await cluster.pass(31_000)
      expect(findings()).toHaveLength(2)
      for (const { advice, command } of findings())
        expect([advice, command]).toEqual([expect.stringMatching(/^Start broker 1, or wait/), undefined])
      if (fate === 'returns') {
        first!.start()
        await stage.untilAllReady()
      } else await cluster.stage.done(cluster.admin.store.takeOver())
      await cluster.pass(1_000)
      expect([cluster.isOwner, cluster.problems, await cluster.read()]).toEqual([true, [], 'abc'])
    },
  )

  it.each(['ok', 'late'] as const)(
    'crashes while it writes a claim (%s) -> it recognizes that claim',
    async (outcome) => {
      const cluster = await Twin.original()
      cluster.kill()
      let isWriting = false
      cluster.bucket.intercept = ({ operation, key }) => {
        isWriting ||= operation === 'put' && key.includes('/owner/')
        return isWriting ? { outcome, lateMs: 10_000 } : undefined
      }
      cluster.launch()
      await cluster.stage.until(() => isWriting)
      cluster.kill()
      cluster.bucket.heal()
      await cluster.start()
      await cluster.pass(CHECK_MS)
      expect([cluster.isOwner, cluster.stage.events.includes(NOT_OWNED)]).toEqual([true, false])
    },
  )

  it('a bucket forbids deletions and overwrites, and loses a response -> backups work, and restarts leave few objects', async () => {
    const cluster = await Twin.original()
    const { bucket } = cluster
    bucket.intercept = ({ operation, key }) => {
      if (operation === 'delete' || (operation === 'put' && bucket.peek(key) !== null))
        return { outcome: 'denied' }
      return operation === 'put' && key.endsWith('/manifest') ? { outcome: 'lost-response' } : undefined
    }
    for (let restart = 0; restart < 8; restart++) {
      cluster.kill()
      await cluster.start()
    }
    expect(bucket.keys().filter((key) => key.includes('/probes/broker-'))).toHaveLength(2)
    expect(bucket.keys().filter((key) => key.includes('/owner/'))).toHaveLength(5)
    await cluster.stage.done(cluster.admin.backups.create())
    await cluster.send('d')
    await cluster.stage.done(cluster.admin.backups.create())
    const { status, notices } = await cluster.stage.done(cluster.admin.cluster.health({ strict: true }))
    expect([status, notices.map(({ code }) => code)]).toEqual(['healthy', ['object-store-refuses-deletes']])
  })
})
