import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import {
  type Endpoint,
  type EndpointOptions,
  resolveEndpoint,
} from '../../../src/cli/kafka-client/endpoint.ts'
import { parseProperties, propertyLine } from '../../../src/cli/kafka-client/java-properties.ts'
import { KAFKA_NAMES } from '../../../src/cli/migrate/sides.ts'
import { testAuthority } from '../../support/certificates.ts'

const directory = mkdtempSync(join(tmpdir(), 'vltava-endpoint-'))
afterAll(() => rmSync(directory, { recursive: true }))

function fileWith(name: string, content: string | Buffer): string {
  writeFileSync(join(directory, name), content)
  return join(directory, name)
}

function endpointOf(properties: string | Buffer, options: EndpointOptions = {}): Endpoint {
  return resolveEndpoint(
    { bootstrap: 'kafka:9092', configFile: fileWith('client.properties', properties), ...options },
    KAFKA_NAMES,
  )
}

describe('Java properties', () => {
  it.each([
    ['a=1\r\nb : 2\rc 3\n d', { a: '1', b: '2', c: '3', d: '' }],
    ['# a=1 \\\n! b=2\nc=#3', { c: '#3' }],
    ['a=1 \\\n   2\\\\\nb=x=y', { a: '1 2\\', b: 'x=y' }],
    ['a\\ b\\==\\u017e\\t\\q', { 'a b=': 'ž\tq' }],
    ['a=1\na=2\\', { a: '2' }],
  ])('%j -> %j', (text, expected) => {
    expect(Object.fromEntries(parseProperties(text))).toEqual(expected)
  })

  it('any key and value -> one ASCII line that reads back the same', () => {
    const random = seededRandom(1)
    const characters = Array.from(' =:#!\\\n\r\tun$ž😀')
    const text = (): string =>
      Array.from({ length: random.u32() % 6 }, () => characters[random.u32() % characters.length]).join('')
    for (let i = 0; i < 500; i++) {
      const [key, value] = [text(), text()]
      expect(propertyLine(key, value)).toMatch(/^[ -~]+$/)
      expect([...parseProperties(propertyLine(key, value))]).toEqual([[key, value]])
    }
  })
})

describe('resolveEndpoint', () => {
  const SASL = 'security.protocol=sasl_plaintext\nsasl.mechanism=PLAIN \n'

  it('a UTF-16 file with servers and a login -> both are used, and other properties are not passed on', () => {
    const text = `\ufeff${SASL}bootstrap.servers=SSL://a:1, [::1]:2\ngroup.id=x\nsasl.jaas.config=M required username='u' password="p;w";`
    const endpoint = endpointOf(Buffer.from(text, 'utf16le'), { bootstrap: undefined })
    expect(endpoint).toMatchObject({
      bootstrap: [
        { host: 'a', port: 1 },
        { host: '::1', port: 2 },
      ],
      tls: null,
      sasl: { mechanism: 'PLAIN', user: 'u', password: 'p;w' },
    })
    expect([...endpoint.javaProperties.keys()]).toEqual([
      'security.protocol',
      'sasl.mechanism',
      'sasl.jaas.config',
    ])
  })

  it.each(['latin1', 'utf8', 'utf16le'] as const)(
    'a file in %s -> the password with its accents',
    (encoding) => {
      const text = `${SASL}sasl.jaas.config=M required username="jörg" password="größe£";`
      expect(endpointOf(Buffer.from(text, encoding)).sasl).toMatchObject({ user: 'jörg', password: 'größe£' })
    },
  )

  it('options -> Java properties that mean the same', () => {
    const authority = testAuthority()
    const login = { user: 'a"b', password: 'p\\"; x="ž' }
    const { javaProperties } = endpointOf('', { login, tls: { ca: authority.ca, ...authority.issue() } })
    expect(Object.fromEntries(javaProperties)).toMatchObject({
      'security.protocol': 'SASL_SSL',
      'ssl.keystore.key': expect.stringContaining('BEGIN PRIVATE KEY'),
    })
    const written = [...javaProperties].map(([key, value]) => propertyLine(key, value)).join('\n')
    expect(endpointOf(written).sasl).toEqual({ mechanism: 'SCRAM-SHA-256', ...login })
  })

  it("a JKS truststore -> needs the CA as PEM, and stays MirrorMaker's truststore", () => {
    const path = fileWith('trust.jks', Buffer.from('feedfeed', 'hex'))
    const text = `security.protocol=SSL\n${propertyLine('ssl.truststore.location', path)}`
    expect(() => endpointOf(text)).toThrow(/keytool -list -rfc.*--from-ca/)
    const { javaProperties } = endpointOf(text, { tls: { ca: testAuthority().ca } })
    expect(Object.fromEntries(javaProperties)).toEqual({
      'security.protocol': 'SSL',
      'ssl.truststore.location': path,
    })
  })

  it.each([
    ['', { bootstrap: 'kafka' }, 'must be host:port'],
    ['', { bootstrap: 'ws://vltava:7101' }, 'must be host:port'],
    ['', { bootstrap: 'kafka:70000' }, 'must be host:port'],
    ['', { bootstrap: 'me:hunter2@kafka:9092' }, 'an address with credentials'],
    ['', { bootstrap: undefined }, '--from: give the bootstrap servers'],
    ['', { configFile: join(directory, 'missing') }, 'cannot be read (ENOENT)'],
    ['security.protocol=TLS', {}, 'SASL_SSL'],
    ['ssl.key.password=\\uhunter2', {}, 'write a backslash as'],
    [`${SASL}sasl.jaas.config=M required password="hunter2";`, {}, 'needs a user and a password'],
    [`${SASL}sasl.jaas.config=$\{file:/hunter2:key}`, {}, 'refers to a config provider'],
    [`${SASL}sasl.mechanism=GSSAPI`, {}, 'OAUTHBEARER'],
    [`${SASL}sasl.mechanism=OAUTHBEARER`, {}, '--from-token-file'],
    [
      `security.protocol=SSL\nssl.keystore.password=hunter2\n${propertyLine('ssl.keystore.location', fileWith('key.jks', 'x'))}`,
      {},
      '--from-cert',
    ],
  ])('bad input %# -> an error with the remedy and without the secret', (text, options, message) => {
    expect(() => endpointOf(text, options)).toThrow(message)
    expect(() => endpointOf(text, options)).not.toThrow('hunter2')
  })
})
