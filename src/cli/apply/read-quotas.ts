import { userNameOf } from '../../model/login.ts'
import {
  QUOTA_ENTITY_FIELDS,
  QUOTA_NAMES,
  type Quota,
  type QuotaValue,
  quotaChangeValidationError,
  quotaKey,
  toQuotaValues,
  withCanonicalIp,
} from '../../model/quotas.ts'
import { readQuotaValue } from '../security/quota-value.ts'
import type { Located } from './desired-state.ts'
import type { ValueReader } from './value-reader.ts'
import type { YamlValue } from './yaml-tree.ts'

/** The export uses this notation for the very large and very small quotas that Kafka's tools can set. */
const EXPONENT_NOTATION = /^\d(\.\d+)?e[+-]\d+$/

export function readQuotas(section: YamlValue, reader: ValueReader): readonly Located<Quota>[] {
  const quotas = new Map<string, Located<Quota>>()
  for (const item of reader.items(section, 'quotas', 'user: alice')) {
    const quota = readQuota(item, reader)
    if (quota === null) continue
    const first = quotas.get(quotaKey(quota.entity))
    if (first === undefined) quotas.set(quotaKey(quota.entity), { value: quota, line: item.line })
    else
      reader.report(
        item.line,
        `Line ${first.line} has quotas for the same entity already. Merge the two entries.`,
      )
  }
  return [...quotas.values()]
}

function readQuota(item: YamlValue, reader: ValueReader): Quota | null {
  const problemsBefore = reader.problems.length
  const entries = reader.entries(item, 'A quota', 'user: alice')
  if (entries === null) return null
  const fields = reader.fields(entries, [...QUOTA_ENTITY_FIELDS, ...QUOTA_NAMES])
  const textOf = (key: keyof typeof fields): Located<string> | null =>
    fields[key] === undefined ? null : reader.text(fields[key], key)
  const [user = null, clientId = null, ip = null] = QUOTA_ENTITY_FIELDS.map((key) => textOf(key)?.value)
  const entity = withCanonicalIp({ user: user === null ? null : userNameOf(user), clientId, ip })
  const values = QUOTA_NAMES.flatMap((name): QuotaValue[] => {
    const text = fields[name] === undefined ? null : reader.numberText(fields[name], name)
    if (text === null) return []
    const read = EXPONENT_NOTATION.test(text.value)
      ? { value: Number(text.value) }
      : readQuotaValue(name, text.value)
    if ('value' in read) return [{ name, value: read.value }]
    reader.report(text.line, `${name} ${read.problem}.`)
    return []
  })
  if (reader.problems.length > problemsBefore) return null
  const problem =
    quotaChangeValidationError({ entity, values, removed: [] }) ??
    (values.length === 0 ? `This entry sets no quota. Add one of ${QUOTA_NAMES.join(', ')}.` : null)
  return problem === null ? { entity, values: toQuotaValues(values) } : reader.report(item.line, problem)
}
