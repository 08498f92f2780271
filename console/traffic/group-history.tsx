// What the pages of a group and of a queue share to chart the last hour.
import type { VNode } from 'preact'
import type { Client } from '../../src/client/browser.ts'
import { Chart } from '../ui/chart.tsx'
import type { GroupPoint, GroupSurvey } from './group-timeline.ts'

const ABSENCES = {
  budget: 'The coordinator has no memory left for this history',
  acls: 'The history includes a topic that ACLs hide from you',
  error: 'The coordinator did not send its history',
} as const

/** Never rejects, because the page's own samples can stand in for the history. */
export function surveyGroup({ surveys }: Client['admin'], group: string): Promise<GroupSurvey> {
  return surveys.groupHistory(group).catch(() => ({ history: null, absence: 'error' }))
}

export function GroupChart(props: {
  readonly label: string
  readonly points: readonly GroupPoint[]
  /** The label of each line. */
  readonly lines: Readonly<Partial<Record<keyof GroupPoint, string>>>
  readonly format: (value: number) => string
}): VNode {
  const lines = Object.entries(props.lines) as [keyof GroupPoint, string][]
  const points = props.points.filter((point) => point[lines[0]![0]] !== undefined)
  return (
    <Chart
      label={props.label}
      timesMs={points.map(({ atMs }) => atMs)}
      series={lines.map(([field, label]) => ({ label, values: points.map((one) => one[field] ?? null) }))}
      format={props.format}
    />
  )
}

export function MissingHistory({ absence }: Pick<GroupSurvey, 'absence'>): VNode | null {
  return absence ? <small>{ABSENCES[absence]}, so the charts begin when this page was opened.</small> : null
}
