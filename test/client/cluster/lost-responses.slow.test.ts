// The network fails after the cluster has applied a change. No method may then report an error without effect.

import { afterEach, describe, expect, it, vi } from 'vitest'
import { PolledCalls } from '../../../src/broker/feature/polled-calls.ts'
import { GroupCoordinator } from '../../../src/broker/groups/group-coordinator.ts'
import { Client } from '../../../src/client/client.ts'
import { DeadLetters } from '../../../src/client/dead-letters/dead-letters.ts'
import { GroupConsumer } from '../../../src/client/groups/group-consumer.ts'
import { Producer } from '../../../src/client/producer/producer.ts'
import { Job } from '../../../src/client/typed/jobs/job.ts'
import { Topic } from '../../../src/client/typed/topic.ts'
import { transferController } from '../../../src/formats/protocol/cluster-admin.ts'
import { APIS } from '../../../src/formats/protocol/wire/api-table.ts'
import { Connection } from '../../../src/io/net/connection.ts'
import { toVltavaError, VltavaError } from '../../../src/model/errors.ts'
import { startStage } from '../../support/stage.ts'
import { CHANGES } from '../admin/admin-methods.ts'
import { CHANGING_METHODS, type Scene, TIMEOUT_MS } from './changing-methods.ts'

/** Their effect is not what a method was called for, or no caller awaits them. */
const BACKGROUND_APIS = [
  ...['group-heartbeat', 'leave-group', 'queue-heartbeat', 'leave-queue'],
  ...['share-fetch', 'share-acknowledge', 'close-share-session'],
  ...['init-producer-id', 'init-transactions', 'prepare-timers'],
]

/** Only the commands and the console send it. test/broker/timers/cancellation.slow.test.ts loses its response. */
const TOOL_APIS = ['cancel-timer']

/** The methods outside `admin` that only read, wait, or start and stop a loop. */
const OTHER_METHODS = [
  ['client', Client, 'topic producer consumer read session work close'],
  ['producer', Producer, 'health writable flush close'],
  [
    'topic',
    Topic,
    'erasureStatus listTimers consume consumeBatches waitForGroup work records get table result resultKey job followJobs',
  ],
  [
    'consumer',
    GroupConsumer,
    'batches run ready assignment positions endOffsets seek pause resume tokenOf health close',
  ],
  ['job', Job, 'status result'],
  ['deadLetters', DeadLetters, 'topics describe list stream'],
] as const

interface Fault {
  readonly losesResponse: boolean
  readonly staysDown: boolean
}

const CLIENT_ID = 'unlucky'

afterEach(() => {
  vi.restoreAllMocks()
})

async function startCluster(): Promise<Pick<Scene, 'stage' | 'other'>> {
  const stage = await startStage({
    seed: 1,
    nodes: 4,
    voters: 3,
    settings: {
      'offsets.topic.num.partitions': 1,
      'transaction.state.log.num.partitions': 1,
      'timer.topic.num.partitions': 1,
      'remote.storage.url': 'memory://store',
    },
  })
  return { stage, other: stage.newClient() }
}

/** Makes a call with a new client, whose connections break when a broker has accepted a request of this API. */
async function callWithFault(
  { stage, other }: Pick<Scene, 'stage' | 'other'>,
  {
    api,
    nthRequest = 1,
    losesResponse,
    staysDown,
  }: Fault & { readonly api: string; readonly nthRequest?: number | undefined },
  call: (scene: Scene) => Promise<unknown>,
): Promise<{ readonly wasAccepted: boolean; readonly error: VltavaError | null }> {
  const { network, cluster } = stage
  const options = { clientId: CLIENT_ID, requestTimeoutMs: TIMEOUT_MS, connectTimeoutMs: 200 }
  const { client, name } = cluster.client({ options })
  const request = Reflect.get(Connection.prototype, 'request')
  const ofClient = new Set<Connection>()
  let accepted = 0
  vi.spyOn(Connection.prototype, 'request').mockImplementation(async function (
    this: Connection,
    sent,
    body,
    times,
  ) {
    if (sent.name === 'hello' && Reflect.get(body as object, 'clientId') === CLIENT_ID) ofClient.add(this)
    const response = await request.call(this, sent, body, times)
    if (sent.name !== api || !ofClient.has(this) || ++accepted !== nthRequest) return response
    for (const connection of ofClient) connection.close()
    if (staysDown) for (const node of cluster.nodes) network.blockOneWay(name, node.name)
    if (losesResponse) throw new VltavaError('CONNECTION_LOST')
    return response
  })
  const error = await stage.done(
    call({ client, admin: client.admin, other, stage }).then(() => null, toVltavaError),
  )
  vi.restoreAllMocks()
  network.heal()
  await stage.done(client.close())
  return { wasAccepted: accepted >= nthRequest, error }
}

describe('the table of changing methods', () => {
  it('a public method -> has a row, or is known to change nothing', () => {
    const others = OTHER_METHODS.flatMap(([prefix, { prototype }, known]) =>
      Object.entries(Object.getOwnPropertyDescriptors(prototype))
        .filter(
          ([name, { value }]) => value !== undefined && !['constructor', ...known.split(' ')].includes(name),
        )
        .map(([name]) => `${prefix}.${name}`),
    )
    const admin = Object.keys(CHANGES).map((name) => `admin.${name}`)
    expect(new Set(CHANGING_METHODS.map(([method]) => method))).toEqual(new Set([...admin, ...others]))
  })

  it('a changing API of clients -> has a row, or is sent in the background', () => {
    const changing = APIS.filter(({ caller, effect }) => caller !== 'peer' && effect === 'change')
    const covered = [...CHANGING_METHODS.map(([, api]) => api), ...BACKGROUND_APIS, ...TOOL_APIS]
    expect(new Set(covered)).toEqual(new Set(changing.map(({ name }) => name)))
  })
})

describe('a change that the cluster has applied', () => {
  it.each<[string, Fault]>([
    ['its response is lost, and the network returns', { losesResponse: true, staysDown: false }],
    ['its response is lost, and the network stays down', { losesResponse: true, staysDown: true }],
    ['the network goes down after its response', { losesResponse: false, staysDown: true }],
  ])('CHK-0: %s -> no method reports a definite error', async (_name, fault) => {
    const scene = await startCluster()
    for (const [method, api, call, nthRequest] of CHANGING_METHODS) {
      const { wasAccepted, error } = await callWithFault(scene, { api, nthRequest, ...fault }, call).catch(
        (cause: unknown) => {
          throw new Error(`${method} did not end`, { cause })
        },
      )
      const where = `${method}: ${error?.code} ${error?.message}`
      expect.soft(wasAccepted, where).toBe(true)
      if (error !== null || (fault.losesResponse && fault.staysDown))
        expect.soft(error?.definite, where).toBe(false)
      await scene.stage.pass(300)
    }
    expect([...scene.stage.failures, ...scene.stage.logged]).toEqual([])
  })
})

describe('a refusal after a change has begun', () => {
  it('an offset commit loses its response, and its retry is refused -> not definite', async () => {
    const scene = await startCluster()
    const { stage, other } = scene
    await stage.done(other.admin.createTopic({ name: 't' }))
    await stage.done(other.producer().send({ topic: 't', value: 'a' }))
    const fault = { api: 'commit-positions', losesResponse: true, staysDown: false }
    const { error } = await callWithFault(scene, fault, async ({ client }) => {
      const consumer = client.consumer({ group: 'c', topics: ['t'], from: 'beginning', autoCommit: false })
      for await (const _record of consumer) {
        vi.spyOn(GroupCoordinator.prototype, 'commit')
          .mockResolvedValueOnce([null])
          .mockRejectedValue(new VltavaError('GROUP_AUTHORIZATION_FAILED'))
        return await consumer.commit()
      }
    })
    expect(error).toMatchObject({ code: 'GROUP_AUTHORIZATION_FAILED', definite: false })
  })

  it('an offset commit is refused -> definite only if no partition can have been committed', async () => {
    const { stage, other } = await startCluster()
    await stage.done(other.admin.createTopic({ name: 't', partitions: 2 }))
    for (const partition of [0, 1])
      await stage.done(other.producer().send({ topic: 't', partition, value: 'a' }))
    const consumer = other.consumer({ group: 'c', topics: ['t'], from: 'beginning', autoCommit: false })
    await stage.done(consumer.ready())
    const commitAt = (...offsets: readonly number[]): Promise<VltavaError | null> => {
      for (const [partition, offset] of offsets.entries()) consumer.seek({ topic: 't', partition }, offset)
      return stage.done(consumer.commit().then(() => null, toVltavaError))
    }
    expect.soft(await commitAt(9, 9)).toMatchObject({ code: 'OFFSET_OUT_OF_RANGE', definite: true })
    expect.soft(await commitAt(9, 1)).toMatchObject({ code: 'OFFSET_OUT_OF_RANGE', definite: false })
    vi.spyOn(GroupCoordinator.prototype, 'commit').mockResolvedValue([])
    expect.soft(await commitAt(1, 0)).toMatchObject({ code: 'PROTOCOL_VIOLATION', definite: false })
  })

  it('a poll for a restore is refused -> definite only if it was the first, or the restore itself is refused', async () => {
    const { stage, other } = await startCluster()
    const poll = vi.spyOn(PolledCalls.prototype, 'poll')
    for (const [isFirst, code, definite] of [
      [true, 'CLUSTER_AUTHORIZATION_FAILED', true],
      [false, 'CLUSTER_AUTHORIZATION_FAILED', false],
      [false, 'RESTORE_REFUSED', true],
      [false, 'BACKUP_NOT_FOUND', true],
    ] as const) {
      if (!isFirst) poll.mockResolvedValueOnce(null)
      poll.mockRejectedValueOnce(new VltavaError(code))
      const error = await stage.done(other.admin.restores.start().catch(toVltavaError))
      expect.soft(error).toMatchObject({ code, definite })
    }
  })

  it('the controller stops during its transfer -> not definite', async () => {
    const { stage } = await startCluster()
    const { cluster } = stage
    // A transfer needs a target that has responded since the election.
    await stage.pass(2_000)
    const leaderId = cluster.node(1).server!.controller!.controllerId!
    const nodeId = leaderId === 1 ? 2 : 1
    const { peers } = cluster.node(4).server!.broker!
    cluster.node(nodeId).pause()
    const timeout = { timeoutMs: 5_000 }
    const result = peers
      .toBroker(leaderId, transferController, { nodeId, ...timeout }, timeout)
      .catch(toVltavaError)
    await stage.pass(50)
    await stage.done(cluster.node(leaderId).server!.controller!.stop())
    expect(await stage.done(result)).toMatchObject({
      message: expect.stringContaining('stopping'),
      definite: false,
    })
  })
})

describe('a call that has changed nothing', () => {
  it('a refusal, a lost lookup or a lost validation -> definite', async () => {
    const scene = await startCluster()
    await scene.stage.done(scene.other.admin.createTopic({ name: 't' }))
    const target = { topic: 't', timeoutMs: TIMEOUT_MS }
    const calls: readonly (readonly [string, string, (scene: Scene) => Promise<unknown>])[] = [
      ['none', 'TOPIC_ALREADY_EXISTS', ({ admin }) => admin.createTopic({ name: 't' })],
      [
        'none',
        'OFFSET_OUT_OF_RANGE',
        ({ admin }) => admin.deleteRecords({ ...target, partition: 0, before: 9 }),
      ],
      [
        'list-offsets',
        'CONNECTION_FAILED',
        ({ admin }) => admin.deleteRecords({ ...target, partition: 0, before: 'end' }),
      ],
      [
        'alter-configs',
        'BOOTSTRAP_UNREACHABLE',
        ({ admin }) => admin.alterConfigs({ ...target, set: { 'retention.ms': '-1' }, validateOnly: true }),
      ],
    ]
    for (const [api, code, call] of calls) {
      const { error } = await callWithFault(scene, { api, losesResponse: true, staysDown: true }, call)
      expect(error).toMatchObject({ code, definite: true })
    }
  })
})
