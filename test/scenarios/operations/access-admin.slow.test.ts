// admin.users, admin.acls and admin.quotas against whole nodes in virtual time.

import { describe, expect, it } from 'vitest'
import type { Admin, NewAcl } from '../../../src/client/browser.ts'
import { decodeMetadataBatch } from '../../../src/server/metadata-batch.ts'
import { type Stage, type StageOptions, startStage } from '../../support/stage.ts'

const ALICE = { name: 'alice', password: 'correct horse' }
const RULE: NewAcl = { principal: 'User:alice', operation: 'read', resource: 'topic', name: 'orders' }

async function started(options: Omit<StageOptions, 'seed'>): Promise<{ stage: Stage; admin: Admin }> {
  const stage = await startStage({ seed: 1, ...options })
  return { stage, admin: stage.newClient().admin }
}

/** The numbers of users, rules and quotas by which each node judges its clients. */
const held = ({ cluster }: Stage): string[] =>
  cluster.nodes.map(({ server }) => {
    const { users, acls, quotas } = server!.broker!.guard.metadata.image!
    return `${users.size}/${acls.size}/${quotas.size}`
  })

describe('users, rules and quotas', () => {
  it('a distant broker -> has each change when its call resolves; a frozen one only delays the call', async () => {
    const { stage, admin } = await started({ nodes: 3, voters: 1 })
    const [first, , distant] = stage.nodes
    for (const node of ['node-2', 'node-3']) stage.network.setLink('client-1', node, { refuseDials: true })
    await stage.done(admin.users.list())
    stage.network.setLink(first!.name, distant!.name, { latency: { minMs: 40, meanMs: 41 } })
    const startMs = stage.nowMs
    for (const [change, sizes] of [
      [() => admin.users.create(ALICE), '1/0/0'],
      [() => admin.acls.add(RULE), '1/1/0'],
      [() => admin.quotas.set({ user: 'alice' }, { producer_byte_rate: 1_000 }), '1/1/1'],
      [() => admin.acls.remove(RULE), '1/0/1'],
      [() => admin.quotas.set({ user: 'alice' }, { producer_byte_rate: null }), '1/0/0'],
    ] as const) {
      await stage.done<unknown>(change())
      expect(held(stage)).toEqual([sizes, sizes, sizes])
    }
    // No change waited for the next regular heartbeat.
    expect(stage.nowMs - startMs).toBeLessThan(500)
    distant!.pause()
    await stage.done(admin.users.delete('alice'), 2_100)
    expect(held(stage)).toEqual(['0/0/0', '0/0/0', '1/0/0'])
  })

  it('SEC-38: snapshots, a topic made again, a new controller, a loss of all power -> everything stays', async () => {
    const { stage, admin } = await started({
      nodes: 3,
      settings: { 'metadata.log.max.record.bytes.between.snapshots': 1_024 },
    })
    const { nodes } = stage
    const listed = () =>
      stage.done(
        Promise.all([admin.users.list(), admin.acls.list(), admin.quotas.describe({ user: '<default>' })]),
      )
    await stage.done(admin.users.create(ALICE))
    await stage.done(admin.users.setPassword({ ...ALICE, mechanisms: ['SCRAM-SHA-512'], iterations: 5_000 }))
    await stage.done(admin.quotas.set({ user: '<default>', clientId: 'c' }, { request_percentage: 12.5 }))
    await stage.done(admin.quotas.set({ ip: '::1' }, { connection_creation_rate: 5 }))
    await stage.done(admin.createTopic({ name: 'orders' }))
    for (let batch = 0; batch < 5; batch++) {
      await stage.done(
        admin.acls.add(Array.from({ length: 201 }, (_, i) => ({ ...RULE, principal: `User:${batch}-${i}` }))),
      )
      await stage.pass(100)
    }
    const before = await listed()
    expect(before[0]).toEqual([
      { name: 'alice', credentials: [{ mechanism: 'SCRAM-SHA-512', iterations: 5_000 }] },
    ])
    expect(before[1]).toHaveLength(1_005)
    expect(before[2]).toEqual([
      { entity: { user: '<default>', clientId: 'c', ip: null }, values: { request_percentage: 12.5 } },
    ])
    await stage.done(admin.deleteTopic('orders'))
    await stage.done(admin.createTopic({ name: 'orders' }))
    const active = nodes.find(({ server }) => server!.controller!.isActive)!
    active.losePower()
    expect(await listed()).toEqual(before)
    for (const node of nodes) if (node !== active) node.losePower()
    await stage.start()
    expect(stage.events).toContain('metadata-snapshot-loaded')
    expect(held(stage)).toEqual(nodes.map(() => '1/1005/2'))
    expect(await listed()).toEqual(before)
  })

  it('a locked cluster: its only super user -> cannot delete itself, and gets the answer to its own new password', async () => {
    const { stage, admin } = await started({
      nodes: 3,
      settings: { login: 'required', authorizer: 'on', 'super.users': 'User:alice' },
    })
    const usersAs = (password: string) =>
      stage.newClient({ options: { auth: { user: 'alice', password } } }).admin.users
    await stage.done(admin.users.create(ALICE))
    const users = usersAs(ALICE.password)
    await expect(stage.done(users.delete('alice'))).rejects.toMatchObject({ code: 'POLICY_VIOLATION' })
    await stage.done(users.setPassword({ ...ALICE, password: 'new' }))
    expect(await stage.done(usersAs('new').list())).toHaveLength(1)
  })

  it('SEC-36: the metadata log as a client reads it -> the user without salts and keys', async () => {
    const { stage, admin } = await started({ nodes: 1 })
    await stage.done(admin.users.create(ALICE))
    const { entries } = await stage.done(admin.readMetadataLog())
    const { credentials } = decodeMetadataBatch(entries.at(-1)!).find(
      (record) => record.type === 'user-changed',
    )!
    expect(
      credentials.flatMap(({ salt, storedKey, serverKey }) => [
        salt.length,
        storedKey.length,
        serverKey.length,
      ]),
    ).toEqual([0, 0, 0, 0, 0, 0])
  })

  it('SEC-36: wrong calls -> an error with the cause, and never with the password', async () => {
    const { stage, admin } = await started({ nodes: 1 })
    await stage.done(admin.users.create(ALICE))
    for (const [call, code, cause] of [
      [() => admin.users.create(ALICE), 'DUPLICATE_RESOURCE', 'exists already'],
      [() => admin.users.delete('bob'), 'RESOURCE_NOT_FOUND', 'no user "bob"'],
      [() => admin.users.delete(ALICE as never), 'INVALID_ARGUMENT', 'must be text'],
      [() => admin.users.create([ALICE] as never), 'INVALID_ARGUMENT', 'name and password'],
      [
        () => admin.users.create({ ...ALICE, password: [ALICE.password] as never }),
        'INVALID_ARGUMENT',
        '"password"',
      ],
      [() => admin.acls.add({ ...RULE, name: undefined }), 'INVALID_ARGUMENT', 'name of the topic'],
      [() => admin.acls.remove({ principal: undefined }), 'INVALID_ARGUMENT', 'names nothing'],
      [
        () => admin.acls.remove({ resource: 'topic', topic: 'a' } as never),
        'INVALID_ARGUMENT',
        'no option "topic"',
      ],
      [() => admin.quotas.set({ user: 'a' }, { rate: 1 } as never), 'INVALID_ARGUMENT', 'producer_byte_rate'],
    ] as const) {
      const error = await stage.done<unknown>(call()).catch((thrown: unknown) => thrown)
      expect(error).toMatchObject({ code, message: expect.stringContaining(cause) })
      expect(String(error)).not.toContain(ALICE.password)
    }
  })
})
