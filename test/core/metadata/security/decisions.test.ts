import { describe, expect, it } from 'vitest'
import { Paginator } from '../../../../src/controller/access-handlers.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../../../../src/core/metadata/cluster-image.ts'
import {
  decideAlterQuotas,
  decideAlterUser,
  decideCreateAcls,
  decideDeleteAcls,
  RecentCredentials,
  SECOND_MECHANISM_WAIT_MS,
  type UserChange,
} from '../../../../src/core/metadata/decisions/decide-access.ts'
import {
  imageOfRecords,
  recordsOfImage,
  snapshotRecordSchema,
} from '../../../../src/core/metadata/image-snapshot.ts'
import { decodeWire, encodeWire } from '../../../../src/formats/protocol/wire/codec.ts'
import type { Acl, AclQuery } from '../../../../src/model/acls.ts'
import {
  ACLS_MAX,
  QUOTAS_MAX,
  SECURITY_ENTRIES_PER_PAGE_MAX,
  USERS_MAX,
} from '../../../../src/model/limits.ts'
import {
  type QuotaEntity,
  type QuotaName,
  type QuotaValues,
  toQuotaValueList,
} from '../../../../src/model/quotas.ts'
import type { ScramCredential } from '../../../../src/model/users.ts'
import { decided, registered } from '../cluster-fixture.ts'
import { accessContext, credential, userChange } from './fixtures.ts'

const ANY: AclQuery = {
  principal: null,
  host: null,
  operation: null,
  permission: null,
  resource: null,
  name: null,
  pattern: null,
}
const DELETION = { mode: 'replace', credentials: [] } as const
const RATE = { producer_byte_rate: 1 }

const rule = (change: Partial<Acl> = {}): Acl => ({
  principal: 'User:a',
  host: '*',
  operation: 'read',
  permission: 'allow',
  resource: 'topic',
  name: 'orders',
  pattern: 'literal',
  ...change,
})
const withRules = (acls: readonly Acl[], image = EMPTY_IMAGE): ClusterImage =>
  decided(image, decideCreateAcls(accessContext(image), acls))
const withUser = (change: UserChange, image = EMPTY_IMAGE): ClusterImage =>
  decided(image, decideAlterUser(accessContext(image), change))

function withQuota(
  parts: Partial<QuotaEntity>,
  values: QuotaValues,
  image = EMPTY_IMAGE,
  removed: QuotaName[] = [],
): ClusterImage {
  const entity = { user: null, clientId: null, ip: null, ...parts }
  return decided(
    image,
    decideAlterQuotas(accessContext(image), {
      entity,
      values: toQuotaValueList(values),
      removed,
      validateOnly: false,
    }),
  )
}

const withAll = (name: string, image = EMPTY_IMAGE): ClusterImage =>
  withQuota(
    { user: name, clientId: name },
    { request_percentage: 0.1 },
    withRules(
      [rule({ principal: `User:${name}`, resource: 'group', name })],
      withUser(userChange(name), image),
    ),
  )

describe('users', () => {
  const both = userChange('a', { credentials: [credential(1, 'SCRAM-SHA-512'), credential(1)] })
  const image = withUser(both)

  it('created again -> done for a repeated request, refused for another password', () => {
    expect(withUser(both, image)).toBe(image)
    expect(() => withUser(userChange('a', { credentials: [credential(2)] }), image)).toThrow('exists already')
  })

  it('a new password -> the other mechanism is dropped', () => {
    const left = (mode: UserChange['mode']) =>
      withUser(userChange('a', { mode, credentials: [credential(2)] }), image).users.get('a')!.credentials
    expect(left('replace')).toEqual([credential(2)])
    expect(left('merge')).toEqual([credential(2)])
  })

  const [A1, A2, B1, B2] = [
    credential(1),
    credential(2),
    credential(3, 'SCRAM-SHA-512'),
    credential(4, 'SCRAM-SHA-512'),
  ]
  const LATER = SECOND_MECHANISM_WAIT_MS
  it.each<[string, ScramCredential[], (ScramCredential | number)[], ScramCredential[]]>([
    ['one of two', [A1, B1], [B2], [B2]],
    ['the one that the user lacks', [A1], [B2], [B2]],
    ['both in turn', [A1, B1], [B2, LATER - 1, A2], [A2, B2]],
    ['both in turn for a new user', [], [A1, B1], [A1, B1]],
    ['both in turn, with retries', [A1, B1], [A2, A2, B2, B2, A2], [A2, B2]],
    ['both in turn, and one again', [], [A1, B1, B2], [B2]],
    ['the other one much later', [], [A1, LATER, B2], [B2]],
  ])('Kafka sets %s -> no older credential is left', (_, initial, steps, expected) => {
    const recent = new RecentCredentials()
    let current = initial.length === 0 ? EMPTY_IMAGE : withUser(userChange('a', { credentials: initial }))
    let nowMs = 0
    for (const step of steps) {
      if (typeof step === 'number') nowMs += step
      else {
        const change = userChange('a', { mode: 'merge', credentials: [step] })
        const decision = decideAlterUser(accessContext(current), change, recent.find('a', nowMs))
        if (decision.records.length > 0) recent.onChanged(change, nowMs)
        current = decided(current, decision)
      }
    }
    expect(current.users.get('a')!.credentials).toEqual(expected)
  })

  it.each([
    [userChange('b', { mode: 'replace' }), 'no user "b"'],
    [userChange('ANONYMOUS'), 'meaning of its own'],
    [userChange('*'), 'meaning of its own'],
    [userChange('User:b'), 'no "User:"'],
    [userChange('b', { credentials: [credential(), credential()] }), 'twice'],
    [userChange('b', { credentials: [{ ...credential(), iterations: 4_095 }] }), '4096 to 16384'],
    [userChange('b', { credentials: [{ ...credential(), storedKey: new Uint8Array(0) }] }), 'have 32 bytes'],
  ])('bad change %# -> refused with its cause', (change, cause) => {
    expect(() => withUser(change, image)).toThrow(cause)
  })
})

describe('rules', () => {
  it.each<[Partial<Acl>, string]>([
    [{ principal: 'alice' }, 'User:NAME'],
    [{ host: '10.0.0.0/33' }, 'a CIDR range such as'],
    [{ name: 'orders*' }, 'without a star'],
    [{ name: '*', pattern: 'prefixed' }, 'without a star'],
    [{ resource: 'cluster' }, 'kafka-cluster'],
  ])('%j could never match -> refused', (change, cause) => {
    expect(() => withRules([rule(), rule(change)])).toThrow(cause)
  })

  const stored = [
    rule(),
    rule({ pattern: 'prefixed' }),
    rule({ name: 'ord', pattern: 'prefixed', operation: 'all' }),
    rule({ name: '*', principal: 'User:*', permission: 'deny' }),
    rule({ name: 'ord', resource: 'group', host: '::1' }),
  ]

  it.each<[Partial<AclQuery>, number[]]>([
    [{ name: 'orders' }, [0, 1]],
    [{ name: 'orders', pattern: 'literal' }, [0]],
    [{ name: 'orders', pattern: 'match' }, [0, 1, 2, 3]],
    [{ name: 'or', pattern: 'match' }, [3]],
    [{ pattern: 'match' }, [0, 1, 2, 3, 4]],
    [{ pattern: 'prefixed' }, [1, 2]],
    [{ name: '*' }, [3]],
    [{ principal: 'User:*' }, [3]],
    [{ permission: 'deny' }, [3]],
    [{ operation: 'all' }, [2]],
    [{ resource: 'group' }, [4]],
    [{ host: '0::0:1' }, [4]],
    [{ ...stored[4], host: '0::0:1' }, [4]],
  ])('filter %j -> removes %j', (filter, gone) => {
    const image = withRules(stored)
    const after = decided(image, decideDeleteAcls(accessContext(image), [{ ...ANY, ...filter }]))
    expect(new Set(after.acls.values())).toEqual(new Set(stored.filter((_, i) => !gone.includes(i))))
  })

  it('a rule again, with another spelling of its host -> no record', () => {
    const image = withRules([rule({ host: '10.0.0.1' })])
    expect(withRules([rule({ host: '::ffff:10.0.0.1' })], image)).toBe(image)
  })

  it('SEC-51: 10,001 rules -> exact filters need no search; searches and removals have limits', () => {
    const many = Array.from({ length: 10_001 }, (_, i) => rule({ name: `t${i}` }))
    const context = accessContext(withRules(many))
    expect(decideDeleteAcls(context, many.slice(1)).records).toHaveLength(10_000)
    expect(() => decideDeleteAcls(context, [ANY])).toThrow('finds 10001')
    expect(() => decideDeleteAcls(context, Array(100).fill(ANY))).toThrow('takes 99 filters')
  })

  it('the entries of a page go before the next is read -> that misses nothing', () => {
    const pages = new Paginator()
    const image = withRules(
      Array.from({ length: SECURITY_ENTRIES_PER_PAGE_MAX + 2 }, (_, i) => rule({ name: `t${i}` })),
    )
    const first = pages.page(image.acls, null)
    const rest = { entries: [rule({ name: 't998' }), rule({ name: 't999' })], next: null }
    expect(pages.page(image.acls, first.next)).toEqual(rest)
    expect(
      pages.page(decided(image, decideDeleteAcls(accessContext(image), first.entries)).acls, first.next),
    ).toEqual(rest)
  })
})

describe('a lock-out', () => {
  const alter = rule({ resource: 'cluster', name: 'kafka-cluster', operation: 'alter' })
  const denial = (change: Partial<Acl>): Acl[] => [{ ...alter, permission: 'deny', ...change }]
  const image = withUser(userChange('a'), withRules([alter]))

  it.each<[string, (context: ReturnType<typeof accessContext>) => unknown]>([
    ['its rule goes', (context) => decideDeleteAcls(context, [alter])],
    ['it is denied', (context) => decideCreateAcls(context, denial({ operation: 'all' }))],
    ['it is deleted', (context) => decideAlterUser(context, userChange('a', DELETION))],
  ])('one administrator, %s -> refused, unless another is left or the authorizer is off', (_, change) => {
    expect(() => change(accessContext(image, { isOn: true }))).toThrow('super.users')
    expect(() => change(accessContext(image))).not.toThrow()
    expect(() => change(accessContext(image, { isOn: true, superUsers: ['User:b'] }))).not.toThrow()
    expect(() =>
      change(accessContext(withRules([{ ...alter, principal: 'User:b' }], image), { isOn: true })),
    ).not.toThrow()
  })

  it('a denial for all -> refused for every host, stored for one', () => {
    const context = accessContext(image, { isOn: true })
    expect(() => decideCreateAcls(context, denial({ principal: 'User:*' }))).toThrow(
      'no user could change the rules',
    )
    expect(decideCreateAcls(context, denial({ principal: 'User:*', host: '10.0.0.1' })).records).toHaveLength(
      1,
    )
  })

  it('the only super user -> cannot be deleted', () => {
    const context = accessContext(withUser(userChange('a')), { isOn: true, superUsers: ['User:a'] })
    expect(() => decideAlterUser(context, userChange('a', DELETION))).toThrow('Only user "a"')
  })
})

describe('quotas', () => {
  it('changes -> the other values stay, and the entity goes with its last', () => {
    const image = withQuota({ user: 'a' }, { consumer_byte_rate: 2 }, withQuota({ user: 'a' }, RATE))
    expect([...image.quotas.values()]).toMatchObject([{ values: { ...RATE, consumer_byte_rate: 2 } }])
    expect(withQuota({ user: 'a' }, RATE, image)).toBe(image)
    expect(
      withQuota({ user: 'a' }, {}, image, ['producer_byte_rate', 'consumer_byte_rate']).quotas.size,
    ).toBe(0)
  })

  it.each<[Partial<QuotaEntity>, QuotaValues, string]>([
    [{}, RATE, 'an address alone'],
    [{ user: 'a', ip: '::1' }, RATE, 'an address alone'],
    [{ user: 'User:a' }, RATE, 'without "User:"'],
    [{ ip: 'localhost' }, RATE, 'one IP address'],
    [{ ip: '::1' }, RATE, 'users and client ids only'],
    [{ user: 'a' }, { connection_creation_rate: 1 }, 'addresses only'],
    [{ user: 'a' }, { producer_byte_rate: 1.5 }, 'whole number'],
    [{ user: 'a' }, { request_percentage: 0 }, 'above 0'],
  ])('%j with %j -> refused', (entity, values, cause) => {
    expect(() => withQuota(entity, values)).toThrow(cause)
  })
})

describe('users, rules and quotas', () => {
  const names = ['__proto__', '../..', '.*', '(a+)+$', 'a","b', 'a=,b', 'žena 🌊', 'a']
  const image = names.reduce((before, name) => withAll(name, before), EMPTY_IMAGE)

  it('SEC-23: names that are paths, patterns or properties -> each stands for itself alone', () => {
    expect([image.users.size, image.acls.size, image.quotas.size]).toEqual([8, 8, 8])
    for (const name of names) {
      expect(
        decideDeleteAcls(accessContext(image), [{ ...ANY, name, pattern: 'match' }]).response.removed,
      ).toMatchObject([[{ name }]])
    }
  })

  it.each(['', 'a\nb', 'a\0', '\x1b[2J', 'a\u202eb', '\ud800', 'a ', 'x'.repeat(600)].map((name) => [name]))(
    'SEC-23: unreadable name %# -> refused everywhere',
    (name) => {
      expect(() => withUser(userChange(name))).toThrow('A user name')
      expect(() => withRules([rule({ principal: `User:${name}` })])).toThrow('A principal')
      expect(() => withRules([rule({ name })])).toThrow('The name of the topic')
      expect(() => withQuota({ clientId: name }, RATE)).toThrow('A client id')
    },
  )

  it('SEC-38: a snapshot -> the same image, in the same order', () => {
    const records = [...recordsOfImage(image)]
    const read = imageOfRecords(
      records.map((record) => decodeWire(snapshotRecordSchema, encodeWire(snapshotRecordSchema, record))),
    )
    expect(read).toEqual(image)
    expect([...recordsOfImage(read)]).toEqual(records)
  })

  it('a change of something else -> the same maps', () => {
    const after = registered(withUser(userChange('b'), image), 1)
    expect(after.acls).toBe(image.acls)
    expect(after.quotas).toBe(image.quotas)
    expect(withRules([rule()], after).users).toBe(after.users)
  })

  it('one beyond the limit -> refused', () => {
    const full = (size: number): Map<string, never> =>
      Object.defineProperty(new Map<string, never>(), 'size', { value: size })
    const crowded = { ...EMPTY_IMAGE, users: full(USERS_MAX), acls: full(ACLS_MAX), quotas: full(QUOTAS_MAX) }
    expect(() => withUser(userChange('a'), crowded)).toThrow(`at most ${USERS_MAX} users`)
    expect(() => withRules([rule()], crowded)).toThrow(`at most ${ACLS_MAX} rules`)
    expect(() => withQuota({ user: 'a' }, RATE, crowded)).toThrow(`at most ${QUOTAS_MAX} entities`)
  })
})
