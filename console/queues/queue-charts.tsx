import type { VNode } from 'preact'
import { Chart } from '../ui/chart.tsx'
import { count, rate } from '../ui/format.ts'
import { Card } from '../ui/page.tsx'
import type { QueueHistory } from './queue-history.ts'

const LABELS = {
  added: 'Added',
  finished: 'Finished',
  unfinished: 'Unfinished',
  backoff: 'In backoff',
} as const

const CHARTS = [
  ['Jobs per second', ['added', 'finished'], rate],
  ['Backlog', ['unfinished', 'backoff'], count],
] as const

export function QueueCharts({ samples }: Pick<QueueHistory, 'samples'>): VNode {
  return (
    <div class="halves">
      {CHARTS.map(([title, fields, format]) => (
        <Card key={title} title={title}>
          <Chart
            label={`Chart of the ${title.toLowerCase()} since this page was opened`}
            timesMs={samples.map(({ atMs }) => atMs)}
            series={fields.map((field) => ({
              label: LABELS[field],
              values: samples.map((one) => one[field]),
            }))}
            format={format}
          />
        </Card>
      ))}
    </div>
  )
}
