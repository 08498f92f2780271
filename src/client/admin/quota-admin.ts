import { alterQuotas, describeQuotas } from '../../formats/protocol/security.ts'
import { IP_ADDRESS_MAX_CHARACTERS, PRINCIPAL_MAX_CHARACTERS } from '../../model/limits.ts'
import {
  QUOTA_NAMES,
  type Quota,
  type QuotaName,
  quotaChangeValidationError,
  toQuotaValues,
} from '../../model/quotas.ts'
import { CONTROLLER } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { customOption, type OptionsInput, resolveOptions } from '../common/options.ts'
import {
  fetchAllPages,
  optionalTextOption,
  startCall,
  type TimeoutOptions,
  throwIfInvalidArgument,
} from './admin-call.ts'

const ENTITY_FIELDS = {
  /** The user name, without `User:`. */
  user: optionalTextOption(PRINCIPAL_MAX_CHARACTERS),
  /** The `clientId` that clients report. */
  clientId: optionalTextOption(PRINCIPAL_MAX_CHARACTERS),
  /** A client IP address. It cannot be combined with `user` or `clientId`. */
  ip: optionalTextOption(IP_ADDRESS_MAX_CHARACTERS),
} as const

const QUOTA_VALUE_OPTION = customOption<number | null | undefined>({
  fallback: undefined,
  allowed: 'a number, or null to remove the quota',
  check: (value) => value === null || typeof value === 'number',
})
const QUOTA_VALUE_FIELDS: Readonly<Record<string, typeof QUOTA_VALUE_OPTION>> = Object.fromEntries(
  QUOTA_NAMES.map((name) => [name, QUOTA_VALUE_OPTION]),
)

/** The quota entity: a user, a client id, both, or only an IP address. `<default>` applies to those without their own quota. */
export type QuotaTarget = OptionsInput<typeof ENTITY_FIELDS>

/** The new quota values. null removes a quota; an omitted one stays unchanged. */
export type QuotaChanges = { readonly [Name in QuotaName]?: number | null | undefined }

/**
 * Manages client quotas: `client.admin.quotas`.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * await client.admin.quotas.set({ user: 'shop' }, { producer_byte_rate: 10 * 1024 * 1024 })
 * console.log(await client.admin.quotas.describe({ user: 'shop' }))
 * ```
 */
export class QuotaAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /** Changes quotas, and waits up to 2 s until they are in effect on every live broker. Throws INVALID_ARGUMENT. */
  async set(target: QuotaTarget, changes: QuotaChanges, options: TimeoutOptions = {}): Promise<void> {
    const method = 'quotas.set'
    const entity = resolveOptions(ENTITY_FIELDS, target, method)
    const input = resolveOptions(QUOTA_VALUE_FIELDS, changes, method)
    const values = QUOTA_NAMES.flatMap((name) =>
      typeof input[name] === 'number' ? [{ name, value: input[name] }] : [],
    )
    const request = {
      entity,
      values,
      removed: QUOTA_NAMES.filter((name) => input[name] === null),
      validateOnly: false,
    }
    throwIfInvalidArgument(quotaChangeValidationError(request), method)
    await startCall(this.#context, options, method).run((call) => call.send(alterQuotas, request, CONTROLLER))
  }

  /** Lists the quotas stored for entities that match `target`. Default quotas are listed as separate entities. */
  async describe(target: QuotaTarget = {}, options: TimeoutOptions = {}): Promise<readonly Quota[]> {
    const filter = resolveOptions(ENTITY_FIELDS, target, 'quotas.describe')
    const call = startCall(this.#context, options, 'quotas.describe')
    const quotas = await fetchAllPages((after) => call.send(describeQuotas, { filter, after }, CONTROLLER))
    return quotas.map(({ entity, values }) => ({ entity, values: toQuotaValues(values) }))
  }
}
