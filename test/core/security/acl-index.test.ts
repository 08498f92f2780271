import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { AclIndex } from '../../../src/core/security/acl-index.ts'
import {
  OPERATION_BITS,
  OPERATIONS_BY_RESOURCE,
  operationBitsOfScopes,
} from '../../../src/core/security/operations.ts'
import type { Acl } from '../../../src/model/acls.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { ANN, checkRandomRules, indexOf, PLAIN } from './acl-index-fixtures.ts'

const allowedOn = (name: string, ...rules: Partial<Acl>[]): string[] =>
  OPERATIONS_BY_RESOURCE.topic.filter((operation) => indexOf(rules).allows(ANN, operation, 'topic', name))

describe('AclIndex', () => {
  it('random ACLs -> allowsEveryResource agrees with trying every name', () => {
    const random = seededRandom(1)
    const pick = <const T>(values: readonly T[]): T => values[random.below(values.length)]!
    for (let round = 0; round < 1_000; round++) {
      const acls = Array.from({ length: random.below(4) }, (): Acl => {
        const name = pick(['*', 'a', 'ab'])
        const pattern = name === '*' ? 'literal' : pick(['literal', 'prefixed'])
        const principal = pick(['User:ann', 'User:bob', 'User:*'])
        return { ...PLAIN, name, pattern, principal, permission: pick(['allow', 'allow', 'deny']) }
      })
      const index = new AclIndex(acls, { allowsEveryoneIfNoAcl: pick([false, true]) })
      const expected = ['a', 'ax', 'ab', 'abx', 'x'].every((name) => index.allows(ANN, 'read', 'topic', name))
      expect(index.allowsEveryResource(ANN, 'read', 'topic'), JSON.stringify(acls)).toBe(expected)
    }
  })

  it.each([
    ['read', ['read', 'describe']],
    ['write', ['write', 'describe']],
    ['delete', ['delete', 'describe']],
    ['alter', ['alter', 'describe']],
    ['create', ['create']],
    ['describe-configs', ['describe-configs']],
    ['alter-configs', ['describe-configs', 'alter-configs']],
    ['all', OPERATIONS_BY_RESOURCE.topic],
  ] as const)('a rule allows %s -> %j', (operation, allowed) => {
    expect(allowedOn('a', { operation })).toEqual(allowed)
  })

  it('a rule denies -> it wins, and implies nothing', () => {
    expect(allowedOn('a', {}, { permission: 'deny' })).toEqual(['describe'])
    expect(allowedOn('a', {}, { permission: 'deny', operation: 'all', name: '*' })).toEqual([])
  })

  it('SEC-22: the internal topic -> only its name lets one read it, and any pattern can deny that', () => {
    const name = OFFSETS_TOPIC
    expect(allowedOn(name, { name: '*' }, { name: '_', pattern: 'prefixed' })).toEqual(['describe'])
    expect(allowedOn(name, { name })).toContain('read')
    expect(allowedOn(name, { name }, { name: '*', permission: 'deny' })).not.toContain('read')
  })

  it('allowsAnyResource: denials -> false only if they cover all that is allowed', () => {
    const prefix = { pattern: 'prefixed' } as const
    const deny = { permission: 'deny' } as const
    const some = (...rules: Partial<Acl>[]): boolean => indexOf(rules).allowsAnyResource(ANN, 'read', 'topic')
    expect([some(prefix, deny), some({ name: '*' }, deny), some({ principal: 'User:*' })]).toEqual([
      true,
      true,
      true,
    ])
    expect([some(), some({}, { ...prefix, ...deny }), some({ host: '10.0.0.2' })]).toEqual([
      false,
      false,
      false,
    ])
  })

  it('random rules with nested prefixes -> the verdict of a plain scan', () => checkRandomRules(400))
})

describe('AclIndex with CIDR ranges', () => {
  it.each([
    ['10.0.0.0/24', '10.0.0.0', true],
    ['10.0.0.0/24', '10.0.0.255', true],
    ['10.0.0.0/24', '10.0.1.0', false],
    ['10.0.0.5/24', '10.0.0.1', true],
    ['172.16.0.0/12', '172.31.255.255', true],
    ['172.16.0.0/12', '172.32.0.0', false],
    ['10.0.0.1/32', '10.0.0.1', true],
    ['0.0.0.0/0', '255.255.255.255', true],
    ['0.0.0.0/0', '::1', false],
    ['0.0.0.0/0', 'in-memory', false],
    ['::/0', '10.0.0.1', false],
    ['::/0', '::1', true],
    ['2001:db8::/33', '2001:db8:7fff::1', true],
    ['2001:db8::/33', '2001:db8:8000::', false],
    ['::1/128', '::1', true],
  ])('%s and a client at %s -> matches: %s, to allow and to deny', (range, host, isMatch) => {
    const request = [{ ...ANN, host }, 'read', 'topic', 'a'] as const
    const allowing = indexOf([{ host: range }])
    const denying = indexOf([{}, { host: range, permission: 'deny' }])
    expect(allowing.allows(...request)).toBe(isMatch)
    expect(allowing.allowsAnyResource(request[0], 'read', 'topic')).toBe(isMatch)
    expect([denying.allows(...request), denying.denies(...request)]).toEqual([!isMatch, isMatch])
  })
})

describe('AclIndex with allow.everyone.if.no.acl.found', () => {
  const ofBob = (acl: Partial<Acl>): AclIndex =>
    new AclIndex([{ ...PLAIN, principal: 'User:bob', ...acl }], { allowsEveryoneIfNoAcl: true })

  it.each([
    [{ name: 'other' }, true],
    [{ name: 'a' }, true],
    [{ name: 'abc', pattern: 'prefixed' }, true],
    [{ name: '*', resource: 'group' }, true],
    [{ name: 'ab', principal: ANN.principal, operation: 'write' }, true],
    [{ name: 'ab' }, false],
    [{ name: 'ab', principal: ANN.principal }, false],
    [{ name: 'ab', permission: 'deny', host: '10.9.9.9' }, false],
    [{ name: 'a', pattern: 'prefixed' }, false],
    [{ name: '*' }, false],
  ] as const)('the only ACL is %j -> another user may write to "ab": %s', (acl, isAllowed) => {
    expect(ofBob(acl).allows(ANN, 'write', 'topic', 'ab')).toBe(isAllowed)
  })

  it('allowsAnyResource -> true unless an ACL for * closes all names', () => {
    const some = (acl: Partial<Acl>): boolean => ofBob(acl).allowsAnyResource(ANN, 'write', 'topic')
    expect([some({ pattern: 'prefixed' }), some({ name: '*' })]).toEqual([true, false])
  })

  it('SEC-22: the internal topic -> not readable without its own ACL', () => {
    expect(ofBob({}).allows(ANN, 'read', 'topic', OFFSETS_TOPIC)).toBe(false)
  })
})

describe('operationBitsOfScopes', () => {
  it('a scope -> opens its access and describe, with no wildcard and not the internal topic', () => {
    const scope = { resource: 'topic', name: '_', isPrefix: true, access: 'read' } as const
    expect(operationBitsOfScopes([scope], 'topic', '_a')).toBe(OPERATION_BITS.read | OPERATION_BITS.describe)
    expect(operationBitsOfScopes([scope], 'topic', OFFSETS_TOPIC)).toBe(OPERATION_BITS.describe)
    expect(operationBitsOfScopes([scope], 'group', '_a')).toBe(0)
    for (const name of ['_', '*'])
      expect(operationBitsOfScopes([{ ...scope, name, isPrefix: false }], 'topic', '_a')).toBe(0)
  })
})
