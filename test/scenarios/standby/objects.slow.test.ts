import { describe, expect, it } from 'vitest'
import { EAGER_CLEANUP, large, Regions, SMALL_SEGMENTS } from './regions.ts'

const settings = {
  ...EAGER_CLEANUP,
  'remote.storage.url': 'memory://store',
  'remote.log.upload.interval.ms': 1_000,
  'remote.log.manager.task.interval.ms': 100,
}
const TIERED = { ...SMALL_SEGMENTS, 'remote.storage.enable': 'true', 'local.retention.bytes': '0' }

async function sendAll(
  regions: Regions,
  topic: { send(value: unknown): Promise<unknown> },
  name: string,
): Promise<string[]> {
  const values = Array.from({ length: 8 }, (_, i) => large(`${name} ${i}`))
  for (const value of values) await regions.done(topic.send(value))
  return values
}

describe('a standby and the object store', () => {
  it.each([
    { deleteDelayMs: 3_600_000, manifest: 'kept' },
    { deleteDelayMs: 1_000, manifest: 'deleted' },
  ])(
    'SBY-13: objects reach beyond the point, and its manifest is $manifest -> the preview names the partition, and no history is mixed',
    async ({ deleteDelayMs }) => {
      const cleanup = {
        'remote.storage.cleanup.interval.ms': 500,
        'remote.storage.delete.delay.ms': deleteDelayMs,
      }
      const regions = await Regions.start({ settings: { ...settings, ...cleanup } })
      const { stage } = regions
      const events = await regions.topic('events', { configs: TIERED })
      const uploadedBelow = () => regions.logOn(4, 'events')!.remoteRange?.endOffset
      const kept = await sendAll(regions, events, 'kept')
      await stage.until(() => uploadedBelow() === 8 && regions.logOn(4, 'events')!.localLogStartOffset > 0)
      await regions.freezePoint()
      await sendAll(regions, events, 'lost')
      await stage.until(() => uploadedBelow() === 16)
      await stage.pass(5_000)

      const { standby } = await regions.failOver()
      expect(standby!.losses).toEqual([
        { topic: 'events', partition: 0, discardedOffsets: 8, unusedObjectsEnd: 16 },
      ])
      const added = await sendAll(regions, events, 'new')
      expect(await regions.values('events')).toEqual([...kept, ...added])
      await stage.until(() => uploadedBelow() === 16, 600_000)
      expect(await regions.values('events')).toEqual([...kept, ...added])
    },
  )

  it('it is added after the history has left the disks -> it starts after the objects, and a recovery has all records', async () => {
    const regions = await Regions.start({ settings, startsStandbys: false })
    const events = await regions.topic('events', { configs: TIERED })
    const values = await sendAll(regions, events, 'a')
    await regions.stage.until(() =>
      [1, 2, 3].every((id) => regions.logOn(id, 'events')!.localLogStartOffset > 0),
    )
    await regions.addStandby()

    await regions.failOver()
    expect(await regions.values('events')).toEqual(values)
  })

  it.each([false, true])(
    'SBY-01: a topic is restored (in place at first: %s) -> the standby ends with all of its records',
    async (inPlace) => {
      const regions = await Regions.start({ settings })
      const { backups, restores } = regions.client.admin
      const values = await sendAll(regions, await regions.topic('orders'), 'a')
      await regions.done(backups.create())
      await regions.done(
        restores.wait(
          await regions.done(restores.start({ topic: 'orders', as: 'copy', download: !inPlace })),
        ),
      )
      await regions.untilPoint()
      if (inPlace) {
        // The objects may go only once the standby has them too.
        await regions.stop(4)
        await regions.done(restores.download('copy'))
        await regions.stage.pass(20_000)
        expect(regions.logOn(1, 'copy')!.remoteRange).not.toBeNull()
        await regions.stage.start(4)
        await regions.done(restores.waitForDownload('copy'))
        await regions.stage.pass(1_000)
      }
      expect(regions.logOn(4, 'copy')!.localLogStartOffset).toBe(0)

      await regions.failOver()
      expect(await regions.values('copy')).toEqual(values)
    },
  )

  it('a topic is restored after the point -> the recovery leaves it out, and it can be restored again', async () => {
    const regions = await Regions.start({ settings })
    const { backups, restores } = regions.client.admin
    const values = await sendAll(regions, await regions.topic('orders'), 'a')
    await regions.done(backups.create())
    await regions.freezePoint()
    const restore = async () =>
      regions.done(restores.wait(await regions.done(restores.start({ topic: 'orders', as: 'copy' }))))
    await restore()
    await regions.untilCopied('copy')

    expect((await regions.failOver()).standby!.droppedTopics).toEqual(['copy'])
    await restore()
    expect(await regions.values('copy')).toEqual(values)
  })
})
