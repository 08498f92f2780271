// Ten million pending timers, of which one is due in every millisecond: the memory of the brokers, and how late the records are.
import { setTimeout as delay } from 'node:timers/promises'
import { Latencies } from '../../dist/cli/bench/latencies.js'
import { createClient, type Topic } from '../../dist/client/node.js'
import { startVltava, type Vltava } from '../kafka/systems.js'
import { fail } from '../peers/clients/driver.js'
import { GROUP, type Job, jobWithId, Tally } from './jobs.js'
import { PARTITIONS, type Row, type Stage, soleRow, withinGrace } from './stage.js'
import { createJobTopic } from './vltava.js'

const MIB = 2 ** 20
const GOALS = { memoryMiB: 100, latenessMs: 250 } as const
const SENDING = { senders: 8, bulkTimers: 2_000 } as const
/** `spare` timers come on top, because some are due during the run. A window begins `settleMs` after the last timer was sent. */
const SIZES = {
  full: { pending: 10_000_000, spare: 300_000, settleMs: 3_000, windowTurns: 3 },
  small: { pending: 10_000, spare: 10_000, settleMs: 200, windowTurns: 0.5 },
} as const

export async function measurePendingTimers(stage: Stage): Promise<readonly Row[]> {
  const { pace, print } = stage
  const size = SIZES[pace.small ? 'small' : 'full']
  const total = Number(process.env['BENCH_TIMERS'] ?? size.pending) + size.spare
  const windowMs = size.windowTurns * pace.turnMs
  // New brokers, whose memory holds nothing of other scenarios.
  const processes = stage.group()
  const vltava = await startVltava(processes)
  const client = createClient({ bootstrap: vltava.bootstrap })
  const topic = await createJobTopic(client, 'reminders', PARTITIONS)
  const ids = shuffledIds(total)
  const idle = await residentMiB(vltava)
  const arrivals = new Arrivals(Date.now())
  const worker = topic.work(GROUP, ({ value }) => arrivals.add(value.id), { concurrency: 100 })
  worker.done.catch(fail)
  await sendTimers(topic, ids, arrivals.firstDueMs)
  const sendingMs = Date.now() - arrivals.firstDueMs
  const windows = arrivals.measure({ firstId: sendingMs + size.settleMs, windowMs, count: pace.rounds })
  if (arrivals.endId > total)
    throw new Error(`the timers took ${sendingMs} ms to send, so too few are still pending`)
  print(`queues: timers: ${total} sent in ${Math.round(sendingMs / 1_000)} s`)
  const added: (readonly number[])[] = []
  for (let round = 1; round <= pace.rounds; round++) {
    await delay(Math.max(0, arrivals.firstDueMs + sendingMs + size.settleMs + round * windowMs - Date.now()))
    added.push((await residentMiB(vltava)).map((mib, i) => mib - idle[i]!))
    print(`queues: timers: the brokers have grown by ${added.at(-1)!.map(Math.round).join(', ')} MiB`)
  }
  await withinGrace('every due timer is delivered', arrivals.tally.reach(arrivals.endId))
  arrivals.tally.verify(arrivals.endId)
  await worker.close()
  await client.close()
  processes.end()
  const pending = Number((total - arrivals.endId).toPrecision(3)).toLocaleString('en')
  const memory = (combine: (each: readonly number[]) => number) =>
    ({ unit: ' MiB', samples: added.map(combine) }) as const
  const lateness = (figure: 'p50Ms' | 'p99Ms') =>
    ({ unit: ' ms', samples: windows.map((one) => one.summary()![figure]) }) as const
  return [
    soleRow(
      `${pending} pending timers: growth of the largest broker`,
      memory((each) => Math.max(...each)),
      { below: GOALS.memoryMiB },
    ),
    soleRow(
      'growth of all three brokers',
      memory((each) => each.reduce((sum, mib) => sum + mib)),
    ),
    soleRow('lateness at 1,000 due per second, p99', lateness('p99Ms'), { below: GOALS.latenessMs }),
    soleRow('lateness, median', lateness('p50Ms')),
    soleRow('timers sent', { unit: '/s', samples: [(1_000 * total) / sendingMs] }),
  ]
}

/** The job with the id `n` is due `n` milliseconds after the first. */
class Arrivals {
  readonly firstDueMs: number
  readonly tally = new Tally()
  /** Jobs from this one on are due after the last window. */
  endId = Number.POSITIVE_INFINITY
  #windowOf: (id: number) => Latencies | undefined = () => undefined

  constructor(firstDueMs: number) {
    this.firstDueMs = firstDueMs
  }

  add(id: number): void {
    const lateMs = Date.now() - (this.firstDueMs + id)
    if (lateMs < 0) fail(new Error(`job ${id} came ${-lateMs} ms before it was due`))
    if (id < this.endId) this.tally.add(id)
    this.#windowOf(id)?.add(lateMs)
  }

  /** @returns the lateness of the jobs that are due in each of the windows, which fills as they arrive. */
  measure({
    firstId,
    windowMs,
    count,
  }: Record<'firstId' | 'windowMs' | 'count', number>): readonly Latencies[] {
    const windows = Array.from({ length: count }, () => new Latencies())
    this.#windowOf = (id) => windows[Math.floor((id - firstId) / windowMs)]
    this.endId = firstId + count * windowMs
    return windows
  }
}

function shuffledIds(count: number): Uint32Array {
  const ids = new Uint32Array(count)
  for (let id = 0; id < count; id++) {
    const place = Math.floor(Math.random() * (id + 1))
    ids[id] = ids[place]!
    ids[place] = id
  }
  return ids
}

async function sendTimers(topic: Topic<Job>, ids: Uint32Array, firstDueMs: number): Promise<void> {
  let next = 0
  const sender = async (): Promise<void> => {
    while (next < ids.length) {
      const bulk = ids.subarray(next, next + SENDING.bulkTimers)
      next += bulk.length
      await topic.sendAll(Array.from(bulk, (id) => ({ value: jobWithId(id), at: new Date(firstDueMs + id) })))
    }
  }
  await Promise.all(Array.from({ length: SENDING.senders }, sender))
}

function residentMiB({ bootstrap }: Vltava): Promise<readonly number[]> {
  return Promise.all(
    bootstrap.split(',').map(async (url) => {
      // A connection that is kept could time out at the broker just when it is used again.
      const response = await fetch(`http://${new URL(url).host}/metrics`, {
        headers: { connection: 'close' },
      })
      return Number(/^process_resident_memory_bytes (\S+)/m.exec(await response.text())![1]) / MIB
    }),
  )
}
