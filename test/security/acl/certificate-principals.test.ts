// The subject of a certificate in another spelling, in each place that names a principal.
import { describe, expect, it } from 'vitest'
import { silentLog } from '../../../src/base/log.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../../../src/core/metadata/cluster-image.ts'
import {
  decideAlterQuotas,
  decideCreateAcls,
  decideDeleteAcls,
} from '../../../src/core/metadata/decisions/decide-access.ts'
import type { Acl } from '../../../src/model/acls.ts'
import { quotaMatcher } from '../../../src/model/quotas.ts'
import { Authorizer } from '../../../src/security/acl/authorizer.ts'
import type { Permissions } from '../../../src/security/acl/permissions.ts'
import { AuditLog } from '../../../src/security/common/audit-log.ts'
import { MetadataCache } from '../../../src/security/common/metadata-cache.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { decided } from '../../core/metadata/cluster-fixture.ts'
import { accessContext } from '../../core/metadata/security/fixtures.ts'
import { KeeperRig, quotasOf } from '../quotas/keeper-rig.ts'
import { ruleOf } from './ruled-cluster.ts'

const SUBJECT = 'CN=billing,O=Shop'
const TYPED = 'cn=billing, o=Shop'

const imageWith = (...acls: readonly Acl[]): ClusterImage =>
  decided(EMPTY_IMAGE, decideCreateAcls(accessContext(), acls))

function rightsOf(user: string, image: ClusterImage, superUsers: readonly string[] = []): Permissions {
  const metadata = new MetadataCache()
  metadata.update(image)
  const audit = new AuditLog({ clock: new ManualClock(), log: silentLog })
  const authorizer = new Authorizer({
    isOn: true,
    superUsers: new Set(superUsers),
    allowsEveryoneIfNoAcl: false,
    metadata,
    audit,
  })
  return authorizer.permissionsFor(
    { login: { principal: `User:${user}`, scopes: null }, host: '' },
    'native',
    '',
  )
}

describe('a subject in another spelling', () => {
  it('ACLs -> those of all spellings apply, and a denial wins', () => {
    const image = imageWith(
      ruleOf(SUBJECT, 'read topic'),
      ruleOf(SUBJECT, 'alter topic'),
      ruleOf(TYPED, 'write topic'),
      ruleOf('/O=Shop/CN=billing', 'alter topic', 'deny'),
    )
    expect(rightsOf(SUBJECT, image).allowedOperations('topic', 'shop.a')).toEqual([
      'read',
      'write',
      'describe',
    ])
    expect(rightsOf(SUBJECT, image).checkInitProducerId()).toBeNull()
    expect(rightsOf(TYPED, image).allowedOperations('topic', 'shop.a')).toEqual(['write', 'describe'])
  })

  it('super.users -> frees the certificate, but no user with a similar name', () => {
    expect(rightsOf(SUBJECT, EMPTY_IMAGE, [`User:${TYPED}`]).may('alter', 'cluster')).toBe(true)
    expect(rightsOf(TYPED, EMPTY_IMAGE, [`User:${SUBJECT}`]).may('alter', 'cluster')).toBe(false)
  })

  it.each([{}, { operation: null }])(
    'a filter with %o -> deletes every spelling, and reports the stored text',
    (open) => {
      const stored = [ruleOf(SUBJECT, 'read topic'), ruleOf(TYPED, 'read topic')]
      const image = imageWith(...stored, ruleOf('O=Shop,CN=billing', 'read topic'))
      const filter = { ...ruleOf('CN=billing; O=Shop', 'read topic'), ...open }
      expect(new Set(decideDeleteAcls(accessContext(image), [filter]).response.removed[0])).toEqual(
        new Set(stored),
      )
    },
  )

  it('a denial for the last administrator -> refused', () => {
    const context = accessContext(imageWith(ruleOf(SUBJECT, 'alter cluster')), { isOn: true })
    expect(() => decideCreateAcls(context, [ruleOf(TYPED, 'all cluster', 'deny')])).toThrow('no user could')
  })

  it('a quota -> binds the certificate before the default, and is found and changed by its subject', () => {
    const rig = new KeeperRig()
    rig.set([{ user: TYPED }, { producer_byte_rate: 5 }], [{ user: '<default>' }, { producer_byte_rate: 9 }])
    const rate = (user: string): number =>
      rig.keeper.newAccount(`User:${user}`, 'c').bytesPerSecond('produce')
    expect([rate(SUBJECT), rate('CN=other,O=Shop')]).toEqual([5, 9])
    const image = { ...EMPTY_IMAGE, quotas: quotasOf([{ user: TYPED }, { producer_byte_rate: 5 }]) }
    const entity = { user: SUBJECT, clientId: null, ip: null }
    expect([...image.quotas.values()].filter(quotaMatcher(entity))).toHaveLength(1)
    const removal = { entity, values: [], removed: ['producer_byte_rate'], validateOnly: false } as const
    expect(decided(image, decideAlterQuotas(accessContext(image), removal)).quotas.size).toBe(0)
  })
})
