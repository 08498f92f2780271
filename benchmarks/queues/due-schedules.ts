// Ten thousand schedules that are due in the same second: how late the last run is, and how long a broker's event loop pauses.
import { createClient } from '../../dist/client/node.js'
import type { Vltava } from '../kafka/systems.js'
import { type Row, soleRow } from '../report/rows.js'
import { jobWithId, Tally } from './jobs.js'
import { PARTITIONS, type Stage, withinGrace } from './stage.js'
import { createJobTopic } from './vltava.js'

const TIME_ZONE = 'Europe/Prague'
/** All schedules must be stored within `leadMs`. */
const SIZES = { full: { count: 10_000, leadMs: 10_000 }, small: { count: 100, leadMs: 3_000 } } as const

/** The days of the month of a schedule's pattern, which include `day`. */
type Days = (day: number, id: number) => string

const VARIANTS: Readonly<Record<string, Days>> = {
  'one pattern': () => '*',
  'distinct patterns': (day, id) =>
    [day, ...[1, 28, 28 ** 2].map((unit) => 1 + (Math.floor(id / unit) % 28))].join(),
}

export async function measureDueSchedules(stage: Stage): Promise<readonly Row[]> {
  const size = SIZES[stage.pace.small ? 'small' : 'full']
  const rows: Row[] = []
  for (const [variant, days] of Object.entries(VARIANTS)) {
    const turns = []
    for (let round = 0; round < stage.pace.rounds; round++)
      turns.push(await runTurn(stage, { ...size, days, name: `schedules-${rows.length}-${round}` }))
    const subject = `${size.count.toLocaleString('en')} schedules due at once, ${variant}`
    rows.push(
      soleRow(`${subject}: until the last run is read`, {
        unit: ' ms',
        samples: turns.map(({ lateMs }) => lateMs),
      }),
      soleRow(`${subject}: longest pause of a broker`, {
        unit: ' ms',
        samples: turns.map(({ pauseMs }) => pauseMs),
      }),
    )
  }
  return rows
}

interface Turn {
  readonly name: string
  readonly count: number
  readonly leadMs: number
  readonly days: Days
}

async function runTurn(
  stage: Stage,
  { name, count, leadMs, days }: Turn,
): Promise<{ lateMs: number; pauseMs: number }> {
  const vltava = await stage.vltava()
  const client = createClient({ bootstrap: vltava.bootstrap })
  const topic = await createJobTopic(client, name, PARTITIONS)
  // Creates the timer topic, which does not count.
  await topic.cancelTimer('none')
  await takeLongestPauseMs(vltava)
  const startMs = Date.now()
  const dueMs = Math.ceil((startMs + leadMs) / 1_000) * 1_000
  const [, , day, hour, minute, second] = new Date(dueMs)
    .toLocaleString('sv', { timeZone: TIME_ZONE })
    .split(/\D/)
    .map(Number)
  await Promise.all(
    Array.from({ length: count }, (_, id) =>
      topic.schedule(`s${id}`, jobWithId(id), {
        cron: `${second} ${minute} ${hour} ${days(day!, id)} * *`,
        timeZone: TIME_ZONE,
      }),
    ),
  )
  const storingMs = Date.now() - startMs
  const storingPauseMs = await takeLongestPauseMs(vltava)
  if (Date.now() >= dueMs)
    throw new Error(`the schedules took ${storingMs} ms to store, so some missed their run`)
  const tally = new Tally()
  const read = async (): Promise<void> => {
    let readCount = 0
    for await (const { value } of topic.records({ from: 'beginning' })) {
      if (Date.now() < dueMs) throw new Error(`schedule ${value.id} ran before it was due`)
      tally.add(value.id)
      if (++readCount === count) break
    }
  }
  await withinGrace('every schedule runs', read(), leadMs)
  const lateMs = Date.now() - dueMs
  const pauseMs = await takeLongestPauseMs(vltava)
  tally.verify(count)
  const [left] = await client.admin.timers.count({ topic: name })
  if (left?.schedules !== count) throw new Error(`${left?.schedules ?? 0} of ${count} schedules are left`)
  await client.close()
  stage.print(
    `queues: ${name} stored in ${storingMs} ms with a pause of ${storingPauseMs} ms, and read after ${lateMs} ms with a pause of ${pauseMs} ms`,
  )
  return { lateMs, pauseMs }
}

/** Of all brokers, since the last call. It includes the 10 ms between two samples, and any wait for a core. */
async function takeLongestPauseMs({ bootstrap }: Vltava): Promise<number> {
  let longestMs = 0
  // One at a time, so that the scrapes do not pause each other.
  for (const url of bootstrap.split(',')) {
    const response = await fetch(`http://${new URL(url).host}/metrics`, { headers: { connection: 'close' } })
    const [, seconds] = /^nodejs_eventloop_lag_max_seconds (\S+)/m.exec(await response.text())!
    longestMs = Math.max(longestMs, Math.round(Number(seconds) * 1_000))
  }
  return longestMs
}
