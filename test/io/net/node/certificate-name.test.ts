import { X509Certificate } from 'node:crypto'
import { describe, expect, it } from 'vitest'
import { certificateName } from '../../../../src/io/net/node/tls-terminator.ts'
import { LoginRig } from '../../../security/authentication/login-rig.ts'

/** Without a subject, and with a DNS name, a URI, an email and an IP address. Only its names are read, so it may expire. */
const MESH = `-----BEGIN CERTIFICATE-----
MIIBgTCCASegAwIBAgIUPFOanoG0t3fG63VxsUp4aPYqme0wCgYIKoZIzj0EAwIw
ADAeFw0yNjEyMjYwNDM3NDFaFw0yNzAxMjUwNDM3NDFaMAAwWTATBgcqhkjOPQIB
BggqhkjOPQMBBwNCAAQYwD/Sr0WyXj7l2EyoeVOy4LxgkatSss4+NyPLYii1hHHd
YZVix57zbFNdT/cp4kkn7erLxDfxTpitn7FU4LDqo38wfTAdBgNVHQ4EFgQUSpL5
a8T4Obh2Xu4fMnXjPVnBMIowHwYDVR0jBBgwFoAUSpL5a8T4Obh2Xu4fMnXjPVnB
MIowDwYDVR0TAQH/BAUwAwEB/zAqBgNVHREBAf8EIDAeggNhLmKGDHNwaWZmZTov
L3gveYEDYUBihwR/AAABMAoGCCqGSM49BAMCA0gAMEUCIQD18lgJ7nK7mo7WLrH9
L6yhV/0NVKYgCvYyGXuVXCsgcAIgbIWuwcSz1H9UqoB137sCZxDQG2aZalWpCckh
YnpUA5Y=
-----END CERTIFICATE-----`

describe('a certificate without a subject', () => {
  it('several alternative names -> known by its URI', () => {
    expect(certificateName(new X509Certificate(MESH))).toBe('spiffe://x/y')
  })

  it.each([
    ['email:a@b, DNS:admin, DNS:other', 'DNS:admin'],
    ['IP Address:10.0.0.1, email:a@b', 'email:a@b'],
    ['IP Address:10.0.0.1', 'IP:10.0.0.1'],
    ['URI:CN=admin', 'URI:CN=admin'],
    [String.raw`DNS:"a\u002c URI:spiffe://x/y"`, 'DNS:a, URI:spiffe://x/y'],
    [String.raw`DNS:"a\u000ab"`, null],
    ['othername:<unsupported>', null],
    [undefined, null],
  ])('the alternative names %s -> %s', (subjectAltName, name) => {
    expect(certificateName({ subject: '', subjectAltName } as X509Certificate)).toBe(name)
  })

  it.each(['optional', 'required'] as const)(
    'no usable name, login=%s -> refused with that reason',
    (mode) => {
      const session = new LoginRig({ mode }).session({ subject: null, expiresAtMs: Number.MAX_SAFE_INTEGER })
      expect(() => session.authenticateWithoutSasl()).toThrow('has no subject')
    },
  )
})
