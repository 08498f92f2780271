// The argument and the options that several subcommands of `vltava topic` share.
import type { Command } from 'commander'
import { withConnectionOptions } from '../terminal/client-options.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'

export const INT32_RANGE = { min: -(2 ** 31), max: 2 ** 31 - 1 } as const

export const CONFIG_OPTION = [
  '-c, --config <name=value>',
  'a topic config, such as retention.ms=7d or segment.bytes=64MiB; may be repeated',
  collectRepeatedOption,
  [] as readonly string[],
] as const

export interface TopicOption {
  readonly topic?: readonly string[]
}

/** kafka-topics names the topic with --topic, so the argument is optional to the parser. */
export function withTopicArgument(command: Command, count: 'one' | 'several'): Command {
  return withConnectionOptions(command)
    .argument(
      count === 'one' ? '[topic]' : '[topics...]',
      count === 'one' ? 'the name of the topic' : 'the names of the topics',
    )
    .option('--topic <name>', 'an alternative to the argument, as in kafka-topics', collectRepeatedOption)
    .hook('preAction', () => {
      if (command.args.length === 0 && command.opts<TopicOption>().topic === undefined)
        command.error("error: missing required argument 'topic'", { code: 'commander.missingArgument' })
    })
}

/** The topics of the arguments and of --topic, each once. */
export function topicNames(names: readonly string[], { topic = [] }: TopicOption): readonly string[] {
  return [...new Set([...names, ...topic])]
}
