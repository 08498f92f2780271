// Holds the chart's table of broker settings, against which it checks the value `config`, to the broker's own table.

import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { DURATION_FORMS, SIZE_FORMS } from '../../../src/base/units.ts'
import { allowedValues, type TopicSetting } from '../../../src/core/metadata/settings/config-values.ts'
import {
  NODE_SETTINGS,
  type NodeSetting,
  type TextSetting,
} from '../../../src/core/metadata/settings/node-settings.ts'
import { isTopicDefault, TOPIC_DEFAULTS } from '../../../src/core/metadata/settings/topic-defaults.ts'
import { expectGeneratedPage } from '../../docs/documents.ts'
import { readableRange, type Unit } from '../../docs/readable-values.ts'

const HEADER = `# The broker settings, for the checks of the value \`config\`. This file is generated:
# npm run generate
`

/** The settings that the chart decides, and what to do instead. */
const DECIDED_BY_CHART: readonly (readonly [RegExp, string])[] = [
  [/^node\.id/, 'the node id is the ordinal of the pod'],
  [/^broker\.host$/, 'the host is the Kubernetes node of the pod'],
  [/^(process\.roles|controller\.quorum\.voters)$/, 'use the value controllers'],
  [/^auto\.finalize$/, 'use the value finalizedVersion'],
  [/^log\.dir$/, 'use the value persistence'],
  [/^listener\.host$/, 'use the value listenerHost'],
  [/^(kafka\.)?(listener|advertised)|^inter\.broker\.listener/, 'use the value external'],
  [/^cluster\.secret/, 'use the value clusterSecret'],
  [/^(ssl\.|security\.inter\.broker|allow\.plaintext)/, 'use the value tls'],
  [/^(login$|authorizer$|super\.users$|bootstrap\.admin\.)/, 'use the value auth'],
  [/^remote\.storage\.(url$|s3\.(endpoint|region|credentials|ca)\b)/, 'use the value objectStore'],
  [/^backup\.(interval\.ms|retention\.count)$/, 'use the value backup'],
]

const DURATION = { pattern: '^([0-9]+([.][0-9]+)? ?(ms|[smhdw]) ?)+$', forms: DURATION_FORMS }
const SIZE = { pattern: '^[0-9]+([.][0-9]+)? ?([KkMGT]i?)?B$', forms: SIZE_FORMS }
const QUANTITIES: Partial<Record<Unit, typeof SIZE>> = {
  ms: DURATION,
  s: DURATION,
  minutes: DURATION,
  hours: DURATION,
  bytes: SIZE,
}

function integerRule({
  min,
  max,
  unit,
}: {
  readonly min: number
  readonly max: number
  readonly unit: Unit
}): object {
  const quantity = QUANTITIES[unit] ?? null
  const range = readableRange({ min, max, unit })
  return {
    min,
    max,
    pattern: quantity?.pattern ?? '^[0-9]+$',
    allowed: quantity === null ? `an integer, ${range}` : `${range}, as an integer or ${quantity.forms}`,
  }
}

/** The broker matches a list only after it has normalized it, so the chart accepts any. */
function textRule({ pattern, form, synonyms = {}, isList }: TextSetting): object {
  if (isList === true) return { isList, pattern: '', allowed: 'a list' }
  if (pattern === undefined) return { pattern: '', allowed: 'one value' }
  const forms = [pattern.regex.source, ...Object.keys(synonyms).map((synonym) => `^${synonym}$`)]
  return { pattern: `${form === 'name' ? '(?i)' : ''}${forms.join('|')}`, allowed: pattern.meaning }
}

function topicDefaultRule(setting: TopicSetting): object {
  if (setting.type === 'integer') return integerRule(setting)
  const pattern =
    setting.type === 'choice' ? `(?i)^(${setting.values.join('|')})$` : '^(0?[.][0-9]+|0|1([.]0+)?)$'
  return { pattern, allowed: allowedValues(setting) }
}

function rule(name: string, setting: NodeSetting): object {
  const instead = DECIDED_BY_CHART.find(([names]) => names.test(name))?.[1]
  if (instead !== undefined) return { instead }
  if (isTopicDefault(name) && !('isList' in setting)) return topicDefaultRule(TOPIC_DEFAULTS[name].setting)
  return setting.type === 'integer' ? integerRule(setting) : textRule(setting)
}

describe('the Helm chart', () => {
  it('settings.yaml: lists the settings of the broker', () => {
    const rows = Object.entries<NodeSetting>(NODE_SETTINGS).map(
      ([name, setting]) => `${name}: ${JSON.stringify(rule(name, setting))}\n`,
    )
    expectGeneratedPage('deploy/helm/vltava/settings.yaml', HEADER + rows.join(''))
  })

  it('Chart.yaml: has the version of the package', () => {
    const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
    const chart: unknown = parse(readFileSync('deploy/helm/vltava/Chart.yaml', 'utf8'))
    expect(chart).toMatchObject({ version, appVersion: version })
  })
})
