import { describe, expect, it } from 'vitest'
import { AclIndex } from '../../src/access/acl-index.ts'
import { OPERATION_BITS, OPERATIONS_BY_RESOURCE, operationBitsOfScopes } from '../../src/access/operations.ts'
import { seededRandom } from '../../src/base/random.ts'
import type { Acl } from '../../src/model/acls.ts'
import { OFFSETS_TOPIC } from '../../src/model/group-names.ts'

const ANN = { principal: 'User:ann', host: '10.0.0.1' }
const PLAIN: Acl = {
  ...ANN,
  host: '*',
  operation: 'read',
  permission: 'allow',
  resource: 'topic',
  name: 'a',
  pattern: 'literal',
}

const indexOf = (rules: readonly Partial<Acl>[]): AclIndex =>
  new AclIndex(rules.map((rule) => ({ ...PLAIN, ...rule })))
const allowedOn = (name: string, ...rules: Partial<Acl>[]): string[] =>
  OPERATIONS_BY_RESOURCE.topic.filter((operation) => indexOf(rules).allows(ANN, operation, 'topic', name))

describe('AclIndex', () => {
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

  it('random rules with nested prefixes -> the verdict of a plain scan', () => {
    const random = seededRandom(1)
    const pick = <const T>(...items: T[]): T => items[random.below(items.length)]!
    const word = (): string => Array.from({ length: 1 + random.below(4) }, () => pick('a', 'b', '*')).join('')
    let allowedCount = 0
    for (let round = 0; round < 2_000; round++) {
      const rules = Array.from({ length: 25 }, () => ({
        principal: pick(ANN.principal, ANN.principal, 'User:*', 'User:bob'),
        host: pick('*', ANN.host, '10.0.0.2'),
        permission: pick('allow', 'allow', 'deny'),
        resource: pick('topic', 'topic', 'group'),
        pattern: pick('literal', 'prefixed', 'prefixed'),
        name: word(),
      }))
      const name = word()
      const found = rules
        .filter(
          (rule) => rule.principal !== 'User:bob' && rule.host !== '10.0.0.2' && rule.resource === 'topic',
        )
        .filter((rule) =>
          rule.pattern === 'prefixed' ? name.startsWith(rule.name) : [name, '*'].includes(rule.name),
        )
      const isAllowed = found.length > 0 && found.every(({ permission }) => permission === 'allow')
      expect(indexOf(rules).allows(ANN, 'read', 'topic', name), `round ${round}`).toBe(isAllowed)
      if (isAllowed) allowedCount++
    }
    expect(allowedCount).toBeGreaterThan(500)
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
