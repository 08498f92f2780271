// The adapter between the loads and the client of one system.

import { Link } from '../link.js'
import type { Processes } from '../peers/processes.js'

export type Operation = 'send' | 'append' | 'group' | 'queue' | 'ordered-key' | 'transaction' | 'first-send'

/** The link that has the delay. */
export type Distance = 'brokers' | 'clients'

export interface Session {
  /** Writes a record with this id, and resolves when it is acknowledged. */
  write(id: number): Promise<unknown>
  close(): Promise<unknown>
}

export interface SessionOptions {
  readonly operation: Operation
  readonly distance: Distance
  readonly roundTripMs: number
  /** Of a topic that the driver creates. */
  readonly name: string
  /** The handler of `group`, `queue` and `ordered-key`. */
  readonly onHandled: (id: number) => void
}

export interface Driver {
  readonly title: string
  readonly lacks: readonly Operation[]
  open(options: SessionOptions): Promise<Session>
}

/** They have no delay yet, and close with the processes. */
export function newLinks(processes: Processes): Readonly<Record<Distance, Link>> {
  const links = { brokers: new Link(0), clients: new Link(0) }
  for (const link of Object.values(links)) processes.atEnd(() => link.close())
  return links
}
