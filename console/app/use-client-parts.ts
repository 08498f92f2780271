import type { DeadLetterHost } from '../../src/client/dead-letters/letter-scan.ts'
import { useClient } from './client.ts'
import type { DeadLetters as LeftOutDeadLetters } from './left-out.ts'

/** What a view needs to build a class that the page's client is built without. It stays the same for one client. */
export function useClientParts(): DeadLetterHost {
  return (useClient().deadLetters as unknown as LeftOutDeadLetters).host
}
