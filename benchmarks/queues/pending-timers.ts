// Ten million pending timers, of which one is due in every millisecond: the memory of the brokers, and how late the records are.
import { setTimeout as delay } from 'node:timers/promises'
import { Latencies } from '../../dist/cli/bench/bench-stats.js'
import { parseInteger } from '../../dist/cli/terminal/text-options.js'
import { createClient } from '../../dist/client/node.js'
import { startVltava, type Vltava } from '../kafka/systems.js'
import { fail } from '../peers/clients/driver.js'
import { type Row, soleRow } from '../report/rows.js'
import { GROUP, jobWithId, Tally } from './jobs.js'
import { PARTITIONS, type Stage, withinGrace } from './stage.js'
import { createJobTopic } from './vltava.js'

const MIB = 2 ** 20
const SENDING = { senders: 8, bulkJobs: 2_000 } as const
/**
 * `plainJobs` fill the caches and the heap that a busy broker has without any timer. `spare` timers come on top of the pending ones,
 * because some are due during the run. The first window begins `settleMs` after the brokers have caught up.
 */
const SIZES = {
  full: { plainJobs: 2_000_000, pending: 10_000_000, spare: 300_000, settleMs: 1_000, windowTurns: 3 },
  small: { plainJobs: 2_000, pending: 10_000, spare: 20_000, settleMs: 200, windowTurns: 0.5 },
} as const

/** Of one broker. */
interface Memory {
  readonly residentMiB: number
  readonly indexMiB: number
}

interface Outcome {
  readonly pending: number
  readonly sentPerSecond: number
  readonly idle: readonly Memory[]
  readonly busy: readonly Memory[]
  /** At the end of each window. */
  readonly withTimers: readonly (readonly Memory[])[]
  readonly windows: readonly Latencies[]
}

export async function measurePendingTimers(stage: Stage): Promise<readonly Row[]> {
  // New brokers, whose memory holds nothing of other scenarios.
  const processes = stage.group()
  const outcome = await run(stage, await startVltava(processes))
  processes.end()
  return rowsOf(outcome)
}

async function run({ pace, print }: Stage, vltava: Vltava): Promise<Outcome> {
  const size = SIZES[pace.small ? 'small' : 'full']
  const given = process.env['BENCH_TIMERS'] ?? String(size.pending)
  const ids = shuffledIds(parseInteger(given, { option: 'BENCH_TIMERS', min: 1, max: 1e9 }) + size.spare)
  const client = createClient({ bootstrap: vltava.bootstrap })
  const plain = await createJobTopic(client, 'plain', PARTITIONS)
  const topic = await createJobTopic(client, 'reminders', PARTITIONS)
  const sample = async (when: string): Promise<readonly Memory[]> => {
    const brokers = await memoryOf(vltava)
    print(
      `queues: timers, resident memory ${when}: ${brokers.map(({ residentMiB }) => Math.round(residentMiB)).join(', ')} MiB`,
    )
    return brokers
  }
  const idle = await sample('when idle')
  await inBulks(shuffledIds(size.plainJobs), (bulk) =>
    plain.sendAll(bulk.map((id) => ({ value: jobWithId(id) }))),
  )
  const busy = await sample('after plain jobs')
  const arrivals = new Arrivals(Date.now())
  const { firstDueMs } = arrivals
  const worker = topic.work(GROUP, ({ value }) => arrivals.add(value.id), { concurrency: 100 })
  worker.done.catch(fail)
  await inBulks(ids, (bulk) =>
    topic.sendAll(bulk.map((id) => ({ value: jobWithId(id), at: firstDueMs + id }))),
  )
  const sendingMs = Date.now() - firstDueMs
  // Some timers were overdue when they were sent, and the sender took the brokers' processor time.
  await withinGrace('the overdue timers are delivered', arrivals.tally.reach(Math.min(sendingMs, ids.length)))
  const caughtUpMs = Date.now() - firstDueMs
  print(
    `queues: timers, ${ids.length} sent in ${sendingMs} ms; those due by then came within ${caughtUpMs - sendingMs} ms`,
  )
  const [firstId, windowMs] = [caughtUpMs + size.settleMs, size.windowTurns * pace.turnMs]
  const windows = arrivals.measure({ firstId, windowMs, count: pace.rounds })
  if (arrivals.endId > ids.length)
    throw new Error(`the timers took ${sendingMs} ms to send, so too few are still pending`)
  const withTimers: (readonly Memory[])[] = []
  for (let round = 1; round <= pace.rounds; round++) {
    await delay(Math.max(0, firstDueMs + firstId + round * windowMs - Date.now()))
    withTimers.push(await sample('with the timers'))
  }
  await withinGrace('every due timer is delivered', arrivals.tally.reach(arrivals.endId))
  arrivals.tally.verify(arrivals.endId)
  await worker.close()
  const counts = await client.admin.timers.count()
  await client.close()
  const pending = counts.reduce((sum, count) => sum + count.pending, 0)
  // The brokers go on publishing, so only the timers that are not due yet must be there.
  const notDue = firstDueMs + ids.length - Date.now() - 1
  if (pending < notDue) throw new Error(`the brokers have ${pending} of at least ${notDue} pending timers`)
  return { pending, sentPerSecond: (1_000 * ids.length) / sendingMs, idle, busy, withTimers, windows }
}

function rowsOf({ pending, sentPerSecond, idle, busy, withTimers, windows }: Outcome): readonly Row[] {
  const largest = (mibOf: (broker: Memory, i: number) => number) =>
    ({ unit: ' MiB', samples: withTimers.map((brokers) => Math.max(...brokers.map(mibOf))) }) as const
  const growthSince = (before: readonly Memory[]) =>
    largest(({ residentMiB }, i) => residentMiB - before[i]!.residentMiB)
  const lateness = (figure: 'p50Ms' | 'p99Ms') =>
    ({ unit: ' ms', samples: windows.map((one) => one.summary()![figure]) }) as const
  const count = Number(pending.toPrecision(3)).toLocaleString('en')
  return [
    soleRow(`${count} pending timers: growth of a busy broker`, growthSince(busy)),
    soleRow('growth since the broker was idle', growthSince(idle)),
    soleRow(
      "a broker's index of timers",
      largest(({ indexMiB }) => indexMiB),
    ),
    soleRow('lateness at 1,000 due per second, p99', lateness('p99Ms')),
    soleRow('lateness, median', lateness('p50Ms')),
    soleRow('timers sent', { unit: '/s', samples: [sentPerSecond] }),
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

async function inBulks(ids: Uint32Array, send: (bulk: readonly number[]) => Promise<unknown>): Promise<void> {
  let next = 0
  const sender = async (): Promise<void> => {
    while (next < ids.length) {
      next += SENDING.bulkJobs
      await send(Array.from(ids.subarray(next - SENDING.bulkJobs, next)))
    }
  }
  await Promise.all(Array.from({ length: SENDING.senders }, sender))
}

function memoryOf({ bootstrap }: Vltava): Promise<readonly Memory[]> {
  return Promise.all(
    bootstrap.split(',').map(async (url) => {
      // A connection that is kept could time out at the broker just when it is used again.
      const response = await fetch(`http://${new URL(url).host}/metrics`, {
        headers: { connection: 'close' },
      })
      const metrics = await response.text()
      const mibOf = (series: RegExp): number => Number(series.exec(metrics)![1]) / MIB
      return {
        residentMiB: mibOf(/^process_resident_memory_bytes (\S+)/m),
        indexMiB: mibOf(/^vltava_memory_used_bytes\{budget="timers"\} (\S+)/m),
      }
    }),
  )
}
