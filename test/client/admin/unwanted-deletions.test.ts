import { expect, it } from 'vitest'
import { unwantedDeletions } from '../../../src/client/admin/create-topic.ts'

const parse = (text: string): Record<string, string> =>
  Object.fromEntries(text.split(' ').flatMap((pair) => (pair === '' ? [] : [pair.split('=')])))
const BUILT_IN = parse('cleanup.policy=delete retention.ms=-1 retention.bytes=-1')

it.each([
  // The topic's own configs, the cluster's defaults, the call's configs, and the remedy.
  ['retention.ms=7', '', 'retention.ms=8', 'retention.ms=8'],
  ['', 'retention.ms=7', 'retention.ms=-1', 'retention.ms=-1'],
  ['retention.ms=7', '', 'retention.ms=7', ''],
  ['retention.ms=7', '', 'retention.ms=6', ''],
  ['retention.ms=7 cleanup.policy=compact,delete', '', 'segment.ms=5', ''],
  ['retention.ms=9007199254740991', '', 'retention.ms=-1', ''],
  ['retention.bytes=7', '', 'retention.bytes=8', 'retention.bytes=8'],
  ['retention.bytes=7', '', 'retention.ms=8', ''],
  ['retention.ms=7', '', 'retention.bytes=8', ''],
  ['retention.bytes=7', '', 'retention.ms=-1', 'retention.bytes=-1'],
  ['retention.bytes=7', '', 'retention.ms=-1 retention.bytes=7', ''],
  ['retention.ms=-1', 'retention.bytes=7', 'retention.ms=-1', ''],
  ['', 'retention.ms=7', 'cleanup.policy=compact', 'retention.ms=-1'],
  ['retention.bytes=7', '', 'cleanup.policy=', 'retention.bytes=-1'],
  ['', '', 'cleanup.policy=compact', ''],
  ['cleanup.policy=compact retention.ms=7', '', 'cleanup.policy=compact,delete retention.ms=8', ''],
  ['cleanup.policy=compact', '', 'retention.ms=-1', 'cleanup.policy='],
  ['', 'cleanup.policy=compact,delete', 'cleanup.policy=delete', 'cleanup.policy=delete'],
  ['retention.ms=-1', 'cleanup.policy=compact', 'retention.ms=-1', ''],
])(
  'a topic with "%s" and the defaults "%s", asked for "%s" -> needs "%s"',
  (own, defaults, wanted, remedy) => {
    const existing = Object.entries({ ...BUILT_IN, ...parse(defaults), ...parse(own) }).map(
      ([name, value]) => ({
        name,
        value,
        isDefault: !(name in parse(own)),
      }),
    )
    const deletions = unwantedDeletions(parse(wanted), existing)
    expect(deletions.map(({ name, needed }) => `${name}=${needed}`).join(' ')).toBe(remedy)
  },
)
