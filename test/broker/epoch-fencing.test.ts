// Which leader epochs the requests of clients are served in, and that a refused one leaves no trace.
import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { ConsumerFetch } from '../../src/broker/fetch/consumer-fetch.ts'
import { DeleteRecordsHandler } from '../../src/broker/requests/delete-records.ts'
import { ListOffsetsHandler } from '../../src/broker/requests/list-offsets.ts'
import { ProduceHandler } from '../../src/broker/requests/produce-handler.ts'
import { fromWireError, type WireError } from '../../src/formats/protocol/api.ts'
import type { Connection } from '../../src/io/net/connection.ts'
import { UNRESTRICTED } from '../../src/security/acl/permissions.ts'
import { NO_SESSION } from '../formats/protocol/no-session.ts'
import { batchOf, TOPIC_ID } from '../io/storage/fixtures.ts'
import { type HostedPartition, hostedPartition } from './hosted-partition.ts'
import { NO_TRANSACTIONS } from './no-transactions.ts'

interface Answer {
  readonly partitions: readonly { readonly error: WireError | null }[]
}

type Ask = (hosted: HostedPartition, currentLeaderEpoch: number) => Promise<Answer>

const target = (currentLeaderEpoch: number) => ({ topicId: TOPIC_ID, partition: 0, currentLeaderEpoch })

async function fetchFrom(hosted: HostedPartition, epoch: number, fromReplica: boolean): Promise<Answer> {
  const flow = new ConsumerFetch(hosted.context, hosted.budget)
  const reader = { onClose: () => () => {} } as unknown as Connection
  const partitions = [
    { ...target(epoch), fetchOffset: 0, maxBytes: 1_000, lastFetchedEpoch: -1, fromReplica },
  ]
  const request = { ...NO_SESSION, maxWaitMs: 0, minBytes: 1, maxBytes: 1_000, partitions }
  return (await flow.handle(request, UNRESTRICTED, reader)).body
}

/** The leader finds the log of its follower to be the beginning of its own. */
async function agree({ partition: { follower } }: HostedPartition): Promise<void> {
  const request = follower?.nextFetch() ?? null
  if (request === null) return
  await follower!.handleResponse(request, {
    kind: 'records',
    batches: [],
    highWatermark: 2,
    logStartOffset: 0,
  })
}

const REQUESTS: Readonly<Record<string, Ask>> = {
  async produce(hosted, epoch) {
    const flow = new ProduceHandler(hosted.context, { verifier: NO_TRANSACTIONS })
    const batch = batchOf({ text: 'new' })
    const partitions = [{ ...target(epoch), batchesBytes: batch.length, pipelined: false }]
    const answer = flow.handle(
      { transactionalId: null, acks: 1, timeoutMs: 1_000, partitions },
      batch,
      UNRESTRICTED,
      'User:ada',
    )
    // One of a newer epoch waits for metadata, in vain.
    hosted.clock.advance(1_000)
    return await answer
  },
  async fetch(hosted, epoch) {
    return await fetchFrom(hosted, epoch, false)
  },
  async 'fetch from a replica'(hosted, epoch) {
    await agree(hosted)
    return await fetchFrom(hosted, epoch, true)
  },
  async 'list offsets'(hosted, epoch) {
    const flow = new ListOffsetsHandler(hosted.context)
    return await flow.handle({ partitions: [{ ...target(epoch), spec: { type: 'earliest' } }] })
  },
  async 'delete records'(hosted, epoch) {
    const flow = new DeleteRecordsHandler(hosted.context)
    const answer = flow.handle({ timeoutMs: 1, partitions: [{ ...target(epoch), beforeOffset: 0 }] })
    // One that is let in waits for the follower, in vain.
    await setImmediate()
    hosted.clock.advance(1)
    return await answer
  },
}

const EPOCHS: Readonly<Record<string, number>> = { older: 2, 'the same': 3, newer: 4, absent: -1 }

const SERVED = {
  older: 'FENCED_LEADER_EPOCH',
  'the same': null,
  newer: 'UNKNOWN_LEADER_EPOCH',
  absent: null,
} as const

/** In epoch 3. A follower serves no client, in whatever epoch it asks, but one that asks a replica. */
const EXPECTED: Readonly<Record<'leader' | 'follower', Readonly<Record<string, string | null>>>> = {
  leader: SERVED,
  follower: {
    older: 'NOT_LEADER_OR_FOLLOWER',
    'the same': 'NOT_LEADER_OR_FOLLOWER',
    newer: 'NOT_LEADER_OR_FOLLOWER',
    absent: 'NOT_LEADER_OR_FOLLOWER',
  },
}

const expectedOf = (request: string, role: 'leader' | 'follower'): Readonly<Record<string, string | null>> =>
  request === 'fetch from a replica' ? SERVED : EXPECTED[role]

/** All that a request could change. */
const stateOf = ({ partition: { log, highWatermark, leader } }: HostedPartition) => ({
  logStartOffset: log.logStartOffset,
  logEndOffset: log.logEndOffset,
  flushedOffset: log.flushedOffset,
  epochs: log.epochs.entries,
  highWatermark,
  replicas: leader?.stateMachine.describeReplicas(),
  isr: leader?.stateMachine.isr,
})

describe('REP-14: the leader epoch of a request', () => {
  const table = Object.keys(REQUESTS).flatMap((request) =>
    (['leader', 'follower'] as const).flatMap((role) =>
      Object.keys(EPOCHS).map((epoch) => ({
        request,
        role,
        epoch,
        expected: expectedOf(request, role)[epoch]!,
      })),
    ),
  )

  it.each(table)(
    'REP-14: $request, epoch $epoch, $role -> $expected',
    async ({ request, role, epoch, expected }) => {
      const hosted = await hostedPartition(role === 'leader' ? 1 : 2)
      const before = stateOf(hosted)
      const { partitions } = await REQUESTS[request]!(hosted, EPOCHS[epoch]!)
      const { error } = partitions[0]!
      const code = error === null ? null : fromWireError(error).code
      expect(code).toBe(request === 'delete records' ? (expected ?? 'REQUEST_TIMED_OUT') : expected)
      if (expected !== null) expect(stateOf(hosted)).toEqual(before)
    },
  )
})
