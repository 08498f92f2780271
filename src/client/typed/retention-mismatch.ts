// `create({ ifNotExists: true })` leaves an existing topic as it is. Someone who adds `compact` or a longer `retention` to that call
// would otherwise learn only from lost records that it had no effect.
import type { Log } from '../../base/log.ts'
import type { Admin } from '../admin/admin.ts'
import type { CreateTopicOptions } from '../admin/admin-options.ts'
import { withPlainNumbers } from '../common/config-units.ts'

/** The topic exists by now, so a slow check must not hold up the application. */
const CHECK_TIMEOUT_MS = 2_000

type Configs = Readonly<Record<string, unknown>>

/** Never rejects: the caller may lack the permission to describe configs. */
export async function warnIfRetentionIsShorter(
  { name, configs = {}, signal }: CreateTopicOptions,
  admin: Admin,
  log: Log,
): Promise<void> {
  const described = await admin.describeConfigs(name, { timeoutMs: CHECK_TIMEOUT_MS, signal }).catch(() => [])
  const retentionMs = maxAgeMs(Object.fromEntries(described.map((config) => [config.name, config.value])))
  if (retentionMs >= maxAgeMs(withPlainNumbers(configs))) return
  log.warn('topic-retention-differs', {
    topic: name,
    retentionMs,
    detail:
      'The topic exists already, and deletes records sooner than the options of create() say. Change its cleanup.policy or retention.ms with "vltava config alter".',
  })
}

function maxAgeMs(configs: Configs): number {
  const retentionMs = Number(configs['retention.ms'])
  return configs['cleanup.policy'] !== 'compact' && retentionMs >= 0 ? retentionMs : Number.POSITIVE_INFINITY
}
