import { describe, expect, it } from 'vitest'
import { readableLine } from '../../src/server/readable-log.ts'

const line = (fields: object): string =>
  `${JSON.stringify({ level: 'warn', time: '2026-12-10T09:30:00.123Z', event: 'disk-full', ...fields })}\n`

/** Hours and minutes depend on the time zone of the machine. */
const TIME = /^\d\d:\d\d:00\.123 /

describe('readableLine', () => {
  it('a line of the log -> time, level, event and fields on one line', () => {
    const text = readableLine(line({ nodeId: 1, path: '/data/1', detail: 'no room', replicas: [1, 2] }))
    expect(text).toMatch(TIME)
    expect(text.replace(TIME, '')).toBe(
      'WARN  disk-full nodeId=1 path=/data/1 detail="no room" replicas=[1,2]\n',
    )
  })

  it('the stack of an error -> below, a frame on each line', () => {
    const text = readableLine(line({ error: 'Error: broken\n    at one\n    at two', nodeId: 2 }))
    expect(text.replace(TIME, '')).toBe(
      'WARN  disk-full nodeId=2\n    error: Error: broken\n        at one\n        at two\n',
    )
  })

  it('text from outside -> stays inside its quotes and does nothing to the terminal', () => {
    const text = readableLine(line({ topic: 'a\n10:00:00.000 ERROR forged \u001b[31m' }))
    expect(text.split('\n')).toHaveLength(2)
    expect(text).not.toContain('\u001b')
    expect(readableLine(line({ topic: 'a b\u009b2J' }))).toContain('topic="a b\\u009b2J"\n')
    const stack = readableLine(line({ error: 'x\u001b[2J\n    at one' }))
    expect(stack).not.toContain('\u001b')
  })

  it.each([
    ['a bidi control', { clientId: 'a\u202eb\u2066' }, 'clientId="a\\u202eb\\u2066"'],
    ['a line separator', { groups: ['a\u2028b\u0085'] }, 'groups=["a\\u2028b\\u0085"]'],
    ['a name that looks like a stack', { user: 'a\n    at b' }, 'user="a\\n    at b"'],
    ['a control in the name of a field', { 'a\nb': 1 }, '"a\\nb"=1'],
  ])('%s -> escaped, on one line', (_what, fields, shown) => {
    expect(readableLine(line(fields)).replace(TIME, '')).toBe(`WARN  disk-full ${shown}\n`)
  })

  it('an error whose message quotes a client -> only its frames get lines', () => {
    const text = readableLine(line({ error: 'Error: no "a\nERROR forged\u202e"\n    at one' }))
    expect(text.split('\n').slice(1)).toEqual([
      '    error: Error: no "a\\u000aERROR forged\\u202e"',
      '        at one',
      '',
    ])
  })

  it.each(['not json\n', '[]\n', 'null\n', '{"level":"info"}\n'])('%j -> as it is', (text) => {
    expect(readableLine(text)).toBe(text)
  })
})
