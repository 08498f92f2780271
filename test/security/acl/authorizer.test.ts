import { describe, expect, it } from 'vitest'
import { silentLog } from '../../../src/base/log.ts'
import type { BrokerNode } from '../../../src/broker/broker-node.ts'
import { EMPTY_IMAGE } from '../../../src/core/metadata/cluster-image.ts'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import { produce } from '../../../src/formats/protocol/produce.ts'
import { Router } from '../../../src/io/net/router.ts'
import { Dispatcher } from '../../../src/kafka/listener/dispatch.ts'
import type { Acl } from '../../../src/model/acls.ts'
import { ANONYMOUS, OPERATOR_PRINCIPAL } from '../../../src/model/login.ts'
import { Authorizer } from '../../../src/security/acl/authorizer.ts'
import { AuthorizingRouter } from '../../../src/security/acl/native-policy.ts'
import { AuditLog } from '../../../src/security/common/audit-log.ts'
import { MetadataCache } from '../../../src/security/common/metadata-cache.ts'
import { type NodeConfig, readConfig } from '../../../src/server/config.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { Nodes } from '../../kafka/nodes.ts'

const READ: Acl = {
  principal: 'User:*',
  host: '*',
  operation: 'read',
  permission: 'allow',
  resource: 'topic',
  name: 'a',
  pattern: 'literal',
}

function authorizerOf(acl: Acl | null, isOn = true): Authorizer {
  const metadata = new MetadataCache()
  if (acl !== null) metadata.update({ ...EMPTY_IMAGE, acls: new Map([['', acl]]) })
  const audit = new AuditLog({ clock: new ManualClock(), log: silentLog })
  return new Authorizer({
    isOn,
    superUsers: new Set(['User:root']),
    allowsEveryoneIfNoAcl: false,
    metadata,
    audit,
  })
}

describe('Authorizer', () => {
  it('SEC-38: no metadata yet -> a retriable refusal, except for super users', () => {
    const mayRead = (principal: string): boolean =>
      authorizerOf(null)
        .permissionsFor({ login: { principal, scopes: null }, host: '' }, 'kafka', '')
        .may('read', 'topic', 'a')
    expect(() => mayRead('User:ann')).toThrow(
      expect.objectContaining({ code: 'BROKER_FENCED', retriable: true }),
    )
    expect(['User:root', OPERATOR_PRINCIPAL].map(mayRead)).toEqual([true, true])
  })

  it.each([
    ['User:root', true, ['write', 'describe']],
    ['User:ann', false, ['write', 'describe']],
    ['User:ann', true, ['describe']],
  ])('a token of %s to write, with rules %s -> only %j', (principal, isOn, allowed) => {
    const login = {
      principal,
      scopes: [{ resource: 'topic', name: 'a', isPrefix: false, access: 'write' }],
    } as const
    const authorizer = authorizerOf(READ, isOn)
    const rights = authorizer.permissionsFor({ login, host: '' }, 'kafka', '')
    expect(authorizer.needsAuthorization(login)).toBe(true)
    expect([rights.allowedOperations('topic', 'a'), rights.allowedOperations('cluster')]).toEqual([
      allowed,
      [],
    ])
    expect(rights.check('read', 'topic', 'a')?.detail).toContain('token')
  })

  it.each([
    ['10.0.0.1', '::ffff:10.0.0.1:5000', true],
    ['::1', '::1:5000', true],
    ['10.0.0.1', '10.0.0.11:5000', false],
  ])('a rule for host %s and a connection from %s -> %s', (host, remoteAddress, isAllowed) => {
    const rights = authorizerOf({ ...READ, host }).permissionsFor(
      { login: ANONYMOUS, remoteAddress },
      'native',
      '',
    )
    expect(rights.may('read', 'topic', 'a')).toBe(isAllowed)
  })

  it('SEC-29: an API without a row -> refused on both protocols', () => {
    const authorizer = authorizerOf(READ)
    const router = new AuthorizingRouter(new Router(silentLog), authorizer)
    // @ts-expect-error: an API of clients does not compile without a policy.
    expect(() => router.handle(produce, () => null)).toThrow('clients may call produce, so it needs a policy')
    const kafka = new Dispatcher({ guard: { authorizer } } as BrokerNode)
    // @ts-expect-error: nor does one of Kafka's.
    expect(() => kafka.handle(produceApi, () => null)).toThrow()
    expect(kafka.apis).toEqual([])
  })
})

describe('super.users', () => {
  const configOf = (text: string): NodeConfig =>
    readConfig({ flags: { 'super.users': text }, environment: {}, file: null })

  it('semicolons -> part the principals, and the commas of a subject stay', () => {
    expect([...configOf('User:a; User:CN=b,O=c;').rules.superUsers]).toEqual(['User:a', 'User:CN=b,O=c'])
  })

  it.each(['admin', 'User:a,User:b', 'User:*', 'User:'])('%s -> refused with an example', (text) => {
    expect(() => configOf(text)).toThrow('such as User:admin;')
  })

  it('none, with the authorizer on and no secret -> the node does not start', async () => {
    await expect(new Nodes().start({ authorizer: 'on' }, { secret: null })).rejects.toThrow(
      'name a super user',
    )
  })
})
