// ACL changes with CIDR ranges, and with allow.everyone.if.no.acl.found.
import { describe, expect, it } from 'vitest'
import { type ClusterImage, EMPTY_IMAGE } from '../../../../src/core/metadata/cluster-image.ts'
import { decideCreateAcls, decideDeleteAcls } from '../../../../src/core/metadata/decisions/decide-access.ts'
import { type Acl, CLUSTER_RESOURCE_NAME } from '../../../../src/model/acls.ts'
import { apply } from '../cluster-fixture.ts'
import { accessContext } from './fixtures.ts'

const ADMIN: Acl = {
  principal: 'User:ann',
  host: '*',
  operation: 'alter',
  permission: 'allow',
  resource: 'cluster',
  name: CLUSTER_RESOURCE_NAME,
  pattern: 'literal',
}
const LOCK_OUT = 'no user could change'

const from = (host: string): Acl => ({ ...ADMIN, host })
const imageWith = (...acls: Acl[]): ClusterImage =>
  apply(EMPTY_IMAGE, decideCreateAcls(accessContext(), acls).records)

describe('an ACL with a CIDR range', () => {
  it.each([
    ['2001:DB8:0::/32', 1],
    ['2001:db8::1', 0],
    ['2001:db8::/31', 0],
  ])('deleted with the host %s -> %i removed', (host, count) => {
    const context = accessContext(imageWith(from('2001:db8::/32')))
    for (const filter of [from(host), { ...from(host), principal: null }])
      expect(decideDeleteAcls(context, [filter]).records).toHaveLength(count)
  })

  it.each([
    ['10.0.0.1', ['10.0.0.0/8'], true],
    ['10.0.0.1/32', ['10.0.0.1'], true],
    ['10.1.0.0/16', ['10.0.0.0/8'], true],
    ['10.0.0.0/24', ['10.0.0.0/25', '10.0.0.128/26', '10.0.0.192/26'], true],
    ['fd00::/8', ['*'], true],
    ['*', ['0.0.0.0/0'], true],
    ['10.0.0.0/24', ['10.0.0.0/25', '10.0.0.128/26'], false],
    ['11.0.0.1', ['10.0.0.0/8'], false],
    ['::/0', ['0.0.0.0/0'], false],
    ['*', ['::/0', '10.0.0.0/8'], false],
  ])(
    'the only administrator is allowed from %s, and %j is denied -> lock-out: %s',
    (host, hosts, isLockOut) => {
      const context = accessContext(imageWith(from(host)), { isOn: true })
      const deny = (principal: string) => () =>
        decideCreateAcls(
          context,
          hosts.map((denied) => ({ ...from(denied), principal, permission: 'deny' })),
        )
      for (const principal of [ADMIN.principal, 'User:*']) {
        if (isLockOut) expect(deny(principal)).toThrow(LOCK_OUT)
        else expect(deny(principal)).not.toThrow()
      }
      expect(deny('User:bob')).not.toThrow()
    },
  )
})

describe('allow.everyone.if.no.acl.found without super users', () => {
  const settings = { isOn: true, allowsEveryoneIfNoAcl: true }
  const monitor: Acl = { ...ADMIN, principal: 'User:prometheus', operation: 'describe' }

  it('the first ACLs on the cluster -> refused unless they name an administrator', () => {
    const context = accessContext(EMPTY_IMAGE, settings)
    expect(() => decideCreateAcls(context, [monitor])).toThrow(LOCK_OUT)
    expect(decideCreateAcls(context, [monitor, ADMIN]).records).toHaveLength(2)
  })

  it('the last administrator is removed -> refused unless no ACL on the cluster remains', () => {
    const context = accessContext(imageWith(ADMIN, monitor), settings)
    expect(() => decideDeleteAcls(context, [ADMIN])).toThrow(LOCK_OUT)
    expect(decideDeleteAcls(context, [ADMIN, monitor]).records).toHaveLength(2)
  })
})
