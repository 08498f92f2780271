// The page's client and its authentication state. Each login attempt creates a new client.
import { useCallback, useEffect, useLayoutEffect, useMemo, useState } from 'preact/hooks'
import {
  type Auth,
  type Client,
  createClient,
  type Permissions,
  VltavaError,
} from '../../src/client/browser.ts'
import { AUTH_OPTION } from '../../src/client/common/auth.ts'
import { PERMISSIONS_POLL_MS } from '../app/permissions.ts'
import { usePoll } from '../app/poll.ts'
import { readStored, store } from '../app/storage.ts'

export interface Session {
  readonly client: Client
  readonly auth: Auth | null
  /** null until the client is authenticated, and after the cluster rejects its credentials. */
  readonly permissions: Permissions | null
  readonly authError: VltavaError | null
  /** Any other error of the last permissions request, such as a connection failure; null if none. */
  readonly error: unknown
  /** Logs in with the given credentials; null logs out. */
  readonly logIn: (auth: Auth | null) => void
}

export function useSession(): Session {
  const [auth, setAuth] = useState(storedAuth)
  const client = useMemo(() => {
    const bootstrap = location.origin.replace(/^http/, 'ws') + location.pathname
    // Force TLS: brokers may advertise ws:// URLs, which an https page cannot use (mixed content).
    const tls = location.protocol === 'https:' ? { tls: true as const } : {}
    return createClient({
      bootstrap,
      auth,
      ...tls,
      clientId: 'vltava-console',
      bootstrapTimeoutMs: 3_000,
      log: null,
    })
  }, [auth])
  useEffect(() => () => void client.close({ timeoutMs: 0 }).catch(reportError), [client])
  const check = useCallback(
    async (last: Permissions | VltavaError | null) => {
      // Do not retry rejected credentials.
      if (last instanceof VltavaError) return last
      return await client.admin.permissions().catch((error: unknown) => {
        if (error instanceof VltavaError && error.code === 'SASL_AUTHENTICATION_FAILED') return error
        throw error
      })
    },
    [client],
  )
  const { value, error } = usePoll(check, PERMISSIONS_POLL_MS)
  const [permissions, authError] = value instanceof VltavaError ? [null, value] : [value, null]
  useLayoutEffect(() => {
    if (auth === null || authError !== null) store('sessionStorage', 'login', null)
    else if (permissions !== null) store('sessionStorage', 'login', JSON.stringify(auth))
  }, [auth, permissions, authError])
  return { client, auth, permissions, authError, error, logIn: setAuth }
}

function storedAuth(): Auth | null {
  try {
    const auth: unknown = JSON.parse(readStored('sessionStorage', 'login') ?? 'null')
    return AUTH_OPTION.check(auth) ? (auth as Auth | null) : null
  } catch {
    return null
  }
}
