import { describe, expect, it } from 'vitest'
import { FetchSessionIds } from '../../../src/client/cluster/client-context.ts'
import { FetchSessionHandler, setSilenceTimer } from '../../../src/client/consumer/fetch-session-handler.ts'
import { PartitionState } from '../../../src/client/consumer/subscription-state.ts'
import type { Connection } from '../../../src/io/net/connection.ts'
import { FETCH_SESSIONS_PER_CONNECTION_MAX } from '../../../src/model/limits.ts'
import { TestClock } from '../test-clock.ts'

const TOPIC = 'AAAAAAAAAAAAAAAAAAAAAA'
const target = (partition: number) => ({ topicId: TOPIC, partition })

function sessionOf(id: number | null = 1) {
  const sent: unknown[] = []
  const connection = { isOpen: true, notify: (_api: unknown, body: unknown) => sent.push(body) }
  const session = new FetchSessionHandler(1, connection as unknown as Connection, id)
  return { session, sent }
}

function ask(session: FetchSessionHandler, state: PartitionState): void {
  const request = { brokerId: 1, leaderEpoch: 5, fromReplica: false }
  state.fetch.beginRequest(request)
  session.add({ state, request }, TOPIC, 2_000)
}

/** Partitions 0 and 1 are watched by the leader, which has confirmed the session. */
function watching() {
  const made = sessionOf()
  const states = [0, 1].map((partition) => new PartitionState(partition, { offset: 7, leaderEpoch: 3 }))
  for (const state of states) ask(made.session, state)
  made.session.handleResponse(made.session.nextRequest(), { sessionId: 1, about: [], needsNewOffset: [] })
  return { ...made, states }
}

const partitionsOf = (request: ReturnType<FetchSessionHandler['nextRequest']>): readonly number[] =>
  request.updates.map(({ fetchState: statement }) => statement.body.partition)

describe('FetchSessionHandler', () => {
  it('the request for a partition: offsets, epochs and bounds', () => {
    const { session } = sessionOf()
    ask(session, new PartitionState(0, { offset: 7, leaderEpoch: 3 }))
    expect(session.nextRequest().updates.map(({ fetchState: statement }) => statement.body)).toEqual([
      {
        ...target(0),
        currentLeaderEpoch: 5,
        fetchOffset: 7,
        maxBytes: 2_000,
        lastFetchedEpoch: 3,
        fromReplica: false,
      },
    ])
  })

  it('idle partitions: asked for once', () => {
    const { session } = watching()
    expect(session.hasPartitions).toBe(true)
    expect(partitionsOf(session.nextRequest())).toEqual([])
  })

  it('a partition got records: asked for again, or forgotten where the consumer wants no more of it now', () => {
    const { session, states } = watching()
    const served = { sessionId: 1, about: [target(1)], needsNewOffset: [true] }
    const answered = session.handleResponse(session.nextRequest(), served)
    expect(answered![0]!.fetchState.state).toBe(states[1])
    ask(session, states[1]!)
    const next = session.nextRequest()
    expect([partitionsOf(next), next.forgotten]).toEqual([[1], []])
    session.handleResponse(next, served)
    states[1]!.fetch.endRequest()
    const later = session.nextRequest()
    expect([partitionsOf(later), later.forgotten]).toEqual([[], [target(1)]])
    ask(session, states[1]!)
    expect(partitionsOf(session.nextRequest())).toEqual([1])
  })

  it('a seek or another leader made a question void: the leader is told that the consumer no longer wants it', () => {
    const { session, states } = watching()
    states[0]!.fetch.endRequest()
    expect(session.nextRequest().forgotten).toEqual([target(0)])
  })

  it('a seek, and it is wanted from there: stated anew, and what comes for the old place is dropped', () => {
    const { session, states } = watching()
    const before = session.nextRequest()
    states[0]!.position.moveTo({ offset: 2, leaderEpoch: 1 })
    ask(session, states[0]!)
    const next = session.nextRequest()
    expect(next.updates.map(({ fetchState: statement }) => statement.body.fetchOffset)).toEqual([2])
    expect(next.forgotten).toEqual([])
    expect(
      session.handleResponse(before, { sessionId: 1, about: [target(0)], needsNewOffset: [true] }),
    ).toEqual([null])
  })

  it('paused: not watched any more, and it can be asked for again', () => {
    const { session, states } = watching()
    states[1]!.isPaused = true
    expect(session.nextRequest().forgotten).toEqual([target(1)])
    expect(states[1]!.fetch.inFlightRequest).toBeNull()
  })

  it('a request fails: the partitions that the leader watched get no answer', () => {
    const { session, states } = watching()
    expect(session.handleFailure(session.nextRequest()).map(({ state }) => state)).toEqual(states)
    expect(session.hasPartitions).toBe(false)
  })

  it.each([1, null])('session %s: a void fetch that fails late leaves the newer request alone', (id) => {
    const { session } = sessionOf(id)
    const state = new PartitionState(0, 7)
    const [first, late] = [0, 1].map(() => {
      ask(session, state)
      return session.nextRequest()
    })
    session.handleFailure(first!)
    ask(session, state)
    const newest = session.nextRequest()
    expect(session.handleFailure(late!)).toEqual([])
    expect(
      session.handleFailure(newest).map(({ request }) => request === state.fetch.inFlightRequest),
    ).toEqual([true])
  })

  it('a topic is listed until its last partition leaves the session', () => {
    const { session, states } = watching()
    ask(session, states[0]!)
    const listed = states.map((state) => {
      state.fetch.endRequest()
      session.nextRequest()
      return session.topicIds()
    })
    expect(listed).toEqual([[TOPIC], []])
  })

  it('without a number: no session, each fetch is about all', () => {
    const { session } = sessionOf(null)
    ask(session, new PartitionState(0, 7))
    const request = session.nextRequest()
    expect([request.session, partitionsOf(request)]).toEqual([null, [0]])
  })

  it('end: an open session is replaced by one without partitions', () => {
    const open = watching()
    open.session.closeSession()
    expect(open.sent).toMatchObject([{ partitions: [], session: { id: 1, epoch: 0 }, maxWaitMs: 0 }])
    const never = sessionOf()
    never.session.closeSession()
    expect(never.sent).toEqual([])
  })
})

describe('FetchSessionIds', () => {
  it('numbers from 1, none twice, none beyond what a connection takes; one that was given back is taken again', () => {
    const ids = new FetchSessionIds()
    const taken = Array.from({ length: FETCH_SESSIONS_PER_CONNECTION_MAX }, () => ids.acquire())
    expect(taken).toEqual(Array.from({ length: FETCH_SESSIONS_PER_CONNECTION_MAX }, (_, i) => i + 1))
    expect(ids.acquire()).toBeNull()
    ids.release(3)
    ids.release(null)
    expect([ids.acquire(), ids.acquire()]).toEqual([3, null])
  })
})

describe('setSilenceTimer', () => {
  it('data arrives -> the timeout restarts; a few bytes of pongs do not count; a cancel also ends a restarted timer', async () => {
    const clock = new TestClock()
    const liveness = { receivedBytes: 0 }
    const options = { connection: { liveness } as unknown as Connection, timeoutMs: 1_000 }
    const fired: string[] = []
    setSilenceTimer(clock, options, () => fired.push('kept'))
    const cancelled = setSilenceTimer(clock, options, () => fired.push('cancelled'))
    liveness.receivedBytes += 100_000
    await clock.run(1_500)
    expect(fired).toEqual([])
    cancelled.cancel()
    liveness.receivedBytes += 10
    await clock.run(1_000)
    expect(fired).toEqual(['kept'])
  })
})
