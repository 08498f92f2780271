import { describe, expect, it, vi } from 'vitest'
import { recoveredText, recoveryPlanText } from '../../../src/cli/cluster/recover-text.ts'
import { json } from '../../../src/client/browser.ts'
import type { Transport } from '../../../src/io/net/transport.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { findRunningNodes } from '../../../src/server/recovery/other-nodes.ts'
import type { RecoverOptions } from '../../../src/server/recovery/recover-directory.ts'
import type { Stage } from '../../support/stage.ts'
import { imageOn, offlineEnvironment, recoverNode } from '../recovery/operator.ts'
import {
  clientOf,
  createJsonTopic,
  failOver,
  freezePoint,
  logOn,
  standbyStatus,
  startRegions,
  stopNode,
  untilPoint,
  valuesOf,
} from './regions.ts'

let operatorCount = 0

/** Recovers as the command does, which asks the other nodes. */
function recover(stage: Stage, id: number, options: Partial<RecoverOptions> = {}) {
  const { clock, log } = offlineEnvironment(stage, id)
  const transport = stage.network.endpoint({ name: `operator-${operatorCount++}`, clock })
  return recoverNode(stage, id, {
    findRunningNodes: findRunningNodes.bind(null, { transport, clock, log }),
    ...options,
  })
}

async function preview(stage: Stage, id: number, options: Partial<RecoverOptions> = {}): Promise<string> {
  return recoveryPlanText(await recover(stage, id, { apply: false, ...options }))
}

describe('the preview beside a node on an old snapshot that has taken more records', () => {
  it.each([
    ['the standby has followed its metadata', false],
    ['their metadata has parted too', true],
  ])('%s -> neither is called the better copy', async (_, hasRestarted) => {
    const stage = await startRegions({ ordinary: 1 })
    const orders = await createJsonTopic(stage, 'orders')
    await stage.done(orders.send('a'))
    await untilPoint(stage)
    const restore = stage.node(1).disk.snapshot()
    if (hasRestarted) {
      stage.kill(1)
      await stage.start(1)
    }
    await stage.done(orders.send('newer'))
    await untilPoint(stage)
    stage.kill(1, 2)
    restore()
    await stage.start(1)
    for (const value of ['x', 'y'])
      await stage.done(clientOf(stage, 1).topic('orders', { value: json() }).send(value))
    expect(await preview(stage, 2)).toContain('Node 1 and this node have DIFFERENT histories')

    await stopNode(stage, 1)
    stage.node(2).start()
    await stage.pass(5_000)
    expect(await preview(stage, 1)).toContain('Standby 2 and this node have DIFFERENT histories')
  })
})

describe('a second recovery', () => {
  async function recoveredOn2(): Promise<Stage> {
    const stage = await startRegions({ ordinary: 1, standbys: 2 })
    await stage.done((await createJsonTopic(stage, 'orders')).send('kept'))
    for (const id of [2, 3]) await untilPoint(stage, id)
    stage.kill(3)
    await failOver(stage)
    return stage
  }

  it.each([
    ['an old node', 1],
    ['another standby', 3],
  ])(
    'on %s that was never started since, while the recovered node serves -> refused, also in the preview',
    async (_, id) => {
      const stage = await recoveredOn2()
      expect(await preview(stage, id)).toContain(
        `--yes will be refused. The cluster was already recovered without node ${id}: node 2 runs in the recovered cluster.`,
      )
      await expect(recover(stage, id)).rejects.toThrow(`run \`vltava standby add ${id}\``)
      expect((await recover(stage, id, { apply: false })).metadata.voters).toEqual([1])
    },
  )

  it('the certificate of the recovered node cannot be verified -> refused all the same, and no login is sent', async () => {
    const stage = await recoveredOn2()
    const { clock, log } = offlineEnvironment(stage, 3)
    const endpoint = stage.network.endpoint({ name: 'operator-without-ca', clock })
    const transport: Transport = {
      connect: (url, options) =>
        options.credentials?.skipsVerification
          ? endpoint.connect(url, options)
          : Promise.reject(new VltavaError('TLS_FAILED', 'The authority is unknown.')),
    }
    const logIn = vi.fn(async () => {})
    const asker = { transport, clock, log, prepareLogIn: async () => logIn }
    await expect(
      recoverNode(stage, 3, { findRunningNodes: findRunningNodes.bind(null, asker) }),
    ).rejects.toThrow('node 2 runs in the recovered cluster')
    expect(logIn).not.toHaveBeenCalled()
  })

  it('the recovered node demands a client certificate -> refused, because its history is unknown', async () => {
    const stage = await recoveredOn2()
    const { clock, log } = offlineEnvironment(stage, 3)
    const transport: Transport = {
      connect: (url) =>
        Promise.reject(new VltavaError(url.includes('node-2') ? 'TLS_FAILED' : 'CONNECTION_FAILED')),
    }
    const options = { findRunningNodes: findRunningNodes.bind(null, { transport, clock, log }) }
    await expect(recoverNode(stage, 3, options)).rejects.toThrow('Node 2 runs, but could not be asked')
    await recoverNode(stage, 3, { ...options, force: true })
  })

  it('the node has stored its refusal, and the recovered node is lost too -> only --force recovers, and supersedes the first', async () => {
    const stage = await recoveredOn2()
    const first = imageOn(stage, 2).recovery!
    stage.node(1).start()
    await stage.until(() => stage.failures.splice(0).length === 1)
    stage.kill(2)

    await expect(recover(stage, 1)).rejects.toThrow('node 2 of the recovered cluster has refused this one')
    expect(await preview(stage, 1, { force: true })).toMatch(
      /--force overrides this refusal: The cluster was already recovered.* since that recovery is LOST/,
    )
    await recover(stage, 1, { force: true })
    await stage.start(1)
    const second = imageOn(stage, 1).recovery!
    expect(second.recoveryId).toMatch(/^2-/)
    expect(second.leaderEpoch - first.leaderEpoch).toBeGreaterThan(2 ** 20)
    expect(second.metadataOffset - first.metadataOffset).toBeGreaterThan(2 ** 26)
    stage.node(2).start()
    await stage.until(() => stage.failures.splice(0).length === 1)
    await stage.start(2)
    await untilPoint(stage, 2)
    expect(imageOn(stage, 2).recovery).toEqual(second)
    expect(await valuesOf(stage, 'orders')).toEqual(['kept'])
  })
})

describe('the preview of a recovery', () => {
  it('a voter has survived with more than the standby -> both previews say so', async () => {
    const stage = await startRegions()
    const orders = await createJsonTopic(stage, 'orders')
    await stage.done(orders.send('a'))
    await freezePoint(stage)
    for (const value of ['b', 'c']) await stage.done(orders.send(value))
    stage.kill(2, 3, 4)
    const onStandby = await preview(stage, 4)
    expect(onStandby).toContain(
      'Node 1 is a BETTER copy: it has 2 offsets that this node lacks. Recover node 1 instead.',
    )
    expect(onStandby).toContain('Node 2 was NOT compared: it does not respond.')
    expect(onStandby).toContain('add up to 1.')
    expect(onStandby).toContain('Erasures and deletions of records after the point are UNDONE')

    stage.kill(1)
    for (const id of [2, 4]) stage.node(id).start()
    await stage.pass(3_000)
    const onVoter = await preview(stage, 1)
    expect(onVoter).toContain('add up to 3.')
    expect(onVoter).toMatch(/Standby 4, with its point from \S+, has no record that this node lacks/)
    expect(onVoter).toContain('Node 2 was NOT compared: it has not opened its logs since it started.')
  })

  it('another standby has a later point -> it is named, and the hints of a recovery lead to the way back', async () => {
    const stage = await startRegions({ standbys: 2 })
    const orders = await createJsonTopic(stage, 'orders')
    await untilPoint(stage)
    stage.kill(4)
    await stage.done(orders.send('only on 5'))
    await untilPoint(stage, 5)
    stage.kill(1, 2, 3)
    expect(await preview(stage, 4)).toMatch(
      /Standby 5, with its point from \S+, is a BETTER copy: it has 1 offset /,
    )
    expect(recoveredText(await recover(stage, 4))).toMatch(
      /`vltava standby add 1 2 3`.*\n.*`vltava standby status`.*\n.*`vltava cluster move-to 1,2,3`/,
    )
  })

  it("a standby's log starts later than its point -> the point is refused", async () => {
    const stage = await startRegions({ ordinary: 1 })
    const orders = await createJsonTopic(stage, 'orders')
    for (const value of ['a', 'b']) await stage.done(orders.send(value))
    await freezePoint(stage)
    await stage.done(logOn(stage, 2, 'orders')!.deleteRecordsBefore(1))
    stage.kill(1, 2)
    await expect(preview(stage, 2)).rejects.toThrow('orders/0 has lost records of the consistent point')
    expect(await preview(stage, 2, { latest: true })).toContain('possibly behind: 0 (starts at 1; ends at 2)')
  })
})

describe('a standby that restarts while its cluster is down', () => {
  it('logins are required -> a user with a password gets its status, and a preview without one still finds it', async () => {
    const stage = await startRegions({ settings: { authorizer: 'on', login: 'required' } })
    const { client } = stage
    const auth = { user: 'watcher', password: 'a-long-enough-password' }
    await stage.done(
      client.admin.users.create({ name: auth.user, password: auth.password, iterations: 4_096 }),
    )
    await stage.done(
      client.admin.acls.add({ principal: 'User:watcher', operation: 'describe', resource: 'cluster' }),
    )
    await untilPoint(stage)
    await stage.pass(1_000)
    stage.kill(1, 2, 3, 4)
    stage.node(4).start()
    await stage.pass(5_000)
    const watcher = stage.newClient({ bootstrapNodes: [4], options: { auth } })
    expect((await standbyStatus(stage, watcher)).pointAgeMs).toBeGreaterThan(5_000)
    expect(await preview(stage, 1)).toContain('Standby 4 was NOT compared: it runs, but could not be asked')
  })

  it('its status is asked for -> it reports the age of its point, and can be recovered', async () => {
    const stage = await startRegions()
    await stage.done((await createJsonTopic(stage, 'orders')).send('kept'))
    await untilPoint(stage)
    stage.kill(1, 2, 3, 4)
    stage.node(4).start()
    await stage.pass(20_000)
    const status = await standbyStatus(stage, clientOf(stage, 4))
    expect(status).toMatchObject({ nodeId: 4, isStale: true })
    expect(status.pointAgeMs).toBeGreaterThan(20_000)
    expect(status.pointAgeMs).toBeLessThan(30_000)
    await stopNode(stage, 4)
    await recover(stage, 4)
    await stage.start(4)
    await stage.done(clientOf(stage, 4).topic('orders', { value: json() }).send('new'))
    expect(await valuesOf(stage, 'orders')).toEqual(['kept', 'new'])
  })
})
