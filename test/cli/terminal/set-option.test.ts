import { describe, expect, it } from 'vitest'
import { parseSetOptions } from '../../../src/cli/terminal/set-option.ts'
import { UsageError } from '../../../src/cli/terminal/terminal.ts'

describe('--set name=value', () => {
  it('several -> the settings; the last of the same name counts', () => {
    expect(parseSetOptions(['log.level=warn', 'broker.rack=a=b', 'log.level=debug'])).toEqual({
      'log.level': 'debug',
      'broker.rack': 'a=b',
    })
  })

  it.each<[string, string]>([
    ['log.levl=warn', 'log.level'],
    ['listener.port=1', 'listener.port is chosen for each broker'],
    ['broker.rack', 'name=value'],
  ])('%s -> an error that names %s', (pair, hint) => {
    const given = (): unknown => parseSetOptions([pair], ['listener.port'])
    expect(given).toThrow(UsageError)
    expect(given).toThrow(hint)
  })
})
