import { describe, expect, it } from 'vitest'
import { topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import { NEW, OLD, Site, TIERED, writeTransactions } from './site.ts'

const error = (code: string, message: string | RegExp) => ({ code, message: expect.stringMatching(message) })

function findings(site: Site) {
  return site.virtual.cluster.nodes
    .flatMap((node) => (node.isReady ? node.server!.broker!.featureProblems : []))
    .filter(({ code }) => code.startsWith('history-'))
}

/** Leaves each broker this much free space above its reserve. */
async function limitDisks(site: Site, spareBytes: number): Promise<void> {
  for (const {
    disk: { fileSystem },
  } of site.virtual.cluster.nodes) {
    const { totalBytes, availableBytes } = await site.done(fileSystem.space('/'))
    fileSystem.capacityBytes = Math.ceil((totalBytes - availableBytes + spareBytes) / 0.95)
  }
  await site.virtual.pass(2_000)
}

async function fillLarge(site: Site, name: string): Promise<void> {
  await site.done(site.admin.createTopic({ name }))
  for (let i = 0; i < 4; i++) await site.send(name, `${i}`.padEnd(250_000, '.'))
}

/** Without the store and without caches. */
async function expectOnEachReplica(site: Site, topic: string, expected: unknown): Promise<void> {
  for (const url of [OLD, NEW]) site.bucket(url).faults.outage = 'down'
  await site.restartAll()
  const partition = () => topicNamed(site.image, topic).partitions[0]!
  await site.virtual.until(() => partition().isr.length === partition().replicas.length)
  for (const replica of partition().replicas) {
    await site.done(site.admin.electLeaders({ topic, election: { kind: 'replica', replica } }))
    expect(await site.read(topic), `broker ${replica}`).toEqual(expected)
  }
}

describe('the download of a restored topic', () => {
  it('by default, with a power loss and a broker that stays down -> complete only once every replica has it', async () => {
    const site = await Site.start({ url: OLD, nodes: 3 })
    await site.fill('plain')
    const before = await site.read('plain')
    const backupId = await site.backUp()
    site.bucket(OLD).faults.delayMs = 200
    const restoreId = await site.done(site.admin.restores.start({ topic: 'plain', as: 'copy' }))
    await site.virtual.until(() => site.image.topicIds.has('copy'))
    await site.restartAll()
    const down = site.virtual.cluster.node(topicNamed(site.image, 'copy').partitions[0]!.leader ?? 1)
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
    const site = await Site.start({ url: OLD, nodes: 3 })
    await site.fill('plain')
    await site.backUp()
    const { disk } = site.virtual.cluster.node(3)
    disk.extraDelayMs = (kind) => (kind === 'sync' ? 3_000 : 0)
    const restoreId = await site.done(site.admin.restores.start({ topic: 'plain', as: 'copy' }))
    await site.done(site.admin.restores.wait(restoreId, { until: 'usable' }))
    await expect(site.done(site.admin.restores.wait(restoreId, { stallTimeoutMs: 2_000 }))).rejects.toThrow(
      'replica on broker 3, which is sidelined',
    )
    disk.extraDelayMs = () => 0
    await site.virtual.pass(40_000)
    await site.done(site.admin.restores.wait(restoreId))
  })

  it('two topics that fit only one at a time -> one stays in place and is reported, until the remedy downloads it', async () => {
    const old = await Site.start({ url: OLD })
    await fillLarge(old, 'a')
    await fillLarge(old, 'b')
    await old.send('b', 'larger'.padEnd(1_000, '.'))
    await old.fill('tiered', TIERED)
    const before = await old.read('b')
    await old.backUp()
    const site = await Site.start({ url: NEW, after: old })
    await limitDisks(site, 1_800_000)
    await expect(site.restore({ from: OLD, download: true })).rejects.toMatchObject(
      error('RESTORE_REFUSED', 'without --download'),
    )
    const { warnings } = await site.restore({ from: OLD })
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
    const old = await Site.start({ url: OLD })
    await fillLarge(old, 'a')
    await old.backUp()
    const site = await Site.start({ url: null, after: old })
    await limitDisks(site, 500_000)
    await expect(site.restore({ from: OLD })).rejects.toMatchObject(
      error('RESTORE_REFUSED', 'set remote.storage.url'),
    )
    expect([site.image.restores.size, site.pins]).toEqual([0, []])
  })

  it.each([1, 4, 7])(
    'later, with new records, a deletion and a power loss after %i objects -> every replica has the same log',
    async (readCount) => {
      const site = await Site.start({ url: OLD, nodes: 3 })
      await site.fill('plain', { 'segment.bytes': '1024' })
      await site.done(site.topic('plain').sendAll(['x', 'y', 'z'].map((value) => ({ value }))))
      await writeTransactions(site, ['plain'])
      const backupId = await site.backUp()
      await site.restore({ topic: 'plain', as: 'copy', download: false })
      await site.done(site.admin.backups.delete(backupId))
      await site.send('copy', 'before the download')
      await site.restartAll()
      const read = new Set<string>()
      site.bucket(OLD).intercept = ({ operation, key, nodeId }) => {
        if (operation !== 'get' || !key.endsWith('.log')) return undefined
        if (read.size < readCount) read.add(`${nodeId} ${key}`)
        return read.has(`${nodeId} ${key}`) ? undefined : { outcome: 'down' }
      }
      await site.done(site.admin.restores.download('copy'))
      await site.virtual.until(() => read.size === readCount)
      await site.restartAll()
      await site.send('copy', 'during the download')
      await site.done(
        site.admin.deleteRecords({ topic: 'copy', partition: 0, before: readCount === 7 ? 13 : readCount }),
      )
      site.bucket(OLD).heal()
      const expected = await site.read('copy')
      expect(expected.slice(-4).map(({ value }) => value)).toEqual([
        'committed',
        'later',
        'before the download',
        'during the download',
      ])
      await site.done(site.admin.restores.waitForDownload('copy'))
      expect(await site.read('copy')).toEqual(expected)
      await expectOnEachReplica(site, 'copy', expected)
    },
  )

  it('later, with new transactions and a disk that is replaced midway -> the same records, also in the next backup', async () => {
    const site = await Site.start({ url: OLD, nodes: 3 })
    await site.fill('plain', { 'segment.bytes': '1024' })
    await site.backUp()
    await site.restore({ topic: 'plain', as: 'copy', download: false })
    await site.done(site.client.transaction((tx) => site.topic('copy').send('committed', { tx })))
    const aborted = site.client.transaction(async (tx) => {
      await site.topic('copy').send('aborted', { tx })
      throw new Error('no')
    })
    await expect(site.done(aborted)).rejects.toThrow('no')
    await site.backUp()
    const [oldest] = site.dataKeys('copy')
    site.bucket(OLD).intercept = ({ key }) => (key === oldest ? { outcome: 'down' } : undefined)
    await site.done(site.admin.restores.download('copy'))
    await site.virtual.pass(2_000)
    const { leader, replicas } = topicNamed(site.image, 'copy').partitions[0]!
    const follower = site.virtual.cluster.node(replicas.find((brokerId) => brokerId !== leader)!)
    follower.kill()
    follower.wipeDisk()
    follower.start()
    await site.virtual.pass(15_000)
    expect(await site.done(site.admin.restores.listInPlace())).toMatchObject([{ state: 'downloading' }])
    site.bucket(OLD).heal()
    await site.done(site.admin.restores.waitForDownload('copy'))
    const expected = await site.read('copy')
    expect(expected.map(({ value }) => value)).toEqual([
      ...(await site.read('plain')).map(({ value }) => value),
      'committed',
    ])
    await site.backUp()
    await site.restore({ topic: 'copy', as: 'again' })
    expect(await site.read('again')).toEqual(expected)
    await expectOnEachReplica(site, 'copy', expected)
  })

  it('later, in a log with a transaction -> the next startup does not scan the log', async () => {
    const site = await Site.start({ url: OLD })
    await site.fill('plain')
    await site.backUp()
    await site.restore({ topic: 'plain', as: 'copy', download: false })
    await site.done(site.client.transaction((tx) => site.topic('copy').send('committed', { tx })))
    const node = site.virtual.cluster.node(1)
    const restart = async (): Promise<void> => {
      node.stop()
      await site.virtual.until(() => node.server === null)
      node.start()
      await site.virtual.untilAllReady()
    }
    await restart()
    await site.send('copy', 'for a new snapshot')
    await site.done(site.admin.restores.download('copy'))
    await site.done(site.admin.restores.waitForDownload('copy'))
    await restart()
    expect(await site.read('copy')).toHaveLength(14)
    expect(site.virtual.events).not.toContain('transactions-rebuilt')
  })

  it('later, while a replica is down -> the objects stay until it has the records too', async () => {
    const site = await Site.start({ url: OLD, nodes: 3 })
    await site.fill('plain')
    await site.backUp()
    await site.restore({ topic: 'plain', as: 'copy', download: false })
    const { leader, replicas } = topicNamed(site.image, 'copy').partitions[0]!
    const follower = site.virtual.cluster.node(replicas.find((brokerId) => brokerId !== leader)!)
    await site.send('copy', 'new')
    const expected = await site.read('copy')
    follower.kill()
    await site.done(site.admin.restores.download('copy'))
    await expect(
      site.done(site.admin.restores.waitForDownload('copy', { stallTimeoutMs: 5_000 })),
    ).rejects.toThrow('which is down')
    follower.start()
    await site.done(site.admin.restores.waitForDownload('copy'))
    await site.virtual.until(() => site.dataKeys('copy').length === 0)
    await expectOnEachReplica(site, 'copy', expected)
  })
})
