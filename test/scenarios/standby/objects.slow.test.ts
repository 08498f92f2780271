import { describe, expect, it } from 'vitest'
import type { Stage } from '../../support/stage.ts'
import {
  addStandby,
  createJsonTopic,
  EAGER_CLEANUP,
  failOver,
  freezePoint,
  large,
  logOn,
  SMALL_SEGMENTS,
  startRegions,
  stopNode,
  untilCopied,
  untilPoint,
  valuesOf,
} from './regions.ts'

const settings = {
  ...EAGER_CLEANUP,
  'remote.storage.url': 'memory://store',
  'remote.log.upload.interval.ms': 1_000,
  'remote.log.manager.task.interval.ms': 100,
}
const TIERED = { ...SMALL_SEGMENTS, 'remote.storage.enable': 'true', 'local.retention.bytes': '0' }

async function sendAll(
  stage: Stage,
  topic: { send(value: unknown): Promise<unknown> },
  name: string,
): Promise<string[]> {
  const values = Array.from({ length: 8 }, (_, i) => large(`${name} ${i}`))
  for (const value of values) await stage.done(topic.send(value))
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
      const stage = await startRegions({ settings: { ...settings, ...cleanup } })
      const events = await createJsonTopic(stage, 'events', { configs: TIERED })
      const uploadedBelow = () => logOn(stage, 4, 'events')!.remoteRange?.endOffset
      const kept = await sendAll(stage, events, 'kept')
      await stage.until(() => uploadedBelow() === 8 && logOn(stage, 4, 'events')!.localLogStartOffset > 0)
      await freezePoint(stage)
      await sendAll(stage, events, 'lost')
      await stage.until(() => uploadedBelow() === 16)
      await stage.pass(5_000)

      const { standby } = await failOver(stage)
      expect(standby!.losses).toEqual([
        { topic: 'events', partition: 0, discardedOffsets: 8, unusedObjectsEnd: 16 },
      ])
      const added = await sendAll(stage, events, 'new')
      expect(await valuesOf(stage, 'events')).toEqual([...kept, ...added])
      await stage.until(() => uploadedBelow() === 16, 600_000)
      expect(await valuesOf(stage, 'events')).toEqual([...kept, ...added])
    },
  )

  it('it is added after the history has left the disks -> it starts after the objects, and a recovery has all records', async () => {
    const stage = await startRegions({ settings, startsStandbys: false })
    const events = await createJsonTopic(stage, 'events', { configs: TIERED })
    const values = await sendAll(stage, events, 'a')
    await stage.until(() => [1, 2, 3].every((id) => logOn(stage, id, 'events')!.localLogStartOffset > 0))
    await addStandby(stage)

    await failOver(stage)
    expect(await valuesOf(stage, 'events')).toEqual(values)
  })

  it.each([false, true])(
    'SBY-01: a topic is restored (in place at first: %s) -> the standby ends with all of its records',
    async (inPlace) => {
      const stage = await startRegions({ settings })
      const { backups, restores } = stage.client.admin
      const values = await sendAll(stage, await createJsonTopic(stage, 'orders'), 'a')
      await stage.done(backups.create())
      await stage.done(
        restores.wait(await stage.done(restores.start({ topic: 'orders', as: 'copy', download: !inPlace }))),
      )
      await untilPoint(stage)
      if (inPlace) {
        // The objects may go only once the standby has them too.
        await stopNode(stage, 4)
        await stage.done(restores.download('copy'))
        await stage.pass(20_000)
        expect(logOn(stage, 1, 'copy')!.remoteRange).not.toBeNull()
        await stage.start(4)
        await stage.done(restores.waitForDownload('copy'))
        await stage.pass(1_000)
      }
      expect(logOn(stage, 4, 'copy')!.localLogStartOffset).toBe(0)

      await failOver(stage)
      expect(await valuesOf(stage, 'copy')).toEqual(values)
    },
  )

  it('a topic is restored after the point -> the recovery leaves it out, and it can be restored again', async () => {
    const stage = await startRegions({ settings })
    const { backups, restores } = stage.client.admin
    const values = await sendAll(stage, await createJsonTopic(stage, 'orders'), 'a')
    await stage.done(backups.create())
    await freezePoint(stage)
    const restore = async () =>
      stage.done(restores.wait(await stage.done(restores.start({ topic: 'orders', as: 'copy' }))))
    await restore()
    await untilCopied(stage, 'copy')

    expect((await failOver(stage)).standby!.droppedTopics).toEqual(['copy'])
    await restore()
    expect(await valuesOf(stage, 'copy')).toEqual(values)
  })
})
