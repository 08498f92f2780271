import { describe, expect, it } from 'vitest'
import { deferred } from '../../../../src/base/async/promises.ts'
import { OFFSETS_TOPIC } from '../../../../src/model/group-names.ts'
import { TRANSACTIONS_TOPIC } from '../../../../src/model/topic-name.ts'
import { lines, type Stage } from '../../../support/stage.ts'
import { NEW, OLD, restoreOn, sendText, startSite, topicOf } from '../restore/site.ts'
import {
  backedUpValues,
  placedTopic,
  placeTopic,
  startHeldBackup,
  startWithStore,
  storeOf,
} from './backups.ts'

const IMPATIENT = { 'backup.stall.timeout.ms': 6_000 }
const ONE_COPY = { 'offsets.topic.replication.factor': 1, 'transaction.state.log.replication.factor': 1 }

/** Only node 2 has the topic `offline`. */
async function start(settings = {}) {
  const stage = await startWithStore({ nodes: 2, settings: { ...IMPATIENT, ...ONE_COPY, ...settings } })
  await (await placedTopic(stage, 'online', [1])).send(['a'])
  const offline = await placedTopic(stage, 'offline', [2])
  await offline.send(lines('b', 30))
  const loseLeader = async (): Promise<void> => {
    stage.node(2).kill()
    await stage.until(() => offline.image.leader === null)
  }
  const restore = async (topic: string, options = {}) => {
    const { restores } = stage.admin
    const restoreId = await stage.done(restores.start({ topic, as: `${topic}-copy`, ...options }))
    return await stage.done(restores.wait(restoreId))
  }
  return { stage, loseLeader, restore }
}

/** Resolves to the latest backup once it has ended. */
async function ended({ admin: { backups } }: Stage, work: Promise<unknown> = backups.create()) {
  await work.catch(() => {})
  return (await backups.list()).at(-1)!
}

describe('a backup beside a partition without a leader', () => {
  it('it stays without one -> the others are backed up, everything says what is missing, and the next is incremental', async () => {
    const { stage, loseLeader, restore } = await start()
    await stage.done(stage.admin.backups.create())
    await loseLeader()
    const { backupId, status, problem } = await stage.done(ended(stage))
    expect([status, problem, await backedUpValues(stage, 'online', backupId)]).toEqual([
      'partial',
      'It lacks all of partition 0 of offline, because of a missing leader at the time of the backup.',
      ['a'],
    ])
    expect((await stage.done(stage.admin.backups.verify())).problems).toMatchObject([{ topic: 'offline' }])
    stage.node(2).start()
    await stage.untilAllReady()
    const { problems } = await stage.done(stage.admin.cluster.health({ strict: true }))
    expect(problems.map(({ code }) => code)).toContain('backup-partial')
    await expect(restore('offline')).rejects.toThrow(/lacks all of partition 0 of offline.*--backup/)
    expect((await restore('offline', { backupId })).warnings).toContainEqual(
      expect.stringContaining('is partial'),
    )
    expect(await stage.done(stage.admin.backups.create())).toMatchObject({
      status: 'complete',
      uploadedBytes: 0,
    })
  })

  it('it loses the leader during its upload -> another cut without it', async () => {
    const { stage, loseLeader } = await start()
    const { finish } = await startHeldBackup(stage)
    await loseLeader()
    await finish().catch(() => {})
    expect(await stage.done(stage.admin.backups.list())).toMatchObject([{ status: 'partial' }])
  })

  it('its leader cannot load its log -> left out too', async () => {
    const { stage, loseLeader } = await start()
    const tiered = await placedTopic(stage, 'tiered', [2], {
      'remote.storage.enable': 'true',
      'segment.ms': '1000',
    })
    await tiered.send(['c'])
    await stage.until(() => tiered.image.remoteLog?.range.endOffset === 1)
    await loseLeader()
    stage.node(2).wipeDisk()
    storeOf(stage).intercept = ({ key }) => (key.includes(tiered.id) ? { outcome: 'denied' } : undefined)
    stage.node(2).start()
    await stage.untilAllReady()
    await stage.done(stage.admin.electLeaders({ topic: 'tiered', election: { kind: 'unclean', replica: 2 } }))
    expect([(await stage.done(ended(stage))).problem, tiered.image.leader]).toEqual([
      expect.stringContaining('all of partition 0 of tiered'),
      2,
    ])
  })

  it('a commit waits for its marker there -> the other partition has the transaction', async () => {
    const { stage, loseLeader } = await start()
    await stage.done(stage.client.transaction((tx) => tx.send({ topic: 'online', value: 'first' })))
    await placeTopic(stage, TRANSACTIONS_TOPIC, [1])
    const [sent, mayCommit] = [deferred<void>(), deferred<void>()]
    const commit = stage.client.transaction(async (tx) => {
      for (const topic of ['online', 'offline']) await tx.send({ topic, value: 'second' })
      sent.resolve()
      await mayCommit.promise
    })
    commit.catch(() => {})
    await stage.done(sent.promise)
    await loseLeader()
    mayCommit.resolve()
    const { backupId, status } = await stage.done(ended(stage))
    expect([status, await backedUpValues(stage, 'online', backupId)]).toEqual([
      'partial',
      ['a', 'first', 'second'],
    ])
  })

  it.each([
    [TRANSACTIONS_TOPIC, /restored only in part/],
    [OFFSETS_TOPIC, /progress of some groups/],
  ])(
    'it belongs to %s -> the restore of another topic names the consequence',
    async (internal, consequence) => {
      const { stage, loseLeader, restore } = await start()
      await stage.done(stage.client.transaction((tx) => tx.send({ topic: 'online', value: 'first' })))
      await stage.done(stage.admin.groups.reset({ group: 'g', topics: ['online'], to: 'end' }))
      for (const topic of [TRANSACTIONS_TOPIC, OFFSETS_TOPIC])
        await placeTopic(stage, topic, [topic === internal ? 2 : 1])
      await loseLeader()
      expect((await stage.done(ended(stage))).problem).toMatch(consequence)
      expect((await stage.done(stage.admin.backups.verify())).problems.map(({ topic }) => topic)).toContain(
        internal,
      )
      const restoring = restore('online', { groups: true })
      if (internal === TRANSACTIONS_TOPIC) await expect(restoring).rejects.toThrow(consequence)
      else
        expect((await restoring).warnings).toContainEqual(
          expect.stringContaining('lacks records of partition 0'),
        )
    },
  )

  it('scheduled backups go on -> the last complete one stays', async () => {
    const { stage, loseLeader } = await start({ 'backup.interval.ms': 2_000, 'backup.retention.count': 1 })
    await stage.pass(3_000)
    await loseLeader()
    await stage.pass(15_000)
    const [oldest, next] = await stage.done(stage.admin.backups.list())
    expect([oldest!.status, next!.status]).toEqual(['complete', 'partial'])
    expect(await backedUpValues(stage, 'offline', oldest!.backupId)).toHaveLength(30)
  })

  it('a cluster is restored from it -> a group that had read the partition is told, and a queue runs the new jobs', async () => {
    const old = await startSite({ url: OLD, nodes: 3, settings: IMPATIENT })
    await old.done(old.admin.createTopic({ name: 't', replicationFactor: 1 }))
    for (const value of 'abc') await sendText(old, 't', value)
    const seen: string[] = []
    const note = ({ value }: { readonly value: string }): unknown => seen.push(value)
    const worker = topicOf(old, 't').consume('g', note, { from: 'beginning' })
    await old.until(() => seen.length === 3)
    await old.done(worker.close())
    await old.done(topicOf(old, 't').work('q', note, { limit: 3, deadLetter: false }).done)
    old.node((await old.done(old.admin.describeTopic('t'))).partitions[0]!.leader!).kill()
    const { backupId } = await old.done(ended(old))
    const site = await startSite({ url: NEW, nodes: 3, after: old })
    await restoreOn(site, { from: OLD, backupId })
    for (const value of 'wxyz') await sendText(site, 't', value)
    await expect(site.done(topicOf(site, 't').consume('g', note).done)).rejects.toMatchObject({
      code: 'LOG_TRUNCATED',
    })
    await site.done(topicOf(site, 't').work('q', note, { limit: 4, deadLetter: false }).done)
    expect(seen.join('')).toBe('abcabcwxyz')
  })
})
