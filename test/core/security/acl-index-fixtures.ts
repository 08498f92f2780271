import { expect } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { AclIndex } from '../../../src/core/security/acl-index.ts'
import type { Acl } from '../../../src/model/acls.ts'

export const ANN = { principal: 'User:ann', host: '10.0.0.1' }
export const PLAIN: Acl = {
  ...ANN,
  host: '*',
  operation: 'read',
  permission: 'allow',
  resource: 'topic',
  name: 'a',
  pattern: 'literal',
}

export const indexOf = (rules: readonly Partial<Acl>[]): AclIndex =>
  new AclIndex(rules.map((rule) => ({ ...PLAIN, ...rule })))

export function checkRandomRules(roundCount: number): void {
  const random = seededRandom(1)
  const pick = <const T>(...items: T[]): T => items[random.below(items.length)]!
  const word = (): string => Array.from({ length: 1 + random.below(4) }, () => pick('a', 'b', '*')).join('')
  let allowedCount = 0
  for (let round = 0; round < roundCount; round++) {
    const rules = Array.from({ length: 25 }, () => ({
      principal: pick(ANN.principal, ANN.principal, 'User:*', 'User:bob'),
      host: pick('*', ANN.host, '10.0.0.2', '10.0.0.0/31', '10.0.0.2/31'),
      permission: pick('allow', 'allow', 'deny'),
      resource: pick('topic', 'topic', 'group'),
      pattern: pick('literal', 'prefixed', 'prefixed'),
      name: word(),
    }))
    const name = word()
    const found = rules
      .filter(
        (rule) =>
          rule.principal !== 'User:bob' && !rule.host.startsWith('10.0.0.2') && rule.resource === 'topic',
      )
      .filter((rule) =>
        rule.pattern === 'prefixed' ? name.startsWith(rule.name) : [name, '*'].includes(rule.name),
      )
    const isAllowed = found.length > 0 && found.every(({ permission }) => permission === 'allow')
    expect(indexOf(rules).allows(ANN, 'read', 'topic', name), `round ${round}`).toBe(isAllowed)
    if (isAllowed) allowedCount++
  }
  expect(allowedCount).toBeGreaterThan(roundCount / 4)
}
