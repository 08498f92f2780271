// Fetches of consumers against real logs and a small budget, over connections whose responses leave when the test says so.
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { totalBytes } from '../../../src/base/bytes.ts'
import { ConsumerFetch } from '../../../src/broker/fetch/consumer-fetch.ts'
import type { FetchResult } from '../../../src/broker/fetch/fetch-data.ts'
import {
  MEMORY_WAIT_MIN_MS,
  NO_SEND_PROGRESS_MAX_MS,
  RESPONSE_SEND_MAX_MS,
  type ReadPriority,
  ResponseMemoryBudget,
  readWithinBudget,
} from '../../../src/broker/fetch/response-memory-budget.ts'
import type { RequestOf } from '../../../src/formats/protocol/api.ts'
import type { fetch } from '../../../src/formats/protocol/fetch.ts'
import { PendingResponse, type ResponseOutput, type SendQueue } from '../../../src/io/net/pending-response.ts'
import { UNRESTRICTED } from '../../../src/security/acl/permissions.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'
import { settle } from '../../io/net/settle.ts'
import { batchOf, TOPIC_ID } from '../../io/storage/fixtures.ts'
import { hostedPartition } from '../hosted-partition.ts'

const KIB = 1024
const MIB = 1024 * KIB
const BUDGET_BYTES = 2 * MIB
/** The hosted partition begins with five small records. */
const FIRST_OFFSET = 5

type Request = Partial<RequestOf<typeof fetch>>

class Reader implements ResponseOutput, SendQueue {
  readonly remoteAddress = 'reader'
  readonly sendQueue = this
  isEncrypted = false
  isOpen = true
  progress = 0
  readonly #unsent: (() => void)[] = []
  readonly #closeCallbacks = new Set<() => void>()

  onClose(callback: () => void): () => void {
    if (this.isOpen) this.#closeCallbacks.add(callback)
    else callback()
    return () => this.#closeCallbacks.delete(callback)
  }

  whenSent(callback: () => void): void {
    if (this.isOpen) this.#unsent.push(callback)
    else callback()
  }

  readSocket(): void {
    for (const callback of this.#unsent.splice(0)) callback()
  }

  disconnect(): void {
    this.isOpen = false
    for (const callback of [...this.#closeCallbacks]) callback()
    this.readSocket()
  }
}

/** Puts a response of this size into the send queue of a reader. */
function holdUnsent(
  budget: ResponseMemoryBudget,
  priority: ReadPriority,
  bytes: number,
  reader = new Reader(),
): Reader {
  const lease = budget.reserve(reader, priority, bytes)
  const response = new PendingResponse(reader)
  lease.resize(bytes)
  lease.releaseWhenSent(response)
  response.finish()
  return reader
}

/** A leader with committed batches, read from the tail cache or from files. */
async function leading(source: string, { batches = 40, batchBytes = 100 * KIB } = {}) {
  const hosted = await hostedPartition(1, { tailCacheBytes: source === 'cache' ? 64 * MIB : 0 })
  const { clock, partition } = hosted
  const warnings = new RecordingLog()
  const budget = new ResponseMemoryBudget({ clock, log: warnings }, BUDGET_BYTES)
  const flow = new ConsumerFetch(hosted.context, budget)
  const batch = batchOf({ text: 'x', paddingBytes: batchBytes })
  const append = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) await partition.log.appendAsLeader(batch.slice(), 3).written
    await partition.log.flush()
    const { logEndOffset } = partition.log
    partition.logEndMoved(logEndOffset)
    partition.flushed(logEndOffset)
    const follower = { replicaId: 2, brokerEpoch: 12, currentLeaderEpoch: 3, lastFetchedEpoch: 3 }
    partition
      .requireLeader()
      .followerFetched({ ...follower, fetchOffset: logEndOffset, flushedOffset: logEndOffset, nowMs: 0 })
  }
  await append(batches)
  /** `outcome` is the bytes of the response, or the code of its error; null before either. */
  const send = (reader: Reader, fetchOffset = FIRST_OFFSET, request: Request = {}) => {
    const position = { topicId: TOPIC_ID, partition: 0, currentLeaderEpoch: -1, lastFetchedEpoch: -1 }
    const partitions = [{ ...position, fetchOffset, maxBytes: 16 * MIB, fromReplica: false }]
    const limits = { maxWaitMs: 60_000, minBytes: 1, maxBytes: 16 * MIB }
    const response = new PendingResponse(reader)
    const sent: { outcome: number | string | null } = { outcome: null }
    const finish = (outcome: number | string): void => {
      sent.outcome = outcome
      response.finish()
    }
    Promise.resolve(
      flow.handle(
        { ...limits, partitions, session: null, forgotten: [], ...request },
        UNRESTRICTED,
        reader,
        response,
      ),
    ).then(
      ({ payload }: FetchResult) => finish(totalBytes(payload)),
      ({ code }: { readonly code: string }) => finish(code),
    )
    return sent
  }
  const pass = async (ms = 0): Promise<void> => {
    await settle(clock)
    clock.advance(ms)
    await settle(clock)
  }
  return { budget, clock, warnings, append, send, pass, endOffset: FIRST_OFFSET + batches }
}

describe.each(['cache', 'files'])('fetches from the %s', (source) => {
  it.each([10 * KIB, 300 * KIB, 1_500 * KIB])(
    'thirty readers of batches of %i bytes -> within the budget and one batch, and each is served in turn',
    async (batchBytes) => {
      const batches = Math.ceil((2 * MIB) / batchBytes)
      const { budget, send, pass } = await leading(source, { batches, batchBytes })
      const readers = Array.from({ length: 30 }, () => new Reader())
      const sent = readers.map((reader) => send(reader))
      const servedBytes = (): number => sent.reduce((sum, { outcome }) => sum + Number(outcome), 0)
      for (let round = 0; round < readers.length; round++) {
        const beforeBytes = servedBytes()
        for (const reader of readers) reader.readSocket()
        await pass()
        expect(servedBytes() - beforeBytes).toBeLessThanOrEqual(budget.usedBytes)
        expect(budget.usedBytes).toBeLessThan(BUDGET_BYTES / 2 + batchBytes + KIB)
      }
      for (const { outcome } of sent) expect(outcome).toBeGreaterThan(batchBytes)
      for (const reader of readers) reader.readSocket()
      expect([budget.usedBytes, budget.waitingRequestCount]).toEqual([0, 0])
    },
  )

  it('a response that the budget shortens -> does not wait for minBytes', async () => {
    const { send, pass } = await leading(source)
    const sent = send(new Reader(), FIRST_OFFSET, { minBytes: 3 * MIB })
    await pass()
    expect(sent.outcome).toBeGreaterThan(100 * KIB)
    expect(sent.outcome).toBeLessThan(MIB)
  })

  it('a fetch that waits for minBytes -> holds nothing meanwhile', async () => {
    const { budget, send, pass } = await leading(source, { batches: 1 })
    const sent = send(new Reader(), FIRST_OFFSET, { minBytes: 200 * KIB })
    await pass()
    expect([sent.outcome, budget.usedBytes]).toEqual([null, 0])
  })

  it('readers of a backlog hold all that they may -> a tailing consumer is served at once', async () => {
    const { budget, send, pass, append, endOffset } = await leading(source)
    holdUnsent(budget, 'backlog', 8 * MIB)
    const [tailing, behind] = [send(new Reader(), endOffset), send(new Reader())]
    await append(1)
    await pass()
    expect(tailing.outcome).toBeGreaterThan(100 * KIB)
    expect(behind.outcome).toBeNull()
  })

  it('many fetches on one connection that does not read -> they wait, and leave memory for others', async () => {
    const { budget, send, pass } = await leading(source)
    const greedy = new Reader()
    for (let i = 0; i < 50; i++) send(greedy)
    await pass()
    const other = send(new Reader())
    await pass()
    expect(other.outcome).toBeGreaterThan(0)
    expect(budget.waitingRequestCount).toBeGreaterThan(40)
  })

  it('any order of fetches, reads, closes and time -> the budget holds, and nothing stays', async () => {
    const step = fc.tuple(
      fc.constantFrom('fetch', 'fetch', 'session', 'read', 'close', 'time'),
      fc.nat(5),
      fc.nat(12),
    )
    const { budget, send, pass, clock } = await leading(source, { batches: 12 })
    await fc.assert(
      fc.asyncProperty(fc.array(step, { minLength: 20, maxLength: 40 }), async (steps) => {
        const readers = Array.from({ length: 6 }, () => new Reader())
        const sent = []
        for (const [action, index, n] of steps) {
          const reader = readers[index]!
          const request = { minBytes: n % 3 === 0 ? MIB : 1, maxWaitMs: 100 * n }
          if (action === 'fetch') sent.push(send(reader, FIRST_OFFSET + n, request))
          if (action === 'session')
            sent.push(send(reader, FIRST_OFFSET + n, { ...request, session: { id: 1, epoch: 0 } }))
          if (action === 'read') reader.readSocket()
          if (action === 'close') readers.splice(index, 1, new Reader())[0]!.disconnect()
          if (action === 'time') await pass(200 * n)
          expect(budget.usedBytes).toBeLessThan(BUDGET_BYTES + 2 * 101 * KIB)
        }
        for (const reader of readers) reader.disconnect()
        await pass()
        expect(sent.filter(({ outcome }) => outcome === null)).toEqual([])
        expect([budget.usedBytes, budget.waitingRequestCount, clock.pendingTimers]).toEqual([0, 0, 0])
      }),
      { seed: 6, numRuns: 25 },
    )
  })
})

describe('a fetch without memory', () => {
  async function full() {
    const rig = await leading('cache')
    return { ...rig, holder: holdUnsent(rig.budget, 'backlog', MIB) }
  }

  it('asks for no wait -> gets its empty response only after a pause, and keeps its place', async () => {
    const { budget, send, pass, holder } = await full()
    const early = new Reader()
    const first = send(early, FIRST_OFFSET, { maxWaitMs: 0, minBytes: 0 })
    const late = send(new Reader())
    await pass(MEMORY_WAIT_MIN_MS - 1)
    expect(first.outcome).toBeNull()
    await pass(1)
    expect(first.outcome).toBe(0)
    const second = send(early)
    // Leaves memory for one response.
    holdUnsent(budget, 'backlog', MIB - KIB)
    holder.readSocket()
    await pass()
    expect(second.outcome).toBeGreaterThan(0)
    expect(late.outcome).toBeNull()
  })

  it('the next request of its session arrives -> it is answered at once', async () => {
    const { send, pass } = await full()
    const reader = new Reader()
    const first = send(reader, FIRST_OFFSET, { session: { id: 1, epoch: 0 } })
    const second = send(reader, FIRST_OFFSET + 1, { session: { id: 1, epoch: 1 } })
    await pass()
    expect([first.outcome, second.outcome]).toEqual([0, null])
  })

  it('its connection closes -> it fails', async () => {
    const { budget, send, pass } = await full()
    const reader = new Reader()
    const sent = send(reader)
    reader.disconnect()
    await pass()
    expect([sent.outcome, budget.waitingRequestCount]).toEqual(['CONNECTION_LOST', 0])
  })

  it.each([
    ['does not read', 0, NO_SEND_PROGRESS_MAX_MS],
    ['reads very slowly', 1, RESPONSE_SEND_MAX_MS],
  ])('another reader holds it and %s -> that one is disconnected', async (_name, progress, limitMs) => {
    const { budget, send, pass, holder, warnings } = await full()
    const sent = send(new Reader())
    for (let ms = 1_000; ms <= limitMs + 1_000; ms += 1_000) {
      expect(holder.isOpen || ms > limitMs).toBe(true)
      holder.progress += progress
      await pass(1_000)
    }
    expect([holder.isOpen, budget.disconnectCount]).toEqual([false, 1])
    expect(warnings.events).toMatchObject([{ event: 'slow-reader-disconnected' }])
    expect(sent.outcome).toBeGreaterThan(0)
  })

  it('only its own connection holds the memory -> that one is never disconnected', async () => {
    const { send, pass, holder } = await full()
    send(holder)
    for (let ms = 0; ms < 2 * RESPONSE_SEND_MAX_MS; ms += 5_000) await pass(5_000)
    expect(holder.isOpen).toBe(true)
  })
})

describe('response budget', () => {
  function newBudget(maxBytes = BUDGET_BYTES) {
    const clock = new ManualClock()
    return { clock, budget: new ResponseMemoryBudget({ clock, log: new RecordingLog() }, maxBytes) }
  }

  it('a single reader and the default of a large machine -> the largest response', () => {
    expect(newBudget(256 * MIB).budget.reserve(new Reader(), 'backlog', 16 * MIB).maxBytes).toBeGreaterThan(
      16 * MIB,
    )
  })

  it('consumers and a stalled follower hold everything -> other followers go on, and none is disconnected', () => {
    const { budget, clock } = newBudget()
    holdUnsent(budget, 'backlog', 8 * MIB)
    holdUnsent(budget, 'tailing', 8 * MIB)
    expect(budget.reserve(new Reader(), 'follower', MIB).maxBytes).toBe(BUDGET_BYTES / 8)
    const stalled = holdUnsent(budget, 'follower', 8 * MIB)
    expect(budget.reserve(stalled, 'follower', MIB).maxBytes).toBe(0)
    expect(budget.reserve(new Reader(), 'follower', MIB).maxBytes).toBeGreaterThan(0)
    budget.wait(new Reader(), { priority: 'backlog', timeoutMs: 60_000 }, () => {})
    clock.advance(60_000)
    expect(stalled.isOpen).toBe(true)
  })

  it('memory comes free -> a tailing consumer gets it before a reader of a backlog that waited longer', () => {
    const { budget } = newBudget()
    holdUnsent(budget, 'backlog', BUDGET_BYTES / 8)
    holdUnsent(budget, 'tailing', BUDGET_BYTES / 4)
    const follower = holdUnsent(budget, 'follower', BUDGET_BYTES)
    const order: ReadPriority[] = []
    for (const priority of ['backlog', 'tailing'] as const)
      budget.wait(new Reader(), { priority, timeoutMs: 1_000 }, () => order.push(priority))
    follower.readSocket()
    expect(order).toEqual(['tailing', 'backlog'])
  })

  it('over TLS -> an unsent response counts twice', () => {
    const { budget } = newBudget()
    const reader = holdUnsent(budget, 'backlog', KIB, Object.assign(new Reader(), { isEncrypted: true }))
    expect(budget.usedBytes).toBe(2 * KIB)
    reader.readSocket()
    expect(budget.usedBytes).toBe(0)
  })

  it('a point read -> holds memory until it is sent or fails, and is refused when none comes free', async () => {
    const { budget, clock } = newBudget()
    const connection = new Reader()
    const response = new PendingResponse(connection)
    const options = { budget, connection, response, priority: 'backlog', maxBytes: MIB } as const
    const read = async () => ({ payload: [new Uint8Array(MIB)] })
    await expect(readWithinBudget(options, () => Promise.reject(new Error('disk')))).rejects.toThrow('disk')
    expect(budget.usedBytes).toBe(0)
    await readWithinBudget(options, read)
    response.finish()
    const refused = readWithinBudget({ ...options, connection: new Reader() }, read)
    clock.advance(MEMORY_WAIT_MIN_MS)
    await expect(refused).rejects.toMatchObject({ code: 'SERVER_BUSY' })
    const admitted = readWithinBudget(options, read)
    connection.readSocket()
    expect((await admitted).payload).toHaveLength(1)
    connection.readSocket()
    expect(budget.usedBytes).toBe(0)
  })
})
