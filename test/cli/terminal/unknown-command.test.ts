import { expect, it } from 'vitest'
import { runCommand } from '../../../src/cli/main.ts'
import { PHRASES, SYNONYMS, suggestCommands } from '../../../src/cli/terminal/unknown-command.ts'
import { descendants, fullName, loadProgram } from '../../docs/cli-reference.ts'
import { capture } from '../capture.ts'

const program = await loadProgram()

it.each([
  ['tail orders', 'consume'],
  ['cat', 'consume'],
  ['sub', 'consume'],
  ['publish orders hello', 'produce'],
  ['send', 'produce'],
  ['up', 'cluster up'],
  ['start', 'cluster up, serve'],
  ['stop', 'cluster down'],
  ['status', 'cluster status'],
  ['logs', 'cluster logs'],
  ['lag', 'group describe'],
  ['drain 4', 'broker drain'],
  ['rewind', 'group reset, queue reset'],
  ['ls', 'topic list, group list, queue list, timer list'],
  ['topics', 'topic list'],
  ['acls', 'acl list'],
  ['topics create orders', 'topic create'],
  ['create topic orders', 'topic create'],
  ['list topics', 'topic list'],
  ['rm group', 'group delete'],
  ['start cluster', 'cluster up'],
  ['consumer-groups list', 'group list'],
  ['Topic', 'topic'],
  ['tpoic', 'topic'],
  ['topci lsit', 'topic list'],
  ['consme', 'consume'],
  ['prod', 'produce'],
  ['server', 'serve'],
  ['restart', 'cluster down, cluster up'],
  ['import', 'apply'],
  ['security user list', 'user, acl'],
  ['report', ''],
  ['install', ''],
  ['foo', ''],
  ['x', ''],
  ['constructor', ''],
])('vltava %s -> %j', (line, expected) => {
  expect(suggestCommands(program, [], line.split(' ')).join(', ')).toBe(expected)
})

it.each([
  ['topic', 'drop', 'topic delete'],
  ['topic', 'tail', 'topic consume'],
  ['topic', 'descibe', 'topic describe'],
  ['topic', 'desc', 'topic describe'],
  ['topic', 'trim-prefix', 'topic delete-records'],
  ['group', 'rewind', 'group reset'],
  ['group', 'lag', 'group describe'],
  ['cluster', 'start', 'cluster up'],
  ['cluster', 'info', 'cluster status'],
  ['config', 'get', 'config describe'],
  ['config', 'set', 'config alter'],
  ['broker', 'ls', 'broker list'],
  ['broker', 'decommission', 'broker drain'],
  ['backup', 'restore', 'restore'],
  ['user', 'purge', ''],
  ['group', 'create', ''],
])('vltava %s %s -> %j', (parent, word, expected) => {
  expect(suggestCommands(program, [parent], [word]).join(', ')).toBe(expected)
})

it('the tables of words -> name only commands that exist', () => {
  const commands = descendants(program)
  const names = commands.flatMap((command) => [command.name(), fullName(command).replace('vltava ', '')])
  expect(
    [...Object.values(PHRASES), ...Object.values(SYNONYMS)].flat().filter((name) => !names.includes(name)),
  ).toEqual([])
})

it.each([
  [['tail', '-f'], `'tail'\n(Did you mean "vltava consume"?)`],
  [['start'], `'start'\n(Did you mean "vltava cluster up" or "vltava serve"?)`],
  [['topic', '\u001b[2J'], `'\\u001b[2J'\n(Run "vltava topic --help" for the list of commands.)`],
])('%j -> a usage error that runs nothing', async (args, message) => {
  expect(await capture((terminal) => runCommand(args, terminal))).toEqual({
    code: 2,
    text: `error: unknown command ${message}\n`,
  })
})
