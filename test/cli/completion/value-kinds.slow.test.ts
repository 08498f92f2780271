import { Command } from 'commander'
import { beforeAll, describe, expect, it } from 'vitest'
import { COMMANDS } from '../../../src/cli/commands.ts'
import { argumentKind, optionKind, type ValueKind } from '../../../src/cli/completion/cursor-position.ts'
import { addCommands } from '../../../src/cli/terminal/command-entry.ts'

interface Value {
  /** Such as `queue result --results` or `get topic`. */
  readonly name: string
  readonly text: string
  readonly kind: ValueKind | null
}

function valuesOf(command: Command, path: string): readonly Value[] {
  return [
    ...command.registeredArguments.map((one) => ({
      name: `${path}${one.name()}`,
      text: `${one.name()} ${one.description}`,
      kind: argumentKind(command, one),
    })),
    ...command.options
      .filter(({ required, optional }) => required || optional)
      .map((one) => ({
        name: `${path}${one.long ?? one.short}`,
        text: `${one.flags} ${one.description}`,
        kind: optionKind(command, one),
      })),
    ...command.commands.flatMap((sub) => valuesOf(sub, `${path}${sub.name()} `)),
  ]
}

/** These placeholders stand for something else, whatever their description mentions. */
const OTHER_PLACEHOLDER =
  /<(count|n|size|bytes|ms|time|duration|port|ids?|url|offset|position|level|name=value)>/
/** Values that mention a topic, a group, a queue or a file, but take no existing one. */
const EXCEPTIONS: readonly RegExp[] = [
  // New names.
  /^topic create |^restore --as$/,
  // The names belong to a Kafka cluster.
  /^migrate \w+ --(topics|exclude-\w+|allow-unverified)$/,
  // The address of one record, which users copy from a listing.
  /^queue (\w+ job|jobs --from)$|^transaction abort --hanging$/,
  /produce (records|--input)$|consume --format$| --(rate-limit|only|prune)$/,
]

describe('kinds of values', () => {
  let values: readonly Value[]

  beforeAll(async () => {
    const program = await addCommands(new Command(), COMMANDS)
    values = valuesOf(program, '')
  })

  it('a value that mentions a topic, a group, a queue or a file -> has a kind, or is a listed exception', () => {
    const missed = values.filter(
      ({ name, text, kind }) =>
        kind === null &&
        /\b(topic|group|queue|file|path|director(y|ie))s?\b/i.test(text) &&
        !OTHER_PLACEHOLDER.test(text) &&
        !EXCEPTIONS.some((pattern) => pattern.test(name)),
    )
    expect(missed.map(({ name }) => name)).toEqual([])
  })

  it.each([
    ['consume topics', 'topic'],
    ['consume -g', 'group'],
    ['produce --topic', 'topic'],
    ['produce -l', 'file'],
    ['topic consume --queue', 'queue'],
    ['apply --prune-topic', 'topic'],
    ['queue result --results', 'topic'],
    ['group reset --topic', 'topic-or-partition'],
    ['partition promote topic/partition', 'partition'],
    ['config alter --group', 'group-or-queue'],
    ['dlq replay dead-letter-topic', 'dead-letter-topic'],
    ['serve --config', 'file'],
    ['topic create --config', null],
    ['topic create --topic', null],
    ['restore --as', null],
  ])('%s -> %s', (name, kind) => {
    expect(values.find((one) => one.name === name)).toMatchObject({ kind })
  })
})
