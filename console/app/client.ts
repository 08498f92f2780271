import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type { Client } from '../../src/client/browser.ts'

/** Request options with a short timeout, for calls that the user is waiting on. */
export const SHORT_TIMEOUT = { timeoutMs: 10_000 } as const

export const ClientContext = createContext<Client | null>(null)

/** Returns the page's shared client. Views are rendered only while a client exists. */
export function useClient(): Client {
  return useContext(ClientContext)!
}
