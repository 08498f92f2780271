import { expect, it, onTestFinished } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { errorOf } from '../../support/promises.ts'
import { refund, textTopic, valuesOf } from '../shop.ts'

it('ACLs: a worker lacks one for its id prefix or its output -> it stops; it has both -> it commits', async () => {
  const settings = {
    login: 'required',
    authorizer: 'on',
    'offsets.topic.num.partitions': 1,
    'transaction.state.log.num.partitions': 1,
  }
  const cluster = await startCluster({ brokers: 1, settings })
  onTestFinished(() => cluster.stop())
  const root = cluster.client()
  const [principal, password] = ['User:billing', 'a long password']
  for (const name of ['orders', 'refunds']) await root.admin.createTopic({ name })
  await textTopic(root, 'orders').send('a')
  await root.admin.users.create({ name: 'billing', password })
  await root.admin.acls.add([
    { principal, operation: 'read', resource: 'topic', name: '*' },
    { principal, operation: 'read', resource: 'group', name: 'billing' },
    { principal, operation: 'write', resource: 'transactional-id', name: 'billing.', pattern: 'prefixed' },
  ])
  const committed = deferred<void>()
  const start = (transactionalIdPrefix?: string) => {
    const client = cluster.client({ auth: { user: 'billing', password }, transactionalIdPrefix, log: null })
    return textTopic(client, 'orders').consume('billing', ({ value, tx }) => tx.send(refund(value)), {
      from: 'beginning',
      exactlyOnce: true,
      consumer: { onCommitted: ([position]) => position!.offset === 1 && committed.resolve() },
    })
  }
  expect(await errorOf(start().done)).toMatchObject({
    code: 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
    message: expect.stringContaining('transactionalIdPrefix'),
  })
  expect((await errorOf(start('billing.').done))?.code).toBe('TOPIC_AUTHORIZATION_FAILED')
  await root.admin.acls.add([{ principal, operation: 'write', resource: 'topic', name: 'refunds' }])
  await Promise.race([start('billing.').done, committed.promise])
  expect(await valuesOf(root)).toEqual(['a'])
})
