// Measures the per-request cost of an authorization check against 1,000 ACLs.
import { silentLog } from '../dist/base/log.js'
import { EMPTY_IMAGE } from '../dist/core/metadata/cluster-image.js'
import { type Acl, aclKey } from '../dist/model/acls.js'
import { Authorizer } from '../dist/security/acl/authorizer.js'
import { AuditLog } from '../dist/security/common/audit-log.js'
import { MetadataCache } from '../dist/security/common/metadata-cache.js'
import { ManualClock } from '../dist/testing/process/manual-clock.js'
import type { BenchmarkOptions } from './benchmark.js'
import { median } from './cluster.js'

const ACL_COUNT = 1_000
const ROUNDS = 7
const ROUND_CHECKS = 500_000

/** Half of the ACLs are prefixed, and every seventh is a deny. */
function buildAuthorizer(usersCount: number): Authorizer {
  const acls = Array.from(
    { length: ACL_COUNT },
    (_, i): Acl => ({
      principal: `User:app-${i % usersCount}`,
      host: '*',
      operation: 'write',
      permission: i % 7 === 0 ? 'deny' : 'allow',
      resource: 'topic',
      ...(i % 2 === 0
        ? { pattern: 'prefixed', name: `company.team-${i}.` }
        : { pattern: 'literal', name: topicName(i) }),
    }),
  )
  const metadata = new MetadataCache()
  metadata.update({ ...EMPTY_IMAGE, acls: new Map(acls.map((acl) => [aclKey(acl), acl])) })
  const audit = new AuditLog({ clock: new ManualClock(), log: silentLog })
  return new Authorizer({
    isOn: true,
    allowsEveryoneIfNoAcl: false,
    superUsers: new Set(['User:admin']),
    metadata,
    audit,
  })
}

function topicName(i: number): string {
  return ['company', `team-${i}`, 'orders'].join('.')
}

/** Measured in CPU time, which is largely unaffected by other load on the machine. */
function microsecondsPerCheck(usersCount: number, small: boolean): number {
  const authorizer = buildAuthorizer(usersCount)
  const requests = Array.from({ length: ACL_COUNT }, (_, i) => ({
    caller: { login: { principal: `User:app-${i % usersCount}`, scopes: null }, host: '10.0.0.1' },
    topic: topicName(i),
  }))
  const checks = small ? 50 * ACL_COUNT : ROUND_CHECKS
  const costs = Array.from({ length: small ? 3 : ROUNDS }, () => {
    const before = process.cpuUsage()
    for (let i = 0; i < checks; i++) {
      const { caller, topic } = requests[i % ACL_COUNT]!
      const isAllowed = authorizer.permissionsFor(caller, 'kafka', 'Produce').may('write', 'topic', topic)
      if (isAllowed === ((i % ACL_COUNT) % 7 === 0)) throw new Error(`the verdict on ${topic} is wrong`)
    }
    const { user, system } = process.cpuUsage(before)
    return (user + system) / checks
  })
  return Number(median(costs).toFixed(2))
}

export function benchmarkRules({
  small,
  print,
}: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  const manyUsersMicroseconds = microsecondsPerCheck(100, small)
  const oneUserMicroseconds = microsecondsPerCheck(1, small)
  print(
    `rules: a check among ${ACL_COUNT} rules takes ${manyUsersMicroseconds} us if 100 users share them, ${oneUserMicroseconds} us if one has all`,
  )
  return Promise.resolve({ rules: ACL_COUNT, manyUsersMicroseconds, oneUserMicroseconds })
}
