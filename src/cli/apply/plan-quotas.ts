import { QUOTAS_MAX } from '../../model/limits.ts'
import { PrincipalIndex } from '../../model/principal-matching.ts'
import { type Quota, type QuotaEntity, type QuotaValues, quotaKey } from '../../model/quotas.ts'
import { formatCount } from '../terminal/output.ts'
import { diffValues, type Plan } from './changes.ts'
import type { Located } from './desired-state.ts'

/**
 * Adds the changes of quotas to the plan of `vltava apply`. `users` are the names of the SCRAM users, which are never certificate subjects.
 */
export function planQuotas(
  plan: Plan,
  desired: readonly Located<Quota>[],
  { quotas, users }: { readonly quotas: readonly Quota[]; readonly users: ReadonlySet<string> },
  prunes: boolean,
): void {
  const existing = new Map(quotas.map((quota) => [quotaKey(quota.entity), quota]))
  const listed = new Map<string, Located<Quota>>()
  const subjects = new PrincipalIndex(
    [...quotas, ...desired.map(({ value }) => value)].flatMap(({ entity: { user } }) =>
      user === null || users.has(user) ? [] : [user],
    ),
  )
  // One certificate subject can be spelled in several ways. Like the controller, use the spelling that already has quotas.
  const storedEntity = (entity: QuotaEntity): QuotaEntity =>
    (entity.user === null || users.has(entity.user) ? [] : subjects.spellingsOf(entity.user))
      .map((user) => ({ ...entity, user }))
      .find((spelling) => existing.has(quotaKey(spelling)) || listed.has(quotaKey(spelling))) ?? entity
  for (const { value, line } of desired) {
    const entity = storedEntity(value.entity)
    const first = listed.get(quotaKey(entity))
    if (first === undefined) listed.set(quotaKey(entity), { value: { entity, values: value.values }, line })
    else
      plan.problems.push({
        line,
        message: `Line ${first.line} has quotas for the same certificate subject in another spelling. Merge the two entries.`,
      })
  }
  const keys = new Set([...listed.keys(), ...existing.keys()])
  if (keys.size > QUOTAS_MAX)
    plan.problems.push({
      line: null,
      message: `More than ${formatCount(QUOTAS_MAX)} entities would have quotas, which is the limit. Remove quotas first, or use <default>.`,
    })
  for (const key of keys) {
    const [wanted, found] = [listed.get(key)?.value, existing.get(key)]
    const { entity } = (wanted ?? found)!
    const { changed, kept } = diffValues(toMap(wanted?.values), toMap(found?.values), prunes)
    if (changed.length > 0)
      plan.changes.push({ action: 'alter-quotas', entity, quotas: changed, warnings: [] })
    for (const quota of kept) plan.extras.push({ kind: 'quotas', entity, ...quota })
  }
}

function toMap(values: QuotaValues = {}): ReadonlyMap<string, number> {
  return new Map(Object.entries(values))
}
