// Every public method that changes something, with arguments that the cluster accepts. The rows run in order on one cluster, and
// build on what the earlier ones have changed.

import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { Client, Topic } from '../../../src/index.ts'
import { waitingOn } from '../../support/cluster-wait.ts'
import type { Stage } from '../../support/stage.ts'
import { OUTDATED_PLAN } from '../admin/admin-methods.ts'
import { holdTransaction, withLostMarkers } from '../admin/held-transaction.ts'
import { BILLING, DLQ, letter, RETRY, sendAll } from '../dead-letters/letters.ts'

export interface Scene {
  /** The client that loses a response. */
  readonly client: Client
  readonly admin: Client['admin']
  /** A client with a healthy network, to prepare the change. */
  readonly other: Client
  readonly stage: Stage
}

type Row = readonly [
  method: string,
  api: string,
  call: (scene: Scene) => Promise<unknown>,
  nthRequest?: number,
]

export const TIMEOUT_MS = 1_000
/** The first commit of a replay moves no letter. */
const LETTERS_COMMIT = 2
const timeout = { timeoutMs: TIMEOUT_MS }
const producer = { deliveryTimeoutMs: TIMEOUT_MS, requestTimeoutMs: TIMEOUT_MS / 2 }
const topicOf = (client: Client, name: string): Topic<string> =>
  client.topic(name, { value: text(), producer: client.producer(producer) })
const record = { topic: 't', partition: 0, value: 'v' }
const user = {
  name: 'ada',
  password: 'a long password',
  mechanisms: ['SCRAM-SHA-256'],
  iterations: 4_096,
  ...timeout,
} as const
const acl = { principal: 'User:ada', operation: 'read', resource: 'topic', name: 't' } as const

export const CHANGING_METHODS: readonly Row[] = [
  ['admin.createTopic', 'create-topic', ({ admin }) => admin.createTopic({ name: 't', ...timeout })],
  [
    'admin.alterReplicationFactor',
    'alter-replication-factor',
    ({ admin }) => admin.alterReplicationFactor({ topic: 't', replicationFactor: 'default', ...timeout }),
  ],
  ['admin.createPartitions', 'create-partitions', ({ admin }) => admin.createPartitions('t', 2, timeout)],
  [
    'admin.alterConfigs',
    'alter-configs',
    ({ admin }) => admin.alterConfigs({ topic: 't', set: { 'retention.ms': '-1' }, ...timeout }),
  ],
  [
    'topic.create',
    'create-topic',
    ({ client }) => topicOf(client, 'old').create({ timeout: `${TIMEOUT_MS}ms` }),
  ],
  ['admin.deleteTopic', 'delete-topic', ({ admin }) => admin.deleteTopic('old', timeout)],
  [
    'admin.demoteReplica',
    'change-replica-role',
    async ({ admin }) => admin.demoteReplica(await lastReplica(admin)),
  ],
  [
    'admin.promoteReplica',
    'change-replica-role',
    async ({ admin }) => admin.promoteReplica(await lastReplica(admin)),
  ],
  [
    'admin.electLeaders',
    'elect-leaders',
    async ({ admin }) => {
      const election = { kind: 'replica', replica: (await lastReplica(admin)).broker } as const
      throwFirstError(await admin.electLeaders({ topic: 't', partitions: [0], election, ...timeout }))
    },
  ],
  [
    'admin.electUncleanLeaders',
    'elect-unclean-leaders',
    ({ admin }) => admin.electUncleanLeaders([OUTDATED_PLAN], timeout),
  ],
  ['admin.cluster.balance', 'elect-leaders', ({ admin }) => admin.cluster.balance(timeout)],
  ['admin.users.create', 'alter-user', ({ admin }) => admin.users.create(user)],
  ['admin.users.setPassword', 'alter-user', ({ admin }) => admin.users.setPassword(user)],
  ['admin.users.delete', 'alter-user', ({ admin }) => admin.users.delete('ada', timeout)],
  ['admin.acls.add', 'create-acls', ({ admin }) => admin.acls.add(acl, timeout)],
  ['admin.acls.remove', 'delete-acls', ({ admin }) => admin.acls.remove(acl, timeout)],
  [
    'admin.quotas.set',
    'alter-quotas',
    ({ admin }) => admin.quotas.set({ user: 'ada' }, { producer_byte_rate: 1_000_000 }, timeout),
  ],
  [
    'admin.brokers.alterConfigs',
    'alter-configs',
    ({ admin }) =>
      admin.brokers.alterConfigs({
        broker: null,
        set: { 'leader.replication.throttled.rate': '9999999' },
        ...timeout,
      }),
  ],
  ['admin.brokers.cordon', 'cordon-broker', ({ admin }) => admin.brokers.cordon({ broker: 4, ...timeout })],
  [
    'admin.brokers.uncordon',
    'cordon-broker',
    ({ admin }) => admin.brokers.uncordon({ broker: 4, ...timeout }),
  ],
  [
    'admin.reassignPartitions',
    'alter-partition-reassignments',
    async ({ admin }) =>
      throwFirstError(
        await admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [1, 2, 4] }], timeout),
      ),
  ],
  ['admin.brokers.drain', 'cordon-broker', ({ admin }) => admin.brokers.drain({ broker: 4, ...timeout })],
  [
    'admin.reassignPartitions',
    'alter-partition-reassignments',
    // The retry of a cancellation is refused in the result.
    async ({ admin, other, stage }) => {
      await other.admin.brokers.drain({ broker: 4 })
      await pollInVirtualTime(stage, async () => (await other.admin.listReassignments()).length === 0)
      await other.admin.brokers.uncordon({ broker: 4 })
      stage.nodes[3]!.kill()
      throwFirstError(
        await other.admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [1, 2, 4] }]),
      )
      throwFirstError(await admin.reassignPartitions([{ topic: 't', partition: 0, replicas: null }], timeout))
    },
  ],
  [
    'admin.brokers.unregister',
    'unregister-broker',
    async ({ admin, other, stage }) => {
      await pollInVirtualTime(stage, async () => (await other.admin.brokers.list())[3]!.isFenced)
      await admin.brokers.unregister({ broker: 4, ...timeout })
    },
  ],
  [
    'admin.quorum.transferController',
    'transfer-controller',
    async ({ admin }) => {
      const { leaderId } = await admin.quorum.describe()
      await admin.quorum.transferController({ nodeId: leaderId === 1 ? 2 : 1, ...timeout })
    },
  ],
  [
    'admin.quorum.removeVoter',
    'remove-voter',
    ({ admin }) => admin.quorum.removeVoter({ nodeId: 3, ...timeout }),
  ],
  ['admin.cluster.finalize', 'finalize-upgrade', ({ admin }) => admin.cluster.finalize(timeout)],
  ['admin.quorum.addVoter', 'add-voter', ({ admin }) => admin.quorum.addVoter({ nodeId: 3, ...timeout })],
  ['producer.send', 'produce', ({ client }) => client.producer(producer).send(record)],
  [
    'producer.enqueue',
    'produce',
    ({ client }) =>
      new Promise((resolve, reject) => {
        client.producer(producer).enqueue(record, (error) => (error === null ? resolve(null) : reject(error)))
      }),
  ],
  ['topic.send', 'produce', ({ client }) => topicOf(client, 't').send('v')],
  ['topic.sendAll', 'produce', ({ client }) => topicOf(client, 't').sendAll([{ value: 'v' }])],
  ['admin.backups.create', 'create-backup', ({ admin }) => admin.backups.create(timeout)],
  ['admin.backups.checkStore', 'check-store', ({ admin }) => admin.backups.checkStore(timeout)],
  ['admin.backups.start', 'create-backup', ({ admin }) => admin.backups.start(timeout)],
  [
    'admin.restores.start',
    'start-restore',
    ({ admin }) => admin.restores.start({ topic: 't', as: 'copy', ...timeout }),
  ],
  ['admin.restores.download', 'download-history', ({ admin }) => admin.restores.download('t', timeout)],
  ['admin.restores.keepInPlace', 'download-history', ({ admin }) => admin.restores.keepInPlace('t', timeout)],
  [
    'admin.restores.cancel',
    'cancel-restore',
    async ({ admin, other }) => {
      await other.admin.deleteTopic('copy')
      await admin.restores.cancel((await admin.restores.list())[0]!.restoreId, timeout)
    },
  ],
  ['admin.store.takeOver', 'take-over-store', ({ admin }) => admin.store.takeOver(timeout)],
  [
    'admin.backups.delete',
    'delete-backup',
    async ({ admin }) => admin.backups.delete((await admin.backups.list())[0]!.backupId, timeout),
  ],
  [
    'admin.groups.alterConfigs',
    'alter-configs',
    ({ admin }) =>
      admin.groups.alterConfigs({ group: 'g', set: { 'consumer.session.timeout.ms': '50s' }, ...timeout }),
  ],
  [
    'admin.groups.reset',
    'commit-positions',
    ({ admin }) => admin.groups.reset({ group: 'g', to: 'end', topics: ['t'], ...timeout }),
  ],
  ['admin.groups.delete', 'delete-group', ({ admin }) => admin.groups.delete('g', timeout)],
  [
    'admin.queues.reset',
    'reset-queue',
    ({ admin }) => admin.queues.reset({ queue: 'q', to: 'end', topics: ['t'], ...timeout }),
  ],
  ['admin.queues.retry', 'retry-queue-jobs', ({ admin }) => admin.queues.retry('q', timeout)],
  [
    'job.cancel',
    'cancel-queue-jobs',
    async ({ client, other }) =>
      topicOf(client, 't')
        .job({ queue: 'q', receipt: await other.producer().send(record) })
        .cancel({ timeout: TIMEOUT_MS }),
  ],
  [
    'job.cancel',
    'cancel-delayed-job',
    async ({ client, other }) => {
      await topicOf(other, 'jobs').create({ keyIndex: true })
      const receipt = await topicOf(other, 'jobs').send('v', { id: 'a', delay: '1h' })
      return await topicOf(client, 'jobs').job({ queue: 'q', receipt }).cancel({ timeout: TIMEOUT_MS })
    },
  ],
  ['admin.queues.purge', 'cancel-queue-jobs', ({ admin }) => admin.queues.purge('q', timeout)],
  ['admin.queues.pause', 'alter-configs', ({ admin }) => admin.queues.pause('q', timeout)],
  ['admin.queues.resume', 'alter-configs', ({ admin }) => admin.queues.resume('q', timeout)],
  ['admin.queues.pin', 'alter-configs', ({ admin }) => admin.queues.pin('q', timeout)],
  ['admin.queues.unpin', 'alter-configs', ({ admin }) => admin.queues.unpin('q', timeout)],
  ['admin.queues.delete', 'delete-queue', ({ admin }) => admin.queues.delete('q', timeout)],
  [
    'consumer.commit',
    'commit-positions',
    async ({ client }) => {
      const consumer = client.consumer({
        group: 'c',
        topics: ['t'],
        from: 'beginning',
        autoCommit: false,
        requestTimeoutMs: TIMEOUT_MS,
      })
      for await (const _record of consumer) return await consumer.commit()
    },
  ],
  [
    'admin.deleteRecords',
    'delete-records',
    ({ admin }) => admin.deleteRecords({ topic: 't', partition: 0, before: 'end', ...timeout }),
  ],
  [
    'admin.acceptRecordLoss',
    'accept-record-loss',
    async ({ admin }) =>
      admin.acceptRecordLoss(await admin.planRecordLoss({ topic: 't', partition: 0 }), timeout),
  ],
  ['client.transaction', 'end-transaction', ({ client }) => client.transaction((tx) => tx.send(record))],
  [
    'admin.transactions.abort',
    'abort-transaction',
    async ({ admin, other }) => {
      await holdTransaction(other, 'open', [record])
      await admin.transactions.abort('open', timeout)
    },
  ],
  [
    'admin.transactions.abortHanging',
    'abort-transaction',
    async ({ admin, other, stage }) => {
      const commit = await holdTransaction(other, 'hanging', [record])
      const { leader, lastStableOffset } = (await admin.describeTopic('t')).partitions[0]!
      await withLostMarkers(stage.nodes[leader! - 1]!.server!.broker!, async () => {
        await commit()
        await pollInVirtualTime(
          stage,
          async () => (await admin.transactions.list()).transactions.length === 0,
        )
      })
      await admin.transactions.abortHanging(
        { topic: 't', partition: 0, firstOffset: lastStableOffset! },
        timeout,
      )
    },
  ],
  [
    'deadLetters.replay',
    'end-transaction',
    async ({ client, other }) => {
      for (const name of [DLQ, RETRY]) await other.admin.createTopic({ name })
      await sendAll(other, [letter('a'), letter('b')])
      await client.deadLetters.replay({ ...BILLING, limit: 1 })
    },
    LETTERS_COMMIT,
  ],
  [
    'deadLetters.skip',
    'end-transaction',
    ({ client }) => client.deadLetters.skip({ ...BILLING, limit: 1 }),
    LETTERS_COMMIT,
  ],
  [
    'producer.cancelTimer',
    'produce',
    ({ client }) => client.producer(producer).cancelTimer({ topic: 't', timerId: 'a' }),
  ],
  [
    'topic.append',
    'append',
    async ({ client, other }) => {
      await other.admin.createTopic({ name: 'indexed', keyIndex: true })
      await topicOf(client, 'indexed').append('k', ['v'], { ifVersion: null, timeout: `${TIMEOUT_MS}ms` })
    },
  ],
  [
    'topic.update',
    'append',
    ({ client }) => topicOf(client, 'indexed').update('k', () => 'w', { timeout: `${TIMEOUT_MS}ms` }),
  ],
  [
    'topic.erase',
    'erase-keys',
    ({ client }) => topicOf(client, 'indexed').erase('k', { timeout: `${TIMEOUT_MS}ms` }),
  ],
  ['topic.cancelTimer', 'produce', ({ client }) => topicOf(client, 't').cancelTimer('a')],
  ['topic.schedule', 'produce', ({ client }) => topicOf(client, 't').schedule('a', 'v', { every: '1d' })],
  ['admin.standbys.add', 'change-standby', ({ admin }) => admin.standbys.add({ nodeId: 4, ...timeout })],
  [
    'admin.standbys.remove',
    'change-standby',
    ({ admin }) => admin.standbys.remove({ nodeId: 4, ...timeout }),
  ],
  [
    'admin.cluster.moveTo',
    'move-cluster',
    ({ admin }) => admin.cluster.moveTo({ nodeIds: [1, 2, 3], ...timeout }),
  ],
  [
    'admin.standbys.promote',
    'change-standby',
    async ({ admin, other, stage }) => {
      await other.admin.standbys.add({ nodeId: 4 })
      stage.node(4).wipeDisk()
      stage.node(4).start()
      await pollInVirtualTime(stage, async () => (await other.admin.standbys.list())[0]!.state === 'running')
      await admin.standbys.promote({ nodeId: 4, ...timeout })
    },
  ],
]

async function lastReplica(admin: Scene['admin']): Promise<Parameters<Scene['admin']['demoteReplica']>[0]> {
  const { replicas } = (await admin.describeTopic('t')).partitions[0]!
  return { topic: 't', partition: 0, broker: replicas.at(-1)!, ...timeout }
}

function pollInVirtualTime({ cluster }: Stage, holds: () => Promise<boolean>): Promise<void> {
  return waitingOn(() => cluster.clients[0]!, { pollMs: 100 })(String(holds), holds)
}

function throwFirstError(results: readonly { readonly error: Error | null }[]): void {
  for (const { error } of results) if (error !== null) throw error
}
