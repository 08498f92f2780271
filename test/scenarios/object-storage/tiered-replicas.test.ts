// Replicas of a tiered partition that lose their disks, lag and take over, on virtual time.

import { describe, expect, it } from 'vitest'
import type { LeaderRole } from '../../../src/broker/partition/leader-role.ts'
import { DATA_DIR } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { batchOf, segmentPath } from '../../io/storage/fixtures.ts'
import { abort, data } from '../../io/storage/transactions/transaction-fixtures.ts'
import { lines, startStage } from '../../support/stage.ts'

const SETTINGS = {
  'remote.storage.url': 'memory://store',
  'remote.log.upload.interval.ms': 0,
  'remote.log.manager.task.interval.ms': 200,
}

const CONFIGS = {
  'remote.storage.enable': 'true',
  'retention.ms': '-1',
  'segment.bytes': '16384',
  'local.retention.bytes': '0',
  'min.insync.replicas': '1',
  'unclean.leader.election.enable': 'true',
}

/** Node 1 is the only controller, and node 2 leads. */
async function started(replicas = [2, 3]) {
  const stage = await startStage({ seed: 35, nodes: 3, voters: 1, settings: SETTINGS })
  await stage.pass(2_000)
  const client = stage.newClient()
  await stage.done(client.admin.createTopic({ name: 't', replicationFactor: 1, configs: CONFIGS }))
  const topic = await stage.findTopic('t')
  for (const step of [[2], replicas]) {
    await stage.done(client.admin.reassignPartitions([{ topic: 't', partition: 0, replicas: step }]))
    await stage.until(() => topic.image.reassignment === null && topic.leaders[0]?.id === 2)
  }
  const leader = (): LeaderRole => topic.replicaOn(topic.leaders[0]!)!.requireLeader()
  const logOn = (node: SimulatedNode) => topic.replicaOn(node)?.log
  return {
    stage,
    topic,
    client,
    leader,
    logOn,
    first: stage.node(2),
    second: stage.node(3),
    bucket: stage.cluster.buckets.get('store'),
    untilLeads: (node: SimulatedNode) => stage.until(() => topic.leaders[0] === node, 120_000),
    untilIsrSize: (size: number) => stage.until(() => topic.image.isr.length === size),
    untilLocalStart: (node: SimulatedNode, offset: number) =>
      stage.until(() => logOn(node)?.localLogStartOffset === offset),
  }
}

describe('replicas of a tiered partition', () => {
  it('OBJ-04, OBJ-17: a wiped replica starts from the store and leads at once -> as on the old leader', async () => {
    const { stage, topic, first, second, leader, untilLeads, untilIsrSize, untilLocalStart } = await started()
    const idempotent = (): Uint8Array => batchOf({ text: 'once', producer: [7_000_000, 0, 0] })
    await topic.send(lines('a', 3))
    first.kill()
    first.wipeDisk()
    await untilLeads(second)
    // The second transaction holds the last stable offset, so an object ends inside the first. Its size closes the segment.
    const paddingBytes = 20_000
    for (const batch of [
      idempotent(),
      data(1),
      data(2, { paddingBytes }),
      data(1, { sequence: 1 }),
      abort(1),
    ])
      await stage.done(leader().appendValidated(batch, -1, false).written)
    await stage.until(() => topic.image.remoteLog?.range.endOffset === 5)
    await untilLocalStart(second, 5)
    const epochs = leader().log.epochs.entries

    first.start()
    await untilIsrSize(2)
    second.kill()
    second.wipeDisk()
    await untilLeads(first)

    expect(leader().bounds).toMatchObject({ logStartOffset: 0, localLogStartOffset: 5, lastStableOffset: 5 })
    expect(leader().log.epochs.entries.slice(0, 2)).toEqual(epochs)
    expect(leader().append(idempotent(), -1)).toMatchObject({ isDuplicate: true, baseOffset: 3 })
    await stage.done(leader().appendValidated(abort(2), -1, false).written)
    await topic.send(['b'])
    expect(await topic.readAll()).toEqual([...lines('a', 3), 'once', 'b'])
    expect(stage.failures).toEqual([])
  })

  it('OBJ-05: an unclean leader ends below the objects, while the store is down -> waits, then continues them', async () => {
    const { stage, topic, first, second, bucket, untilLeads, untilIsrSize, untilLocalStart } = await started()
    await topic.send(lines('a', 2))
    second.kill()
    await topic.send(lines('b', 3))
    await untilLocalStart(first, 5)
    bucket.faults.outage = 'down'
    await topic.send(['lost'])
    first.kill()
    second.start()
    await stage.until(() => Boolean(topic.replicaOn(second)?.remote?.problem), 120_000)
    expect(topic.leaders).toEqual([])

    bucket.heal()
    await untilLeads(second)
    await topic.send(['c'])
    first.start()
    await untilIsrSize(2)
    second.kill()
    await untilLeads(first)
    expect(await topic.readAll()).toEqual([...lines('a', 2), ...lines('b', 3), 'c'])
    expect(stage.failures).toEqual([])
  })

  it('OBJ-08: restarts and failovers after both kinds of deletion, while the store is down -> the same start', async () => {
    const { stage, topic, client, first, second, bucket, leader, untilLeads, untilIsrSize, untilLocalStart } =
      await started()
    await topic.send(lines('a', 5))
    const { leaderEpoch } = leader()
    await untilLocalStart(first, 5)
    await untilLocalStart(second, 5)
    await stage.done(client.admin.deleteRecords({ topic: 't', partition: 0, before: 2 }))
    bucket.faults.outage = 'down'
    for (const [old, next] of [
      [first, second],
      [second, first],
    ] as const) {
      old.losePower()
      await untilLeads(next)
      expect(leader().bounds).toMatchObject({ logStartOffset: 2, localLogStartOffset: 5 })
      expect(leader().log.epochs.epochAt(2)).toBe(leaderEpoch)
      old.start()
      await untilIsrSize(2)
      await topic.send(['b'])
    }
    bucket.heal()
    expect(await topic.readAll()).toEqual(['a 2', 'a 3', 'a 4', 'b', 'b'])
    expect(stage.failures).toEqual([])
  })
})

describe('a segment that is not in the store is removed by hand', () => {
  const LARGE = lines('x'.repeat(10_000), 3)

  /** The objects end at offset 2, uploads fail, and the disk of node 2 starts at offset 3. */
  async function withGap(replicas: number[]) {
    const world = await started(replicas)
    const { stage, topic, first, bucket, logOn } = world
    await topic.send(lines('a', 2))
    await world.untilLocalStart(first, 2)
    bucket.intercept = ({ operation, key }) =>
      operation === 'put' && key.includes('/logs/') ? { outcome: 'down' } : undefined
    await topic.send(LARGE)
    const { range } = topic.image.remoteLog!
    await stage.done(first.disk.fileSystem.remove(segmentPath(2, 'log', `${DATA_DIR}/topics/${topic.id}/0`)))
    first.kill()
    first.start()
    await stage.until(() => logOn(first)?.hasGap === true)
    return { ...world, range }
  }

  it('OBJ-21: with three replicas -> it copies the local part again before it can lead', async () => {
    const { stage, topic, client, first, logOn, range, untilLeads, untilIsrSize } = await withGap([2, 3, 1])
    await untilIsrSize(3)
    expect(logOn(first)).toMatchObject({ logStartOffset: 0, localLogStartOffset: 2, logEndOffset: 5 })
    await stage.done(client.admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [2] }]))
    await untilLeads(first)
    expect(await topic.readAll()).toEqual([...lines('a', 2), ...LARGE])
    expect([topic.image.remoteLog!.range, stage.failures]).toEqual([range, []])
  })

  it('OBJ-21: on the only replica -> the objects stay and a read of the gap fails, until the records are deleted', async () => {
    const { stage, topic, client, first, bucket, leader, range, untilLeads } = await withGap([2])
    bucket.intercept = () => undefined
    await untilLeads(first)
    await stage.pass(5_000)
    expect([topic.image.remoteLog!.range, leader().bounds.logStartOffset]).toEqual([range, 0])
    expect(stage.events).toContain('log-gap-after-objects')
    await expect(topic.readAll()).rejects.toThrow(/Offsets 2 to 2 are neither/)
    const { problems } = await stage.done(client.admin.cluster.health({ strict: true }))
    expect(problems.find(({ code }) => code === 'logs-damaged')?.advice).toMatch(
      /offsets 0 to 2, .*`vltava topic delete-records t --partition 0 --before 3`/,
    )

    await stage.done(client.admin.deleteRecords({ topic: 't', partition: 0, before: 3 }))
    await stage.until(() => topic.image.remoteLog!.range.endOffset === 5)
    expect([await topic.readAll(), stage.failures]).toEqual([LARGE.slice(1), []])
  })
})
