// The quick file runs only the first cases.
import { describe, it } from 'vitest'
import { checkRandomMessages } from './connection-fuzz-property.ts'

describe('connection: any sequence of messages', () => {
  it('random messages to a node -> no exception, no peer, one answer per request until it closes', () =>
    checkRandomMessages(500))
})
