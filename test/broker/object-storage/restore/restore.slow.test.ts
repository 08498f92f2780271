import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import { restoringPartitions } from '../../../../src/core/metadata/object-storage/decide-restore.ts'
import { BackupCatalog } from '../../../../src/io/object-storage/backups/backup-catalog.ts'
import { METADATA_VERSION } from '../../../../src/model/metadata-format-changes.ts'
import { failure, toArray } from '../../../support/promises.ts'
import type { Stage } from '../../../support/stage.ts'
import {
  backedUp,
  backUp,
  blockCopies,
  bucketOf,
  COMPACTED,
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

describe('the restore of a cluster', () => {
  it.each([
    ['another store', NEW, 3],
    ['no store and one broker', null, 1],
  ])(
    'OBJ-24, OBJ-25: into a cluster with %s -> the same records, and whole transactions',
    async (_, url, nodes) => {
      const old = await startSite({ url: OLD, nodes: 3 })
      const configsByTopic = { plain: {}, table: COMPACTED, tiered: TIERED }
      const topics = Object.keys(configsByTopic)
      const before = new Map<string, unknown>()
      for (const [name, configs] of Object.entries(configsByTopic)) await fillTopic(old, name, configs)
      await restartAll(old)
      await old.done(old.admin.deleteRecords({ topic: 'plain', partition: 0, before: 4 }))
      await fillTopic(old, 'emptied')
      await old.done(old.admin.deleteRecords({ topic: 'emptied', partition: 0, before: 12 }))
      await old.until(
        () => topicNamed(imageOf(old), 'tiered').partitions[0]!.remoteLog?.range.endOffset === 12,
      )
      for (const name of topics) before.set(name, await readTopic(old, name))
      await writeTransactions(old, topics)
      await backUp(old)
      await sendText(old, 'plain', 'after the backup')

      const site = await startSite({ url, nodes, after: old })
      const restore = await restoreOn(site, { from: OLD })
      expect(restore).toMatchObject({
        status: 'complete',
        finishedPartitionCount: 4,
        finishedBytes: restore.sizeBytes,
      })
      expect(restore.warnings).toEqual(
        url === null
          ? [expect.stringMatching(/no longer tiered: tiered/), expect.stringMatching(/up to 3 replicas/)]
          : [],
      )
      expect(pinsOf(site)).toEqual([])
      bucketOf(old, OLD).faults.outage = 'down'
      await restartAll(site)
      await site.done(
        site.client.transaction(async (tx) => {
          for (const name of topics) await topicOf(site, name).send('new', { key: 'new', tx })
        }),
      )
      for (const name of topics) {
        const records = await readTopic(site, name)
        expect(records.slice(0, -3), name).toEqual(before.get(name))
        expect(records.slice(-3).map(({ offset, value }) => `${offset} ${value}`)).toEqual([
          '12 committed',
          '17 later',
          '20 new',
        ])
        const [now, then] = [topicNamed(imageOf(site), name), topicNamed(imageOf(old), name)]
        expect(now.topicId).toBe(then.topicId)
        expect(now.partitions[0]!.replicas).toHaveLength(nodes)
        expect(now.partitions[0]!.leaderEpoch).toBeGreaterThan(then.partitions[0]!.leaderEpoch)
      }
      expect(await sendText(site, 'emptied', 'new')).toMatchObject({ offset: 12 })
      expect(imageOf(site).producerIdBase).toBeGreaterThanOrEqual(
        [...imageOf(old).backups.values()][0]!.manifest!.metadataOffset,
      )
    },
  )

  it('committed offsets, a queue and a timer -> each goes on where it was, also after a second restore', async () => {
    const old = await startSite({ url: OLD })
    await fillTopic(old, 'jobs')
    await old.done(old.admin.groups.reset({ group: 'readers', topics: ['jobs'], to: 7 }))
    const work = async (site: Stage, count: number): Promise<number[]> => {
      const offsets: number[] = []
      const worker = topicOf(site, 'jobs').work('workers', ({ offset }) => void offsets.push(offset))
      await site.until(() => offsets.length >= count, 60_000)
      await site.done(worker.close())
      return offsets
    }
    await work(old, 12)
    await sendText(old, 'jobs', 'waiting')
    await old.done(topicOf(old, 'jobs').send('delayed', { delay: '20s' }))
    await backUp(old)
    const between = await startSite({ url: NEW, after: old })
    await restoreOn(between, { from: OLD })
    await sendText(between, 'jobs', 'between')
    await backUp(between)
    bucketOf(old, OLD).faults.outage = 'down'

    const site = await startSite({ url: NEW, after: between })
    await restoreOn(site, { from: NEW }, 'usable')
    expect((await site.done(site.admin.groups.describe('readers'))).partitions).toMatchObject([
      { position: 7, lag: 7 },
    ])
    expect(await work(site, 3)).toEqual([12, 13, 14])
    expect((await readTopic(site, 'jobs')).slice(12).map(({ value }) => value)).toEqual([
      'waiting',
      'between',
      'delayed',
    ])
    expect(imageOf(site).producerIdBase).toBeGreaterThan(imageOf(between).producerIdBase)
  })

  it('JOB-10: a schedule -> one run for the time since the backup, then as before', async () => {
    const old = await startSite({ url: OLD })
    await fillTopic(old, 'jobs')
    await old.done(topicOf(old, 'jobs').schedule('s', 'run', { every: '5s' }))
    await old.pass(6_000)
    await backUp(old)
    await old.pass(30_000)
    const site = await startSite({ url: NEW, after: old })
    await restoreOn(site, { from: OLD })
    await site.pass(12_000)
    const records = await site.done(toArray(topicOf(site, 'jobs').records({ follow: false })))
    const runs = records.slice(12).map(({ headers }) => Number(headers['vltava-timer-due']))
    const gaps = runs.slice(1).map((dueMs, i) => dueMs - runs[i]!)
    expect(gaps.filter((ms) => ms !== 5_000)).toEqual([expect.toSatisfy((ms: number) => ms >= 25_000)])
    expect([gaps[0], gaps.at(-1)]).toEqual([5_000, 5_000])
  })

  it('users and ACLs -> in force; current passwords stay, and a caller who would be locked out is refused', async () => {
    const settings = { login: 'required', authorizer: 'on' }
    const old = await startSite({ url: OLD, settings })
    await fillTopic(old, 'plain')
    for (const name of ['shop', 'ops']) await old.done(old.admin.users.create({ name, password: 'old' }))
    const alter = { operation: 'alter', resource: 'cluster' } as const
    await old.done(
      old.admin.acls.add([
        { principal: 'User:shop', operation: 'describe', resource: 'topic', name: 'plain' },
        { principal: 'User:fired', ...alter, permission: 'deny' },
      ]),
    )
    await old.done(old.admin.quotas.set({ user: 'shop' }, { producer_byte_rate: 1_000_000 }))
    await backUp(old)

    const site = await startSite({ url: NEW, settings, after: old })
    const adminOf = (user: string, password: string) =>
      site.cluster.client({ options: { auth: { user, password } } }).client.admin
    for (const name of ['ops', 'fired']) {
      await site.done(site.admin.users.create({ name, password: 'new' }))
      await site.done(site.admin.acls.add({ principal: `User:${name}`, ...alter }))
    }
    await expect(site.done(adminOf('fired', 'new').restores.start({ from: OLD }))).rejects.toMatchObject(
      failure('RESTORE_REFUSED', 'super.users'),
    )
    const { restores } = adminOf('ops', 'new')
    const { warnings } = await site.done(restores.start({ from: OLD }).then((id) => restores.wait(id)))
    expect(warnings).toEqual([expect.stringContaining('current passwords: ops.')])
    expect(await site.done(adminOf('shop', 'old').listTopics())).toMatchObject([{ name: 'plain' }])
    expect(
      await site.done(
        adminOf('ops', 'new')
          .quotas.describe()
          .catch(({ code }) => code),
      ),
    ).toBe('CLUSTER_AUTHORIZATION_FAILED')
    expect([...imageOf(site).quotas.values()]).toEqual([...imageOf(old).quotas.values()])
  })

  it('faulty stores, and a power loss in each phase -> it resumes, and a repeated start finds it', async () => {
    const { old, plain, table } = await backedUp(3)
    const site = await startSite({ url: NEW, nodes: 3, after: old })
    bucketOf(old, OLD).faults.delayMs = 100
    const restoreId = await site.done(site.admin.restores.start({ from: OLD, download: false }))
    for (const url of [OLD, NEW])
      Object.assign(bucketOf(site, url).faults, { failPercent: 5, lostResponsePercent: 5 })
    expect(imageOf(site).topics.size).toBe(0)
    await restartAll(site)
    expect(await site.done(site.admin.restores.start({ from: `${OLD}/`, download: false }))).toBe(restoreId)
    await site.until(() => bucketOf(site, NEW).keys(`${imageOf(site).clusterId}/logs/`).length > 0)
    expect(topicNamed(imageOf(site), 'table').partitions[0]!.remoteLog?.source).toMatchObject({
      download: true,
    })
    await restartAll(site)
    site.node(1).kill()
    await site.until(() => restoringPartitions(imageOf(site)).length === 0, 120_000)
    site.node(1).start()
    await site.done(site.admin.restores.wait(restoreId))
    bucketOf(old, OLD).faults.outage = 'down'
    await site.until(() =>
      [...imageOf(site).topics.values()].every(({ partitions }) => partitions[0]!.isr.length === 3),
    )
    for (const topic of ['plain', 'table'])
      await site.done(site.admin.electLeaders({ topic, election: { kind: 'replica', replica: 1 } }))
    expect([await readTopic(site, 'plain'), await readTopic(site, 'table'), pinsOf(site)]).toEqual([
      plain,
      table,
      [],
    ])
  })

  it('the store refuses for a moment to remove the pin -> it is removed later', async () => {
    const { old } = await backedUp()
    const site = await startSite({ url: NEW, after: old })
    let refusalsLeft = 2
    bucketOf(old, OLD).intercept = ({ operation, key }) =>
      operation === 'delete' && key.includes('/pins/') && refusalsLeft-- > 0
        ? { outcome: 'denied' }
        : undefined
    await restoreOn(site, { from: OLD })
    expect([refusalsLeft < 0, pinsOf(site)]).toEqual([true, []])
  })

  it('the copies fail, and later succeed -> the broker reports restore-stalled in between', async () => {
    const { old } = await backedUp()
    const site = await startSite({ url: NEW, after: old })
    const broker = site.node(1).server!.broker!
    const stalls = () => broker.featureProblems.filter(({ code }) => code === 'restore-stalled')
    blockCopies(site, NEW)
    const { restoreId } = await restoreOn(site, { from: OLD, download: false }, 'usable')
    await site.until(() => stalls().length > 0)
    expect(stalls()).toMatchObject([
      { code: 'restore-stalled', message: expect.stringMatching(/(plain|table).*memory:\/\/new/) },
    ])
    const codes = () => broker.featureProblems.map(({ code }) => code)
    expect(codes()).toContain('restore-running')
    bucketOf(site, NEW).heal()
    await site.until(() => stalls().length === 0)
    expect(await site.done(site.admin.restores.wait(restoreId))).toMatchObject({ status: 'complete' })
    expect(stalls()).toEqual([])
    expect(codes()).not.toContain('restore-running')
  })

  it('OBJ-26: a cluster with a topic, no backup, or a broker that cannot see it -> refused, and nothing changes', async () => {
    const { old } = await backedUp()
    const site = await startSite({ url: NEW, nodes: 2, after: old })
    const start = (options: object) => expect(restoreOn(site, { from: OLD, ...options })).rejects
    await start({ from: NEW }).toMatchObject(failure('BACKUP_NOT_FOUND', 'no complete backup'))
    await start({ from: 's3://key:hunter2@bucket' }).toMatchObject(
      failure('INVALID_CONFIG', /^(?!.*hunter2)/),
    )
    await start({ configs: COMPACTED }).toMatchObject(failure('INVALID_CONFIG', 'cleanup.policy'))
    bucketOf(old, OLD).intercept = ({ nodeId }) => (nodeId === 2 ? { outcome: 'denied' } : undefined)
    await start({}).toMatchObject(failure('RESTORE_REFUSED', OLD))
    bucketOf(old, OLD).heal()
    await site.done(site.admin.createTopic({ name: 'mine' }))
    await start({}).toMatchObject(failure('RESTORE_REFUSED', 'this one has mine'))
    expect([imageOf(site).restores.size, imageOf(site).topics.size, pinsOf(site)]).toEqual([0, 1, []])

    for (const name of ['plain', 'table']) await old.done(old.admin.deleteTopic(name))
    await expect(restoreOn(old, { from: OLD })).rejects.toMatchObject(
      failure('RESTORE_REFUSED', 'this very cluster'),
    )
  })

  it('a backup with a higher metadata version than the cluster -> refused, and nothing changes', async () => {
    const { old } = await backedUp()
    const site = await startSite({ url: NEW, after: old })
    const read = Reflect.get(BackupCatalog.prototype, 'readContents')
    const spy = vi.spyOn(BackupCatalog.prototype, 'readContents').mockImplementation(async function (
      this: BackupCatalog,
      manifest,
    ) {
      const contents = await read.call(this, manifest)
      return { ...contents, image: { ...contents.image, metadataVersion: METADATA_VERSION + 1 } }
    })
    onTestFinished(() => spy.mockRestore())
    await expect(restoreOn(site, { from: OLD })).rejects.toMatchObject(
      failure('UNSUPPORTED_VERSION', 'cluster finalize'),
    )
    expect([imageOf(site).restores.size, imageOf(site).topics.size, pinsOf(site)]).toEqual([0, 0, []])
  })

  it('two restores at once -> one is refused, and leaves no pin', async () => {
    const { old } = await backedUp()
    const site = await startSite({ url: NEW, after: old })
    bucketOf(old, OLD).faults.delayMs = 400
    const outcomes = await site.done(
      Promise.allSettled([1, 2].map(() => site.admin.restores.start({ from: OLD }))),
    )
    expect(outcomes.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected'])
    expect(pinsOf(site)).toEqual([expect.stringContaining([...imageOf(site).restores.keys()][0]!)])
  })

  it('a read-only store -> restored only without a pin', async () => {
    const { old, plain } = await backedUp()
    const site = await startSite({ url: NEW, after: old })
    bucketOf(old, OLD).intercept = ({ operation }) =>
      operation === 'put' || operation === 'delete' ? { outcome: 'denied' } : undefined
    await expect(restoreOn(site, { from: OLD })).rejects.toThrow('--no-pin')
    await restoreOn(site, { from: OLD, pin: false })
    expect(await readTopic(site, 'plain')).toEqual(plain)
  })

  it('OBJ-26: damaged objects -> it stalls and names one; the operator can give up just what is lost', async () => {
    const { old, plain } = await backedUp()
    await old.done(old.admin.groups.reset({ group: 'readers', topics: ['plain'], to: 7 }))
    await backUp(old)
    bucketOf(old, OLD).flipBit(dataKeysOf(old, 'plain')[0]!)
    for (const key of [dataKeysOf(old, 'table')[1]!, ...dataKeysOf(old, '__consumer_offsets')])
      bucketOf(old, OLD).remove(key)
    const site = await startSite({ url: NEW, after: old })
    await expect(restoreOn(site, { from: OLD, download: false })).rejects.toMatchObject(
      failure('REQUEST_TIMED_OUT', /stalled.*Partition \d of .*\.log/),
    )
    const { restoreId, status } = (await site.done(site.admin.restores.list()))[0]!
    expect(status).toBe('downloading')
    await expect(site.done(site.admin.restores.cancel(restoreId))).rejects.toMatchObject(
      failure('RESTORE_REFUSED', 'plain, table'),
    )

    await site.done(site.admin.deleteTopic('table'))
    await site.done(site.admin.deleteRecords({ topic: 'plain', partition: 0, before: 6 }))
    await site.until(() => topicNamed(imageOf(site), 'plain').partitions[0]!.remoteLog?.source === null)
    expect(await site.done(site.admin.restores.cancel(restoreId))).toEqual({ isPinned: false })
    await expect(site.done(site.admin.restores.wait(restoreId))).rejects.toMatchObject(
      failure('RESTORE_REFUSED', '2 of 4 partitions'),
    )
    bucketOf(old, OLD).faults.outage = 'down'
    expect([await readTopic(site, 'plain'), await site.done(site.admin.groups.list()), pinsOf(site)]).toEqual(
      [plain.slice(6), [], []],
    )
    await site.done(site.admin.groups.reset({ group: 'readers', topics: ['plain'], to: 7 }))
  })
})

describe('the restore of a topic', () => {
  it.each([false, true])(
    'OBJ-24: beside its original, with download %s -> the same producer writes no false duplicate',
    async (download) => {
      const { old: site, plain } = await backedUp()
      await site.done(site.admin.createTopic({ name: 'short' }))
      await sendText(site, 'short', 'first')
      await backUp(site)
      for (const topic of ['plain', 'short']) await restoreOn(site, { topic, as: `${topic}-copy`, download })
      await restartAll(site)
      await sendText(site, 'short-copy', 'second')
      expect((await readTopic(site, 'short-copy')).map(({ value }) => value)).toEqual(['first', 'second'])
      expect(await readTopic(site, 'plain-copy')).toEqual(plain)
      expect(dataKeysOf(site, 'plain-copy').length === 0).toBe(download)
    },
  )

  it.each([false, true])(
    'markers and aborted records, with download %s -> they do not count as consumer lag',
    async (download) => {
      const site = await startSite({ url: OLD })
      await site.done(site.admin.createTopic({ name: 'ledger' }))
      await writeTransactions(site, ['ledger'])
      await backUp(site)
      await restoreOn(site, { topic: 'ledger', as: 'copy', download })
      const last = (await readTopic(site, 'copy')).at(-1)!
      await site.done(site.admin.groups.reset({ group: 'readers', topics: ['copy'], to: last.offset + 1 }))
      expect((await site.done(site.admin.groups.describe('readers'))).partitions).toMatchObject([
        { position: 6, highWatermark: 8, lag: 0 },
      ])
    },
  )

  it('a deleted tiered topic -> it tiers new records during the copy, and outlives the backup', async () => {
    const site = await startSite({ url: OLD, nodes: 3 })
    await fillTopic(site, 'orders', TIERED, 2)
    const backupId = await backUp(site)
    const before = await readTopic(site, 'orders')
    await expect(restoreOn(site, { topic: 'orders' })).rejects.toMatchObject(
      failure('TOPIC_ALREADY_EXISTS', '--as'),
    )
    await site.done(site.admin.deleteTopic('orders'))
    await backUp(site)
    await expect(restoreOn(site, { topic: 'orders' })).rejects.toMatchObject(
      failure('RESTORE_REFUSED', 'earlier backup'),
    )
    await expect(restoreOn(site, { topic: '__consumer_offsets', as: 'x' })).rejects.toMatchObject({
      code: 'INVALID_TOPIC',
    })
    blockCopies(site, OLD)
    const { restoreId } = await restoreOn(site, { topic: 'orders', backupId }, 'usable')
    const { partition, offset } = await sendText(site, 'orders', 'new')
    const remoteLog = () => topicNamed(imageOf(site), 'orders').partitions[partition]!.remoteLog!
    await site.until(() => remoteLog().range.endOffset > offset!)
    expect(remoteLog().source).not.toBeNull()
    bucketOf(site, OLD).heal()
    await site.done(site.admin.restores.wait(restoreId))
    await site.done(site.admin.backups.delete(backupId))
    const { clusterId, topicIds } = imageOf(site)
    await site.until(() =>
      bucketOf(site, OLD)
        .keys(`${clusterId}/logs/`)
        .every((key) => key.includes(topicIds.get('orders')!)),
    )
    await restartAll(site)
    const after = await readTopic(site, 'orders')
    expect([after.length, after.filter(({ value }) => value !== 'new')]).toEqual([13, before])
  })

  it('OBJ-12: the topic is deleted during the copy -> the restore ends incomplete, and frees the backup', async () => {
    const { old: site, backupId } = await backedUp()
    blockCopies(site, OLD)
    const { restoreId } = await restoreOn(site, { topic: 'plain', as: 'copy', download: false }, 'usable')
    await site.done(site.admin.deleteTopic('copy'))
    await expect(site.done(site.admin.restores.wait(restoreId))).rejects.toMatchObject(
      failure('RESTORE_REFUSED', 'deleted'),
    )
    await site.done(site.admin.backups.delete(backupId))
    await site.until(() => bucketOf(site, OLD).keys(`${imageOf(site).clusterId}/logs/`).length === 0)
  })

  it.each([false, true])(
    'a backup that is older than retention.ms, download: %s -> the records stay for that long',
    async (download) => {
      const site = await startSite({ url: OLD })
      await fillTopic(site, 'brief', { 'retention.ms': '10000' })
      await backUp(site)
      await site.pass(11_000)
      await restoreOn(site, { topic: 'brief', as: 'copy', download })
      await site.pass(3_000)
      expect(await readTopic(site, 'copy')).toHaveLength(12)
      await site.pass(10_000)
      expect(await readTopic(site, 'copy')).toEqual([])
    },
  )
})
