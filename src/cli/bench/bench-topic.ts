// Creates or validates the benchmark's topic, so that a mistyped name cannot flood a topic that is in use.
import { operand } from '../../base/printable.ts'
import type { Admin } from '../../client/admin/admin.ts'
import { VltavaError } from '../../model/errors.ts'
import { UsageError } from '../terminal/terminal.ts'

export const DEFAULT_PARTITIONS = 6

export interface TopicSpec {
  readonly name: string
  /** The partition count. null accepts that of an existing topic, and means DEFAULT_PARTITIONS for a new one. */
  readonly partitions: number | null
  readonly replicationFactor: number | null
  readonly configs: Readonly<Record<string, string>>
  readonly allowNonEmpty: boolean
}

export interface TopicLayout {
  readonly partitions: number
  readonly replicationFactor: number
}

export async function prepareTopic(admin: Admin, spec: TopicSpec): Promise<TopicLayout> {
  const { name } = spec
  const { partitions, replicationFactor } = await admin.createTopic({
    name,
    configs: spec.configs,
    ifNotExists: true,
    partitions: spec.partitions ?? DEFAULT_PARTITIONS,
    ...(spec.replicationFactor === null ? {} : { replicationFactor: spec.replicationFactor }),
  })
  const topic = await admin.describeTopic(name)
  for (const { partition, logStartOffset, logEndOffset } of spec.allowNonEmpty ? [] : topic.partitions) {
    if (logStartOffset === null || logEndOffset === null) {
      const detail = `${name}/${partition} may hold records: its leader does not respond. See "vltava topic describe ${operand(name)}".`
      throw new VltavaError('LEADER_NOT_AVAILABLE', detail)
    }
    if (logEndOffset > logStartOffset) {
      throw new UsageError(
        `topic ${name} holds records, and its consumers would get those of the benchmark; name a new topic, or give --append`,
      )
    }
  }
  const check = (option: string, given: number | string | null, found: number | string): void => {
    if (given === null || given === found) return
    throw new UsageError(
      `${option}: topic ${name} exists with ${found}, got ${given}; name a new topic, or leave the option out`,
    )
  }
  check('--partitions', spec.partitions, partitions)
  check('--replication-factor', spec.replicationFactor, replicationFactor)
  for (const [key, value] of Object.entries(spec.configs))
    check(`--config ${key}`, value, topic.configs[key] ?? 'the default')
  return { partitions, replicationFactor }
}
