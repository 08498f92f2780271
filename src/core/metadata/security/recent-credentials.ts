// Kafka's tools set a password with one request for each SCRAM mechanism. The active controller remembers the first request for a while,
// so that the second does not end its credential. It forgets in a failover, which can remove a valid credential but never keeps an old one.
import { USERS_MAX } from '../../../model/limits.ts'
import type { UserChange } from './decide-user.ts'

/** Long enough to type a second command. */
export const SECOND_MECHANISM_WAIT_MS = 600_000

export class RecentCredentials {
  /** By user name, the oldest first. */
  readonly #entries = new Map<string, { readonly storedKey: Uint8Array; readonly atMs: number }>()

  /** The stored key of the credential that the user's last change has set by itself, if that change is recent. */
  find(name: string, nowMs: number): Uint8Array | null {
    const entry = this.#entries.get(name)
    return entry !== undefined && nowMs - entry.atMs < SECOND_MECHANISM_WAIT_MS ? entry.storedKey : null
  }

  /** Call it for each change that alters a user. */
  onChanged({ name, mode, credentials }: UserChange, nowMs: number): void {
    this.#entries.delete(name)
    // Decoded bytes are views, so a copy keeps the request's buffer from being pinned or reused.
    if (mode === 'merge' && credentials.length === 1)
      this.#entries.set(name, { storedKey: new Uint8Array(credentials[0]!.storedKey), atMs: nowMs })
    if (this.#entries.size > USERS_MAX) this.#entries.delete(this.#entries.keys().next().value!)
  }
}
