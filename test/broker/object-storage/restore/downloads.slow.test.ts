import { describe, expect, it } from 'vitest'
import { topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import type { Stage } from '../../../support/stage.ts'
import {
  backUp,
  bucketOf,
  dataKeysOf,
  fillTopic,
  imageOf,
  NEW,
  OLD,
  pinsOf,
  readTopic,
  restartAll,
  restoreOn,
  sendText,
  startSite,
  TIERED,
  topicOf,
  writeTransactions,
} from './site.ts'

const error = (code: string, message: string | RegExp) => ({ code, message: expect.stringMatching(message) })

function findings(site: Stage) {
  return site.nodes
    .flatMap((node) => (node.isReady ? node.server!.broker!.featureProblems : []))
    .filter(({ code }) => code.startsWith('history-'))
}

/** Leaves each broker this much free space above its reserve. */
async function limitDisks(site: Stage, spareBytes: number): Promise<void> {
  for (const {
    disk: { fileSystem },
  } of site.nodes) {
    const { totalBytes, availableBytes } = await site.done(fileSystem.space('/'))
    fileSystem.capacityBytes = Math.ceil((totalBytes - availableBytes + spareBytes) / 0.95)
  }
  await site.pass(2_000)
}

async function fillLarge(site: Stage, name: string): Promise<void> {
  await site.done(site.admin.createTopic({ name }))
  for (let i = 0; i < 4; i++) await sendText(site, name, `${i}`.padEnd(250_000, '.'))
}

/** Without the store and without caches. */
async function expectOnEachReplica(site: Stage, topic: string, expected: unknown): Promise<void> {
  for (const url of [OLD, NEW]) bucketOf(site, url).faults.outage = 'down'
  await restartAll(site)
  const partition = () => topicNamed(imageOf(site), topic).partitions[0]!
  await site.until(() => partition().isr.length === partition().replicas.length)
  for (const replica of partition().replicas) {
    await site.done(site.admin.electLeaders({ topic, election: { kind: 'replica', replica } }))
    expect(await readTopic(site, topic), `broker ${replica}`).toEqual(expected)
  }
}

describe('the download of a restored topic', () => {
  it('by default, with a power loss and a broker that stays down -> complete only once every replica has it', async () => {
    const site = await startSite({ url: OLD, nodes: 3 })
    await fillTopic(site, 'plain')
    const before = await readTopic(site, 'plain')
    const backupId = await backUp(site)
    bucketOf(site, OLD).faults.delayMs = 200
    const restoreId = await site.done(site.admin.restores.start({ topic: 'plain', as: 'copy' }))
    await site.until(() => imageOf(site).topicIds.has('copy'))
    await restartAll(site)
    const down = site.node(topicNamed(imageOf(site), 'copy').partitions[0]!.leader ?? 1)
    down.kill()
    await site.done(site.admin.restores.wait(restoreId, { until: 'usable' }))
    await expect(
      site.done(site.admin.restores.wait(restoreId, { stallTimeoutMs: 2_000 })),
    ).rejects.toMatchObject(error('REQUEST_TIMED_OUT', /replica on broker \d, which is down/))
    await expect(site.done(site.admin.backups.delete(backupId))).rejects.toThrow(restoreId)
    down.start()
    await site.done(site.admin.restores.wait(restoreId))
    expect(findings(site)).toEqual([])
    await expectOnEachReplica(site, 'copy', before)
  })

  it('a broker is sidelined -> the restore says that it waits for it, and ends once it has returned', async () => {
    const site = await startSite({ url: OLD, nodes: 3 })
    await fillTopic(site, 'plain')
    await backUp(site)
    const { disk } = site.node(3)
    disk.extraDelayMs = (kind) => (kind === 'sync' ? 3_000 : 0)
    const restoreId = await site.done(site.admin.restores.start({ topic: 'plain', as: 'copy' }))
    await site.done(site.admin.restores.wait(restoreId, { until: 'usable' }))
    await expect(site.done(site.admin.restores.wait(restoreId, { stallTimeoutMs: 2_000 }))).rejects.toThrow(
      'replica on broker 3, which is sidelined',
    )
    disk.extraDelayMs = () => 0
    await site.pass(40_000)
    await site.done(site.admin.restores.wait(restoreId))
  })

  it('two topics that fit only one at a time -> one stays in place and is reported, until the remedy downloads it', async () => {
    const old = await startSite({ url: OLD })
    await fillLarge(old, 'a')
    await fillLarge(old, 'b')
    await sendText(old, 'b', 'larger'.padEnd(1_000, '.'))
    await fillTopic(old, 'tiered', TIERED)
    const before = await readTopic(old, 'b')
    await backUp(old)
    const site = await startSite({ url: NEW, after: old })
    await limitDisks(site, 1_800_000)
    await expect(restoreOn(site, { from: OLD, download: true })).rejects.toMatchObject(
      error('RESTORE_REFUSED', 'without --download'),
    )
    const { warnings } = await restoreOn(site, { from: OLD })
    expect(warnings).toEqual([expect.stringMatching(/do not fit.*: b\./)])
    expect(findings(site)).toMatchObject([{ code: 'history-in-place', command: 'topic download b' }])
    expect((await site.done(site.admin.describeTopic('b'))).partitions[0]!.tiers).toMatchObject({
      inPlace: 'left',
    })
    await expect(site.done(site.admin.restores.download('tiered'))).rejects.toMatchObject(
      error('INVALID_CONFIG', 'is tiered'),
    )

    const { restores } = site.admin
    await site.done(restores.download('b'))
    const progress: unknown[] = []
    const waiting = restores.waitForDownload('b', {
      stallTimeoutMs: 1_000,
      onProgress: (one) => void progress.push(one),
    })
    await expect(site.done(waiting)).rejects.toThrow('Add disk space')
    expect(progress[0]).toMatchObject({ topic: 'b', state: 'downloading' })
    expect(findings(site).map(({ code }) => code)).toContain('history-download-stalled')
    await site.done(restores.keepInPlace('b'))
    expect(findings(site)).toMatchObject([{ code: 'history-in-place', severity: 'notice' }])
    await limitDisks(site, 5_000_000)
    await site.done(restores.download('b'))
    await site.done(restores.waitForDownload('b'))
    expect([findings(site), await site.done(restores.listInPlace())]).toEqual([[], []])
    await expectOnEachReplica(site, 'b', before)
  })

  it('a cluster with neither a store nor the space -> refused before anything changes', async () => {
    const old = await startSite({ url: OLD })
    await fillLarge(old, 'a')
    await backUp(old)
    const site = await startSite({ url: null, after: old })
    await limitDisks(site, 500_000)
    await expect(restoreOn(site, { from: OLD })).rejects.toMatchObject(
      error('RESTORE_REFUSED', 'set remote.storage.url'),
    )
    expect([imageOf(site).restores.size, pinsOf(site)]).toEqual([0, []])
  })

  it.each([1, 4, 7])(
    'later, with new records, a deletion and a power loss after %i objects -> every replica has the same log',
    async (readCount) => {
      const site = await startSite({ url: OLD, nodes: 3 })
      await fillTopic(site, 'plain', { 'segment.bytes': '1024' })
      await site.done(topicOf(site, 'plain').sendAll(['x', 'y', 'z'].map((value) => ({ value }))))
      await writeTransactions(site, ['plain'])
      const backupId = await backUp(site)
      await restoreOn(site, { topic: 'plain', as: 'copy', download: false })
      await site.done(site.admin.backups.delete(backupId))
      await sendText(site, 'copy', 'before the download')
      await restartAll(site)
      const read = new Set<string>()
      bucketOf(site, OLD).intercept = ({ operation, key, nodeId }) => {
        if (operation !== 'get' || !key.endsWith('.log')) return undefined
        if (read.size < readCount) read.add(`${nodeId} ${key}`)
        return read.has(`${nodeId} ${key}`) ? undefined : { outcome: 'down' }
      }
      await site.done(site.admin.restores.download('copy'))
      await site.until(() => read.size === readCount)
      await restartAll(site)
      await sendText(site, 'copy', 'during the download')
      await site.done(
        site.admin.deleteRecords({ topic: 'copy', partition: 0, before: readCount === 7 ? 13 : readCount }),
      )
      bucketOf(site, OLD).heal()
      const expected = await readTopic(site, 'copy')
      expect(expected.slice(-4).map(({ value }) => value)).toEqual([
        'committed',
        'later',
        'before the download',
        'during the download',
      ])
      await site.done(site.admin.restores.waitForDownload('copy'))
      expect(await readTopic(site, 'copy')).toEqual(expected)
      await expectOnEachReplica(site, 'copy', expected)
    },
  )

  it('later, with new transactions and a disk that is replaced midway -> the same records, also in the next backup', async () => {
    const site = await startSite({ url: OLD, nodes: 3 })
    await fillTopic(site, 'plain', { 'segment.bytes': '1024' })
    await backUp(site)
    await restoreOn(site, { topic: 'plain', as: 'copy', download: false })
    await site.done(site.client.transaction((tx) => topicOf(site, 'copy').send('committed', { tx })))
    const aborted = site.client.transaction(async (tx) => {
      await topicOf(site, 'copy').send('aborted', { tx })
      throw new Error('no')
    })
    await expect(site.done(aborted)).rejects.toThrow('no')
    await backUp(site)
    const [oldest] = dataKeysOf(site, 'copy')
    bucketOf(site, OLD).intercept = ({ key }) => (key === oldest ? { outcome: 'down' } : undefined)
    await site.done(site.admin.restores.download('copy'))
    await site.pass(2_000)
    const { leader, replicas } = topicNamed(imageOf(site), 'copy').partitions[0]!
    const follower = site.node(replicas.find((brokerId) => brokerId !== leader)!)
    follower.kill()
    follower.wipeDisk()
    follower.start()
    await site.pass(15_000)
    expect(await site.done(site.admin.restores.listInPlace())).toMatchObject([{ state: 'downloading' }])
    bucketOf(site, OLD).heal()
    await site.done(site.admin.restores.waitForDownload('copy'))
    const expected = await readTopic(site, 'copy')
    expect(expected.map(({ value }) => value)).toEqual([
      ...(await readTopic(site, 'plain')).map(({ value }) => value),
      'committed',
    ])
    await backUp(site)
    await restoreOn(site, { topic: 'copy', as: 'again' })
    expect(await readTopic(site, 'again')).toEqual(expected)
    await expectOnEachReplica(site, 'copy', expected)
  })

  it('later, in a log with a transaction -> the next startup does not scan the log', async () => {
    const site = await startSite({ url: OLD })
    await fillTopic(site, 'plain')
    await backUp(site)
    await restoreOn(site, { topic: 'plain', as: 'copy', download: false })
    await site.done(site.client.transaction((tx) => topicOf(site, 'copy').send('committed', { tx })))
    const node = site.node(1)
    const restart = async (): Promise<void> => {
      node.stop()
      await site.until(() => node.server === null)
      node.start()
      await site.untilAllReady()
    }
    await restart()
    await sendText(site, 'copy', 'for a new snapshot')
    await site.done(site.admin.restores.download('copy'))
    await site.done(site.admin.restores.waitForDownload('copy'))
    await restart()
    expect(await readTopic(site, 'copy')).toHaveLength(14)
    expect(site.events).not.toContain('transactions-rebuilt')
  })

  it('later, while a replica is down -> the objects stay until it has the records too', async () => {
    const site = await startSite({ url: OLD, nodes: 3 })
    await fillTopic(site, 'plain')
    await backUp(site)
    await restoreOn(site, { topic: 'plain', as: 'copy', download: false })
    const { leader, replicas } = topicNamed(imageOf(site), 'copy').partitions[0]!
    const follower = site.node(replicas.find((brokerId) => brokerId !== leader)!)
    await sendText(site, 'copy', 'new')
    const expected = await readTopic(site, 'copy')
    follower.kill()
    await site.done(site.admin.restores.download('copy'))
    await expect(
      site.done(site.admin.restores.waitForDownload('copy', { stallTimeoutMs: 5_000 })),
    ).rejects.toThrow('which is down')
    follower.start()
    await site.done(site.admin.restores.waitForDownload('copy'))
    await site.until(() => dataKeysOf(site, 'copy').length === 0)
    await expectOnEachReplica(site, 'copy', expected)
  })
})
