// The forms for ACLs and quotas, without a browser.
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { type AclDraft, draftOf, EMPTY_DRAFT, expandDraft } from '../../console/security/acl-draft.ts'
import { entityText, quotaChanges, quotaText, quotaToInput } from '../../console/security/quota-draft.ts'
import { type AclOptions, parseAcls } from '../../src/cli/security/acl.ts'
import type { Acl } from '../../src/model/acls.ts'
import { ACLS_PER_CHANGE_MAX } from '../../src/model/limits.ts'
import { QUOTA_NAMES, type QuotaName } from '../../src/model/quotas.ts'

const DRAFT: AclDraft = { ...EMPTY_DRAFT, principal: 'shop', name: 'orders' }

describe('the form for ACLs', () => {
  it.each<[Partial<AclDraft>, AclOptions]>([
    [
      { name: ' orders, shop.*,orders, ' },
      { allowPrincipal: ['shop'], producer: true, topic: ['orders', 'shop.*'] },
    ],
    [
      { role: 'consumer', principal: 'CN=a,O=b', name: '*', group: 'a b*' },
      { allowPrincipal: ['CN=a,O=b'], consumer: true, topic: ['*'], group: ['a b*'] },
    ],
    [
      { role: 'consumer', principal: 'user:shop' },
      { allowPrincipal: ['shop'], consumer: true, topic: ['orders'] },
    ],
    [
      {
        role: 'custom',
        resource: 'cluster',
        operations: ['alter'],
        permission: 'deny',
        principal: '*',
        host: '10.0.0.7',
        group: 'unused',
      },
      { denyPrincipal: ['*'], denyHost: ['10.0.0.7'], cluster: true, operation: ['alter'] },
    ],
  ])('%j -> the ACLs of vltava acl add', (change, options) => {
    expect(expandDraft({ ...DRAFT, ...change })).toEqual({ acls: parseAcls(options) })
  })

  it.each<[Partial<AclDraft>, RegExp]>([
    [{ principal: ' ' }, /Name a user/],
    [{ principal: 'Group:ops' }, /User:NAME/],
    [{ principal: 'User:ana, bob' }, /several principals/],
    [{ name: ' , ' }, /Name a topic/],
    [{ name: '*.eu' }, /No topic matches/],
    [{ name: 'orders payments' }, /No topic matches/],
    [{ role: 'custom' }, /Choose an operation/],
    [{ host: '10.0.0.0/33' }, /10\.0\.0\.0\/33/],
    [{ name: Array.from({ length: ACLS_PER_CHANGE_MAX }, (_, i) => `t${i}`).join() }, /Use a prefix/],
  ])('bad input %# -> its problem', (change, problem) => {
    expect(expandDraft({ ...DRAFT, ...change })).toEqual({ problem: expect.stringMatching(problem) })
  })

  it.each([
    ['ana, bob', 'g', /several principals/],
    ['ana,bob', 'g', /several principals/],
    ['bob, CN=ana,O=Shop', 'g', /several principals/],
    ['User:CN=ana,user:CN=bob', 'g', /several principals/],
    ['ana', 'billing, shipping', /looks like several/],
  ])('the principal %s with the group %s -> refused, as by vltava acl add', (principal, group, problem) => {
    expect(expandDraft({ ...DRAFT, role: 'consumer', principal, group })).toEqual({
      problem: expect.stringMatching(problem),
    })
    expect(() => parseAcls({ allowPrincipal: [principal], consumer: true, group: [group] })).toThrow(problem)
  })

  it.each(['CN=ana, O=Shop', String.raw`CN=Doe\, Jane,O=Shop`, '/O=Shop, Inc./CN=ana'])(
    'the subject %s -> one principal',
    (principal) => {
      expect(expandDraft({ ...DRAFT, principal })).toEqual({
        acls: Array(3).fill(expect.objectContaining({ principal: `User:${principal}` })),
      })
    },
  )

  it.each<Partial<Acl>>([
    { resource: 'topic', name: 'shop.', pattern: 'prefixed' },
    { resource: 'cluster', name: 'kafka-cluster', host: '::1' },
    { name: 'ends in *' },
    { name: 'a,b', principal: 'User:Doe, Jane' },
    { name: '*', principal: 'User:*' },
  ])('%j, opened and left as it is -> the same ACL', (change) => {
    const acl: Acl = {
      ...{
        principal: 'User:a',
        host: '*',
        operation: 'describe',
        permission: 'allow',
        resource: 'group',
        name: 'g',
        pattern: 'literal',
      },
      ...change,
    }
    expect(expandDraft(draftOf(acl), acl)).toEqual({ acls: [acl] })
  })
})

describe('the form for quotas', () => {
  const parse = (name: QuotaName, typed: string) => quotaChanges([name], {}, () => typed)[name]

  it.each<[QuotaName, string, number, string]>([
    ['producer_byte_rate', '10MiB', 10_485_760, '10 MiB/s'],
    ['producer_byte_rate', ' 1.5 KiB/s ', 1_536, '1.5 KiB/s (1,536 B/s)'],
    ['consumer_byte_rate', '512', 512, '512 B/s'],
    ['consumer_byte_rate', 'No limit', Number.MAX_SAFE_INTEGER, 'no limit'],
    ['request_percentage', '12.5 %', 12.5, '12.5%'],
    ['connection_creation_rate', '50/s', 50, '50/s'],
  ])('%s: "%s" -> %d, shown as %s', (name, typed, value, shown) => {
    expect([parse(name, typed), quotaText(name, value)]).toEqual([value, shown])
  })

  it.each(['0', '-1', '1.000', '10M', '10Mb', '1e3', '99999999999999999999'])(
    'a rate of %s -> refused',
    (typed) => {
      expect(() => parse('producer_byte_rate', typed)).toThrow('Produce rate must be a size such as')
    },
  )

  it('an emptied field -> removed; an untouched one -> not sent, even a value from Kafka that no field can hold', () => {
    const before = { producer_byte_rate: 2 ** 63, consumer_byte_rate: 5 }
    const typed = (name: QuotaName): string =>
      name === 'producer_byte_rate' ? quotaToInput(name, 2 ** 63) : ''
    expect(quotaChanges(QUOTA_NAMES, before, typed)).toEqual({ consumer_byte_rate: null })
  })

  it('any stored value -> its field reads back exactly', () => {
    const values = fc
      .tuple(fc.integer({ min: 1 }), fc.constantFrom(1, 1_024, 2 ** 20))
      .map(([n, unit]) => n * unit)
    const property = fc.property(fc.constantFrom(...QUOTA_NAMES), values, (name, value) => {
      expect(parse(name, quotaToInput(name, value))).toBe(value)
    })
    fc.assert(property, { seed: 31 })
  })

  it('a default with a client id -> named in words', () => {
    expect(entityText({ user: '<default>', clientId: 'shop', ip: null })).toBe(
      'each user (default) with client id shop',
    )
  })
})
