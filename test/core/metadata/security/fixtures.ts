import { EMPTY_IMAGE } from '../../../../src/core/metadata/cluster-image.ts'
import type {
  AccessContext,
  AuthorizerConfig,
  UserChange,
} from '../../../../src/core/metadata/decisions/decide-access.ts'
import { SCRAM_KEY_BYTES, type ScramCredential, type ScramMechanism } from '../../../../src/model/users.ts'
import { contextOf } from '../cluster-fixture.ts'

export function accessContext(image = EMPTY_IMAGE, rules: Partial<AuthorizerConfig> = {}): AccessContext {
  return { ...contextOf(image), authorizer: { isOn: false, superUsers: [], ...rules } }
}

export function credential(byte = 1, mechanism: ScramMechanism = 'SCRAM-SHA-256'): ScramCredential {
  const key = new Uint8Array(SCRAM_KEY_BYTES[mechanism]).fill(byte)
  return { mechanism, iterations: 4_096, salt: key, storedKey: key, serverKey: key }
}

export function userChange(name: string, change: Partial<UserChange> = {}): UserChange {
  return { name, mode: 'create', credentials: [credential()], removed: [], ...change }
}
