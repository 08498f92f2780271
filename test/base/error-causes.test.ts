import { describe, expect, it } from 'vitest'
import { messageWithCauses, stackWithCauses } from '../../src/base/errors.ts'
import { VltavaError } from '../../src/model/errors.ts'

const refused = Object.assign(new Error('no route'), { code: 'EHOSTUNREACH' })
const cycle = new Error('one')
cycle.cause = new Error('two', { cause: cycle })

describe('the causes of an error', () => {
  it.each([
    [new Error('alone'), 'alone'],
    [
      new TypeError('fetch failed', { cause: refused }),
      'fetch failed (caused by Error: no route [EHOSTUNREACH])',
    ],
    [new Error('dial: no route', { cause: refused }), 'dial: no route'],
    [
      new Error('a', { cause: new AggregateError([new Error('v4'), new Error('v6')]) }),
      'a (caused by Error: v4) (caused by Error: v6)',
    ],
    [cycle, 'one (caused by Error: two)'],
    [new Error('a', { cause: { password: 'secret' } }), 'a (caused by [object Object])'],
    [new Error('a', { cause: 7n }), 'a (caused by 7)'],
  ])('%s -> %s', (error, text) => {
    expect(messageWithCauses(error)).toBe(text)
  })

  it('a stack trace -> goes on with each cause and its frames', () => {
    const error = new Error('outer', { cause: refused })
    expect(stackWithCauses(error)).toBe(
      `${error.stack}\nCaused by: ${refused.stack!.replace('no route', '$& [EHOSTUNREACH]')}`,
    )
  })

  it('a log that calls JSON.stringify -> gets the cause of a VltavaError', () => {
    const error = new VltavaError('CONNECTION_FAILED', 'failed', { cause: cycle })
    expect(JSON.parse(JSON.stringify(error))).toMatchObject({ cause: 'one (caused by Error: two)' })
  })
})
