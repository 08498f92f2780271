// For shell completion: tells what an argument or an option's value names, such as a topic, a group or a file. The kind follows from the
// placeholder in the command's definition, so `--results <topic>` completes to topics.
import type { Argument, Command, Option } from 'commander'

export type NameKind =
  | 'topic'
  | 'partition'
  | 'topic-or-partition'
  | 'dead-letter-topic'
  | 'group'
  | 'queue'
  | 'group-or-queue'

export type ValueKind = NameKind | 'file' | 'directory'

const KIND_BY_PLACEHOLDER: ReadonlyMap<string, ValueKind> = new Map([
  ['topic', 'topic'],
  ['topics', 'topic'],
  ['topic/partition', 'partition'],
  ['topic[/partition]', 'topic-or-partition'],
  ['dead-letter-topic', 'dead-letter-topic'],
  ['group', 'group'],
  ['queue', 'queue'],
  ['file', 'file'],
  ['path', 'file'],
  ['plan.json', 'file'],
  ['history', 'file'],
  ['directory', 'directory'],
])

/** In these commands, a "group" may also be a queue. */
const COMMANDS_OF_ANY_GROUP: ReadonlySet<string> = new Set(['acl', 'config', 'dlq', 'token'])

export function argumentKind(command: Command, argument: Argument): ValueKind | null {
  return kindOf(command, argument.name())
}

/** An alias has the kind of the option that it stands for. With the placeholder `<name>`, the last word of the flag decides. */
export function optionKind(command: Command, spelling: Option): ValueKind | null {
  const option = command.options.find((one) => one.attributeName() === spelling.attributeName())!
  const placeholder = /[<[](.*?)(?:\.\.\.)?[>\]]$/.exec(option.flags)?.[1] ?? ''
  return kindOf(command, placeholder === 'name' ? option.name().split('-').at(-1)! : placeholder)
}

function kindOf(command: Command, placeholder: string): ValueKind | null {
  const kind = KIND_BY_PLACEHOLDER.get(placeholder) ?? null
  const parent = command.parent?.name() ?? ''
  if (kind === 'group' && COMMANDS_OF_ANY_GROUP.has(parent)) return 'group-or-queue'
  // The topic of `topic create` does not exist yet, and those of `migrate` belong to a Kafka cluster.
  const isElsewhere = parent === 'migrate' || (parent === 'topic' && command.name() === 'create')
  return kind === 'topic' && isElsewhere ? null : kind
}
