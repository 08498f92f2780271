import { describe, expect, it } from 'vitest'
import { type AclOptions, parseAcls, parseFilters } from '../../../src/cli/security/acl.ts'

const WORKER = { allowPrincipal: ['mailer'], worker: true, topic: ['emails'], group: ['senders'] }

describe('acl --worker', () => {
  it('a topic and a group -> the ACLs of a consumer, and those of the two derived topics', () => {
    const acls = parseAcls(WORKER)
    expect(acls.map(({ operation, resource, name }) => `${operation} ${resource} ${name}`)).toEqual([
      ...['read', 'describe'].map((operation) => `${operation} topic emails`),
      'read group senders',
      ...['write', 'describe', 'create'].map((operation) => `${operation} topic dlq.emails.senders`),
      ...['read', 'describe', 'create'].map((operation) => `${operation} topic retry.emails.senders`),
    ])
    expect(new Set(acls.map(({ pattern }) => pattern))).toEqual(new Set(['literal']))
    expect(parseFilters(WORKER, 'literal')).toEqual(acls.map(({ host: _host, ...filter }) => filter))
  })

  it.each<[AclOptions, string]>([
    [{ group: [] }, 'needs --topic and --group'],
    [{ topic: [] }, 'needs --topic and --group'],
    [{ topic: ['emails.*'] }, 'without a *'],
    [{ group: ['*'] }, 'without a *'],
    [{ resourcePatternType: 'prefixed' }, 'without a *'],
    [{ operation: ['read'] }, 'leave out --operation'],
    [{ cluster: true }, 'no use for --cluster'],
  ])('%j -> refused', (change, message) => {
    expect(() => parseAcls({ ...WORKER, ...change })).toThrow(message)
  })
})
