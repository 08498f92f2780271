// Certificates for tests, made anew in a few milliseconds, so that none expires in the repository.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  type CertificateRequest,
  type IssuedCertificate,
  issueCertificate,
} from '../../src/cli/local/local-tls.ts'

export const DAY_MS = 86_400_000

export interface TestAuthority {
  readonly ca: string
  /** By default a valid certificate for both ends on loopback. */
  readonly issue: (wish?: Partial<CertificateRequest>) => { readonly cert: string; readonly key: string }
}

/** @param issuer null: self-signed */
export function testCertificate(
  wish: Partial<CertificateRequest>,
  issuer: IssuedCertificate | null,
): IssuedCertificate {
  const life = { fromMs: Date.now() - 2 * DAY_MS, untilMs: Date.now() + 30 * DAY_MS }
  const hosts = ['localhost', '127.0.0.1']
  return issueCertificate(
    { commonName: 'node', hosts, use: ['serverAuth', 'clientAuth'], ...life, ...wish },
    issuer,
  )
}

export function testAuthority(name: string = 'Test authority'): TestAuthority {
  const authority = testCertificate({ commonName: name, use: 'authority' }, null)
  return {
    ca: authority.cert,
    issue: (wish = {}) => {
      const { cert, key } = testCertificate(wish, authority)
      return { cert, key }
    },
  }
}

export interface WrittenCertificates extends TestAuthority {
  readonly caFile: string
  /** These turn TLS on for a node on loopback. */
  readonly settings: Readonly<Record<`ssl.${'certificate' | 'key' | 'ca'}.location`, string>>
}

export function writeCertificates(
  directory: string,
  authority: TestAuthority = testAuthority(),
  own: ReturnType<TestAuthority['issue']> = authority.issue(),
): WrittenCertificates {
  mkdirSync(directory, { recursive: true })
  const write = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 })
    return join(directory, name)
  }
  const caFile = write('ca.pem', authority.ca)
  const settings = {
    'ssl.certificate.location': write('node.pem', own.cert),
    'ssl.key.location': write('node.key', own.key),
    'ssl.ca.location': caFile,
  }
  return { ...authority, caFile, settings }
}
