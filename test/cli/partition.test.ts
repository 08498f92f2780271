import { describe, expect, it } from 'vitest'
import { parseElection } from '../../src/cli/partition.ts'

describe('vltava partition elect', () => {
  it.each([
    [{ preferred: true }, { kind: 'preferred' }],
    [{ to: '2' }, { kind: 'replica', replica: 2 }],
    [
      { unclean: true, yes: true },
      { kind: 'unclean', replica: null },
    ],
    [
      { unclean: true, to: '3', yes: true },
      { kind: 'unclean', replica: 3 },
    ],
  ])('%j -> %j', (options, election) => {
    expect(parseElection(options)).toEqual(election)
  })

  it.each([{}, { preferred: true, to: '2' }, { preferred: true, unclean: true, yes: true }, { yes: true }])(
    '%j -> says what to give',
    (options) => {
      expect(() => parseElection(options)).toThrow(/give one of --preferred, --to <broker> or --unclean/)
    },
  )
})
