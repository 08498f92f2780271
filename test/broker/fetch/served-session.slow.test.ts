// Both ends of a fetch session against a leader and a follower that are as simple as can be: whatever happens in between, and
// wherever the connection breaks, the follower ends up with what the leader has.
import fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import { silentLog } from '../../../src/base/log.ts'
import {
  dataResult,
  errorResult,
  type FetchRequest,
  type PartitionData,
  type PartitionResponse,
  toPartitionResponse,
  ZERO_REPLICA_BOUNDS,
} from '../../../src/broker/fetch/fetch-data.ts'
import { FetchHandler, type FetchStrategy } from '../../../src/broker/fetch/fetch-handler.ts'
import { BrokerFetchSession } from '../../../src/broker/fetch/fetch-sessions.ts'
import { ResponseMemoryBudget } from '../../../src/broker/fetch/response-memory-budget.ts'
import { ParkedFetches } from '../../../src/broker/partition/delayed-requests.ts'
import { wireError } from '../../../src/formats/protocol/api.ts'
import {
  FetchSessionReader,
  needsNewFetchOffset,
  type SessionRequest,
} from '../../../src/formats/protocol/fetch-session-reader.ts'
import type { Connection } from '../../../src/io/net/connection.ts'
import { partitionKey } from '../../../src/model/ids.ts'
import { FETCH_SESSION_REQUESTS_MAX, FETCH_SESSIONS_PER_CONNECTION_MAX } from '../../../src/model/limits.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { testContext } from '../test-context.ts'

const TOPIC = 'AAAAAAAAAAAAAAAAAAAAAA'
const PARTITIONS = 4
const MAX_WAIT_MS = 500

interface Position {
  readonly topicId: string
  readonly partition: number
  readonly offset: number
  readonly epoch: number
}

interface Led {
  readonly moves: ParkedFetches
  epoch: number
  end: number
  highWatermark: number
  start: number
  /** Stands for the leader role. */
  role: object
}

interface Stated {
  readonly maxBytes: number
  readonly position: Position
  readonly led: Led
  readonly role: object
}

type Request = Omit<FetchRequest, 'partitions'> & { readonly partitions: readonly Position[] }

/** The leader: record n of a log is the byte n. */
class Leader {
  readonly clock = new ManualClock()
  readonly partitions = Array.from({ length: PARTITIONS }, newLed)
  readonly handler = new FetchHandler(
    testContext({ environment: { clock: this.clock } }),
    new ResponseMemoryBudget({ clock: this.clock, log: silentLog }, 256 * 1024 * 1024),
    this.#strategy(),
    2 ** 20,
  )
  readonly sessions = this.handler.sessions
  /** Reads that wait for the disk. */
  readonly cold: (() => void)[] = []
  isCold = false
  allowsLateHighWatermarks = false
  maxBytes = 100
  noted: { readonly partition: number; readonly highWatermark: number }[] = []
  heard: number[] = []
  reads = 0

  fetch(connection: Connection, request: SessionRequest<Position>) {
    const { session, forgotten } = request
    const partitions = request.updates.map(({ fetchState: statement }) => statement)
    const { maxBytes } = this
    const bounds = { maxWaitMs: MAX_WAIT_MS, minBytes: 1, maxBytes }
    const { allowsLateHighWatermarks } = this
    return this.handler.handle(
      { ...bounds, partitions, session, forgotten, allowsLateHighWatermarks },
      connection,
    )
  }

  move(partition: number, change: (led: Led) => void, isHighWatermarkOnly = false): void {
    const led = this.partitions[partition]!
    change(led)
    led.moves.wakeAll(isHighWatermarkOnly)
  }

  #strategy(): FetchStrategy<Request, Stated> {
    return {
      fetcher: 'follower',
      addPartitions: (request, added) => {
        for (const position of request.partitions) {
          const led = this.partitions[position.partition]!
          added.add(position, { position, led, role: led.role, maxBytes: 10 }, led.role, [led.moves])
        }
        for (const { target } of added.takeChangedNotInRequest()) this.heard.push(target.partition)
      },
      isCaughtUp: () => false,
      read: (stated, { maxBytes }) => {
        this.reads++
        if (!this.isCold) return this.#read(stated, maxBytes)
        return new Promise<void>((resolve) => this.cold.push(resolve)).then(() =>
          this.#read(stated, maxBytes),
        )
      },
      hasMore: ({ position, led, role }, { batchesBytes }) =>
        batchesBytes === 0 && role === led.role && position.offset < led.end,
      sendHighWatermarks: (_, moved) => {
        for (const { position, highWatermark } of moved)
          this.noted.push({ partition: position.position.partition, highWatermark })
      },
      canDelayHighWatermark: ({ position }) => position.partition > 0,
      toResponse: (_, data) => toPartitionResponse(data),
      positionAfter: () => null,
    }
  }

  #read({ position, led, role }: Stated, maxBytes: number): PartitionData {
    const { highWatermark, start: logStartOffset, end } = led
    const bounds = { ...ZERO_REPLICA_BOUNDS, highWatermark, logStartOffset }
    if (role !== led.role || position.epoch !== led.epoch)
      return errorResult({ error: wireError('NOT_LEADER_OR_FOLLOWER') }, bounds)
    if (position.offset > end) return errorResult({ diverging: { epoch: led.epoch, endOffset: end } }, bounds)
    const count = Math.min(end - position.offset, maxBytes)
    if (count <= 0) return dataResult({ batches: [], bounds })
    const bytes = Uint8Array.from({ length: count }, (_, i) => (position.offset + i) % 256)
    return dataResult({ batches: [bytes], bounds })
  }
}

function newLed(): Led {
  return { moves: new ParkedFetches(), epoch: 1, end: 0, highWatermark: 0, start: 0, role: {} }
}

/** A connection, as far as sessions care. */
class Link {
  readonly #hooks = new Set<() => void>()
  isOpen = true

  get asConnection(): Connection {
    return this as unknown as Connection
  }

  onClose(callback: () => void): () => void {
    this.#hooks.add(callback)
    return () => this.#hooks.delete(callback)
  }

  close(): void {
    this.isOpen = false
    for (const hook of [...this.#hooks]) hook()
  }
}

interface Followed {
  offset: number
  epoch: number
  highWatermark: number
  start: number
}

class Follower {
  readonly leader: Leader
  readonly reader = new FetchSessionReader<Position>({
    id: 1,
    isSameFetchState: (a, b) => a.offset === b.offset && a.epoch === b.epoch,
  })
  readonly followed = new Map<number, Followed>()
  link = new Link()
  inFlight = 0
  /** The last request and what the answer to it was about, by number. */
  lastStated = 0
  lastAbout = 0

  constructor(leader: Leader) {
    this.leader = leader
    for (let partition = 0; partition < PARTITIONS; partition++) this.add(partition)
  }

  add(partition: number): void {
    this.followed.set(partition, { offset: 0, epoch: 1, highWatermark: -1, start: -1 })
    this.reader.add(partitionKey(TOPIC, partition))
  }

  remove(partition: number): void {
    this.followed.delete(partition)
    this.reader.remove(partitionKey(TOPIC, partition))
  }

  /** Sends a request, if there may be one. */
  send(): void {
    if (this.inFlight >= 2) return
    // Only a session is of interest here; without one its reader has a test of its own.
    if (this.inFlight > 0 && !this.reader.isOpen) return
    const { link } = this
    const request = this.reader.nextRequest((key) => this.#position(Number(key.split('/')[1])))
    this.lastStated = request.updates.length
    this.inFlight++
    Promise.resolve()
      .then(() => this.leader.fetch(link.asConnection, request))
      .then(({ body, payload }) => {
        this.inFlight--
        if (link.isOpen) this.#take(request, body, payload[0] === undefined ? [] : payload)
        else this.reader.requestFailed(request)
      })
      .catch(() => {
        this.inFlight--
        this.reader.requestFailed(request)
      })
  }

  reconnect(): void {
    this.link.close()
    this.link = new Link()
    this.reader.reset()
  }

  takeNotes(): void {
    for (const { partition, highWatermark } of this.leader.noted) {
      const followed = this.followed.get(partition)
      // As a follower does: a note may be taken here before an answer that was sent earlier.
      if (followed !== undefined) followed.highWatermark = Math.max(followed.highWatermark, highWatermark)
    }
    this.leader.noted = []
  }

  #position(partition: number): Position | null {
    const followed = this.followed.get(partition)
    if (followed === undefined) return null
    return { topicId: TOPIC, partition, offset: followed.offset, epoch: followed.epoch }
  }

  #take(
    request: SessionRequest<Position>,
    body: {
      readonly sessionId: number | null
      readonly about: readonly { readonly topicId: string; readonly partition: number }[]
      readonly partitions: readonly PartitionResponse[]
    },
    payload: readonly Uint8Array[],
  ): void {
    this.takeNotes()
    const { about, sessionId, partitions } = body
    this.lastAbout = about.length
    const bytes = payload.flatMap((batch) => [...batch])
    const answered = this.reader.handleResponse(request, {
      about,
      sessionId,
      needsNewOffset: partitions.map(needsNewFetchOffset),
    })
    for (const [i, response] of partitions.entries()) {
      const records = bytes.splice(0, response.batchesBytes)
      const one = answered?.[i] ?? null
      if (one === null) continue
      const { partition, offset, epoch } = one.fetchState
      // The safety of it all: what comes begins where the statement says.
      if (records.length > 0) expect(records[0]).toBe(offset % 256)
      const followed = this.followed.get(partition)
      if (followed?.offset !== offset || followed.epoch !== epoch) continue
      if (response.error !== null) followed.epoch = this.leader.partitions[partition]!.epoch
      else {
        followed.highWatermark = Math.max(followed.highWatermark, response.highWatermark)
        followed.start = response.logStartOffset
        followed.offset = response.diverging?.endOffset ?? offset + records.length
      }
      this.reader.markForSending(one.key)
    }
  }
}

async function settle(): Promise<void> {
  for (let i = 0; i < 30; i++) await Promise.resolve()
}

type Step =
  | {
      readonly kind: 'append' | 'commit' | 'trim' | 'elect' | 'cut' | 'leave' | 'join'
      readonly partition: number
    }
  | { readonly kind: 'send' | 'time' | 'reconnect' | 'cold' | 'disk' | 'settle' | 'narrow' | 'touch' }

const stepArbitrary: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constantFrom('append', 'commit', 'trim', 'elect', 'cut', 'leave', 'join' as const),
      partition: fc.nat(PARTITIONS - 1),
    }) as fc.Arbitrary<Step>,
  },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constantFrom(
        'send',
        'send',
        'settle',
        'settle',
        'time',
        'disk',
        'cold',
        'narrow',
        'touch',
        'reconnect' as const,
      ),
    }) as fc.Arbitrary<Step>,
  },
)

async function run(leader: Leader, follower: Follower, step: Step): Promise<void> {
  switch (step.kind) {
    case 'append':
      return leader.move(step.partition, (led) => led.end++)
    case 'commit':
      return leader.move(step.partition, (led) => Object.assign(led, { highWatermark: led.end }), true)
    case 'trim':
      return leader.move(step.partition, (led) => Object.assign(led, { start: led.highWatermark }))
    // Another leader, perhaps with a shorter log.
    case 'elect':
      return leader.move(step.partition, (led) => {
        Object.assign(led, { epoch: led.epoch + 1, end: Math.max(led.highWatermark, led.end - 1), role: {} })
      })
    case 'cut': {
      const followed = follower.followed.get(step.partition)
      if (followed !== undefined) followed.offset = Math.max(0, followed.offset - 1)
      return follower.reader.markForSending(partitionKey(TOPIC, step.partition))
    }
    case 'leave':
      return follower.remove(step.partition)
    case 'join':
      return follower.followed.has(step.partition) ? undefined : follower.add(step.partition)
    case 'send':
      return follower.send()
    case 'time':
      return leader.clock.advance(MAX_WAIT_MS)
    case 'reconnect':
      return follower.reconnect()
    case 'cold':
      leader.isCold = !leader.isCold
      return
    case 'narrow':
      leader.maxBytes = leader.maxBytes === 100 ? 2 : 100
      return
    case 'touch':
      for (const partition of follower.followed.keys())
        follower.reader.markMaybeChanged(partitionKey(TOPIC, partition))
      return
    case 'disk':
      for (const read of leader.cold.splice(0)) read()
      return
    case 'settle':
      return settle()
  }
}

/** Lets both ends work until nothing is left to say. */
async function untilQuiet(leader: Leader, follower: Follower): Promise<void> {
  leader.isCold = false
  for (let round = 0; round < 60; round++) {
    for (const read of leader.cold.splice(0)) read()
    await settle()
    follower.send()
    await settle()
    leader.clock.advance(MAX_WAIT_MS)
    await settle()
    follower.takeNotes()
  }
}

describe('a fetch session', () => {
  it('REP-41: whatever happens, in any order -> the follower ends up with what the leader has, and then costs nothing', async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.array(stepArbitrary, { minLength: 1, maxLength: 60 }),
        fc.boolean(),
        async (steps, isLate) => {
          const leader = new Leader()
          leader.allowsLateHighWatermarks = isLate
          const follower = new Follower(leader)
          for (const step of steps) await run(leader, follower, step)
          await untilQuiet(leader, follower)
          for (const [partition, followed] of follower.followed) {
            const { end, epoch, highWatermark, start } = leader.partitions[partition]!
            expect(followed).toEqual({ offset: end, epoch, highWatermark, start })
          }
          expect([follower.lastStated, follower.lastAbout]).toEqual([0, 0])
          expect(leader.sessions.partitions).toBe(follower.followed.size)
        },
      ),
      { numRuns: 500 },
    )
  })

  it('an idle partition -> no move of another one makes anybody look at it', async () => {
    const leader = new Leader()
    const follower = new Follower(leader)
    await untilQuiet(leader, follower)
    follower.send()
    await settle()
    leader.move(0, (led) => led.end++)
    await settle()
    expect([follower.lastAbout, follower.followed.get(0)!.offset]).toEqual([1, 1])
  })

  it('one loop changes several partitions -> one response has them all', async () => {
    const leader = new Leader()
    const follower = new Follower(leader)
    await untilQuiet(leader, follower)
    follower.send()
    await settle()
    leader.reads = 0
    for (const partition of [0, 2, 3]) leader.move(partition, (led) => led.end++)
    await settle()
    expect([follower.lastAbout, leader.reads]).toEqual([3, 3])
  })

  it('REP-39: a partition moved -> the next request says that its follower is alive', async () => {
    const leader = new Leader()
    const follower = new Follower(leader)
    await untilQuiet(leader, follower)
    leader.heard = []
    leader.move(2, () => {})
    follower.send()
    await settle()
    expect(leader.heard).toEqual([2])
  })

  it('a high watermark moves while the fetch is parked -> noted at once, and not told again', async () => {
    const leader = new Leader()
    const follower = new Follower(leader)
    leader.move(1, (led) => Object.assign(led, { end: 4 }))
    await untilQuiet(leader, follower)
    follower.send()
    await settle()
    leader.move(1, (led) => Object.assign(led, { highWatermark: 4 }))
    await settle()
    expect(leader.noted).toEqual([{ partition: 1, highWatermark: 4 }])
    leader.clock.advance(MAX_WAIT_MS)
    await settle()
    expect(follower.lastAbout).toBe(0)
  })
})

describe('FetchSessions', () => {
  const request = (epoch: number, id = 1): SessionRequest<Position> => ({
    requestNumber: epoch,
    session: { id, epoch },
    updates: [],
    forgotten: [],
  })

  it('SEC-45: the connection ends -> its sessions are gone, and nothing of them waits', async () => {
    const leader = new Leader()
    const follower = new Follower(leader)
    follower.send()
    await settle()
    expect([leader.sessions.count, leader.sessions.partitions, leader.sessions.parked]).toEqual([1, 4, 1])
    const { reads } = leader
    follower.link.close()
    await settle()
    expect(leader.reads).toBe(reads)
    expect([leader.sessions.count, leader.sessions.partitions, leader.clock.pendingTimers]).toEqual([0, 0, 0])
  })

  it('a session begins beside others -> it finds its room without a look at them', async () => {
    const leader = new Leader()
    for (let i = 0; i < 10; i++) new Follower(leader).send()
    await settle()
    const size = vi.spyOn(BrokerFetchSession.prototype, 'size', 'get')
    new Follower(leader).send()
    await settle()
    const seen = new Set(size.mock.contexts)
    size.mockRestore()
    expect([seen.size, leader.sessions.partitions]).toEqual([1, 11 * PARTITIONS])
  })

  /** Its answer is not awaited. */
  function parked(answer: unknown): void {
    expect(answer).toBeInstanceOf(Promise)
  }

  it('an unknown session, or one on another connection -> FETCH_SESSION_ID_NOT_FOUND', () => {
    const leader = new Leader()
    const link = new Link()
    expect(() => leader.fetch(link.asConnection, request(1))).toThrow(
      expect.objectContaining({ code: 'FETCH_SESSION_ID_NOT_FOUND' }),
    )
    parked(leader.fetch(link.asConnection, request(0)))
    expect(() => leader.fetch(new Link().asConnection, request(1))).toThrow(
      expect.objectContaining({ code: 'FETCH_SESSION_ID_NOT_FOUND' }),
    )
  })

  it('an epoch is repeated or left out -> INVALID_FETCH_SESSION_EPOCH, and the session is over', async () => {
    for (const wrong of [2, 3]) {
      const leader = new Leader()
      const link = new Link()
      const first = leader.fetch(link.asConnection, request(0))
      const second = wrong === 2 ? null : leader.fetch(link.asConnection, request(1))
      const refused = Promise.resolve(leader.fetch(link.asConnection, request(wrong)))
      await expect(refused).rejects.toMatchObject({ code: 'INVALID_FETCH_SESSION_EPOCH' })
      await Promise.all([first, second])
      expect(leader.sessions.partitions).toBe(0)
    }
  })

  it('SEC-45: more sessions of one connection than it may have, or no room for partitions -> none', () => {
    const leader = new Leader()
    const { asConnection } = new Link()
    for (let id = 1; id <= FETCH_SESSIONS_PER_CONNECTION_MAX; id++)
      parked(leader.fetch(asConnection, request(0, id)))
    const beyond = request(0, FETCH_SESSIONS_PER_CONNECTION_MAX + 1)
    expect(leader.fetch(asConnection, beyond)).toMatchObject({ body: { sessionId: null } })
    leader.move(0, (led) => led.end++)
    const position = { topicId: TOPIC, partition: 0, offset: 0, epoch: 1 }
    const stated = Array.from({ length: 1_001 }, () => ({
      key: partitionKey(TOPIC, 0),
      fetchState: position,
    }))
    const large = leader.fetch(new Link().asConnection, { ...request(0), updates: stated })
    expect(large).toMatchObject({ body: { sessionId: null } })
    expect(leader.sessions.count).toBe(FETCH_SESSIONS_PER_CONNECTION_MAX)
  })

  it('SEC-45: requests of one session pile up -> refused, and the session is over', async () => {
    const leader = new Leader()
    leader.isCold = true
    const { asConnection } = new Link()
    const position = { topicId: TOPIC, partition: 0, offset: 0, epoch: 1 }
    const stated = [{ key: partitionKey(TOPIC, 0), fetchState: position }]
    const answers: unknown[] = [leader.fetch(asConnection, { ...request(0), updates: stated })]
    for (let epoch = 1; epoch <= FETCH_SESSION_REQUESTS_MAX; epoch++)
      answers.push(leader.fetch(asConnection, request(epoch)))
    const last = FETCH_SESSION_REQUESTS_MAX + 1
    expect(() => leader.fetch(asConnection, request(last))).toThrow(
      expect.objectContaining({ code: 'INVALID_REQUEST' }),
    )
    for (const read of leader.cold.splice(0)) read()
    const settled = await Promise.allSettled(answers)
    expect(settled.slice(1).every(({ status }) => status === 'rejected')).toBe(true)
  })
})
