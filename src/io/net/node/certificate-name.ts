// Derives the principal name (after `User:`) from a verified client certificate. ACLs store it, so it must be stable across
// releases.
import type { X509Certificate } from 'node:crypto'
import { PRINCIPAL_MAX_CHARACTERS } from '../../../model/limits.ts'
import { nameValidationError } from '../../../model/plain-name.ts'

/**
 * Node's label and the principal prefix for each supported type of subject alternative name, in order of preference. The prefix
 * distinguishes a host called `admin` from the user `admin`.
 */
const ALTERNATIVE_NAMES = [
  ['URI:', 'URI:'],
  ['DNS:', 'DNS:'],
  ['email:', 'email:'],
  ['IP Address:', 'IP:'],
] as const

/** The subject, or else a subject alternative name (as service meshes issue). null if the certificate has neither. */
export function certificateName({ subject, subjectAltName }: X509Certificate): string | null {
  // Node escapes the values as RFC 2253 says, but gives one RDN on each line, and in the opposite order.
  if (subject) return subject.split('\n').reverse().join(',').replaceAll(' + ', '+')
  // Node writes a name with a comma or another special character as a JSON string, and escapes the comma in it.
  const entries = subjectAltName?.split(', ') ?? []
  for (const [label, prefix] of ALTERNATIVE_NAMES) {
    const written = entries.find((entry) => entry.startsWith(label))?.slice(label.length)
    if (!written) continue
    const value = written.startsWith('"') ? (JSON.parse(written) as string) : written
    const name = label === 'URI:' && /^[a-z]+:\/\//.test(value) ? value : prefix + value
    // Reject names that are invalid in an ACL, since no ACL could deny them.
    return nameValidationError('', `User:${name}`, PRINCIPAL_MAX_CHARACTERS) === null ? name : null
  }
  return null
}
