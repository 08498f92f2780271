import { expect, it, onTestFinished } from 'vitest'
import type { NewAcl } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { errorOf } from '../../support/promises.ts'
import { holdTransaction, withLostMarkers } from './held-transaction.ts'

it('admin.transactions: ACLs hide ids and topics -> left out before the limit, and never taken for hanging', async () => {
  const cluster = await startCluster({
    brokers: 1,
    settings: {
      login: 'required',
      authorizer: 'on',
      'offsets.topic.num.partitions': 1,
      'transaction.state.log.num.partitions': 1,
    },
  })
  onTestFinished(() => cluster.stop())
  const root = cluster.client()
  const password = 'a long password'
  await root.admin.users.create({ name: 'ada', password })
  const allow = (operation: string, resource: string, name?: string) =>
    root.admin.acls.add([{ principal: 'User:ada', operation, resource, name } as NewAcl])
  const records = ['seen', 'secret'].map((topic) => ({ topic, value: 'v' }))
  for (const { topic: name } of records) await root.admin.createTopic({ name })
  for (const resource of ['topic', 'group', 'transactional-id']) await allow('describe', resource, 'seen')
  const commits = [
    await holdTransaction(root, 'hidden', records),
    await holdTransaction(root, 'seen', records),
  ]
  await withLostMarkers(cluster.server(1).broker!, await holdTransaction(root, 'lost', records))
  await root.admin.groups.reset({ group: 'seen', topics: ['seen'], to: 'beginning' })
  const { transactions, groups } = cluster.client({ auth: { user: 'ada', password }, log: null }).admin
  const codeOf = async (call: Promise<unknown>) => (await errorOf(call))?.code
  const abortAt = (firstOffset: number) =>
    transactions.abortHanging({ topic: 'seen', partition: 0, firstOffset })

  for (const all of [false, true])
    expect(await transactions.list({ all, limit: 1 })).toMatchObject({
      transactions: [{ transactionalId: 'seen' }],
      hasMore: false,
    })
  expect(await transactions.describe('seen')).toMatchObject({
    partitions: [{ topic: 'seen' }],
    mayAbort: false,
  })
  expect((await groups.describe('seen')).partitions).toMatchObject([{ blockedBy: { transactionalId: null } }])
  expect((await transactions.listHanging()).transactions).toMatchObject([{ topic: 'seen', firstOffset: 2 }])
  expect(await codeOf(transactions.describe('hidden'))).toBe('TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
  expect(await codeOf(transactions.abort('seen'))).toBe('TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
  expect(await codeOf(abortAt(2))).toBe('CLUSTER_AUTHORIZATION_FAILED')

  await allow('write', 'transactional-id', 'seen')
  await allow('alter', 'cluster')
  expect([await codeOf(abortAt(0)), await abortAt(2), await transactions.abort('seen')]).toEqual([
    'INVALID_TXN_STATE',
    true,
    true,
  ])
  expect(await Promise.all(commits.map((commit) => commit()))).toEqual(['committed', 'TRANSACTION_ABORTED'])
})
