import { runInNewContext } from 'node:vm'
import { pino } from 'pino'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { type Log, type LogFields, type Logger, toLog } from '../../src/base/log.ts'
import { RecordingLog } from '../../src/testing/process/recording-log.ts'

const declined = (): Error =>
  Object.assign(new Error('card declined', { cause: new TypeError('no route') }), {
    code: 'E_CARD',
    token: 'secret',
  })

const DECLINED = {
  name: 'Error',
  message: 'card declined',
  code: 'E_CARD',
  stack: expect.stringContaining('logger-adapter.test.ts'),
  cause: { name: 'TypeError', message: 'no route', stack: expect.stringContaining('logger-adapter.test.ts') },
}

function withMethods<T extends object>(method: (...args: unknown[]) => void, rest: T): Logger & T {
  return { debug: method, info: method, warn: method, error: method, ...rest }
}

afterEach(() => vi.restoreAllMocks())

describe('toLog', () => {
  it('a child of pino -> its bindings, the event, the fields and the whole error', () => {
    const lines: string[] = []
    const logger = pino({ base: null, timestamp: false }, { write: (line: string) => lines.push(line) })
    const log = toLog(logger.child({ service: 'billing' })).child({ topic: 'orders' })
    log.debug('connected')
    log.warn('handler-failed', { level: 7, error: declined() })
    expect(lines.map((line) => JSON.parse(line))).toEqual([
      {
        level: 40,
        service: 'billing',
        topic: 'orders',
        otherLevel: 7,
        error: DECLINED,
        msg: 'handler-failed',
      },
    ])
  })

  it.each([
    ['bunyan', { addSerializers() {}, levels() {} }, [{ error: DECLINED }, 'handler-failed']],
    [
      'winston',
      { transports: [], exceptions: {}, levels: { warn: 1 } },
      ['handler-failed', { error: DECLINED }],
    ],
  ])('the shape of %s -> its order of arguments, and the error as data', (_name, marks, expected) => {
    const method = vi.fn()
    toLog(withMethods(method, { ...marks, child: vi.fn() })).warn('handler-failed', { error: declined() })
    expect(method.mock.calls).toEqual([expected])
  })

  it('console -> one text with the fields, the stack and the cause, and no debug events', () => {
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
    const debug = vi.spyOn(console, 'debug').mockImplementation(() => {})
    toLog(console).debug('connected')
    toLog(console).warn('handler-failed', { topic: 'orders', error: declined() })
    const [first, ...rest] = String(warn.mock.calls[0]).split('\n')
    expect(first).toBe(
      'vltava: handler-failed topic=orders error="Error: card declined; caused by TypeError: no route"',
    )
    expect(rest[0]).toMatch(/^ {4}at .*logger-adapter\.test\.ts/)
    expect(rest).toContain('  caused by TypeError: no route')
    expect(debug).not.toHaveBeenCalled()
  })

  it('text of a record in an error -> no line of its own, no escape code', () => {
    const method = vi.fn()
    const error = new Error('bad\n    at forged (x.js:1:1)\u001b[2J\u202e')
    toLog(withMethods(method, {})).debug('handler-failed', { key: 'a\nb\u009b', error })
    const [first, ...rest] = String(method.mock.calls[0]).split('\n')
    expect(first).toBe(
      String.raw`vltava: handler-failed key="a\nb\u009b" error="Error: bad\n    at forged (x.js:1:1)\u001b[2J\u202e"`,
    )
    expect(rest.join()).not.toContain('forged')
  })

  it('an error of another realm that is its own cause, and values without JSON -> a line', () => {
    const method = vi.fn()
    const error = runInNewContext('const error = new Error("far"); error.cause = error; error')
    toLog(withMethods(method, {})).warn('odd', { error, big: 1n, nested: { big: 1n } })
    expect(method.mock.calls[0]![0]).toMatch(/^vltava: odd error="Error: far" big=1 nested=\[not/)
  })

  it('a Log -> gets the event, the fields of its children and the error itself', () => {
    const log = new RecordingLog()
    const error = declined()
    toLog(log).child({ node: 1 }).warn('handler-failed', { name: 'x', error })
    expect(log.events).toEqual([
      { level: 'warn', event: 'handler-failed', fields: { node: 1, name: 'x', error } },
    ])
    expect(log.events[0]!.fields['error']).toBe(error)
  })

  it('a Log that cannot stringify an error -> gets it as data', () => {
    const lines: string[] = []
    const write = (_event: string, fields?: LogFields): void => void lines.push(JSON.stringify(fields))
    const log: Log = { debug: write, info: write, warn: write, error: write, child: () => log }
    toLog(log).warn('handler-failed', { error: Object.assign(declined(), { amount: 1n }) })
    expect(lines.map((line) => JSON.parse(line))).toEqual([{ error: DECLINED }])
  })
})
