import { createPrivateKey, X509Certificate } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { type ClientTls, resolveTls } from '../../../../src/client/common/client-options.ts'
import {
  formatPem,
  parseCredentials,
  secureContextOptions,
} from '../../../../src/io/net/node/tls-credentials.ts'
import type { TlsCredentials } from '../../../../src/io/net/tls.ts'
import { DAY_MS, testCertificate } from '../../../support/certificates.ts'

const root = testCertificate({ commonName: 'Root', use: 'authority' }, null)
const middle = testCertificate({ commonName: 'Middle', use: 'authority' }, root)
const leaf = testCertificate({}, middle)
const CLEAN = { ca: root.cert + middle.cert, cert: leaf.cert + middle.cert + root.cert, key: leaf.key }
const names = { ca: 'ca', cert: 'cert', key: 'key' }

const parsed = (given: ClientTls): TlsCredentials =>
  parseCredentials(resolveTls(given).credentials, { names, code: 'INVALID_ARGUMENT', nowMs: Date.now() })

describe('PEM as it is pasted', () => {
  it.each<[string, (pem: string) => string | Uint8Array]>([
    ['no line break between blocks', (pem) => pem.replaceAll('-\n-', '--')],
    ['CRLF', (pem) => pem.replaceAll('\n', '\r\n')],
    ['CR', (pem) => pem.replaceAll('\n', '\r')],
    ['a byte order mark before each block', (pem) => pem.replaceAll('-----BEGIN', '\uFEFF$&')],
    ['indentation', (pem) => pem.replace(/^/gm, ' \t\u00a0')],
    ['blank lines', (pem) => pem.replaceAll('\n', '\n\n')],
    ['spaces for line breaks', (pem) => pem.replaceAll('\n', ' ')],
    ['no line breaks', (pem) => pem.replaceAll('\n', '')],
    ['quotes and literal \\r\\n', (pem) => JSON.stringify(pem.replaceAll('\n', '\r\n'))],
    ['twice escaped line breaks', (pem) => JSON.stringify(JSON.stringify(pem))],
    ['the dashes of a word processor', (pem) => pem.replaceAll('-----', '\u2014\u2013')],
    [
      'comments and bag attributes',
      (pem) => pem.replaceAll('-----BEGIN', '# A CA\nBag Attributes\n  localKeyID: 01\n$&'),
    ],
    ['a block that is commented out', (pem) => `${leaf.cert.replace(/^/gm, '# ')}\n${pem}`],
    ['UTF-16', (pem) => Buffer.from(`\uFEFF${pem}`, 'utf16le')],
    [
      'UTF-16 and UTF-8 joined',
      (pem) =>
        Buffer.concat([Buffer.from(`\uFEFF${pem.slice(0, 99)}`, 'utf16le'), Buffer.from(pem.slice(99))]),
    ],
  ])('%s -> every block is used', (_, paste) => {
    expect(parsed({ ca: paste(CLEAN.ca), cert: paste(CLEAN.cert), key: paste(CLEAN.key) })).toEqual(CLEAN)
  })

  it('keys and a shuffled chain in one text -> the certificate of the key, then each issuer once', () => {
    const all = root.cert + middle.key + leaf.key + middle.cert + leaf.cert + middle.cert
    expect(parsed({ ca: CLEAN.ca + root.key, cert: all, key: all })).toEqual(CLEAN)
  })

  it('an expired certificate before its successor -> the valid one comes first', () => {
    const old = testCertificate({ untilMs: Date.now() - DAY_MS }, middle)
    const all = old.cert + old.key + leaf.cert + leaf.key
    expect(parsed({ cert: all, key: all })).toEqual({ cert: leaf.cert + old.cert, key: leaf.key })
  })

  it('TRUSTED CERTIFICATE -> kept among the CAs, and plain in a chain, where OpenSSL would skip it', () => {
    const trusted = (pem: string): string => pem.replaceAll(' CERT', ' TRUSTED CERT')
    expect(parsed({ ...CLEAN, ca: trusted(CLEAN.ca), cert: trusted(CLEAN.cert) })).toEqual({
      ...CLEAN,
      ca: trusted(CLEAN.ca),
    })
  })

  it('a list of texts and Buffers as ca -> all are trusted', () => {
    expect(parsed({ ca: [root.cert.trim(), Buffer.from(middle.cert)] })).toEqual({ ca: CLEAN.ca })
  })

  const twoInOne = Buffer.concat([root, middle].map(({ cert }) => new X509Certificate(cert).raw))
  const encryption = { format: 'pem', cipher: 'aes-128-cbc', passphrase: 'secret' } as const
  it.each<[string, ClientTls, string]>([
    ['a block without its start', { ca: root.cert + middle.cert.slice(40) }, 'certificate 2 is damaged'],
    ['a block without its end', { ca: root.cert.slice(0, -30) + middle.cert }, 'certificate 1 is damaged'],
    ['a start that is commented out', { ca: `${root.cert}#${middle.cert}` }, 'certificate 2 is damaged'],
    ['quoted lines', { ca: root.cert + middle.cert.replace(/^/gm, '> ') }, 'certificate 2 is damaged'],
    ['two certificates in one block', { ca: formatPem('CERTIFICATE', twoInOne) }, 'certificate 1 is damaged'],
    ['a revocation list', { ca: root.cert + formatPem('X509 CRL', Buffer.of(1)) }, 'does not check'],
    ['PKCS #7', { ca: root.cert + formatPem('PKCS7', Buffer.of(1)) }, 'openssl pkcs7'],
    ['a misspelled label', { ca: root.cert + middle.cert.replaceAll('CATE-', 'CAT-') }, '"CERTIFICAT"'],
    ['a path in a list', { ca: [root.cert, 'ca.pem'] }, '"tls.ca[1]" must be the content'],
    ['an empty list', { ca: [] }, '"tls.ca" must be the content'],
    ['a URL as servername', { servername: 'wss://broker:7101' }, 'must be a host name'],
    [
      'a key with a passphrase in the old format',
      { ...CLEAN, key: createPrivateKey(leaf.key).export({ type: 'sec1', ...encryption }) },
      'has a passphrase',
    ],
  ])('%s -> refused with the cause', (_, given, cause) => {
    expect(() => parsed(given)).toThrow(cause)
  })
})

it('CAs with their root -> chains are still verified up to that root', () => {
  const isPartial = (ca: string): unknown => secureContextOptions({ ca }).allowPartialTrustChain
  expect([root.cert, CLEAN.ca, middle.cert].map(isPartial)).toEqual([false, false, true])
})
