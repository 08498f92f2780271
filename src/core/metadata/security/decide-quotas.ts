import { VltavaError } from '../../../model/errors.ts'
import { QUOTAS_MAX } from '../../../model/limits.ts'
import {
  QUOTA_NAMES,
  type QuotaChange,
  type QuotaEntity,
  quotaChangeValidationError,
  quotaKey,
  quotaMatcher,
  toQuotaValueList,
  toQuotaValues,
  withCanonicalIp,
} from '../../../model/quotas.ts'
import type { ClusterImage } from '../cluster-image.ts'
import {
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
} from '../decisions/decision.ts'
import { checkLimit } from './access-decision.ts'

export function decideAlterQuotas(
  context: DecisionContext,
  change: QuotaChange & { readonly validateOnly: boolean },
): Decision<MetadataChangeResponse> {
  const problem = quotaChangeValidationError(change)
  if (problem !== null) throw new VltavaError('INVALID_REQUEST', problem)
  const { quotas } = context.image
  const entity = storedEntity(context.image, withCanonicalIp(change.entity))
  const before = quotas.get(quotaKey(entity))?.values
  const values = toQuotaValueList({ ...before, ...toQuotaValues(change.values) }).filter(
    ({ name }) => !change.removed.includes(name),
  )
  const after = toQuotaValues(values)
  if (QUOTA_NAMES.every((name) => before?.[name] === after[name])) return decisionOf(context, [])
  if (before === undefined) checkLimit('entities with quotas', quotas.size + 1, QUOTAS_MAX)
  return decisionOf(context, change.validateOnly ? [] : [{ type: 'quota-changed', entity, values }])
}

/** Resolves a certificate subject to the stored entity with an equivalent spelling. SCRAM users are matched exactly. */
function storedEntity({ quotas, users }: ClusterImage, wanted: QuotaEntity): QuotaEntity {
  if (!wanted.user?.includes('=') || users.has(wanted.user) || quotas.has(quotaKey(wanted))) return wanted
  const matches = quotaMatcher(wanted)
  const stored = [...quotas.values()].find(
    (quota) => quota.entity.clientId === wanted.clientId && matches(quota) && !users.has(quota.entity.user!),
  )
  return stored?.entity ?? wanted
}
