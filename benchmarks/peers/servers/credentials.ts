// Certificates and a user for one cluster. They are deleted with its directory.
import { randomUUID } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ensureLocalTls, localTlsSettings } from '../../../dist/cli/local/local-tls.js'
import type { Login } from '../clients/protocol.js'

export interface Credentials {
  readonly login: Login
  /** Holds `login` as JSON, for client processes. */
  readonly loginFile: string
  readonly passwordFile: string
  readonly caFile: string
  /** The brokers' key and certificate, as PEM. */
  readonly keyStoreFile: string
}

export function createCredentials(directory: string): Credentials {
  ensureLocalTls(directory, Date.now())
  const files = localTlsSettings(directory)
  const read = (part: string): string => readFileSync(files[`ssl.${part}.location`]!, 'utf8')
  const write = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 })
    return join(directory, name)
  }
  const login = { user: 'bench', password: randomUUID(), ca: read('ca') }
  return {
    login,
    loginFile: write('login.json', JSON.stringify(login)),
    passwordFile: write('password', login.password),
    caFile: files['ssl.ca.location']!,
    keyStoreFile: write('key-store.pem', read('key') + read('certificate')),
  }
}
