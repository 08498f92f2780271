// The quick file runs only the first rounds.
import { describe, it } from 'vitest'
import { checkRandomRules } from './acl-index-fixtures.ts'

describe('AclIndex', () => {
  it('random rules with nested prefixes -> the verdict of a plain scan', () => checkRandomRules(2000))
})
