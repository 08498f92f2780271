// Holds the dashboard and the alert rules to the metrics that a node serves.

import { readFileSync } from 'node:fs'
import { collectDefaultMetrics, Registry } from 'prom-client'
import { describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { PROBLEM_SEVERITIES, PROBLEMS } from '../../src/model/problems.ts'
import { GATEWAY_METRICS } from '../../src/server/metrics/gateway-metrics.ts'
import { METRIC_DEFINITIONS } from '../../src/server/metrics/metrics-endpoint.ts'

interface Dashboard {
  readonly panels: readonly { readonly targets: readonly { expr: string; legendFormat?: string }[] }[]
  readonly templating: { readonly list: readonly { type: string; query: string }[] }
}

interface Alerts {
  readonly groups: readonly {
    readonly rules: readonly { expr: string; labels: { code?: string }; annotations: { summary: string } }[]
  }[]
}

const read = (path: string): string => readFileSync(new URL(`../../docs/${path}`, import.meta.url), 'utf8')
const dashboard = JSON.parse(read('monitoring/grafana-dashboard.json')) as Dashboard
const rules = (parse(read('monitoring/alerts.yml')) as Alerts).groups.flatMap((group) => group.rules)

const register = new Registry()
collectDefaultMetrics({ register })
const METRICS: readonly { name: string; type: string; labels: readonly string[] }[] = [
  ...METRIC_DEFINITIONS,
  ...GATEWAY_METRICS,
  ...register.getMetricsAsArray().map(({ name, type }) => ({ name, type: String(type), labels: [] })),
  { name: 'ALERTS', type: 'gauge', labels: ['alertname'] },
  { name: 'up', type: 'gauge', labels: [] },
]
const OF_PROMETHEUS = 'by count instance job label_values max min on rate sum topk unless'.split(' ')

/** The words that are neither a metric nor one of its labels, and the metrics that are read against their type. */
function faultsOf(query: string, caption = ''): readonly string[] {
  const words: string[] = query.replace(/"[^"]*"|\[.*?\]/g, '').match(/[a-z_]\w*/gi) ?? []
  const shown = [...caption.matchAll(/\{\{ ?(?:\$labels\.)?(\w+)/g)].map(([, label]) => label!)
  const used = METRICS.filter(({ name }) => words.includes(name))
  const known = new Set([...OF_PROMETHEUS, ...used.flatMap(({ name, labels }) => [name, ...labels])])
  const misread = used.filter(({ name, type }) => (type === 'counter') !== query.includes(`rate(${name}`))
  return [...[...words, ...shown].filter((word) => !known.has(word)), ...misread.map(({ name }) => name)]
}

describe('docs/monitoring', () => {
  it.each([
    ['sum(kafka_broker)', '', 'kafka_broker'],
    ['kafka_brokers{topic="a"}', '', 'topic'],
    ['kafka_brokers', '{{ $labels.group }}', 'group'],
    ['rate(kafka_brokers[1m])', '', 'kafka_brokers'],
    ['vltava_group_commits_total', '', 'vltava_group_commits_total'],
  ])('the check: %s %s -> refuses %s', (query, caption, fault) => {
    expect(faultsOf(query, caption)).toEqual([fault])
  })

  it('the dashboard: panels and variables -> only metrics and labels that exist', () => {
    const targets = dashboard.panels.flatMap((panel) => panel.targets)
    expect(targets.length).toBeGreaterThan(10)
    expect(targets.flatMap(({ expr, legendFormat }) => faultsOf(expr, legendFormat))).toEqual([])
    expect(
      dashboard.templating.list.flatMap(({ type, query }) => (type === 'query' ? faultsOf(query) : [])),
    ).toEqual([])
  })

  it('the alerts: rules and summaries -> only metrics and labels that exist', () => {
    expect(rules.flatMap(({ expr, annotations }) => faultsOf(expr, annotations.summary))).toEqual([])
  })

  it('the alerts: each code at each severity -> one rule; each code of a rule -> exists', () => {
    const selectors = rules.flatMap(({ expr }) => /vltava_problems\{(.*?)\}\) > 0/.exec(expr)?.[1] ?? [])
    const selects = (selector: string, labels: Record<string, string>): boolean =>
      [...selector.matchAll(/(\w+)([=!])~?"(.*?)"/g)].every(
        ([, name, operator, pattern]) =>
          new RegExp(`^(${pattern})$`).test(labels[name!]!) === (operator === '='),
      )
    const uncovered = Object.keys(PROBLEMS)
      .flatMap((code) => PROBLEM_SEVERITIES.map((severity) => ({ job: 'vltava', code, severity })))
      .filter((labels) => selectors.filter((selector) => selects(selector, labels)).length !== 1)
    expect(uncovered).toEqual([])
    expect(rules.filter(({ labels: { code } }) => code !== undefined && !(code in PROBLEMS))).toEqual([])
  })

  it('the reference of problems: each code -> one row, with its severity, a cause and a remedy', () => {
    const rows = read('reference/problems.md').matchAll(/^\| `([\w-]+)` \| ([a-z]+) \| .+ \| .+ \|$/gm)
    expect([...rows].map(([, code, severity]) => `${code} ${severity}`).sort()).toEqual(
      Object.entries(PROBLEMS)
        .map(([code, { severity }]) => `${code} ${severity}`)
        .sort(),
    )
  })

  it('the alerts: each metric that docs/reference/monitoring.md advises -> has a rule', () => {
    const advised = /\| Alert on.*?\n\n/s
      .exec(read('reference/monitoring.md'))![0]
      .match(/(?<=`)\w+_\w+(?=`)/g)!
    expect(advised.filter((name) => !rules.some(({ expr }) => expr.includes(name)))).toEqual([])
  })
})
