import type { VNode } from 'preact'
import { useCallback, useMemo } from 'preact/hooks'
import type { BrokerResult, BrokerTraffic } from '../../src/client/admin/cluster-summary-admin.ts'
import { useClient } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'
import { useTimeZone } from '../app/preferences.ts'
import { Chart } from '../ui/chart.tsx'
import { byteSize, rate, timeFormat } from '../ui/format.ts'
import { Card } from '../ui/page.tsx'
import { nextTimeline, type Timeline } from './timeline.ts'

type Traffic = Timeline<BrokerResult<BrokerTraffic>>

const CHARTS = [
  ['Records per second', 'records', rate],
  ['Bytes per second', 'bytes', byteSize],
] as const

/** The last hour of the traffic of a topic or, with null, of the cluster. The surrounding view reports an unreachable cluster. */
export function TrafficCharts({ topic }: { readonly topic: string | null }): VNode {
  const { surveys } = useClient().admin
  const load = async (last: Traffic | null): Promise<Traffic> =>
    nextTimeline(last, await surveys.traffic(topic), Date.now())
  // A line needs two points, so poll faster at first.
  const { value } = usePoll(useCallback(load, [surveys, topic]), ({ live }) =>
    live.length < 2 ? 500 : 2_000,
  )
  const points = value?.points ?? []
  const partialUntilMs = Math.max(0, ...(value?.lateBrokers ?? []).map(({ sinceMs }) => sinceMs))
  return (
    <>
      <div class="halves">
        {CHARTS.map(([title, unit, format]) => (
          <Card key={unit} title={title}>
            <Chart
              label={`Chart of the ${unit} in and out`}
              timesMs={points.map(({ timeMs }) => timeMs)}
              series={(['In', 'Out'] as const).map((label) => ({
                label,
                values: points.map(({ rates }) => rates?.[`${unit}${label}`] ?? null),
              }))}
              format={format}
              shadedUntilMs={partialUntilMs}
            />
          </Card>
        ))}
      </div>
      {value && <MissingTraffic {...value} />}
    </>
  )
}

function MissingTraffic({ brokers, lateBrokers }: Traffic): VNode | null {
  const zone = useTimeZone()
  const time = useMemo(() => timeFormat(zone), [zone])
  const notes = brokers.flatMap(({ brokerId, answer }) => {
    if (answer === null) return `Broker ${brokerId} does not respond, so its traffic is missing.`
    const late = lateBrokers.find((one) => one.brokerId === brokerId)
    if (late === undefined) return []
    return `The shaded part lacks the traffic of broker ${brokerId}, whose history begins at ${time(late.sinceMs).slice(11, 16)}.`
  })
  return notes.length === 0 ? null : <small>{notes.join(' ')}</small>
}
