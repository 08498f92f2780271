// Whatever previews a loss also asks the standbys.

import { describe, expect, it } from 'vitest'
import { acceptLoss } from '../../../src/cli/partition.ts'
import { electUncleanly } from '../../../src/cli/topics/unclean-election.ts'
import { json, text } from '../../../src/client/browser.ts'
import { capture } from '../../cli/capture.ts'
import { imageOn, replaceDisks } from '../recovery/operator.ts'
import {
  corruptLog,
  createJsonTopic,
  leaderOf,
  logOn,
  startRegions,
  stopNode,
  untilPoint,
  valuesOf,
} from './regions.ts'

const STANDBY = 6
const ELECTION = { topic: 't', partitions: null, replica: null, yes: true, json: false }

/** Five voters, so that the quorum stands without both replicas. The complete one is down, and the other has only the first record. */
async function loseCompleteReplica() {
  const stage = await startRegions({ ordinary: 5 })
  const { client } = stage
  const configs = { 'min.insync.replicas': '1' }
  await stage.done(client.admin.createTopic({ name: 't', replicationFactor: 2, configs }))
  const topic = client.topic('t', { key: text(), value: json() })
  const [complete, stale] = (await stage.done(client.admin.describeTopic('t'))).partitions[0]!.replicas as [
    number,
    number,
  ]
  await stage.done(topic.send('a'))
  await stopNode(stage, stale)
  for (const value of ['b', 'c']) await stage.done(topic.send(value))
  await untilPoint(stage)
  stage.kill(complete)
  await stage.until(() => leaderOf(stage, 't') === null)
  const elect = (options = {}) =>
    stage.done(capture((terminal) => electUncleanly(client.admin, { ...ELECTION, ...options }, terminal)))
  return { stage, stale, elect }
}

describe('an unclean election beside a standby', () => {
  it.each([true, false])(
    'it has more (a stale replica runs: %s) -> refused, and the named remedy keeps every record',
    async (isRunning) => {
      const { stage, stale, elect } = await loseCompleteReplica()
      if (isRunning) await stage.start(stale)
      await stage.pass(3_000)
      const refused = await elect()
      expect(refused.text).toMatch(/t\/0 +6 +\d+ +3 +no election \(a standby\)/)
      expect(refused.text).toContain(
        isRunning
          ? `standby 6 has 2 records that broker ${stale}`
          : 'Standby 6 has the records below offset 3',
      )
      expect(refused.text).toContain('run "vltava standby promote 6", and repeat the election')
      expect(leaderOf(stage, 't')).toBeNull()

      await stage.done(stage.client.admin.standbys.promote({ nodeId: STANDBY }))
      expect((await elect()).text).toContain('broker 6 leads')
      expect(await valuesOf(stage, 't')).toEqual(['a', 'b', 'c'])
      await stage.done(stage.client.topic('t', { value: json() }).send('d'))
    },
  )

  it('the operator names the replica -> the preview names what the standby loses; without a preview, it is refused', async () => {
    const { stage, stale, elect } = await loseCompleteReplica()
    await stage.start(stale)
    await stage.pass(3_000)
    const election = { kind: 'unclean', replica: stale } as const
    const [unplanned] = await stage.done(stage.client.admin.electLeaders({ topic: 't', election }))
    expect(unplanned!.error?.message).toContain('lacks the last 2 records of broker 6')

    const { text: output } = await elect({ replica: stale })
    expect(output).toContain('loses 2 records, offsets 1 to 2 (a standby)')
    expect(output).toContain('standby 6 has records that the new leader lacks')
    expect(await valuesOf(stage, 't')).toEqual(['a'])
  })

  it('it is down -> named as unknown; it returns before the plan is carried out -> refused', async () => {
    const { stage, stale, elect } = await loseCompleteReplica()
    const { admin } = stage.client
    await stopNode(stage, STANDBY)
    await stage.start(stale)
    await stage.pass(3_000)
    const plans = await stage.done(admin.planUncleanElections({ topic: 't' }))
    await stage.start(STANDBY)
    await stage.pass(3_000)
    const [result] = await stage.done(admin.electUncleanLeaders(plans))
    expect(result!.error?.message).toContain('standby 6 has reported 2 records')

    await stopNode(stage, STANDBY)
    const { text: output } = await elect()
    expect(output).toContain('it is unknown whether standby 6 has more')
    expect(output).toContain(`broker ${stale} leads`)
  })
})

describe('a partition with one replica', () => {
  it('its disk is replaced -> the election names the standby instead of the empty log, and the remedy works', async () => {
    const stage = await startRegions()
    const { admin } = stage.client
    await stage.done(admin.createTopic({ name: 't', replicationFactor: 1 }))
    await stage.done(stage.client.topic('t', { value: json() }).send('a'))
    await untilPoint(stage)
    const leader = leaderOf(stage, 't')
    await stopNode(stage, leader)
    await replaceDisks(stage, leader)
    await stage.pass(20_000)
    const elect = () => stage.done(capture((terminal) => electUncleanly(admin, ELECTION, terminal)))
    expect((await elect()).text).toContain(`standby 4 has 1 record that broker ${leader}`)

    await stage.done(admin.standbys.promote({ nodeId: 4 }))
    await elect()
    expect(await valuesOf(stage, 't')).toEqual(['a'])
  })
})

describe('a corrupt log without another replica', () => {
  it('the standby is down -> the preview and health name it, and its start repairs the log', async () => {
    const stage = await startRegions({ ordinary: 1 })
    const { admin } = stage.client
    const topic = await createJsonTopic(stage, 't')
    for (const value of ['a', 'b']) await stage.done(topic.send(value))
    await untilPoint(stage)
    const topicId = imageOn(stage, 1).topicIds.get('t')!
    await stopNode(stage, 2)
    await stopNode(stage, 1)
    corruptLog(stage, 1, topicId)
    await stage.start(1)
    await stage.done(stage.client.read({ topic: 't', from: 'beginning', timeoutMs: 2_000 }).catch(() => {}))

    const target = { topic: 't', partition: 0 }
    const { text: output } = await stage.done(capture((terminal) => acceptLoss(admin, target, {}, terminal)))
    expect(output).toContain('Standby 2 did not respond, so it is unknown whether it has these records')
    expect(output).not.toContain('--offsets')
    const { problems } = await stage.done(admin.cluster.health())
    expect(problems.find(({ code }) => code === 'logs-damaged')?.advice).toContain(
      'start the standbys that are down',
    )

    await stage.start(2)
    await stage.until(() => logOn(stage, 1, 't')!.health.corruptRanges.length === 0, 120_000)
    expect(await valuesOf(stage, 't')).toEqual(['a', 'b'])
  })
})
