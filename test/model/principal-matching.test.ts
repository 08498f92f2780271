import { X509Certificate } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../src/base/random.ts'
import { certificateName } from '../../src/io/net/node/tls-terminator.ts'
import { PrincipalIndex, principalMatcher } from '../../src/model/principal-matching.ts'
import { testCertificate } from '../support/certificates.ts'

const matches = (configured: string, client: string): boolean =>
  new PrincipalIndex([`User:${configured}`]).namesOfClient(`User:${client}`).includes(`User:${configured}`)

// One certificate, as Node 20, OpenSSL 3.0 and Java 17 print it.
const LONG = String.raw`emailAddress=a@b.c,CN=Jiří,pseudonym=p,jurisdictionC=US,generationQualifier=jr,dnQualifier=d,GN=g,SN=s,serialNumber=12,title=t,OU=a+OU=b+UID=u,O=Shop\, Inc.,street=S 1,ST=P,C=CZ,DC=x`
const ODD = String.raw`CN=a \+ b  c,OU=\#abc,O=\ lead=#\;\<\>\"q\\\ `

describe('a configured subject', () => {
  it.each([
    ['CN=billing, O=Shop', 'CN=billing,O=Shop'],
    ['cn = billing ,  o = Shop', 'CN=billing,O=Shop'],
    ['CN="billing"; O="Shop"', 'CN=billing,O=Shop'],
    ['commonName=billing,OID.2.5.4.10=Shop', 'CN=billing,O=Shop'],
    ['/O=Shop/CN=billing', 'CN=billing,O=Shop'],
    ['/O=Shop, CN=x/CN=a/b', String.raw`CN=a/b,O=Shop\, CN=x`],
    ['CN=a, O=Shop, Inc.', String.raw`CN=a,O=Shop\, Inc.`],
    ['E=a+b@c, CN=a, S=Texas', String.raw`emailAddress=a\+b@c,CN=a,ST=Texas`],
    ['uid=bob, dc=example', 'UID=bob,DC=example'],
    ['uid=bob, dc=example', 'uid=bob,DC=example'],
    ['2.5.4.12=#1e08004a0069015900ed,1.2.3.4=#1303626172', 'title=Jiří,1.2.3.4=bar'],
    ['O=#14064dfc6c6c6572', 'O=Müller'],
    [`title=#0c8180${'61'.repeat(128)}`, `title=${'a'.repeat(128)}`],
    ['CN=#zz', String.raw`CN=\#zz`],
    [
      String.raw`1.2.840.113549.1.9.1=#16056140622e63,CN=Jiří,2.5.4.65=#0c0170,1.3.6.1.4.1.311.60.2.1.3=#13025553,2.5.4.44=#0c026a72,2.5.4.46=#130164,2.5.4.42=#0c0167,2.5.4.4=#0c0173,2.5.4.5=#13023132,2.5.4.12=#0c0174,OU=a+OU=b+UID=u,O=Shop\, Inc.,STREET=S 1,ST=P,C=CZ,DC=x`,
      LONG,
    ],
    [
      'EMAILADDRESS=a@b.c, CN=Jiří, OID.2.5.4.65=p, OID.1.3.6.1.4.1.311.60.2.1.3=US, GENERATION=jr, DNQ=d, GIVENNAME=g, SURNAME=s, SERIALNUMBER=12, T=t, OU=a + OU=b + UID=u, O="Shop, Inc.", STREET=S 1, ST=P, C=CZ, DC=x',
      LONG,
    ],
    [LONG.replace('Jiří', String.raw`Ji\C5\99\C3\AD`).replace('OU=a+OU=b+UID=u', 'UID=u+OU=b+OU=a'), LONG],
    [String.raw`CN=a \+ b  c,OU=\#abc,O=\ lead\=\#\;\<\>\"q\\\20`, ODD],
    [String.raw`CN="a + b  c", OU="#abc", O=" lead=#;<>\"q\\ "`, ODD],
  ])('%s -> means the certificate %s, and filters find either by the other', (configured, client) => {
    expect(matches(configured, client)).toBe(true)
    expect([principalMatcher(configured)(client), principalMatcher(client)(configured)]).toEqual([true, true])
  })

  it.each([
    ['O=Shop,CN=billing', 'CN=billing,O=Shop'],
    ['CN=Billing', 'CN=billing'],
    ['CN=a  b', 'CN=a b'],
    ['CN=a', String.raw`CN=a\ `],
    ['CN=a', 'CN=a,O=b'],
    ['CN=a+O=b', 'CN=a,O=b'],
    ['CN=a, O=b', String.raw`CN=a\, O=b`],
    ['CN="a,O=b"', 'CN=a,O=b'],
    ['CN=#0c0161', String.raw`CN=\#0c0161`],
    ['CN=#0c016162', 'CN=a'],
    ['CN=#040161', 'CN=a'],
    [String.raw`CN=\FF`, 'CN=\uFFFD'],
    ['CN=e\u0301', 'CN=\u00e9'],
    ['UID=bob', 'uid=bob'],
    ['SN=1', 'serialNumber=1'],
    ['mail=a@b', 'emailAddress=a@b'],
  ])('%s -> does not mean the certificate %s', (configured, client) => {
    expect(matches(configured, client)).toBe(false)
  })

  it.each(['cn=admin', 'CN = admin', 'CN="admin"', String.raw`CN=\61dmin`, '/CN=admin', 'CN=admin\\'])(
    'a user or JWT called %s -> keeps its own ACLs, and does not get those of CN=admin',
    (client) => {
      expect([matches(client, client), matches('CN=admin', client)]).toEqual([true, false])
    },
  )

  it('random subjects of real certificates -> each matches its quoted and hex spelling, and no other subject', () => {
    const random = seededRandom(1)
    const pieces = [...' #,+;"\\<=>/\n\u007fař'.split(''), '😀', 'O=', '0c']
    const draw = (): string =>
      Array.from({ length: 1 + (random.u32() % 3) }, () => pieces[random.u32() % pieces.length]).join('')
    const quoted = (text: string): string => `"${text.replace(/["\\]/g, '\\$&')}"`
    const hex = (text: string): string =>
      `#${Buffer.of(12, Buffer.byteLength(text), ...Buffer.from(text)).toString('hex')}`
    const subjects = [...new Set([...pieces, ...Array.from({ length: 80 }, draw)])].map((name) => {
      const { cert } = testCertificate({ commonName: name, organization: name }, null)
      const client = certificateName(new X509Certificate(cert))!
      return {
        client,
        spellings: [`cn=${quoted(name)}, o=${quoted(name)}`, `2.5.4.3=${hex(name)},O=${hex(name)}`],
      }
    })
    const index = new PrincipalIndex(subjects.flatMap(({ client, spellings }) => [client, ...spellings]))
    for (const { client, spellings } of subjects)
      expect(index.namesOfClient(client).toSorted()).toEqual([client, ...spellings].sort())
  })
})
