// SEC-17: whatever comes in, in whatever order, the state of a connection stays one of the few that are meant.
import { describe, it } from 'vitest'
import { checkRandomMessages } from './connection-fuzz-property.ts'

describe('connection: any sequence of messages', () => {
  it('SEC-17: random messages to a node -> no exception, no peer, one answer per request until it closes', () =>
    checkRandomMessages(100))
})
