// Decides whether an existing topic deletes records that the configs of a `createTopic` call would keep. A config that the call leaves out
// expresses no wish. A call that has created a topic is therefore never refused by that topic, whatever defaults the cluster has.

type Configs = Readonly<Record<string, string | undefined>>

/** A config of the existing topic, as `describeConfigs` returns it. */
export interface ExistingConfig {
  readonly name: string
  readonly value: string
  readonly isDefault: boolean
}

const POLICY = 'cleanup.policy'
const LIMITS = ['retention.ms', 'retention.bytes'] as const

/** Whether the configs say anything about which records a topic keeps. */
export function asksToKeep(wanted: Configs): boolean {
  return [POLICY, ...LIMITS].some((name) => wanted[name] !== undefined)
}

/** Whether the configs ask that retention deletes nothing. */
export function asksForNoLimit(wanted: Configs): boolean {
  if (wanted[POLICY] !== undefined && !hasPolicy(wanted[POLICY], 'delete')) return true
  return (
    limitOf(wanted['retention.ms'] ?? '0') === Infinity && limitOf(wanted['retention.bytes']) === Infinity
  )
}

/** The configs with which the existing topic deletes more than was asked for, each with a value that would keep those records. */
export function unwantedDeletions(
  wanted: Configs,
  existing: readonly ExistingConfig[],
): readonly (ExistingConfig & { readonly needed: string })[] {
  const policy = existing.find(({ name }) => name === POLICY)
  if (policy === undefined || !asksToKeep(wanted)) return []
  const deletes = hasPolicy(policy.value, 'delete')
  const wantsDeletion = hasPolicy(wanted[POLICY] ?? 'delete', 'delete')
  const limits = existing.flatMap((config) => {
    if (!deletes || !LIMITS.some((name) => name === config.name)) return []
    // "Forever" also rules out a size limit, unless a new topic would get that limit from the cluster too.
    const isRuledOut = !wantsDeletion || (asksForNoLimit(wanted) && !config.isDefault)
    const needed = isRuledOut ? '-1' : wanted[config.name]
    return needed !== undefined && limitOf(config.value) < limitOf(needed) ? { ...config, needed } : []
  })
  const acceptsCompaction =
    wanted[POLICY] === undefined ? policy.isDefault : hasPolicy(wanted[POLICY], 'compact')
  if (acceptsCompaction || !hasPolicy(policy.value, 'compact')) return limits
  // Adding `delete` would put limits into effect that the topic ignores so far.
  return [{ ...policy, needed: deletes ? 'delete' : '' }, ...limits]
}

export function hasPolicy(policies: string, policy: 'delete' | 'compact'): boolean {
  return policies.toLowerCase().includes(policy)
}

function limitOf(value = '-1'): number {
  const limit = Number(value)
  return limit < 0 || limit >= Number.MAX_SAFE_INTEGER ? Infinity : limit
}
