// 5,000 live readers on a gateway of 256 MiB, while writes go on: undisturbed, beside a stalled reader, and through a reload of all.
import { setTimeout as delay } from 'node:timers/promises'
import { processCpuSeconds } from '../cpu-time.js'
import { LIMIT_BYTES, MIB } from '../memory/container.js'
import { amountText } from '../report/rows.js'
import { peakMebibytes } from '../resident-memory.js'
import { EventReader, requireAllDelivered, whenLive } from './event-reader.js'
import { PacedWriter } from './paced-writer.js'
import { createStreams, latencyText, type Stage, startGateway, type Table, tableOf } from './stage.js'

const FULL = { readers: 5_000, warmMs: 8_000, calmMs: 5_000, stallMs: 20_000 } as const
const SMALL = { readers: 20, warmMs: 0, calmMs: 400, stallMs: 400 } as const

/** 4 MiB/s. Over the whole stall, that is more than the socket's buffers and the gateway's budgets hold. */
const FLOOD = { perSecond: 8, sizeBytes: MIB / 2 } as const

export async function measureLiveReaders(stage: Stage): Promise<Table> {
  const { readers } = stage.small ? SMALL : FULL
  const columns = new Map([
    ['Each on its own stream, 200 appends/s', await measure(stage, 'own', readers, 200)],
    ['All on one stream, 1 append/s', await measure(stage, 'shared', 1, 1)],
  ])
  return tableOf(`${amountText(readers)} live readers`, columns)
}

async function measure(
  stage: Stage,
  name: string,
  streams: number,
  perSecond: number,
): Promise<Record<string, string>> {
  const plan = stage.small ? SMALL : FULL
  const gateway = await startGateway(stage, { isLimited: true })
  const { port, pid } = gateway
  const paths = await createStreams(gateway, name, streams)
  const floodPaths = await createStreams(gateway, `${name}-flood`, 1)
  let latenciesMs: number[] = []
  const readers = Array.from(
    { length: plan.readers },
    (_, index) =>
      new EventReader(port, paths[index % streams]!, ({ dueMs }) =>
        latenciesMs.push(performance.now() - dueMs),
      ),
  )
  const stalled = new EventReader(port, floodPaths[0]!)
  const all = [...readers, stalled]
  try {
    await whenLive(all)
    const writer = new PacedWriter({ port, paths, perSecond })
    const cells: Record<string, string> = {}
    const phase = async (title: string, run: () => Promise<unknown>): Promise<number> => {
      latenciesMs = []
      const [startMs, written] = [performance.now(), writer.acknowledged]
      await Promise.race([run(), writer.done])
      const seconds = (performance.now() - startMs) / 1_000
      cells[`${title}: appends`] = amountText((writer.acknowledged - written) / seconds, '/s')
      cells[`${title}: delivery, p50 / p99`] = latencyText(latenciesMs)
      stage.print(`http, ${name} streams, ${title}: the peak is ${amountText(peakMebibytes(pid), ' MiB')}`)
      return seconds
    }
    await delay(plan.warmMs)

    const cpuSeconds = processCpuSeconds(pid)
    await phase('undisturbed', () => delay(plan.calmMs))
    cells["undisturbed: the gateway's CPU time for a delivery"] =
      `${amountText((1e6 * (processCpuSeconds(pid) - cpuSeconds)) / latenciesMs.length)} µs`

    stalled.stall()
    const flood = new PacedWriter({ port, paths: floodPaths, ...FLOOD })
    await phase('one reader stalls', () => Promise.race([delay(plan.stallMs), flood.done]))
    await flood.stop()
    cells['one reader stalls: appended to its stream'] = amountText(
      (flood.acknowledged * FLOOD.sizeBytes) / MIB,
      ' MiB',
    )

    const reloadSeconds = await phase('all reload', () => {
      for (const reader of readers) reader.reload()
      return whenLive(readers)
    })
    cells['all reload: until the last is up to date'] = amountText(reloadSeconds, ' s')

    await writer.stop()
    stalled.resume()
    await requireAllDelivered(all, new Map([...writer.counts, ...flood.counts]))
    const refusals = all.reduce((sum, reader) => sum + reader.refusals, writer.retries + flood.retries)
    const peak = checkedPeak(stage, name, pid)
    return {
      "peak of the gateway's memory": amountText(peak, ' MiB'),
      ...cells,
      'requests that had to be retried': String(refusals),
    }
  } finally {
    for (const reader of all) reader.close()
    gateway.stop()
  }
}

/** A miss fails the run only at its end, so that the tables are printed. */
function checkedPeak({ print }: Stage, name: string, pid: number): number {
  const peak = peakMebibytes(pid)
  if (peak > LIMIT_BYTES / MIB) {
    print(`http, ${name} streams: FAILED, because the gateway took ${amountText(peak, ' MiB')}`)
    process.exitCode = 1
  }
  return peak
}
